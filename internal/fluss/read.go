package fluss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// Record is a row of a log table.
type Record struct {
	Offset   int64
	CommitMS int64 // by the leader's clock, in Unix milliseconds; see [Table.Term]
	Row      record.Row
}

const (
	// bytesPerRecord is the assumed size of a record. It keeps the fetch of a short range small.
	bytesPerRecord = 64 << 10
	// fetchWaitMS is how long a server delays an empty response. With one replica it waits that
	// long even if records arrive.
	fetchWaitMS = 100
)

// Read calls fn, in order, with the records of each batch in the range [from, to) of a bucket, and
// with any later records that arrive in the same response. It returns nil only after delivering the
// whole range. If fn returns an error, Read returns it unchanged. All texts in a batch share their
// memory.
func (t *Table) Read(ctx context.Context, bucket int, from, to int64, fn func([]Record) error) error {
	for next := from; next < to; {
		size := min(min(to-next, math.MaxInt32)*bytesPerRecord, int64(t.client.opts.FetchBytes))
		var batches []record.Batch
		err := t.onLeader(ctx, "read", bucket, func(ctx context.Context, l leader) (err error) {
			err = t.verify(ctx, l)
			if err == nil {
				batches, _, err = t.fetch(ctx, l, next, int32(size))
			}
			return err
		})
		if err != nil {
			return err
		}
		for i := range batches {
			b := &batches[i]
			records, err := t.decode(ctx, b, next)
			if err != nil {
				return fmt.Errorf("read table %s, bucket %d: offset %d: %w", t.info.Path, bucket, b.Base, err)
			}
			t.seen[bucket].advance(idOf(b))
			next = b.End
			if len(records) == 0 {
				continue
			}
			if err := fn(records); err != nil {
				return err
			}
		}
	}
	return nil
}

// decode returns the records of a batch, starting at an offset.
func (t *Table) decode(ctx context.Context, b *record.Batch, from int64) ([]Record, error) {
	if b.Count == 0 {
		return nil, nil
	}
	added, err := t.addedColumns(ctx, b.SchemaID)
	if err != nil {
		return nil, err
	}

	rows, err := b.Rows(t.info.Schema, added)
	records := make([]Record, 0, len(rows))
	for i, row := range rows {
		if offset := b.Base + int64(i); offset >= from {
			records = append(records, Record{offset, b.CommitMS, row})
		}
	}
	return records, err
}

// fetch returns the batch that contains offset, as many following batches as fit in size bytes, and
// the bucket's high watermark.
func (t *Table) fetch(ctx context.Context, l leader, offset int64, size int32) (batches []record.Batch, highWatermark int64, err error) {
	for attempt := 0; ; attempt++ {
		result, err := t.sendFetch(ctx, l, offset, size)
		outOfRange := CodeOf(err) == wire.Code_LOG_OFFSET_OUT_OF_RANGE
		if err != nil && !outOfRange {
			return nil, 0, err
		}
		if result.GetRemote() != nil {
			batches, err = t.readRemote(ctx, result.Remote, offset, size)
		} else {
			batches, err = batchesFrom(result.GetRecords(), offset)
		}
		if err != nil || len(batches) > 0 {
			return batches, result.GetHighWatermark(), err
		}
		// For an expired offset, a table with a lakehouse may respond with no error and no records.
		start, err := t.listOffset(ctx, l, wire.ListOffsetsRequest_EARLIEST, nil)
		switch {
		case err != nil:
			return nil, 0, err
		case offset < start:
			return nil, 0, fmt.Errorf("%w: %d; the first is %d", ErrExpired, offset, start)
		case !outOfRange: // an empty response doesn't prove that the log ends here
			return nil, 0, fmt.Errorf("%w: %s has no records at offset %d", errNoResponse, l.addr, offset)
		case attempt == 3: // a server can briefly report this while it moves segments
			return nil, 0, fmt.Errorf("%w: offset %d is beyond its end", ErrRegressed, offset)
		}
		if err := backOff(ctx, attempt+1); err != nil {
			return nil, 0, err
		}
	}
}

