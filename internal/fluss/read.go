package fluss

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
)

// Read calls f, in order, for each batch of a bucket that has records in [from, to). It
// returns nil only if it delivered the whole range. Otherwise it returns the error of f, or
// usually a *ReadError. f must not retain the Records. If the leader changes, the read
// continues at the new one.
func (t *Table) Read(ctx context.Context, bucket int, from, to int64, f func(*Records) error) error {
	if from < 0 || to < from {
		return fmt.Errorf("read table %s bucket %d: no range [%d, %d)", t.info.Path, bucket, from, to)
	}
	if err := t.check(bucket); err != nil {
		return err
	}
	if from == to {
		return nil
	}
	r := t.newReader(bucket, from, to)
	if to == from+1 {
		r.size = 1 // the server always sends the first batch whole
	}
	return r.run(ctx, f)
}

// ReadPast is like Read, but also delivers the records after the range that arrive
// in the same response. It uses smaller fetches for a short range. Use it to follow
// a log or to read single records.
func (t *Table) ReadPast(ctx context.Context, bucket int, from, to int64, f func(*Records) error) error {
	if err := t.check(bucket); err != nil || from >= to {
		return err
	}
	r := t.newReader(bucket, from, to)
	r.limit = math.MaxInt64
	if few := to - from; few < int64(r.size/shortFetch) {
		r.size = int(few) * shortFetch
	}
	return r.run(ctx, f)
}

// shortFetch is how many bytes ReadPast asks for, for each record of a short range.
const shortFetch = 64 << 10

// reader is one read. It holds two fetch buffers: the response that is decoded, and
// the one that is in flight.
type reader struct {
	t        *Table
	bucket   int
	next, to int64
	limit    int64 // exclusive end of the offsets to deliver
	high     int64

	progress time.Time     // when next last moved
	failures int           // failed attempts since then
	ranges   int           // out-of-range errors among those failures
	empty    int           // responses since then without anything new
	size     int           // how many bytes a fetch asks for
	hold     time.Duration // how long the server may hold an empty response back
	want     batchID       // the batch to verify; zero means the last seen one
	bulk     bool          // responses are large, so allocate full-size buffers

	spare    []byte // buffer for the next fetch
	batches  []record.Batch
	rec      Records // the argument of f
	decoders map[int16]*record.Decoder
}

func (t *Table) newReader(bucket int, from, to int64) *reader {
	return &reader{
		t: t, bucket: bucket, next: from, to: to, limit: to, high: -1, progress: time.Now(), size: t.c.o.FetchBytes, hold: fetchWait,
		decoders: map[int16]*record.Decoder{},
	}
}

// run reads until the range is delivered.
func (r *reader) run(ctx context.Context, f func(*Records) error) error {
	var fl *fetch
	defer func() {
		if fl != nil {
			fl.drop()
		}
	}()
	for r.next < r.to {
		if fl == nil {
			var err error
			if fl, err = r.begin(ctx, r.next, nil); err != nil {
				if err := r.retry(ctx, nil, err); err != nil {
					return err
				}
				continue
			}
		}
		asked := time.Now()
		body, err := fl.wait(ctx)
		used := fl.used
		fl = nil
		if err == nil {
			err = r.scan(ctx, body)
		}
		if err != nil {
			if err := r.retry(ctx, used, err); err != nil {
				return err
			}
			continue
		}
		if len(r.batches) == 0 {
			// An empty response doesn't prove that the log ends here.
			r.spare = body
			if time.Since(r.progress) > progressTimeout {
				return r.fail(NoProgress, nil)
			}
			if time.Since(asked) < fetchWait/2 {
				// The server responded early: avoid a busy loop.
				if err := sleep(ctx, backoff(r.empty)); err != nil {
					return err
				}
			}
			r.empty++
			if err := ctx.Err(); err != nil {
				return err
			}
			continue
		}
		end := r.batches[len(r.batches)-1].NextOffset()
		if end < r.to {
			// After an error, the next iteration retries.
			fl, _ = r.begin(ctx, end, nil)
		}
		if err := r.deliver(ctx, f); err != nil {
			return err
		}
		r.t.seen[r.bucket].add(idOf(&r.batches[len(r.batches)-1]))
		r.spare = body
		r.progress, r.failures, r.ranges, r.empty = time.Now(), 0, 0, 0
		r.bulk = r.bulk || len(body) > r.t.c.o.FetchBytes/4
	}
	return nil
}

