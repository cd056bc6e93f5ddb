package storetest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/storetest"
)

// brokenStore is a correct store with some methods replaced by incorrect ones.
type brokenStore struct {
	store.WorkerStore
	append    func(a *call) (time.Time, error)
	load      func(ctx context.Context, job string) (store.History, error)
	due       func(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error)
	postpone  func(ctx context.Context, job string, events int32, wait time.Duration) error
	list      func(ctx context.Context, f store.Filter) ([]store.Entry, error)
	count     func(ctx context.Context, f store.Filter) ([]store.Group, error)
	scan      func(ctx context.Context, all bool, fn func(store.History) error) error
	delete    func(ctx context.Context, jobs ...string) error
	heartbeat func(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error)
}

func (s *brokenStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	return s.append(&call{s.WorkerStore, ctx, job, after, events, index})
}

func (s *brokenStore) Load(ctx context.Context, job string) (store.History, error) {
	return s.load(ctx, job)
}

func (s *brokenStore) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	return s.due(ctx, queue, limit, lease, room)
}

func (s *brokenStore) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	return s.postpone(ctx, job, events, wait)
}

func (s *brokenStore) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	return s.list(ctx, f)
}

func (s *brokenStore) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	return s.count(ctx, f)
}

func (s *brokenStore) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return s.scan(ctx, all, fn)
}

func (s *brokenStore) Delete(ctx context.Context, jobs ...string) error {
	return s.delete(ctx, jobs...)
}

func (s *brokenStore) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	return s.heartbeat(ctx, me)
}

// call is a call of Append.
type call struct {
	to     store.WorkerStore
	ctx    context.Context
	job    string
	after  store.Head
	events []store.Event
	index  store.Index
}

func (a *call) do() (time.Time, error) {
	return a.to.Append(a.ctx, a.job, a.after, a.events, a.index)
}

// check runs the cases with a prefix on a broken store, in simulated time, and returns the names of
// the failed ones.
func check(t *testing.T, prefix string, opts *memstore.Options, breakStore func(s *brokenStore)) (caught []string) {
	synctest.Test(t, func(t *testing.T) {
		caught = storetest.Failed(t, prefix, func() storetest.Harness {
			mem := memstore.New(opts)
			open := func() (store.Store, error) {
				m := mem.Reopen()
				s := &brokenStore{m, (*call).do, m.Load, m.Due, m.Postpone, m.List, m.Count, m.Scan, m.Delete, m.Heartbeat}
				breakStore(s)
				return s, nil
			}
			st, _ := open()
			return storetest.Harness{Store: st, Reopen: open, Another: open}
		})
	})
	return caught
}

// every returns a function that returns true on every nth call.
func every(n int64) func() bool {
	var calls atomic.Int64
	return func() bool { return calls.Add(1)%n == 0 }
}

var (
	ctx     = context.Background()
	errLost = errors.New("no response")
)

