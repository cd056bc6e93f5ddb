package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// The store fails once, for each combination of event type and failure.
func TestDoStoreFailure(t *testing.T) {
	ways := []struct {
		name string
		fail func(do func() error) error
	}{
		{"append_lost", func(func() error) error { return errReset }},
		{"response_lost", func(do func() error) error { _ = do(); return errReset }},
		{"panics_before", func(func() error) error { panic("a mistake") }},
		{"panics_after", func(do func() error) error { _ = do(); panic("a mistake") }},
	}
	for _, typ := range []string{store.ActionRequested, store.ActionConfirmed, store.HoldUnknown, store.ActionRejected} {
		for _, way := range ways {
			runBubble(t, way.name+"_"+typ, func(t *testing.T) {
				svc := &fakeService{}
				st := memstore.New(nil)
				log := newHookStore(st)
				w := open(t, log, "w", svc.target(receipt.Contract{}))
				var failed atomic.Bool
				log.onAppend(func(events []store.Event, do func() error) error {
					if hasEvent(events, typ) && !failed.Swap(true) {
						return way.fail(do)
					}
					return do()
				})
				want := new(*intentlog.RejectedError)
				switch typ {
				case store.HoldUnknown:
					svc.next(loseResponse)
				case store.ActionRejected:
					svc.next(refuse)
				}
				for range 3 {
					r, err := w.Do(t.Context(), "order", "charge", pay(1))
					switch {
					case err == nil:
						require.NotNil(t, r)
						require.Equal(t, 1, svc.effectCount("order/charge"))
					case errors.Is(err, intentlog.ErrNoEffect):
						require.Zero(t, svc.effectCount("order/charge"))
						require.ErrorAs(t, err, want)
					}
				}
				require.LessOrEqual(t, svc.sent(), 1)
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				if typ == store.HoldUnknown {
					require.ErrorAs(t, err, new(*intentlog.HeldError))
				} else if typ == store.ActionRejected {
					require.ErrorIs(t, err, intentlog.ErrNoEffect, "the refusal is kept until it is stored")
				} else {
					require.NoError(t, err, "the receipt is kept until it is stored")
				}
				_, err = w.Do(t.Context(), "next", "charge", pay(1))
				require.NoError(t, err)
				next := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
				_, err = next.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, typ == store.ActionRequested || typ == store.ActionConfirmed, err == nil)
				require.LessOrEqual(t, svc.effectCount("order/charge"), 1)
			})
		}
	}
}

// An intent that was not recorded is not sent, and its name stays free (guarantee 1).
func TestDoAfterFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		log := newHookStore(memstore.New(nil))
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		log.onAppend(func([]store.Event, func() error) error { return errDisk })
		ctx, leave := context.WithTimeout(t.Context(), time.Second)
		defer leave()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		log.onAppend(nil)
		_, err = w.Do(t.Context(), "order", "charge", pay(2))
		require.NoError(t, err)
		require.JSONEq(t, `{"amount":2}`, svc.bodies["order/charge"])
	})
}

// An in-doubt append can reach the store long after its retry did. It must not make the
// action look unsent.
func TestDoLateAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		var late func() error
		log.onAppend(func(events []store.Event, do func() error) error {
			if late == nil && hasEvent(events, store.ActionRequested) {
				late = func() error {
					_, err := st.Reopen().Append(t.Context(), "order", store.Head{}, events, store.Index{})
					return err
				}
				return errReset
			}
			return do()
		})
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			svc.mu.Lock()
			if svc.effects == nil {
				svc.effects = map[string]int{}
			}
			svc.effects["order/charge"]++
			svc.mu.Unlock()
			require.ErrorIs(t, late(), store.ErrConflict)
			return nil, errReset
		})
		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = w.RunOnce(t.Context())
			require.NoError(t, err)
		}
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// AtLeastOnce sends twice although the log's response was lost.
func TestDoAtLeastOnceInDoubtAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		target := svc.target(receipt.Contract{})
		target.InDoubt = intentlog.AtLeastOnce
		w := open(t, log, "w", target)
		svc.next(loseRequest)
		failed := false
		log.onAppend(func(events []store.Event, do func() error) error {
			if err := do(); err != nil {
				return err
			}
			if hasEvent(events, store.HoldResolved) && !failed {
				failed = true
				return errReset
			}
			return nil
		})
		_, err := w.Do(t.Context(), "order", "mail", pay(1))
		require.True(t, isHeld(err))
		time.Sleep(time.Minute)
		_, err = w.Do(t.Context(), "order", "mail", pay(1))
		require.NoError(t, err)
		require.Equal(t, 2, svc.sent())
	})
}

