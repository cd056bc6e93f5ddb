package storetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/store"
)

// log wraps the store under test, and keeps a ledger of every append and its result. Each read is
// checked against the ledger.
type log struct {
	ctx       context.Context // of the case
	st        store.Store
	other     store.Store // a second handle; nil until it is needed
	harness   Harness
	closed    bool
	violation atomic.Pointer[error] // the first violation

	mu   sync.Mutex
	n    int // batches made so far
	jobs map[string]*job
}

// job is the ledger of one job.
type job struct {
	batches map[string]*batch     // by the ID of each event
	next    map[store.Head]*batch // the stored batches, by the end that they follow
	last    *batch                // the last stored batch, or nil
}

// batch is an append with its outcome.
type batch struct {
	job     string
	after   store.Head
	events  []store.Event
	index   store.Index
	attempt int32
	call    string
	outcome outcome
	doubt   bool      // Append returned an error: the events may be stored, now or later
	now     time.Time // commit time, if stored
}

type outcome int

const (
	pending outcome = iota
	stored          // acknowledged, or read
	refused         // a conflict: never stored
	deleted         // stored, then deleted
)

// end returns the end of the history after the batch.
func (b *batch) end() store.Head {
	if b == nil {
		return store.Head{}
	}
	return store.Head{Events: b.after.Events + int32(len(b.events)), Last: b.events[len(b.events)-1].EventID}
}

// fail records a violation and stops the case.
func (l *log) fail(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	l.violation.CompareAndSwap(nil, &err)
	panic(stop{err})
}

func (l *log) jobLocked(name string) *job {
	if l.jobs[name] == nil {
		l.jobs[name] = &job{batches: map[string]*batch{}, next: map[store.Head]*batch{}}
	}
	return l.jobs[name]
}

// last returns the job's last known batch, or nil.
func (l *log) last(name string) *batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.jobLocked(name).last
}

// batch returns an append of n events. It starts a new call, which claims the job, or continues
// the call of the last event if same is true.
func (l *log) batch(name string, after store.Head, n int, index store.Index, same bool) *batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.n++
	j := l.jobLocked(name)
	b := &batch{job: name, after: after, index: index, attempt: 1, call: fmt.Sprintf("%08x-0000-4000-8000-000000000000", l.n)}
	before := j.batches[after.Last]
	same = same && before != nil
	if same {
		b.attempt = before.attempt
		b.call = before.call
	} else if before != nil {
		b.attempt = before.attempt + 1
	}

	for i := range int32(n) {
		e := store.Event{
			JobID: name, EventID: fmt.Sprintf("%s/%d.%s/%d", name, b.attempt, b.call, after.Events+i+1), Attempt: b.attempt, Step: after.Events + i + 1,
			Type: store.ComputeStarted, EmittedAtMS: time.Now().UnixMilli(), Detail: fmt.Sprintf("event %d of batch %d", i, l.n),
		}
		if i == 0 && !same {
			e.Type = store.Started
		}
		b.events = append(b.events, e)
		j.batches[e.EventID] = b
	}
	text, _ := json.Marshal(index)
	b.events[n-1].Detail = string(text)
	return b
}

// indexOf returns the index entry of a job's last append, which batch has stored in its last event.
func indexOf(h *store.History) (x store.Index, err error) {
	err = json.Unmarshal([]byte(h.Records[len(h.Records)-1].Detail), &x)
	return x, err
}

// try appends a batch once and records the outcome.
func (l *log) try(ctx context.Context, st store.Store, b *batch) error {
	mine := slices.Clone(b.events)
	now, err := st.Append(ctx, b.job, b.after, mine, b.index)
	for i := range mine {
		mine[i] = store.Event{Detail: "the store must not retain events"}
	}

	l.record(b, now, err)
	if errors.Is(err, store.ErrConflict) && l.load(st, b.job).Head == b.after {
		l.fail("an append to %s after %v returned a conflict, but the history ends there: %w", b.job, b.after, err)
	}
	return err
}

func (l *log) record(b *batch, now time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.storedLocked(b, now)
	case !errors.Is(err, store.ErrConflict):
		b.doubt = true
	case b.outcome == stored && !b.doubt:
		l.fail("an append to %s returned a conflict, but its events are stored: %w", b.job, err)
	case !b.doubt:
		b.outcome = refused
	}
}