func (t *Table) sendFetch(ctx context.Context, l leader, offset int64, size int32) (*wire.FetchLogResponse_Result, error) {
	var m wire.FetchLogResponse
	err := l.call(ctx, wire.API_FETCH_LOG, &wire.FetchLogRequest{
		FollowerId: proto.Int32(-1), MaxBytes: &size, MinBytes: proto.Int32(1), MaxWaitMs: proto.Int32(fetchWaitMS),
		Tables: []*wire.FetchLogRequest_Table{{
			TableId: &t.info.ID, Projection: new(false),
			Buckets: []*wire.FetchLogRequest_Bucket{{Bucket: &l.bucket, Offset: &offset, MaxBytes: &size}},
		}},
	}, &m)
	if err != nil {
		return nil, err
	}
	if len(m.Tables) != 1 || m.Tables[0].GetTableId() != t.info.ID {
		return nil, fmt.Errorf("%w: %s responded for other tables", errProtocol, l.addr)
	}
	return resultFor(l.conn, l.bucket, m.Tables[0].Results)
}

// batchesFrom returns the complete batches in a slice of a log, starting with the one that contains
// offset. It returns an error if there is a gap between them.
func batchesFrom(log []byte, offset int64) (batches []record.Batch, err error) {
	for first := true; len(log) > 0; first = false {
		var b record.Batch
		b, log, err = record.Next(log)
		switch {
		case err == record.ErrCut && first:
			return nil, fmt.Errorf("offset %d: %w: the first %w", offset, ErrCorrupt, err)
		case err == record.ErrCut:
			return batches, nil
		case err != nil:
			return nil, fmt.Errorf("offset %d: %w", offset, err)
		case b.Base > offset:
			return nil, fmt.Errorf("offset %d: %w: the next one begins at %d", offset, ErrCorrupt, b.Base)
		case b.End > offset:
			batches = append(batches, b)
			offset = b.End
		}
	}
	return batches, nil
}