// The disk is full for a moment: calls end with their context, and later ones succeed.
func TestDoDiskFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		full := new(atomic.Bool)
		full.Store(true)
		st := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if full.Load() && op == "Append" {
				return errDisk, nil
			}
			return nil, nil
		}})
		w := open(t, st, "w", svc.target(receipt.Contract{}))
		ctx, leave := context.WithTimeout(t.Context(), time.Second)
		defer leave()
		begun := time.Now()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Less(t, time.Since(begun), 2*time.Second)
		full.Store(false)
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// The log fails while a request is in flight.
func TestDoWhileLogFails(t *testing.T) {
	start := func(t *testing.T, during fault, failure error) (*worker.Worker, *fakeService, *atomic.Bool) {
		failing := new(atomic.Bool)
		st := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			if failing.Load() {
				return failure, nil
			}
			return nil, nil
		}})
		svc := new(fakeService).next(func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
			failing.Store(true)
			return during(ctx, r, do)
		})
		return open(t, st, "w", svc.target(receipt.Contract{})), svc, failing
	}
	succeed := respondLate("tx-1", func() {})

	runBubble(t, "receipt_is_kept", func(t *testing.T) {
		w, svc, failing := start(t, succeed, errReset)
		time.AfterFunc(10*time.Minute, func() { failing.Store(false) })
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "confirmed", recorded(t, w))
		require.Equal(t, 1, svc.sent())
	})

	runBubble(t, "shutdown_ends_the_wait", func(t *testing.T) {
		w, _, _ := start(t, succeed, errReset)
		result := make(chan error, 1)
		go func() {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			result <- err
		}()
		time.Sleep(time.Minute)
		require.Empty(t, result)

		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.Error(t, w.Shutdown(ctx))
		require.ErrorIs(t, <-result, intentlog.ErrClosed)
		require.LessOrEqual(t, time.Since(begun), 7*time.Second)
	})

	runBubble(t, "read_only", func(t *testing.T) {
		w, svc, _ := start(t, loseResponse, store.ErrReadOnly)
		begun := time.Now()
		for _, job := range []string{"response-lost", "never-sent"} {
			_, err := w.Do(t.Context(), job, "charge", pay(1))
			require.ErrorIs(t, err, store.ErrReadOnly)
		}
		require.Zero(t, time.Since(begun))
		require.Equal(t, 1, svc.sent())
	})
}

func TestDoOversizedReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			r := &receipt.Receipt{Reference: "tx"}
			r.Header = map[string][]string{"Content-Type": {strings.Repeat("x", 2<<20)}, "X-Id": {"7"}}
			r.Body = []byte(strings.Repeat("\x00", 2<<20))
			return r, nil
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		r, err := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "tx", r.Reference)
		require.Equal(t, 1, svc.sent())
	})
}

// Other jobs can evict a job from the worker's cache during its call.
func TestDoJobEvicted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var w *worker.Worker
		busy := false
		big := intent.POST("bank", "/", make([]byte, 900<<10))
		w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(r receipt.Request) error {
			if r.Job == "order" && !busy {
				busy = true
				for i := range 6 {
					_, err := w.Do(t.Context(), fmt.Sprint("big-", i, r.Name), "x", big)
					require.NoError(t, err)
				}
				busy = false
			}
			return nil
		}}}))
		for i := range 5 {
			svc.next(throttle)
			_, err := w.Do(t.Context(), "order", fmt.Sprint("charge-", i), pay(1))
			require.NoError(t, err)
		}
		actions, err := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})).Actions(t.Context(), "order")
		require.NoError(t, err)
		require.Len(t, actions, 5)
	})
}

