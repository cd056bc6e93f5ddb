package fluss

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/record"
)

// ErrRegressed reports that a log has lost records that this client saw. Other clients may not
// notice, if the log has grown again. All later calls for the bucket return this error.
var ErrRegressed = errors.New("log has lost records")

// seen is the last batch of a bucket that this client has appended or read. A log loses its
// end first, so while this batch is in place, all earlier ones are too.
type seen struct {
	mu       sync.Mutex
	last     batchID  // zero if there is none
	verified verified // where and when last was verified
	lost     error    // set once the log has regressed
}

// verified records over which connection a log was verified, and when.
type verified struct {
	cn    *conn
	epoch int32 // of the leader
	at    time.Time
}

// verifiedFor is how long a verification is valid without appends. The leader can change and
// change back while a connection is idle.
const verifiedFor = time.Second

// batchID distinguishes a batch from any other at the same offsets.
type batchID struct {
	base, next int64
	writer     int64
	sequence   int32
	checksum   uint32
}

func idOf(b *record.Batch) batchID {
	return batchID{b.BaseOffset, b.NextOffset(), b.WriterID, b.Sequence, b.Checksum}
}

func (s *seen) get() (batchID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last, s.lost
}

// base is where the last batch begins.
func (s *seen) base() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.base
}

// add notes a batch that is known to be committed.
func (s *seen) add(p batchID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.next > s.last.next {
		s.last = p
	}
}

// regress marks the log as regressed, and returns the error.
func (s *seen) regress(format string, args ...any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost == nil {
		s.lost = fmt.Errorf("%w: %s", ErrRegressed, fmt.Sprintf(format, args...))
	}
	return s.lost
}

// compare returns an error if b has replaced the batch last.
func (s *seen) compare(last batchID, b *record.Batch) error {
	if p := idOf(b); last.next > 0 && p != last && p.base <= last.base && last.base < p.next {
		return s.regress("other records are at [%d, %d) than were seen at [%d, %d)", p.base, p.next, last.base, last.next)
	}
	return nil
}

// verify checks that the log still has the last seen batch. It sends a request only after a new
// connection, a new leader epoch or a pause.
func (t *Table) verify(ctx context.Context, bucket int, via verified) error {
	s := &t.seen[bucket]
	for {
		s.mu.Lock()
		last, lost, have := s.last, s.lost, s.verified
		if lost != nil || last.next == 0 || have.cn == via.cn && have.epoch == via.epoch && via.at.Sub(have.at) < verifiedFor {
			if via.at.After(have.at) {
				s.verified = via
			}
			s.mu.Unlock()
			return lost
		}
		s.mu.Unlock()
		r := t.newReader(bucket, last.base, last.base+1)
		r.size, r.want = 1, last // the server sends the first batch whole
		if err := t.checkTruncated(bucket, last, r.run(ctx, func(*Records) error { return nil })); err != nil {
			return err
		}
		s.mu.Lock()
		if s.last == last {
			s.verified = via
		}
		s.mu.Unlock()
	}
}

// confirm completes an acknowledged batch, unless the log has regressed before it. It returns
// false if ctx ended first.
func (a *appender) confirm(ctx context.Context) bool {
	f, s := &a.f, &a.t.seen[a.bucket]
	var err error
	if f.base < f.floor {
		err = s.regress("acknowledged at %d, seen up to %d before", f.base, f.floor)
	} else if err = a.t.verify(ctx, int(a.bucket), f.used.via(f.cn, a.bucket)); err != nil && ctx.Err() != nil {
		return false
	}
	if err != nil {
		a.end(Unknown, err)
		return true
	}
	s.add(batchID{f.base, f.base + f.rows, a.writerID, a.sequence, f.checksum})
	a.stored(f.base)
	a.finishReadBack(ctx, true)
	return true
}

// checkTruncated converts an out-of-range error for a seen offset to ErrRegressed.
func (t *Table) checkTruncated(bucket int, p batchID, err error) error {
	if read := (*ReadError)(nil); p.next > 0 && errors.As(err, &read) && read.Reason == OutOfRange {
		return t.seen[bucket].regress("offset %d was seen and is out of range", p.base)
	}
	return err
}

// End returns the high watermark of a bucket, without writing. It may be too low, if the
// server has just gained or lost its leadership. Only the offset of an append is a reliable
// bound. End also verifies the last seen batch.
func (t *Table) End(ctx context.Context, bucket int) (int64, error) {
	if err := t.check(bucket); err != nil {
		return 0, err
	}
	last, _ := t.seen[bucket].get()
	if last.next == 0 { // the log may begin at any offset
		return t.Offset(ctx, bucket, Latest)
	}
	r := t.newReader(bucket, last.base, math.MaxInt64)
	r.size, r.hold = 1, 0
	for {
		var used *routes
		f, err := r.begin(ctx, r.next, nil)
		if err == nil {
			var body []byte
			used = f.used
			if body, err = f.wait(ctx); err == nil {
				err = r.scan(ctx, body)
			}
		}
		if err == nil {
			return max(r.high, last.next), nil
		}
		if err := r.retry(ctx, used, err); err != nil {
			return 0, t.checkTruncated(bucket, last, err)
		}
	}
}