func TestCheckBrokenStores(t *testing.T) {
	for _, c := range []struct {
		breakStore, in string
		how            func(s *brokenStore)
	}{
		{"conflict is stored", "append/concurrent_writers", func(s *brokenStore) {
			breakStore := every(7)
			s.append = func(a *call) (time.Time, error) {
				now, err := a.do()
				if err == nil && breakStore() {
					err = store.ErrConflict
				}
				return now, err
			}
		}},
		{"false conflict", "append/conflict_on_other_job", func(s *brokenStore) {
			var last atomic.Value // the last job with a conflict
			s.append = func(a *call) (time.Time, error) {
				if job := last.Swap(""); job != nil && job != "" && job != a.job {
					return time.Time{}, store.ErrConflict
				}
				now, err := a.do()
				if err != nil {
					last.Store(a.job)
				}
				return now, err
			}
		}},
		{"an acknowledged append that is lost", "append/acknowledged", func(s *brokenStore) {
			breakStore := every(5)
			s.append = func(a *call) (time.Time, error) {
				if len(a.events) > 0 && breakStore() {
					a.events = nil
				}
				return a.do()
			}
		}},
		{"half of an append", "append/acknowledged", func(s *brokenStore) {
			breakStore := every(3)
			s.append = func(a *call) (time.Time, error) {
				if len(a.events) > 1 && breakStore() {
					a.events = a.events[:len(a.events)/2]
					_, _ = a.do()
					return time.Time{}, errLost
				}
				return a.do()
			}
		}},
		{"an append event by event", "append/atomic", func(s *brokenStore) {
			s.append = func(a *call) (now time.Time, err error) {
				for events := a.events; len(events) > 1 && err == nil; events = events[1:] {
					a.events = events[:1]
					now, err = a.do()
					a.after = store.Head{Events: events[0].Step, Last: events[0].EventID}
					a.events = events[1:]
					time.Sleep(time.Millisecond)
				}
				if err != nil {
					return now, err
				}
				return a.do()
			}
		}},
		{"only the number of events is compared", "append/wrong_last_event", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				if h, err := s.WorkerStore.Load(a.ctx, a.job); err == nil && h.Events == a.after.Events {
					a.after = h.Head
				}
				return a.do()
			}
		}},
		{"empty append always succeeds", "append/no_events", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				if len(a.events) == 0 {
					return time.Now(), nil
				}
				return a.do()
			}
		}},
		{"wrong commit time", "append/acknowledged", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				now, err := a.do()
				return now.Add(time.Millisecond), err
			}
		}},
		{"a detail that ends at a NUL", "append/round_trip", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				a.events = slices.Clone(a.events)
				for i := range a.events {
					a.events[i].Detail, _, _ = strings.Cut(a.events[i].Detail, "\x00")
				}
				return a.do()
			}
		}},
		{"canceled append reported as conflict", "append/canceled", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				canceled := a.ctx
				a.ctx = ctx
				now, err := a.do()
				if canceled.Err() != nil {
					err = store.ErrConflict
				}
				return now, err
			}
		}},
		{"a short read", "append/acknowledged", func(s *brokenStore) {
			s.load = func(ctx context.Context, job string) (store.History, error) {
				h, err := s.WorkerStore.Load(ctx, job)
				if n := len(h.Records); n > 1 {
					h.Records = h.Records[:n-1]
					h.Head = store.Head{Events: int32(n - 1), Last: h.Records[n-2].EventID}
				}
				return h, err
			}
		}},
		{"a read from a replica that lags", "load/other_process", func(s *brokenStore) {
			var old sync.Map
			s.load = func(ctx context.Context, job string) (store.History, error) {
				h, err := s.WorkerStore.Load(ctx, job)
				if before, lag := old.Swap(job, h); lag && err == nil {
					return before.(store.History), nil
				}
				return h, err
			}
		}},
		{"index keeps ended jobs", "index/after_append", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				if a.after.Events > 0 && a.index.State == store.Ended {
					a.index = store.Index{}
				}
				return a.do()
			}
		}},
		{"index loses open jobs", "index/after_append", func(s *brokenStore) {
			s.append = func(a *call) (time.Time, error) {
				if ok := s.WorkerStore.Delete(ctx); ok == nil && a.after.Events > 0 {
					open, _ := s.WorkerStore.List(ctx, store.Filter{Contains: a.job})
					if !slices.ContainsFunc(open, func(e store.Entry) bool { return e.Job == a.job }) {
						a.index = store.Index{State: store.Ended}
					}
				}
				return a.do()
			}
		}},
		{"pages overlap", "list/pages", func(s *brokenStore) {
			s.list = func(ctx context.Context, f store.Filter) ([]store.Entry, error) {
				f.After.Job = strings.TrimSuffix(f.After.Job, "9")
				return s.WorkerStore.List(ctx, f)
			}
		}},
		{"a filter by LIKE", "list/filters", func(s *brokenStore) {
			s.list = func(ctx context.Context, f store.Filter) ([]store.Entry, error) {
				f.Contains = strings.Trim(f.Contains, "%")
				return s.WorkerStore.List(ctx, f)
			}
		}},
		{"stale count", "append/no_events", func(s *brokenStore) {
			var old atomic.Pointer[[]store.Group]
			s.count = func(ctx context.Context, f store.Filter) ([]store.Group, error) {
				groups, err := s.WorkerStore.Count(ctx, f)
				if old.CompareAndSwap(nil, &groups) {
					return groups, err
				}
				return *old.Load(), err
			}
		}},
		{"due jobs are lost", "due/due_jobs", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
				jobs, err := s.WorkerStore.Due(ctx, queue, limit+1, lease, room)
				return jobs[:min(len(jobs), limit)], err
			}
		}},
		{"a lease that does not end", "due/wait_and_lease", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, _ time.Duration, room map[string]int) ([]store.Entry, error) {
				return s.WorkerStore.Due(ctx, queue, limit, time.Hour, room)
			}
		}},
		{"jobs for all workers", "due/concurrent_workers", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, _ time.Duration, room map[string]int) ([]store.Entry, error) {
				return s.WorkerStore.Due(ctx, queue, limit, 0, room)
			}
		}},
		{"room is ignored", "due/no_room", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, lease time.Duration, _ map[string]int) ([]store.Entry, error) {
				return s.WorkerStore.Due(ctx, queue, limit, lease, nil)
			}
		}},
		{"any room is enough", "due/some_room", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
				room = maps.Clone(room)
				maps.DeleteFunc(room, func(_ string, most int) bool { return most > 0 })
				return s.WorkerStore.Due(ctx, queue, limit, lease, room)
			}
		}},
		{"polls among the retries", "due/queues", func(s *brokenStore) {
			s.due = func(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
				jobs, err := s.WorkerStore.Due(ctx, queue, limit, lease, room)
				if queue == store.Retries && len(jobs) == 0 {
					return s.WorkerStore.Due(ctx, store.Polls, limit, lease, room)
				}
				return jobs, err
			}
		}},
		{"a negative wait counts as zero", "postpone/negative_wait", func(s *brokenStore) {
			s.postpone = func(ctx context.Context, job string, events int32, wait time.Duration) error {
				return s.WorkerStore.Postpone(ctx, job, events, max(wait, 0))
			}
		}},
		{"a changed job that is postponed", "postpone/event_count", func(s *brokenStore) {
			s.postpone = func(ctx context.Context, job string, _ int32, wait time.Duration) error {
				h, _ := s.WorkerStore.Load(ctx, job)
				return s.WorkerStore.Postpone(ctx, job, h.Events, wait)
			}
		}},
		{"stale scan", "scan/open_or_all", func(s *brokenStore) {
			var mu sync.Mutex // some cases scan concurrently
			var old []store.History
			s.scan = func(ctx context.Context, all bool, fn func(store.History) error) error {
				mu.Lock()
				defer mu.Unlock()
				if old == nil {
					_ = s.WorkerStore.Scan(ctx, all, func(h store.History) error { old = append(old, h); return nil })
				}
				for _, h := range old {
					if err := fn(h); err != nil {
						return err
					}
				}
				return ctx.Err()
			}
		}},
		{"scan without a snapshot", "scan/snapshot", func(s *brokenStore) {
			s.scan = func(ctx context.Context, all bool, fn func(store.History) error) error {
				return s.WorkerStore.Scan(ctx, all, func(h store.History) error {
					h, _ = s.WorkerStore.Load(ctx, h.Job)
					time.Sleep(time.Millisecond)
					return fn(h)
				})
			}
		}},
		{"scan drops an error", "scan/stopped_early", func(s *brokenStore) {
			s.scan = func(ctx context.Context, all bool, fn func(store.History) error) error {
				err := s.WorkerStore.Scan(ctx, all, fn)
				if errors.Is(err, context.Canceled) {
					return nil
				}
				return err
			}
		}},
		{"an open job that is deleted", "delete/ended_and_open_jobs", func(s *brokenStore) {
			s.delete = func(ctx context.Context, jobs ...string) error {
				for _, job := range jobs {
					h, _ := s.WorkerStore.Load(ctx, job)
					if i := len(h.Records); i > 0 {
						e := h.Records[i-1].Event
						e.Step++
						_, _ = s.WorkerStore.Append(ctx, job, h.Head, []store.Event{e}, store.Index{State: store.Ended})
					}
				}
				return s.WorkerStore.Delete(ctx, jobs...)
			}
		}},
		{"deleted events still conflict", "delete/job_ID_reused", func(s *brokenStore) {
			s.delete = func(context.Context, ...string) error { return nil }
		}},
		{"Deleted is not set", "delete/ended_and_open_jobs", func(s *brokenStore) {
			s.load = func(ctx context.Context, job string) (store.History, error) {
				h, err := s.WorkerStore.Load(ctx, job)
				h.Deleted = time.Time{}
				return h, err
			}
		}},
		{"a worker that has ended and is listed", "heartbeat/other_incarnations", func(s *brokenStore) {
			s.heartbeat = func(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
				me.Closed = false
				return s.WorkerStore.Heartbeat(ctx, me)
			}
		}},
	} {
		t.Run(c.breakStore, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, check(t, c.in, nil, c.how), c.in)
		})
	}
}

// A store may return errors, store events late, and lag, where the interface allows it.
func TestCheckUnusualStores(t *testing.T) {
	fault := func(op, _ string, events []store.Event) (before, after error) {
		if op == "Append" && len(events) > 0 {
			switch rand.IntN(10) {
			case 0:
				return errLost, nil
			case 1:
				return nil, errLost
			case 2:
				return memstore.Late(rand.N(10 * time.Millisecond)), nil
			}
		}
		return nil, nil
	}
	caught := check(t, "", &memstore.Options{Fault: fault}, func(s *brokenStore) {
		s.delete = func(context.Context, ...string) error { return fmt.Errorf("delete: %w", errors.ErrUnsupported) }
	})
	require.Empty(t, caught)
}
