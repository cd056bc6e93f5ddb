package flussstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// schema has the nine columns of an event.
var schema = row.Schema{
	{Name: "job_id", Kind: row.STRING, Nullable: true},
	{Name: "event_id", Kind: row.STRING, Nullable: true},
	{Name: "attempt", Kind: row.INT, Nullable: true},
	{Name: "step", Kind: row.INT, Nullable: true},
	{Name: "event_type", Kind: row.STRING, Nullable: true},
	{Name: "action_id", Kind: row.STRING, Nullable: true},
	{Name: "payload_digest", Kind: row.STRING, Nullable: true},
	{Name: "emitted_at_ms", Kind: row.BIGINT, Nullable: true},
	{Name: "detail", Kind: row.STRING, Nullable: true},
}

// logTable implements [table] with a Fluss client.
type logTable struct {
	c    *fluss.Client
	t    *fluss.Table
	rows sync.Pool // of *[]row.Value
}

func newClient(bootstrap string, o Options) (c *fluss.Client) {
	co := fluss.Options{
		Bootstrap: strings.FieldsFunc(bootstrap, func(r rune) bool { return r == ',' || r == ' ' }),
		Dial:      o.Dial, TLS: o.TLS, AllowPlaintextCredentials: o.AllowPlaintextCredentials, AllowAddr: o.AllowAddr,
		RetryTimeout: o.Timeout, Logger: o.Logger,
		FetchBytes: 512 << 10, // a start reads all buckets at once, each with two buffers
	}
	if o.ReadRemote != nil {
		co.ReadRemote = func(ctx context.Context, path string, p []byte, offset int64) (int, error) {
			return o.ReadRemote(ctx, remoteFile(c, path), p, offset)
		}
	}
	if o.User != "" {
		co.Credentials = &fluss.Credentials{User: o.User, Password: o.Password}
	}
	return fluss.New(co)
}

func (l *logTable) append(ctx context.Context, bucket int, events []store.Event) (int64, error) {
	rows, _ := l.rows.Get().(*[]row.Value)
	if rows == nil {
		rows = new([]row.Value)
	}
	defer l.rows.Put(rows)
	*rows = appendRows((*rows)[:0], events)
	first, err := l.t.Append(ctx, bucket, *rows)
	return first, storeError(err)
}

func appendRows(values []row.Value, events []store.Event) []row.Value {
	for i := range events {
		e := &events[i]
		values = append(values,
			row.String(e.JobID), row.String(e.EventID), row.Int(e.Attempt), row.Int(e.Step), row.String(e.Type),
			row.String(e.ActionID), row.String(e.PayloadDigest), row.Bigint(e.EmittedAtMS), row.String(e.Detail))
	}
	return values
}

func (l *logTable) read(ctx context.Context, bucket int, from, to int64, fn func([]record) error) error {
	var batch []record
	var own error // from fn or decode; returned unchanged
	next := from
	err := l.t.ReadPast(ctx, bucket, from, to, func(r *fluss.Records) error {
		if batch, own = decode(batch[:0], bucket, r); len(batch) == 0 {
			return own // or else the read returns the error of r
		}
		next = batch[len(batch)-1].offset + 1
		own = fn(batch)
		return own
	})
	if err == nil || own != nil {
		return own
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	if re := (*fluss.ReadError)(nil); errors.As(err, &re) && re.Reason == fluss.OutOfRange {
		cause := store.ErrLogRegressed
		if first, unknown := l.t.Offset(ctx, bucket, fluss.Earliest); unknown != nil {
			cause = unknown
		} else if next < first {
			cause = store.ErrCorrupt
		}
		return fmt.Errorf("%w: %w", cause, err)
	}
	return storeError(err)
}

// readBack passes the records that arrive with acknowledgements to fn.
func (l *logTable) readBack(fn func(ctx context.Context, bucket int, batch []record)) {
	batches := make([][]record, l.t.Info().Buckets)
	l.t.ReadBack(func(ctx context.Context, bucket int, r *fluss.Records) (err error) {
		if batches[bucket], err = decode(batches[bucket][:0], bucket, r); len(batches[bucket]) > 0 {
			fn(ctx, bucket, batches[bucket])
			clear(batches[bucket])
		}
		return err
	})
}

// decode appends the records of r to batch. It returns nil if one of them is damaged.
func decode(batch []record, bucket int, r *fluss.Records) ([]record, error) {
	for r.Next() {
		batch = append(batch, record{offset: r.Offset(), Record: store.Record{CommitMS: r.Batch.CommitMillis}})
		if err := event(&batch[len(batch)-1].Event, r.Row()); err != nil {
			return nil, fmt.Errorf("bucket %d, offset %d: %w", bucket, r.Offset(), err)
		}
	}
	if r.Err() != nil {
		return nil, nil
	}
	return batch, nil
}

// event decodes a row. The library never writes NULL, so a NULL is damage.
func event(e *store.Event, v []row.Value) error {
	if len(v) != len(schema) {
		return fmt.Errorf("%w: %d columns", store.ErrVersion, len(v))
	}
	for i := range v {
		if v[i].Kind() != schema[i].Kind {
			return fmt.Errorf("%w: column %s is %s, want %s", store.ErrCorrupt, schema[i].Name, v[i].Kind(), schema[i].Kind)
		}
	}
	*e = store.Event{
		JobID: v[0].Text(), EventID: v[1].Text(), Attempt: int32(v[2].Int64()), Step: int32(v[3].Int64()), Type: v[4].Text(),
		ActionID: v[5].Text(), PayloadDigest: v[6].Text(), EmittedAtMS: v[7].Int64(), Detail: v[8].Text(),
	}
	return nil
}

func (l *logTable) end(ctx context.Context, bucket int) (int64, error) {
	end, err := l.t.End(ctx, bucket)
	return end, storeError(err)
}

func (l *logTable) first(ctx context.Context, bucket int) (int64, error) {
	first, err := l.t.Offset(ctx, bucket, fluss.Earliest)
	return first, storeError(err)
}

func (l *logTable) close() error { return l.c.Close() }

// storeError wraps an error of the client in the matching error of package store.
func storeError(err error) error {
	if err == nil {
		return nil
	}
	var re *fluss.ReadError
	var changed *fluss.TableChangedError
	var leaderless *fluss.NoLeaderError
	name := error(nil)
	switch {
	case errors.As(err, &leaderless):
		name = ErrNoLeader
	case errors.Is(err, fluss.ErrRegressed), errors.As(err, &changed), fluss.CodeOf(err) == msg.TableNotExist:
		name = store.ErrLogRegressed
	case errors.Is(err, fluss.ErrClosed):
		name = store.ErrClosed
	case errors.Is(err, fluss.ErrBatchTooLarge) || fluss.CodeOf(err) == msg.RecordTooLarge:
		name = store.ErrTooLarge
	case errors.As(err, &re):
		name = map[fluss.Reason]error{
			fluss.NoProgress: os.ErrDeadlineExceeded, fluss.Remote: ErrRemote, fluss.Gap: store.ErrCorrupt,
			fluss.Corrupt: store.ErrCorrupt, fluss.UnknownSchema: store.ErrVersion,
		}[re.Reason]
	}
	if name == nil {
		return err
	}
	return fmt.Errorf("%w: %w", name, err)
}