// storedLocked records that a batch was stored with the commit time now.
func (l *log) storedLocked(b *batch, now time.Time) {
	j := l.jobLocked(b.job)
	slack := time.Duration(0)
	if b.after.Events == 0 || b.index.State == store.Ended { // a lower bound will do
		slack = time.Second
	}
	if b.outcome == stored && (time.Duration(b.now.UnixMilli()-now.UnixMilli())*time.Millisecond).Abs() > slack {
		l.fail("an event of %s has two commit times, %v and %v", b.job, b.now, now)
	}
	if other := j.next[b.after]; other != nil && other != b {
		l.fail("two appends to %s after %v were stored: %v and %v", b.job, b.after, other.events[0], b.events[0])
	}

	b.outcome = stored
	b.now = now
	j.next[b.after] = b
	if b.after.Events >= j.last.end().Events {
		j.last = b
	}
}

// put appends n events, and retries until they are stored. It must be the job's only writer.
func (l *log) put(name string, n int, index store.Index) *batch {
	var err error
	for try := range 100 {
		after := l.last(name).end()
		b := l.batch(name, after, n, index, try == 0 && after.Events%2 == 1)
		err = l.try(l.ctx, l.st, b)
		if err != nil {
			l.load(l.st, name)
		}
		if l.last(name) == b {
			return b
		}
		if try > 20 {
			time.Sleep(time.Duration(try) * time.Millisecond)
		}
	}
	l.fail("100 appends to %s failed: %w", name, err)
	return nil
}

// load reads a job and compares it with the ledger.
func (l *log) load(st store.Store, name string) store.History {
	known := l.last(name)
	h := get(st.Load(l.ctx, name))
	l.checkHistory(&h, name, known)
	return h
}

// checkHistory compares a history with the ledger. It must contain every batch up to known, each
// complete, unchanged and in its place, and nothing that was never appended. If it contains a batch
// whose append had failed, that batch counts as stored from now on.
func (l *log) checkHistory(h *store.History, name string, known *batch) {
	if err := h.CheckComplete(); err != nil || h.Job != name || h.Now.IsZero() {
		l.fail("invalid history of %s: job %q, read at %v: %v", name, h.Job, h.Now, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	j := l.jobLocked(name)
	end := store.Head{}
	found := known == nil
	clock := int64(0)
	for rest := h.Records; len(rest) > 0; {
		b := j.batches[rest[0].EventID]
		switch {
		case b == nil:
			l.fail("%s has the event %v, which was never appended", name, rest[0])
		case b.outcome == refused || b.outcome == deleted:
			l.fail("%s has the event %v, which had a conflict or was deleted", name, rest[0])
		case b.after != end:
			l.fail("%s has the event %v after %v, but it was appended after %v", name, rest[0], end, b.after)
		case len(b.events) > len(rest):
			l.fail("%s has only %d events of a batch of %d", name, len(rest), len(b.events))
		}

		for i, want := range b.events {
			if r := rest[i]; r.Event != want || r.CommitMS < clock {
				l.fail("%s has, at %d after %d, the event\n\t%v %.80q, want\n\t%v %.80q", name, r.CommitMS, clock, r, r.Detail, want, want.Detail)
			}
			clock = rest[i].CommitMS
			l.storedLocked(b, time.UnixMilli(clock))
		}
		found = found || b == known
		end = b.end()
		rest = rest[len(b.events):]
	}
	if !found {
		l.fail("%s has %d events, but not %v, which was stored", name, h.Events, known.events[0])
	}
}

// workerStore returns the store under test, or nil if it isn't a [store.WorkerStore].
func (l *log) workerStore() store.WorkerStore {
	st, _ := l.st.(store.WorkerStore)
	return st
}

// handle returns a handle on the log. For an odd i it is the second one, if the harness has
// [Harness].Another.
func (l *log) handle(i int) store.Store {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i%2 == 0 || l.harness.Another == nil {
		return l.st
	}
	if l.other == nil {
		l.other = get(l.harness.Another())
	}
	return l.other
}

// close closes all handles.
func (l *log) close() {
	if l.other != nil {
		must(l.other.Close())
		l.other = nil
	}
	if !l.closed {
		l.closed = true
		must(l.st.Close())
	}
}

// reopen opens the closed log again, if the harness has [Harness].Reopen.
func (l *log) reopen() {
	if l.harness.Reopen != nil {
		l.st = get(l.harness.Reopen())
		l.closed = false
	}
}
