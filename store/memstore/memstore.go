// Package memstore implements [store.WorkerStore] in memory, for tests and experiments. The log is
// lost when the process ends.
//
//	st := memstore.New(nil)
//
// To simulate several processes, or a restart, open more handles on the same log with
// [Store.Reopen]. The package works with testing/synctest.
package memstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Options configures [New]. The zero value selects the defaults.
type Options struct {
	// Now is the log's clock. It must not call the store. Defaults to time.Now.
	Now func() time.Time

	// Fault, if set, injects errors. It is called at the start of each method except Close and
	// Reopen, with the method's name, such as "Append", and with its job and events, if any. It may
	// call the store. recovery.Erase also calls it, with "Erase" for each job that it changes, and
	// with "JobsBetween" when it lists jobs.
	//
	// If the first result, before, is non-nil, the method fails without taking effect (but see
	// [Late]). If the second result, after, is non-nil, the method takes effect and then fails, as
	// if the response had been lost.
	Fault func(op, job string, events []store.Event) (before, after error)
}

// Late simulates a call that times out and takes effect later. Return it as the first result of
// [Options.Fault]. The method then fails with this error, and its change is applied by the first
// call to the store after this duration has passed.
type Late time.Duration

// Error says when the call will take effect.
func (d Late) Error() string {
	return "no response; the call takes effect " + time.Duration(d).String() + " later"
}

// Store is a handle on an in-memory log. It is safe for concurrent use.
type Store struct {
	adminOffer

	log    *log
	closed atomic.Bool
}

var _ store.WorkerStore = (*Store)(nil)

// adminOffer is an alias so that the embedded field is unexported.
type adminOffer = storeadmin.Offer

func newHandle(l *log) *Store {
	s := &Store{log: l}
	s.adminOffer = storeadmin.NewOffer(storeadmin.Extras{
		ViewHead: s.viewHead, Workers: s.listWorkers, Erase: s.erase, JobsBetween: s.jobsBetween, InMemory: true,
	})
	return s
}

// log is the state that all handles share.
type log struct {
	opts Options

	mu      sync.Mutex
	jobs    map[string][]store.Record // readers get copies
	open    map[string]store.Entry    // the index
	deleted time.Time                 // see [store.History].Deleted
	workers map[string]heartbeat      // by incarnation ID
	late    []lateCall
}

type heartbeat struct {
	worker string
	at     time.Time
	note   string
}

type lateCall struct {
	at   time.Time
	call func(now time.Time)
}

// New returns an empty log. opts may be nil.
func New(opts *Options) *Store {
	l := &log{jobs: map[string][]store.Record{}, open: map[string]store.Entry{}, workers: map[string]heartbeat{}}
	if opts != nil {
		l.opts = *opts
	}
	if l.opts.Now == nil {
		l.opts.Now = time.Now
	}
	return newHandle(l)
}

// Reopen returns a new handle on the same log, as if another process had opened it. It works even
// after s is closed.
func (s *Store) Reopen() *Store { return newHandle(s.log) }

// do runs the body of a method under the log's lock, applying injected faults around it.
func do[T any](ctx context.Context, s *Store, op, job string, events []store.Event, call func(l *log, now time.Time) (T, error)) (T, error) {
	var none T
	if s.closed.Load() {
		return none, fmt.Errorf("%s: %w", strings.ToLower(op), store.ErrClosed)
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}

	l := s.log
	var before, after error
	if l.opts.Fault != nil {
		before, after = l.opts.Fault(op, job, events)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.opts.Now().Truncate(time.Millisecond)
	l.late = slices.DeleteFunc(l.late, func(c lateCall) bool {
		if c.at.After(now) {
			return false
		}
		c.call(c.at)
		return true
	})

	if before != nil {
		if late := Late(0); errors.As(before, &late) {
			l.late = append(l.late, lateCall{now.Add(time.Duration(late)), func(now time.Time) { _, _ = call(l, now) }})
		}
		return none, before
	}

	result, err := call(l, now)
	if after != nil {
		return none, after
	}
	return result, err
}

// Load implements [store.Store].
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	return do(ctx, s, "Load", job, nil, func(l *log, now time.Time) (store.History, error) {
		return l.history(job, now), nil
	})
}

// View implements [store.WorkerStore]. It is the same as Load.
func (s *Store) View(ctx context.Context, job string) (store.History, error) {
	return do(ctx, s, "View", job, nil, func(l *log, now time.Time) (store.History, error) {
		return l.history(job, now), nil
	})
}

// viewHead is the ViewHead of [storeadmin.Extras].
func (s *Store) viewHead(ctx context.Context, job string) (store.Head, time.Time, error) {
	h, err := do(ctx, s, "View", job, nil, func(l *log, now time.Time) (store.History, error) {
		return store.History{Head: l.head(job), Now: now}, nil
	})
	return h.Head, h.Now, err
}

func (l *log) history(job string, now time.Time) store.History {
	h := store.History{Job: job, Head: l.head(job), Records: slices.Clone(l.jobs[job]), Now: now}
	if h.Events == 0 {
		h.Deleted = l.deleted
	}
	return h
}

