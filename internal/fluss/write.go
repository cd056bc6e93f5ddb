package fluss

import (
	"context"
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

const (
	// MaxBatch is the largest sum of the sizes of the rows of one Append.
	MaxBatch = 64 << 20
	// putBatch is the size at which Put starts another batch.
	putBatch = 1 << 20

	acksAll  = -1
	noWriter = -1
)

// writer is the identity under which this client writes to a bucket. A server recognizes a retry by
// its writer ID and sequence number, and doesn't store it again.
type writer struct {
	lock     chan struct{} // held while a batch is in flight
	id       int64
	sequence int32
	namedOn  *conn // the connection on which checkName last succeeded
}

// Append appends rows to a bucket of a log table as one batch, and returns the offset of the
// first. The rows become visible together, at consecutive offsets. Append returns when all
// in-sync replicas have them. A bucket has one batch in flight; other calls wait.
//
// A nil error also means that the bucket still contains every unexpired record that this Table has
// appended or read. If it doesn't, this and all later calls for the bucket return [ErrRegressed].
func (t *Table) Append(ctx context.Context, bucket int, rows []record.Row) (base int64, err error) {
	if err := t.checkRows(rows); err != nil {
		return 0, fmt.Errorf("append to table %s: %w", t.info.Path, err)
	}
	seenEnd := int64(-1) // before the first attempt; afterwards a read may have seen the batch itself
	err = t.write(ctx, bucket, func(ctx context.Context, l leader, h record.Header) error {
		seen := &t.seen[bucket]
		last, err := seen.get()
		if err != nil {
			return err
		}
		if seenEnd < 0 {
			seenEnd = last.end
		}
		batch := record.Encode(h, t.info.Schema, rows)
		base, err = t.send(ctx, l, wire.API_PRODUCE_LOG, &wire.ProduceLogRequest{
			Acks: proto.Int32(acksAll), TableId: &t.info.ID, TimeoutMs: t.replicationTimeout(),
			Batches: []*wire.Batch{{Bucket: &l.bucket, Records: batch}},
		})
		switch {
		case err != nil:
			return err
		case base < 0: // the server has discarded the batch
			return fmt.Errorf("%w: acknowledged without an offset", errProtocol)
		case base < seenEnd:
			return seen.lose(fmt.Errorf("%w: it ended at offset %d, and now at %d", ErrRegressed, seenEnd, base))
		}
		if err := t.verify(ctx, l); err != nil {
			return err
		}
		seen.advance(batchID{base, base + int64(len(rows)), h, record.Checksum(batch)})
		return nil
	})
	return base, err
}

// AppendIfLost appends report to a bucket that has lost records which this Table had seen, although
// Append refuses such a bucket. It reports whether it did. If the Table has noticed no loss, it
// makes no request.
//
// A server that doesn't know yet that it has been replaced also lacks the latest records. Only the
// real leader can acknowledge an append, so AppendIfLost first appends probe, and looks again.
func (t *Table) AppendIfLost(ctx context.Context, bucket int, probe, report record.Row) (appended bool, err error) {
	last, lost := t.seen[bucket].get()
	if lost == nil {
		return false, nil
	}

	fresh := newTable(t.client, t.info)
	base, err := fresh.Append(ctx, bucket, []record.Row{probe})
	if err != nil {
		return false, err
	}
	if base >= last.end {
		isIntact := false
		err := fresh.onLeader(ctx, "read", bucket, func(ctx context.Context, l leader) error {
			batches, _, err := fresh.fetch(ctx, l, last.base, 1)
			isIntact = err == nil && idOf(&batches[0]) == last
			return err
		})
		if err != nil || isIntact {
			return false, err
		}
	}

	_, err = fresh.Append(ctx, bucket, []record.Row{report})
	return err == nil, err
}

func (t *Table) checkRows(rows []record.Row) error {
	size := 0
	for _, row := range rows {
		size += row.Size()
	}
	switch {
	case size == 0:
		return errors.New("no rows")
	case size > MaxBatch:
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, size)
	}
	return t.info.Schema.Check(rows)
}

// Put writes rows to a table with a primary key, and returns when all in-sync replicas have them.
// It is not atomic.
func (t *Table) Put(ctx context.Context, rows []record.Row) error {
	key, err := t.info.keyColumn()
	if err == nil {
		err = t.info.Schema.Check(rows)
	}
	if err != nil {
		return fmt.Errorf("write to table %s: %w", t.info.Path, err)
	}
	changes := make([]record.Change, len(rows))
	for i, row := range rows {
		changes[i] = record.Change{Key: row[key].Text, Row: row}
	}
	return t.change(ctx, changes)
}

