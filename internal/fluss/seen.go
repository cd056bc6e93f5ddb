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

// ErrRegressed means that a log no longer holds what this client had seen in it. A
// log that was cut and filled again looks sound to everybody else. From then on
// every call on the bucket fails with this error.
var ErrRegressed = errors.New("the log no longer holds what was seen in it")

// seen is the furthest batch of a bucket that was acknowledged to this client or
// read by it. Logs lose their end first: while this batch stands where it stood, so
// does everything below it.
type seen struct {
	mu   sync.Mutex
	last place // the zero place where nothing was seen
	sure sure  // where last was found, or appended
	lost error // why the log is another one, else nil
}

// sure is a way to a log on which it was found to be the same, and when.
type sure struct {
	cn    *conn
	epoch int32 // of the leader
	at    time.Time
}

// sureFor is how long a log without appends may be taken for the same: leadership
// can go to another server and come back while a connection stands idle.
const sureFor = time.Second

// place tells a batch from any other that could stand at its offsets.
type place struct {
	base, next int64
	writer     int64
	sequence   int32
	checksum   uint32
}

func placeOf(b *record.Batch) place {
	return place{b.BaseOffset, b.NextOffset(), b.WriterID, b.Sequence, b.Checksum}
}

func (s *seen) get() (place, error) {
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
func (s *seen) add(p place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.next > s.last.next {
		s.last = p
	}
}

// lose notes that the log is another one, and returns the error for it.
func (s *seen) lose(format string, args ...any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost == nil {
		s.lost = fmt.Errorf("%w: %s", ErrRegressed, fmt.Sprintf(format, args...))
	}
	return s.lost
}

// compare looks at a batch that was read. One that covers the offset of the last
// batch must be that batch.
func (s *seen) compare(last place, b *record.Batch) error {
	if p := placeOf(b); last.next > 0 && p != last && p.base <= last.base && last.base < p.next {
		return s.lose("other records stand at [%d, %d) than were seen at [%d, %d)", p.base, p.next, last.base, last.next)
	}
	return nil
}

// same makes sure, before an answer is believed, that a log still holds what was
// seen last. It asks only where the log may have become another one since: over
// another connection, under another leader epoch, or after a pause.
func (t *Table) same(ctx context.Context, bucket int, way sure) error {
	s := &t.seen[bucket]
	for {
		s.mu.Lock()
		last, lost, have := s.last, s.lost, s.sure
		if lost != nil || last.next == 0 || have.cn == way.cn && have.epoch == way.epoch && way.at.Sub(have.at) < sureFor {
			if way.at.After(have.at) {
				s.sure = way
			}
			s.mu.Unlock()
			return lost
		}
		s.mu.Unlock()
		r := t.newReader(bucket, last.base, last.base+1)
		r.size, r.want = 1, last // the server sends the first batch whole
		if err := t.shorter(bucket, last, r.run(ctx, func(*Records) error { return nil })); err != nil {
			return err
		}
		s.mu.Lock()
		if s.last == last {
			s.sure = way
		}
		s.mu.Unlock()
	}
}

// confirm ends a flight whose batch was acknowledged: it may stand in a log that
// lost its end before. It returns false when the context ended first.
func (a *appender) confirm(ctx context.Context) bool {
	f, s := &a.f, &a.t.seen[a.bucket]
	var err error
	if f.base < f.floor {
		err = s.lose("acknowledged at %d, seen up to %d before", f.base, f.floor)
	} else if err = a.t.same(ctx, int(a.bucket), f.used.way(f.cn, a.bucket)); err != nil && ctx.Err() != nil {
		return false
	}
	if err != nil {
		a.end(Unknown, err)
		return true
	}
	s.add(place{f.base, f.base + f.rows, a.writerID, a.sequence, f.checksum})
	a.stored(f.base)
	a.finishReadBack(ctx, true)
	return true
}

// shorter makes the loss of a log's end out of an offset that is out of range though
// it was seen.
func (t *Table) shorter(bucket int, p place, err error) error {
	if read := (*ReadError)(nil); p.next > 0 && errors.As(err, &read) && read.Reason == OutOfRange {
		return t.seen[bucket].lose("offset %d was seen and is out of range", p.base)
	}
	return err
}

// End returns the end of what is committed in a bucket, as its leader knows it, and
// writes nothing. It is for following a log and proves nothing: a server that has
// lost its leadership and has not noticed answers too, and one that leads only since
// a moment may know less than was acknowledged. The offset of an own append is the
// only sure bound. End reads what was seen last again, so it also notices a log that
// lost its end.
func (t *Table) End(ctx context.Context, bucket int) (int64, error) {
	if err := t.check(bucket); err != nil {
		return 0, err
	}
	last, _ := t.seen[bucket].get()
	if last.next == 0 { // and the log may begin anywhere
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
			return 0, t.shorter(bucket, last, err)
		}
	}
}