func (l *log) head(job string) store.Head {
	n := len(l.jobs[job])
	if n == 0 {
		return store.Head{}
	}
	return store.Head{Events: int32(n), Last: l.jobs[job][n-1].EventID}
}

// checkHead returns [store.ErrConflict] unless the job's history ends at after.
func (l *log) checkHead(job string, after store.Head) error {
	if end := l.head(job); end != after {
		return fmt.Errorf("job %q: %w: it ends with event %d %q, want %d %q", job, store.ErrConflict, end.Events, end.Last, after.Events, after.Last)
	}
	return nil
}

// Append implements [store.Store].
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return time.Time{}, err
	}
	events = slices.Clone(events) // the call may take effect later: see [Late]
	return do(ctx, s, "Append", job, events, func(l *log, now time.Time) (time.Time, error) {
		if err := l.checkHead(job, after); err != nil {
			return time.Time{}, err
		}
		if len(events) == 0 {
			return now, nil
		}

		commit := now.UnixMilli()
		if after.Events > 0 {
			commit = max(commit, l.jobs[job][after.Events-1].CommitMS)
		}

		for _, e := range events {
			l.jobs[job] = append(l.jobs[job], store.Record{CommitMS: commit, Event: e})
		}
		if index.Since.IsZero() {
			index.Since = time.UnixMilli(commit)
		}

		l.open[job] = store.Entry{Job: job, Events: l.head(job).Events, Index: index, Due: due(now, index.Wait)}
		if index.State == store.Ended {
			delete(l.open, job)
		}
		return time.UnixMilli(commit), nil
	})
}

// Scan implements [store.Store].
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	jobs, err := do(ctx, s, "Scan", "", nil, func(l *log, now time.Time) (jobs []store.History, err error) {
		for job := range l.jobs {
			if _, open := l.open[job]; open || all {
				jobs = append(jobs, l.history(job, now))
			}
		}
		slices.SortFunc(jobs, func(a, b store.History) int { return strings.Compare(a.Job, b.Job) })
		return jobs, nil
	})

	for _, h := range jobs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := fn(h); err != nil {
			return err
		}
	}
	return err
}

// Delete implements [store.WorkerStore].
func (s *Store) Delete(ctx context.Context, jobs ...string) error {
	_, err := do(ctx, s, "Delete", strings.Join(jobs, " "), nil, func(l *log, _ time.Time) (none struct{}, err error) {
		for _, job := range jobs {
			if _, open := l.open[job]; open {
				err = errors.Join(err, fmt.Errorf("job %q: %w", job, store.ErrJobOpen))
				continue
			}
			l.delete(job)
		}
		return none, err
	})
	return err
}

// Purge implements [store.Purger].
func (s *Store) Purge(ctx context.Context, job string) error {
	_, err := do(ctx, s, "Purge", job, nil, func(l *log, _ time.Time) (none struct{}, err error) {
		delete(l.open, job)
		l.delete(job)
		return none, nil
	})
	return err
}

// Expire implements [store.WorkerStore]. One call deletes all expired jobs.
func (s *Store) Expire(ctx context.Context, age time.Duration) (int, error) {
	return do(ctx, s, "Expire", "", nil, func(l *log, now time.Time) (n int, err error) {
		for job, records := range l.jobs {
			if _, open := l.open[job]; !open && time.UnixMilli(records[len(records)-1].CommitMS).Before(now.Add(-age)) {
				l.delete(job)
				n++
			}
		}
		return n, nil
	})
}

func (l *log) delete(job string) {
	if n := len(l.jobs[job]); n > 0 {
		if last := time.UnixMilli(l.jobs[job][n-1].CommitMS); last.After(l.deleted) {
			l.deleted = last
		}
		delete(l.jobs, job)
	}
}

// Heartbeat implements [store.WorkerStore].
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	return do(ctx, s, "Heartbeat", "", nil, func(l *log, now time.Time) ([]store.Incarnation, error) {
		delete(l.workers, me.ID)
		others := l.incarnations(now)
		if !me.Closed {
			l.workers[me.ID] = heartbeat{me.Worker, now, me.Note}
		}
		return others, nil
	})
}

// listWorkers implements the Workers function of [storeadmin.Extras].
func (s *Store) listWorkers(ctx context.Context) ([]store.Incarnation, error) {
	return do(ctx, s, "Workers", "", nil, func(l *log, now time.Time) ([]store.Incarnation, error) {
		return l.incarnations(now), nil
	})
}

func (l *log) incarnations(now time.Time) (all []store.Incarnation) {
	for id, w := range l.workers {
		all = append(all, store.Incarnation{Worker: w.worker, ID: id, Silent: now.Sub(w.at), Note: w.note})
	}
	return all
}

// Close implements [store.Store]. Other handles on the log remain open.
func (s *Store) Close() error {
	if s.closed.Swap(true) {
		return store.ErrClosed
	}
	return nil
}