// scan splits a response into verified, contiguous batches, starting at r.next.
func (r *reader) scan(ctx context.Context, body []byte) error {
	res, err := r.result(body)
	if err != nil {
		return err
	}
	if res.HighWatermark >= 0 {
		r.high = res.HighWatermark
	}
	r.batches = r.batches[:0]
	switch {
	case res.Code != msg.None:
		return serverError(msg.KeyFetchLog, "", res.Code, res.Message)
	case res.Remote != nil:
		if res.Records, err = r.remote(ctx, res.Remote); err != nil {
			return r.fail(Remote, err)
		}
	}
	known := &r.t.seen[r.bucket]
	last, lost := known.get()
	if lost != nil {
		return r.fail(Regressed, lost)
	}
	if r.want.next > 0 {
		last = r.want
	}
	s, next := record.NewScanner(res.Records), r.next
	for seen := 0; next < r.limit; seen++ {
		b, err := s.Next()
		if err == io.EOF || (err == record.ErrCut && seen > 0) {
			break
		}
		if err != nil {
			return r.fail(Corrupt, err)
		}
		if err := known.compare(last, &b); err != nil {
			r.batches = r.batches[:0]
			return r.fail(Regressed, err)
		}
		if b.NextOffset() <= next {
			continue // ends before the requested offset
		}
		if b.BaseOffset > next || (b.Count > 0 && !b.Dense()) || (b.Count == 0 && b.LastOffsetDelta != 0) {
			r.next = next
			return r.fail(Gap, fmt.Errorf("batch [%d, %d) with %d records where %d was due", b.BaseOffset, b.NextOffset(), b.Count, next))
		}
		next = b.NextOffset()
		r.batches = append(r.batches, b)
	}
	return nil
}

// result finds the one bucket that was asked for.
func (r *reader) result(body []byte) (*msg.FetchLogResult, error) {
	var m msg.FetchLogResponse
	if err := m.Decode(body); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	for i := range m.Tables {
		if m.Tables[i].TableID != r.t.info.ID {
			return nil, &TableChangedError{Path: r.t.info.Path, Was: r.t.info.ID, Now: m.Tables[i].TableID}
		}
		for j := range m.Tables[i].Buckets {
			if m.Tables[i].Buckets[j].Bucket == int32(r.bucket) {
				return &m.Tables[i].Buckets[j], nil
			}
		}
	}
	return nil, fmt.Errorf("%w: %s named no bucket %d of table %d", ErrProtocol, msg.KeyFetchLog, r.bucket, r.t.info.ID)
}

// deliver passes the scanned batches to f and advances the reader.
func (r *reader) deliver(ctx context.Context, f func(*Records) error) error {
	for _, b := range r.batches {
		if b.Count > 0 {
			dec, err := r.decoder(ctx, b.SchemaID)
			if err != nil {
				return err
			}
			if err := dec.Reset(b, r.next); err != nil {
				return r.fail(Corrupt, err)
			}
			r.rec = Records{Batch: b, dec: dec, to: r.limit}
			if err := f(&r.rec); err != nil {
				return err
			}
			if err := dec.Err(); err != nil {
				return r.fail(Corrupt, err)
			}
		}
		r.next = min(b.NextOffset(), r.limit)
	}
	return nil
}

// decoder returns the decoder for a schema ID. A batch keeps the schema that it was written
// with.
func (r *reader) decoder(ctx context.Context, id int16) (*record.Decoder, error) {
	if d := r.decoders[id]; d != nil {
		return d, nil
	}
	schema, err := r.t.schema(ctx, id)
	if err != nil {
		return nil, r.fail(UnknownSchema, err)
	}
	d, err := record.NewDecoder(schema, r.t.format, &record.DecoderOptions{DecompressLimit: r.t.c.o.MaxFrame})
	if err != nil {
		return nil, r.fail(UnknownSchema, err)
	}
	r.decoders[id] = d
	return d, nil
}

func (r *reader) fail(why Reason, err error) error {
	return &ReadError{Table: r.t.info.Path, Bucket: r.bucket, Reason: why, Offset: r.next, HighWatermark: r.high, Err: err}
}
