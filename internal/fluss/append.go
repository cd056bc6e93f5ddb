package fluss

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/row"
)

// Append appends rows to a bucket of a log table, and returns the offset of the first. values
// has the columns of one row after another; Append doesn't retain it. Append returns when all
// in-sync replicas have the rows, or with an *AppendError that reports whether they may be
// stored.
//
// The rows of a call become visible together, at consecutive offsets. Calls that arrive while
// a batch is in flight share the next one, in order. If ctx ends while the rows are queued,
// they are not stored. If it ends later, the outcome is Unknown, and the client completes the
// batch in the background before it sends the next.
func (t *Table) Append(ctx context.Context, bucket int, values []row.Value) (base int64, err error) {
	if err := t.check(bucket); err != nil {
		return 0, &AppendError{Table: t.info.Path, Bucket: bucket, Outcome: NotStored, Err: err}
	}
	if len(t.info.PrimaryKey) > 0 {
		return 0, t.appenders[bucket].refuse(errors.New("the table has a primary key: use Put"))
	}
	columns := len(t.info.Schema)
	if len(values) == 0 || len(values)%columns != 0 {
		err := &row.ValueError{Reason: "values are not whole rows"}
		return 0, t.appenders[bucket].refuse(err)
	}
	size := 0
	for i := range values {
		size += 16 + len(values[i].Text())
	}
	return t.appenders[bucket].add(ctx, values, nil, size, int64(len(values)/columns))
}

// appender sends the batches of one bucket, one at a time.
//
// A call that finds no batch in flight becomes the leader: it encodes the batch, sends it and
// waits for the response. Other calls queue meanwhile. The leader then wakes the calls of its
// batch, and makes the first queued call the next leader. So a lone append needs no other
// goroutine, and concurrent ones share batches without a timer.
type appender struct {
	t      *Table
	bucket int32
	api    msg.Key

	failure atomic.Pointer[error] // of the last attempt; nil after a success

	mu    sync.Mutex
	led   bool      // there is a leader
	queue []*waiter // in order of arrival; empty without a leader
	free  []*waiter

	// The fields below belong to the leader.
	writerID  int64 // -1 until the server assigns one
	sequence  int32
	lastCalls int // how many calls the last batch had
	f         flight
	reader    *reader      // see Table.ReadBack
	values    []row.Value  // the rows of the batch
	puts      []record.Put // the same for a table with a primary key
}

func newAppender(t *Table, bucket int32, api msg.Key) *appender {
	return &appender{t: t, bucket: bucket, api: api, writerID: -1}
}

// add stores rows, either as the leader or in another leader's batch.
func (a *appender) add(ctx context.Context, values []row.Value, puts []record.Put, size int, count int64) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, a.refuse(err)
	}
	if size > a.t.c.o.MaxFrame {
		return 0, a.refuse(fmt.Errorf("%w: about %d bytes", ErrBatchTooLarge, size))
	}
	// Invalid rows must not fail the batch of other calls.
	if err := a.checkRows(values); err != nil {
		return 0, a.refuse(err)
	}
	a.mu.Lock()
	w := a.newWaiterLocked()
	w.values, w.puts, w.size, w.count = values, puts, size, count
	if !a.led {
		a.led = true
		a.mu.Unlock()
		return a.leadWith(ctx, w)
	}
	a.queue = append(a.queue, w)
	a.mu.Unlock()

	select {
	case <-w.wake:
	case <-ctx.Done():
		a.mu.Lock()
		if i := slices.Index(a.queue, w); i >= 0 {
			a.queue = slices.Delete(a.queue, i, i+1)
			a.freeLocked(w)
			a.mu.Unlock()
			return 0, a.refuse(a.cause(ctx))
		}
		lead := w.lead
		a.mu.Unlock()
		if !lead {
			// The rows are in a batch, whose leader still uses w.
			return 0, a.fail(Unknown, a.cause(ctx))
		}
		<-w.wake
		a.promote()
		return 0, a.refuse(a.cause(ctx))
	}
	if w.lead {
		return a.leadWith(ctx, w)
	}
	base, err := w.base, w.err
	a.mu.Lock()
	a.freeLocked(w)
	a.mu.Unlock()
	return base, err
}

func (a *appender) checkRows(values []row.Value) error {
	schema := a.t.info.Schema
	for ; len(values) > 0; values = values[len(schema):] {
		if err := schema.Check(values[:len(schema)]); err != nil {
			return err
		}
	}
	return nil
}