// The age of a key is measured by the store's clock alone, however wrong that clock is.
func TestDoStoreClockSkew(t *testing.T) {
	for name, skew := range map[string]time.Duration{"clock_ahead": 365 * 24 * time.Hour, "clock_behind": -365 * 24 * time.Hour} {
		runBubble(t, name, func(t *testing.T) {
			svc := &fakeService{dedupes: true}
			log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(skew) }})
			w := open(t, log, "w", svc.target(keysForHour))
			leaveOpen(t, w, svc, "old")
			time.Sleep(time.Hour)
			leaveOpen(t, w, svc, "young")
			all, err := recovery.Recover(t.Context(), log, nil, nil)
			require.NoError(t, err)
			require.Equal(t, "[old/charge: HoldUnknown (key_expired) young/charge: Retry]", fmt.Sprint(all))
			_, err = w.Do(t.Context(), "old", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = w.Do(t.Context(), "young", "charge", pay(1))
			require.NoError(t, err)
		})
	}
}

// deleteOthers runs and deletes other jobs while the request is in flight.
func deleteOthers(t *testing.T, st *memstore.Store, then fault) fault {
	return func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
		other := open(t, st.Reopen(), "other", (&fakeService{}).target(receipt.Contract{}))
		for i := range 5 {
			_, err := other.Do(context.WithoutCancel(ctx), jobID(i), "charge", pay(1))
			require.NoError(t, err)
		}
		deleteJobs(t, st, jobID(0), jobID(1), jobID(2), jobID(3), jobID(4))
		if then == nil {
			do()
			return &receipt.Receipt{Reference: "tx"}, nil
		}
		return then(ctx, r, do)
	}
}

func TestDoOtherJobsDeleted(t *testing.T) {
	runBubble(t, "confirmed", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, nil))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "refused", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, refuse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "response_lost", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, loseResponse))
		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "operator_retry", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(loseResponse, deleteOthers(t, st, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held)
		require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Resend)))
		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		require.Equal(t, 2, svc.sent())
	})
	runBubble(t, "throttled", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, throttle))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoAfterJobDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		deleteJobs(t, st, "order")
		svc.next(throttle)
		_, err = w.Do(t.Context(), "order", "refund", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/refund"))
		_, err = w.Do(t.Context(), "order", "mail", pay(1))
		require.NoError(t, err)
	})
}

// A message is delivered twice. The first call stalls, while the second one finishes
// the job and the job is deleted. The first call must not start the job again.
func TestDoJobDeletedDuringCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var sleep func()
		target := svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(receipt.Request) error {
			if then := sleep; then != nil {
				sleep = nil
				then()
			}
			return nil
		}}})
		w := open(t, st.Reopen(), "w", target)
		_, err := w.Do(t.Context(), "order", "reserve", pay(1))
		require.NoError(t, err)
		sleep = func() {
			_, err := open(t, st.Reopen(), "other", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			time.Sleep(48 * time.Hour)
			deleteJobs(t, st, "order")
		}
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// As above, but the first call stalls after it has read the job and found it empty.
func TestDoJobDeletedAfterRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		charge := pay(1)
		charge.Expires = time.Now().Add(24 * time.Hour) // This makes the call begin with a read.

		log := &hookedLoad{WorkerStore: st.Reopen(), afterLoad: sync.OnceFunc(func() {
			time.Sleep(time.Hour)
			_, err := open(t, st.Reopen(), "other", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", charge)
			require.NoError(t, err)
			deleteJobs(t, st, "order")
		})}
		_, err := open(t, log, "w", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", charge)
		require.Equal(t, 1, svc.effectCount("order/charge"))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
}

// hookedLoad is a log that calls afterLoad after each Load.
type hookedLoad struct {
	store.WorkerStore
	afterLoad func()
}

func (l *hookedLoad) Load(ctx context.Context, job string) (store.History, error) {
	defer l.afterLoad()
	return l.WorkerStore.Load(ctx, job)
}

// restorable is a log whose histories a test can replace by an older copy.
type restorable struct {
	store.WorkerStore
	now atomic.Pointer[memstore.Store]
}

func newRestorable() *restorable {
	s := &restorable{WorkerStore: memstore.New(nil)}
	s.now.Store(memstore.New(nil))
	return s
}

func (s *restorable) Load(ctx context.Context, job string) (store.History, error) {
	return s.now.Load().Load(ctx, job)
}

func (s *restorable) View(ctx context.Context, job string) (store.History, error) {
	return s.Load(ctx, job)
}

func (s *restorable) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	return s.now.Load().Append(ctx, job, after, events, x)
}

// dump copies the job "order". The result restores the copy, and then acts like the given fault.
func (s *restorable) dump(t *testing.T, then fault) fault {
	h, err := s.Load(t.Context(), "order")
	require.NoError(t, err)
	var events []store.Event
	for _, r := range h.Records {
		events = append(events, r.Event)
	}
	older := memstore.New(nil)
	_, err = older.Append(t.Context(), "order", store.Head{}, events, store.Index{})
	require.NoError(t, err)
	return func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
		s.now.Store(older)
		return then(ctx, r, do)
	}
}