// Delete is like Put, but removes the rows with the given keys.
func (t *Table) Delete(ctx context.Context, keys []string) error {
	changes := make([]record.Change, len(keys))
	for i, key := range keys {
		changes[i].Key = key
	}
	return t.change(ctx, changes)
}

func (t *Table) change(ctx context.Context, changes []record.Change) error {
	byBucket := map[int][]record.Change{}
	for _, c := range changes {
		bucket := record.BucketOf(c.Key, t.info.Buckets)
		byBucket[bucket] = append(byBucket[bucket], c)
	}

	for bucket, rest := range byBucket {
		for len(rest) > 0 {
			n := 0
			for size := 0; n < len(rest) && size < putBatch; n++ {
				size += len(rest[n].Key) + rest[n].Row.Size()
			}
			err := t.write(ctx, bucket, func(ctx context.Context, l leader, h record.Header) error {
				_, err := t.send(ctx, l, wire.API_PUT_KV, &wire.PutKVRequest{
					Acks: proto.Int32(acksAll), TableId: &t.info.ID, TimeoutMs: t.replicationTimeout(),
					Batches: []*wire.Batch{{Bucket: &l.bucket, Records: record.EncodeChanges(h, rest[:n])}},
				})
				return err
			})
			if err != nil {
				return err
			}
			rest = rest[n:]
		}
	}
	return nil
}

// write calls sendBatch with the next header of a bucket's writer, and retries it.
func (t *Table) write(ctx context.Context, bucket int, sendBatch func(context.Context, leader, record.Header) error) error {
	w := &t.writers[bucket]
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}

	err := t.onLeader(ctx, "write to", bucket, func(ctx context.Context, l leader) error {
		if w.namedOn != l.conn {
			if err := t.checkName(ctx, l.conn); err != nil {
				return err
			}
			w.namedOn = l.conn
		}

		for {
			if w.id == noWriter {
				var m wire.InitWriterResponse
				if err := l.call(ctx, wire.API_INIT_WRITER, &wire.InitWriterRequest{Tables: []*wire.TablePath{t.info.Path.message()}}, &m); err != nil {
					return err
				}
				w.id = m.GetWriterId()
				w.sequence = 0
			}
			err := sendBatch(ctx, l, record.Header{SchemaID: t.info.SchemaID, WriterID: w.id, Sequence: w.sequence})
			code := CodeOf(err)
			forgotten := code == wire.Code_OUT_OF_ORDER_SEQUENCE || code == wire.Code_UNKNOWN_WRITER_ID
			if !forgotten || w.sequence == 0 {
				return err
			}
			// A leader forgets a writer that has been idle for a long time. In that case its log
			// has no copy of this batch, and it would refuse one that arrives late, so it is safe
			// to send the batch again under a new ID.
			w.id = noWriter
		}
	})
	if err != nil || w.sequence == math.MaxInt32 {
		// The batch may still arrive, and the server would then mistake the next batch for a retry
		// of it. So the next batch gets a new writer ID.
		w.id = noWriter
		return err
	}
	w.sequence++
	return nil
}

// checkName returns [ErrDropped] unless the table's name still leads to its ID on a server.
//
// A write names its table only by ID. A cluster whose ZooKeeper has lost its data hands out the
// same IDs again, so after the servers' restart, the write would go to somebody else's table.
func (t *Table) checkName(ctx context.Context, cn *conn) error {
	var m wire.TableInfoResponse
	err := cn.call(ctx, wire.API_GET_TABLE_INFO, &wire.TableInfoRequest{Path: t.info.Path.message()}, &m)
	if isMissing(err) || (err == nil && m.GetTableId() != t.info.ID) {
		return ErrDropped
	}
	return err
}

// send sends a batch, and returns its base offset.
func (t *Table) send(ctx context.Context, l leader, api wire.API, req proto.Message) (int64, error) {
	var m wire.WriteResponse
	if err := l.call(ctx, api, req, &m); err != nil {
		return 0, err
	}
	result, err := resultFor(l.conn, l.bucket, m.Results)
	if CodeOf(err) == wire.Code_DUPLICATE_SEQUENCE && result.GetBaseOffset() >= 0 {
		err = nil // an earlier attempt was stored
	}
	return result.GetBaseOffset(), err
}

// replicationTimeout returns how long a server may wait for its replicas, in milliseconds. Its
// response must arrive before the request times out.
func (t *Table) replicationTimeout() *int32 {
	return new(int32((t.client.opts.requestTimeout() * 2 / 3).Milliseconds()))
}