// leadWith sends a batch of w and the queued calls, and then picks the next leader.
func (a *appender) leadWith(ctx context.Context, w *waiter) (int64, error) {
	a.gather()
	f := &a.f
	f.start(a, w)
	a.mu.Lock()
	w.lead = false
	size, n := w.size, 0
	for n < len(a.queue) && size+a.queue[n].size <= maxBatchBytes {
		size += a.queue[n].size
		n++
	}
	f.calls = append(f.calls, a.queue[:n]...)
	a.queue = slices.Delete(a.queue, 0, n)
	// Copy the rows under the lock. A canceled call may reuse its slice, and the batch may
	// have to be encoded after that.
	for _, w := range f.calls {
		a.values, a.puts = append(a.values, w.values...), append(a.puts, w.puts...)
	}
	a.mu.Unlock()
	a.lastCalls = n + 1

	if a.transmit(ctx) {
		base, err := w.base, w.err
		a.complete(w)
		return base, err
	}
	// The context ended before the batch did.
	why := a.cause(ctx)
	if !f.sent() {
		f.calls = f.calls[1:]
		a.values, a.puts = slices.Delete(a.values, 0, len(w.values)), slices.Delete(a.puts, 0, len(w.puts))
		f.frame = nil
		err := a.refuse(why)
		if len(f.calls) == 0 {
			a.release()
			a.promote()
		} else {
			a.finishInBackground()
		}
		return 0, err
	}
	a.finishInBackground()
	return 0, a.fail(Unknown, why)
}

// gatherTurns limits how often gather yields, to a small part of a round trip.
const gatherTurns = 20

// gather yields so that the callers of the last batch can queue their next rows. Otherwise the
// next batch would have only the first of them.
func (a *appender) gather() {
	if a.lastCalls < 2 {
		return
	}
	want := 0
	for turn := range gatherTurns {
		a.mu.Lock()
		n := len(a.queue)
		a.mu.Unlock()
		if turn == 0 {
			want = n + a.lastCalls - 1
		}
		if n >= want {
			return
		}
		runtime.Gosched()
	}
}

// finishInBackground completes the batch in the background, after its leader's context has ended.
func (a *appender) finishInBackground() {
	end := func(ctx context.Context) {
		if !a.transmit(ctx) {
			a.end(Unknown, ErrClosed)
		}
		a.complete(nil)
	}
	if !a.t.c.run(end) {
		a.end(Unknown, ErrClosed)
		a.complete(nil)
	}
}

// complete wakes the other calls of a completed batch, and picks the next leader.
func (a *appender) complete(own *waiter) {
	for _, w := range a.f.calls {
		if w != own {
			w.wake <- struct{}{}
		}
	}
	clear(a.f.calls)
	a.f.calls = a.f.calls[:0]
	a.release()
	a.mu.Lock()
	if own != nil {
		a.freeLocked(own)
	}
	a.promoteLocked()
	a.mu.Unlock()
}

// release releases the rows, and the buffers of an unusually large batch.
func (a *appender) release() {
	clear(a.values)
	clear(a.puts)
	a.values, a.puts = a.values[:0], a.puts[:0]
	if cap(a.f.buf) > 2*maxBatchBytes {
		a.f.buf, a.values, a.puts = nil, nil, nil
	}
}

// promote makes the first call of the queue the leader.
func (a *appender) promote() {
	a.mu.Lock()
	a.promoteLocked()
	a.mu.Unlock()
}

func (a *appender) promoteLocked() {
	if len(a.queue) == 0 {
		a.led = false
		return
	}
	w := a.queue[0]
	a.queue = slices.Delete(a.queue, 0, 1)
	w.lead = true
	w.wake <- struct{}{}
}

// cause returns the error of ctx, with the reason why the bucket accepts no rows.
func (a *appender) cause(ctx context.Context) error {
	if last := a.failure.Load(); last != nil {
		return fmt.Errorf("%w, after %v", ctx.Err(), *last) // not wrapped: it may be about another batch
	}
	return ctx.Err()
}

// refuse returns the error for rows that were never sent.
func (a *appender) refuse(err error) error { return a.fail(NotStored, err) }

func (a *appender) fail(o Outcome, err error) error {
	return &AppendError{Table: a.t.info.Path, Bucket: int(a.bucket), Outcome: o, Code: CodeOf(err), Err: err}
}