// An older copy of the log is restored while a request is in flight.
func TestDoLogRestored(t *testing.T) {
	respond := respondLate("tx", func() {})
	run := func(name string, test func(*testing.T, *fakeService, *restorable, *worker.Worker)) {
		runBubble(t, name, func(t *testing.T) {
			svc := &fakeService{}
			log := newRestorable()
			w := open(t, log, "w", svc.target(receipt.Contract{}))
			_, err := w.Do(t.Context(), "order", "reserve", pay(1))
			require.NoError(t, err)
			test(t, svc, log, w)
			require.Equal(t, map[string]int{"order/reserve": 1, "order/charge": 1}, svc.effectCounts())
		})
	}
	run("response_lost", func(t *testing.T, svc *fakeService, log *restorable, w *worker.Worker) {
		svc.next(log.dump(t, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	run("copy_has_request/response_lost", func(t *testing.T, svc *fakeService, log *restorable, w *worker.Worker) {
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		svc.next(log.dump(t, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	run("copy_has_request/confirmed", func(t *testing.T, svc *fakeService, log *restorable, w *worker.Worker) {
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		svc.next(log.dump(t, respond))
		for range 2 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
		}
	})
	runBubble(t, "name_used_again", func(t *testing.T) {
		svc := &fakeService{}
		log := newRestorable()
		w := open(t, log, "w", slowTarget(svc))
		other := open(t, log, "other", slowTarget(svc))
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			log.now.Store(memstore.New(nil))
			_, _ = other.Do(t.Context(), "order", "charge", pay(2))
			return nil, receipt.ErrRejected
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.JSONEq(t, `{"amount":2}`, svc.bodies["order/charge"])
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	runBubble(t, "name_used_again/same_body", func(t *testing.T) {
		svc := &fakeService{}
		log := newRestorable()
		w := open(t, log, "w", slowTarget(svc))
		other := open(t, log, "other", slowTarget(svc))
		refund := intent.POST("bank", "/refunds", map[string]int{"amount": 1})
		svc.next(respondLate("tx", func() {
			log.now.Store(memstore.New(nil))
			_ = other.Enqueue(t.Context(), "order", "charge", refund)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		_, err = other.Do(t.Context(), "order", "charge", refund)
		require.NoError(t, err)
		require.Equal(t, 2, svc.sent(), "the payment's receipt doesn't confirm the refund")
	})
	run("in_job", func(t *testing.T, svc *fakeService, log *restorable, w *worker.Worker) {
		svc.next(log.dump(t, respond))
		require.ErrorIs(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", pay(2))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ship", pay(3))
			return err
		}), intentlog.ErrJobDeleted)
	})
	run("in_recovery", func(t *testing.T, svc *fakeService, log *restorable, w *worker.Worker) {
		svc.next(log.dump(t, loseResponse))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		all, err := w.RunOnce(t.Context(), "order")
		require.NoError(t, err)
		require.ErrorIs(t, all[0].Err, intentlog.ErrJobDeleted)
	})
}

// The caller and the logger hear why nothing happens.
func TestDoNamesFailingLog(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, time.Hour} {
		runBubble(t, timeout.String(), func(t *testing.T) {
			var logged strings.Builder
			svc := &fakeService{}
			log := newHookStore(memstore.New(nil))
			log.onAppend(func([]store.Event, func() error) error { return errDisk })
			w := open(t, log, "w", svc.target(keysForDay), func(o *worker.Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
			begun := time.Now()
			for n := range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				_, err := w.Do(ctx, jobID(n), "charge", pay(1))
				require.ErrorIs(t, err, errDisk)
				require.ErrorIs(t, w.Enqueue(ctx, jobID(n), "mail", pay(1)), errDisk)
				cancel()
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			require.ErrorIs(t, w.Job(ctx, "order", chargeInJob), errDisk)
			require.Less(t, time.Since(begun), 5*time.Minute)
			require.NoError(t, w.Close())
			require.Contains(t, logged.String(), errDisk.Error())
			require.Equal(t, 1, strings.Count(logged.String(), "level=WARN"), logged.String())
			require.Zero(t, svc.sent())
		})
	}
}

// panickingLoad is a store with a bug.
type panickingLoad struct{ store.WorkerStore }

func (panickingLoad) Load(context.Context, string) (store.History, error) { panic("bug") }
func (panickingLoad) View(context.Context, string) (store.History, error) { panic("bug") }

func TestStorePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		st := memstore.New(nil)
		leaveOpen(t, open(t, st.Reopen(), "first", svc.target(keysForDay)), svc, "order")
		w := open(t, panickingLoad{st.Reopen()}, "w", svc.target(keysForDay), func(o *worker.Options) { o.OnHold = func(context.Context, []intentlog.Hold) {} })
		startRun(t, w)
		time.Sleep(10 * time.Minute)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorContains(t, err, "the store panicked")
		all, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.ErrorContains(t, all[0].Err, "the store panicked")
	})
}

// FindTarget may use a store of its own, whose conflicts are no reason to read the job again.
func TestConflictFromUserCodeIsReturned(t *testing.T) {
	calls := 0
	w := open(t, memstore.New(nil), "w", (&fakeService{}).target(keysForDay), func(o *worker.Options) {
		o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
			calls++
			return intentlog.Target{}, store.ErrConflict
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	charge := intent.POST("tenant", "/charges", nil)
	_, err := w.Do(ctx, "order", "charge", charge)
	require.ErrorIs(t, err, intentlog.ErrUnknownTarget)
	require.NoError(t, w.Enqueue(ctx, "order", "charge", charge))
	require.ErrorIs(t, w.Report(ctx, "order", "charge", []byte(`{}`)), intentlog.ErrUnknownTarget)
	require.Equal(t, 3, calls)
}

// corruptOnLoad is a log that notices damage only when it reads a whole job.
type corruptOnLoad struct{ store.WorkerStore }

func (corruptOnLoad) Load(context.Context, string) (store.History, error) {
	return store.History{}, store.ErrCorrupt
}

// The events that are lost may include a valid request of the same name.
func TestInvalidRequestInDamagedJob(t *testing.T) {
	w := open(t, corruptOnLoad{memstore.New(nil)}, "w", (&fakeService{}).target(keysForDay))
	_, err := w.Do(t.Context(), "order", "charge", intent.POST("bank", "/payments", func() {}))
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
}

func TestCanceledDoDoesNotWaitForLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &silentStore{WorkerStore: memstore.New(nil)}
		w := open(t, log, "w", (&fakeService{}).target(keysForDay))
		log.silent.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.ErrorIs(t, err, context.Canceled)

		synctest.Wait()
		require.NoError(t, w.Close())
	})
}

// While an SDK backs off, Run sends its request, and the job is deleted.
func TestCallJobDeletedBeforeRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(429, `{}`), reply(200, `{}`))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), func(o *worker.Options) { o.Retention = 2 * time.Minute })
		startRun(t, w)
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			require.Error(t, send(ctx, w, "POST /payments", `{}`))
			time.Sleep(15 * time.Minute)
			return send(ctx, w, "POST /payments", `{}`)
		})
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Len(t, svc.received(), 2)
	})
}