// readRemote is like fetch, for an offset that is in remote storage only.
func (t *Table) readRemote(ctx context.Context, remote *wire.RemoteLog, offset int64, size int32) ([]record.Batch, error) {
	read := t.client.opts.ReadRemote
	if read == nil || len(remote.Segments) == 0 {
		return nil, fmt.Errorf("%w: offset %d is in %.200q", ErrRemote, offset, remote.GetDir())
	}
	segment := remote.Segments[0]
	if start := segment.GetStartOffset(); start > offset {
		return nil, fmt.Errorf("offset %d: %w: the server's list of remote segments in %.200q skips to offset %d; "+
			"Fluss 0.9 can lose a remote segment when the leader changes: see Remote storage in docs/fluss.md for a possible repair", offset, ErrCorrupt, remote.GetDir(), start)
	}
	position := int64(remote.GetFirstPosition())
	path := fmt.Sprintf("%s/%s/%020d.log", remote.GetDir(), segment.GetId(), segment.GetStartOffset())
	available := min(int64(segment.GetSize())-position, wire.MaxFrame)

	// The server gives only an approximate position, and not the batch's size. So read more and
	// more until the batch is complete.
	for want, got := int64(max(size, bytesPerRecord)), 0; int64(got) < available; want *= 4 {
		log := make([]byte, min(want, available))
		var err error
		got, err = read(ctx, path, log, position)
		if got < len(log) {
			return nil, fmt.Errorf("%w: %.300q: %w", ErrRemote, path, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		batches, err := batchesFrom(log, offset)
		if len(batches) > 0 || (err != nil && !errors.Is(err, record.ErrCut)) {
			return batches, err
		}
	}
	return nil, fmt.Errorf("%w: %.300q has no offset %d", ErrRemote, path, offset)
}

// Start returns the first offset of a bucket that has not expired.
func (t *Table) Start(ctx context.Context, bucket int) (start int64, err error) {
	err = t.onLeader(ctx, "find the start of", bucket, func(ctx context.Context, l leader) (err error) {
		start, err = t.listOffset(ctx, l, wire.ListOffsetsRequest_EARLIEST, nil)
		return err
	})
	return start, err
}

// End returns the offset after the last record of a bucket. It may be too low if the server has
// just gained or lost its leadership: only the offset of an append is a reliable bound.
func (t *Table) End(ctx context.Context, bucket int) (end int64, err error) {
	err = t.onLeader(ctx, "find the end of", bucket, func(ctx context.Context, l leader) (err error) {
		end, err = t.fetchLastSeen(ctx, l)
		if end < 0 && err == nil {
			end, err = t.listOffset(ctx, l, wire.ListOffsetsRequest_LATEST, nil)
		}
		return err
	})
	return end, err
}

// Ping returns nil if the last known leader of a bucket answers a fetch. It makes a single attempt,
// and never waits to look up the leaders again. That server may have been replaced, so Ping draws
// no conclusions from the records that it returns.
func (t *Table) Ping(ctx context.Context, bucket int) error {
	r := t.routes.Load()
	if r == nil || r.leaders[bucket] == "" { // connect would also switch to another server for metadata.
		return ErrNoLeaderKnown
	}
	cn, err := t.connect(ctx, r.leaders[bucket])
	if err != nil {
		return err
	}

	last, _ := t.seen[bucket].get() // Any offset will do, and the other calls report a loss.
	_, err = t.sendFetch(ctx, leader{cn, int32(bucket), r.epochs[bucket]}, last.base, 1)
	if CodeOf(err) == wire.Code_LOG_OFFSET_OUT_OF_RANGE {
		return nil
	}
	return err
}

// Time returns a time that the clock of a bucket's leader has reached, in Unix milliseconds, or 0
// if it can't find one. It doesn't write anything.
//
// No request returns the server's time, but a server refuses to search for records in its own
// future. So Time searches for the local time, and then for earlier times until one is accepted.
func (t *Table) Time(ctx context.Context, bucket int) (ms int64, err error) {
	err = t.onLeader(ctx, "read the clock of", bucket, func(ctx context.Context, l leader) error {
		const future = -1000 * time.Hour // a server that accepts it would accept any time
		for _, ago := range []time.Duration{future, 0, time.Second, time.Minute, time.Hour} {
			guess := time.Now().Add(-ago).UnixMilli()
			_, err := t.listOffset(ctx, l, wire.ListOffsetsRequest_TIMESTAMP, &guess)
			if err == nil && ago != future {
				ms = guess
			}
			if CodeOf(err) != wire.Code_INVALID_TIMESTAMP {
				return err
			}
		}
		return nil
	})
	return ms, err
}

func (t *Table) listOffset(ctx context.Context, l leader, kind wire.ListOffsetsRequest_Kind, timestampMS *int64) (int64, error) {
	var m wire.ListOffsetsResponse
	err := l.call(ctx, wire.API_LIST_OFFSETS, &wire.ListOffsetsRequest{
		FollowerId: proto.Int32(-1), Kind: &kind, TableId: &t.info.ID, Buckets: []int32{l.bucket}, TimestampMs: timestampMS,
	}, &m)
	if err != nil {
		return 0, err
	}
	result, err := resultFor(l.conn, l.bucket, m.Results)
	if err == nil && result.GetOffset() < 0 {
		err = fmt.Errorf("%w: offset %d", errProtocol, result.GetOffset())
	}
	return result.GetOffset(), err
}

// Lookup returns the rows with the given primary keys, in any order. It skips keys that don't
// exist.
func (t *Table) Lookup(ctx context.Context, keys []string) (rows []record.Row, err error) {
	byBucket := map[int][][]byte{}
	for _, key := range keys {
		bucket := record.BucketOf(key, t.info.Buckets)
		byBucket[bucket] = append(byBucket[bucket], record.EncodeKey(key))
	}

	for bucket, keys := range byBucket {
		var result *wire.LookupResponse_Result
		err := t.onLeader(ctx, "look up keys in", bucket, func(ctx context.Context, l leader) (err error) {
			var m wire.LookupResponse
			req := &wire.LookupRequest{TableId: &t.info.ID, Buckets: []*wire.LookupRequest_Bucket{{Bucket: &l.bucket, Keys: keys}}}
			err = l.call(ctx, wire.API_LOOKUP, req, &m)
			if err == nil {
				result, err = resultFor(l.conn, l.bucket, m.Results)
			}
			if err == nil && len(result.Values) != len(keys) {
				return fmt.Errorf("%w: %d values for %d keys", errProtocol, len(result.Values), len(keys))
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, value := range result.Values {
			if len(value.Row) == 0 {
				continue
			}
			row, err := record.DecodeValue(value.Row, t.info.Schema, func(id int16) (int, error) { return t.addedColumns(ctx, id) })
			if err != nil {
				return nil, fmt.Errorf("look up keys in table %s: %w", t.info.Path, err)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// Scan returns all rows in a bucket of a table with a primary key. They must fit in one frame.
func (t *Table) Scan(ctx context.Context, bucket int) (rows []record.Row, err error) {
	err = t.onLeader(ctx, "scan", bucket, func(ctx context.Context, l leader) (err error) {
		var m wire.LimitScanResponse
		req := &wire.LimitScanRequest{TableId: &t.info.ID, Bucket: &l.bucket, Limit: proto.Int32(math.MaxInt32)}
		if err := l.call(ctx, wire.API_LIMIT_SCAN, req, &m); err != nil {
			return err
		}
		if m.GetCode() != wire.Code_NONE {
			return &serverError{l.addr, m.GetCode(), m.GetMessage()}
		}
		rows, err = record.DecodeValues(m.Records, t.info.Schema, func(id int16) (int, error) { return t.addedColumns(ctx, id) })
		return err
	})
	return rows, err
}

// lastSeen is the last batch of a bucket that a Table has appended or read. Servers can lose the
// end of a log, after which other writers fill the same offsets with different records. As long as
// this batch is still in its place, that hasn't happened.
type lastSeen struct {
	mu    sync.Mutex
	batch batchID // zero if there is none
	lost  error   // set for good once the batch is gone

	verifiedOn leader
	verifiedAt time.Time
	term       int // how often verifiedOn has changed
}

// Term returns a number that changes when a bucket is appended to or read on another connection or
// under another leader. Within a term, commit times never decrease. It makes no request.
func (t *Table) Term(bucket int) int {
	s := &t.seen[bucket]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term
}

// batchID distinguishes a batch from any other that could be stored at the same offsets.
type batchID struct {
	base, end int64
	header    record.Header
	checksum  uint32
}

func idOf(b *record.Batch) batchID { return batchID{b.Base, b.End, b.Header, b.Checksum} }

func (s *lastSeen) get() (batchID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.batch, s.lost
}

func (s *lastSeen) advance(b batchID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost == nil && b.end > s.batch.end {
		s.batch = b
	}
}

func (s *lastSeen) lose(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = cmp.Or(s.lost, err)
	return s.lost
}

// maxIdle is how long a verification stays valid without requests. It is limited because leadership
// can move to another server and back while a connection is idle.
const maxIdle = time.Second

// verify returns [ErrRegressed] if a leader lacks the last seen batch. A log loses records only
// if its leader changes or restarts, so verify sends a request only for a new connection or
// epoch, and after an idle period.
func (t *Table) verify(ctx context.Context, l leader) error {
	s := &t.seen[l.bucket]
	s.mu.Lock()
	verified := s.lost == nil && s.verifiedOn == l && time.Since(s.verifiedAt) < maxIdle
	if verified {
		s.verifiedAt = time.Now()
	}
	s.mu.Unlock()
	if verified {
		return nil
	}
	_, err := t.fetchLastSeen(ctx, l)
	return err
}

// fetchLastSeen verifies the last seen batch, and returns the end of the bucket. It returns -1 if
// there is no batch to verify.
func (t *Table) fetchLastSeen(ctx context.Context, l leader) (end int64, err error) {
	s := &t.seen[l.bucket]
	began := time.Now()
	last, err := s.get()
	if err != nil {
		return 0, err
	}

	end = -1
	if last != (batchID{}) {
		batches, highWatermark, err := t.fetch(ctx, l, last.base, 1) // the first batch always comes whole
		switch {
		case errors.Is(err, ErrExpired): // nothing is left to compare
		case errors.Is(err, ErrRegressed):
			return 0, s.lose(err)
		case err != nil:
			return 0, err
		case idOf(&batches[0]) != last:
			return 0, s.lose(fmt.Errorf("%w: offset %d now contains different records", ErrRegressed, last.base))
		default:
			end = max(highWatermark, last.end)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.verifiedOn != l {
		s.term++
	}
	s.verifiedOn = l
	s.verifiedAt = began
	return end, nil
}
