package worker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// inBackground starts a call, and returns a channel that receives its error.
func inBackground(call func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}

// charging starts to charge an order in the background.
func charging(ctx context.Context, w *worker.Worker, job string) <-chan error {
	return inBackground(func() error {
		_, err := w.Do(ctx, job, "charge", pay(1))
		return err
	})
}

// requireLeftToOthers checks the error of a call whose recorded action shutdown has interrupted.
func requireLeftToOthers(t *testing.T, err error) {
	t.Helper()
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	require.ErrorIs(t, err, intentlog.ErrClosed)
	require.False(t, intentlog.IsPermanent(err))
}

func TestCloseStartsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		for range 8 {
			svc.next(slowly(5 * time.Second))
		}
		target := svc.target(receipt.Contract{})
		target.Parallel = 8
		w := open(t, st.Reopen(), "w", target)

		var calls []<-chan error
		for i := range 200 {
			calls = append(calls, charging(t.Context(), w, fmt.Sprint("order-", i)))
		}
		time.Sleep(2 * time.Second)
		closed := inBackground(w.Close)
		synctest.Wait()

		// The waiting calls have returned at once. Those in flight finish.
		var inFlight []<-chan error
		for _, call := range calls {
			if len(call) == 0 {
				inFlight = append(inFlight, call)
				continue
			}
			requireLeftToOthers(t, <-call)
		}
		require.Len(t, inFlight, 8)
		for _, call := range inFlight {
			require.NoError(t, <-call)
		}
		require.NoError(t, <-closed)
		require.Equal(t, 8, svc.sent())

		// The service has no keys, so another worker sends the rest only if the log proves them
		// unsent.
		startRun(t, open(t, st.Reopen(), "next", target))
		time.Sleep(10 * time.Second)
		require.Len(t, svc.effectCounts(), 200)
		require.Equal(t, 200, svc.sent())
	})
}

func TestCloseEndsWaits(t *testing.T) {
	// closeDuring closes the worker once a call has settled into its wait, and returns its error.
	closeDuring := func(t *testing.T, w *worker.Worker, call <-chan error) error {
		time.Sleep(3 * time.Second)
		require.Empty(t, call)
		go w.Close()
		synctest.Wait()
		require.Len(t, call, 1)
		return <-call
	}

	runBubble(t, "Retry-After", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(reply(429, "{}", "Retry-After", "3600")).target(receipt.Contract{}))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		requireLeftToOthers(t, closeDuring(t, w, charging(ctx, w, "order")))
	})
	runBubble(t, "circuit_breaker", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", intentlog.Target{Send: unreachable})
		requireLeftToOthers(t, closeDuring(t, w, charging(t.Context(), w, "order")))
	})
	runBubble(t, "Auth", func(t *testing.T) {
		target := answering(reply(200, "{}")).target(receipt.Contract{})
		target.Auth = func(r *http.Request) error {
			<-r.Context().Done()
			return r.Context().Err()
		}
		w := open(t, memstore.New(nil), "w", target)
		requireLeftToOthers(t, closeDuring(t, w, charging(t.Context(), w, "order")))
	})
	runBubble(t, "another_call_of_the_job", func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(10 * time.Second))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		first := charging(t.Context(), w, "order")
		synctest.Wait()
		unrecorded := inBackground(func() error {
			_, err := w.Do(t.Context(), "order", "mail", pay(2))
			return err
		})

		requireLeftToOthers(t, closeDuring(t, w, charging(t.Context(), w, "order")))
		err := <-unrecorded
		require.ErrorIs(t, err, intentlog.ErrClosed)
		require.False(t, isHeld(err))
		require.NoError(t, <-first)
	})
	runBubble(t, "another_worker", func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(10 * time.Second))
		st := memstore.New(nil)
		first := charging(t.Context(), open(t, st.Reopen(), "other", svc.target(receipt.Contract{})), "order")
		synctest.Wait()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		requireLeftToOthers(t, closeDuring(t, w, charging(t.Context(), w, "order")))
		require.NoError(t, <-first)
	})
}

func TestCloseBetweenRetriesOfSDK(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(429, "{}"))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			require.Error(t, send(ctx, w, "POST /charges", "{}"))
			require.NoError(t, w.Close())
			return send(ctx, w, "POST /charges", "{}")
		})
		requireLeftToOthers(t, err)
		require.Len(t, svc.received(), 1)
	})
}

// A job whose last request is in flight when shutdown begins still finishes.
func TestCloseLetsJobFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(10 * time.Second))
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		job := inBackground(func() error {
			return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "charge", pay(1))
				return err
			})
		})
		time.Sleep(time.Second)
		require.NoError(t, w.Close())
		require.NoError(t, <-job)
		require.Equal(t, 1, countEvents(t, st, store.Completed))
	})
}

// silentLog is a log that stops responding, and ignores its callers' contexts.
type silentLog struct {
	store.WorkerStore
	silent atomic.Bool
	over   chan struct{}
}

func (s *silentLog) block() {
	if s.silent.Load() {
		<-s.over
	}
}

func (s *silentLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	s.block()
	return s.WorkerStore.Append(ctx, job, after, events, x)
}

func (s *silentLog) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	s.block()
	return s.WorkerStore.Heartbeat(ctx, me)
}

func TestCloseHasDeadline(t *testing.T) {
	closesInTime := func(t *testing.T, w *worker.Worker) error {
		t.Helper()
		time.Sleep(time.Second)
		begun := time.Now()
		err := w.Close()
		require.LessOrEqual(t, time.Since(begun), 25*time.Second)
		return err
	}

	for _, typ := range []string{store.ActionRequested, store.HoldUnknown, store.ActionConfirmed} {
		runBubble(t, "disk_full/"+typ, func(t *testing.T) {
			svc := &fakeService{}
			log := newHookStore(memstore.New(nil))
			if typ == store.HoldUnknown {
				svc.next(loseResponse)
			}
			log.onAppend(func(events []store.Event, do func() error) error {
				if hasEvent(events, typ) {
					return errDisk
				}
				return do()
			})
			w := open(t, log, "w", svc.target(receipt.Contract{}))
			call := charging(t.Context(), w, "order")

			// Only a receipt is worth the whole grace period.
			require.Equal(t, typ == store.ActionConfirmed, closesInTime(t, w) != nil)
			err := <-call
			require.Error(t, err)
			require.False(t, intentlog.IsPermanent(err))
		})
	}
	runBubble(t, "silent_log", func(t *testing.T) {
		log := &silentLog{WorkerStore: memstore.New(nil), over: make(chan struct{})}
		defer close(log.over)
		w := open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
		log.silent.Store(true)
		charging(t.Context(), w, "order")
		require.ErrorIs(t, closesInTime(t, w), context.DeadlineExceeded)
	})
	runBubble(t, "job_ignores_its_context", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", (&fakeService{}).target(receipt.Contract{}))
		var canceled error
		job := inBackground(func() error {
			return w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
				time.Sleep(time.Hour)
				canceled = ctx.Err()
				return errors.New("too late")
			})
		})
		require.ErrorIs(t, closesInTime(t, w), context.DeadlineExceeded)
		require.Error(t, <-job)
		require.ErrorIs(t, canceled, context.Canceled)
	})
}

func TestShutdownCancelsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			<-ctx.Done()
			return nil, ctx.Err()
		})
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		call := charging(t.Context(), w, "order")
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begun := time.Now()
		require.ErrorIs(t, w.Shutdown(ctx), context.DeadlineExceeded)
		require.InDelta(t, 6, time.Since(begun).Seconds(), 1)

		err := <-call
		requireLeftToOthers(t, err)
		require.Equal(t, "in doubt: transport", outcomeOf(err))

		startRun(t, open(t, st.Reopen(), "next", svc.target(keysForDay)))
		time.Sleep(5 * time.Second)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
	})
}

func TestCloseDuringCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
			o.OnHold = func(context.Context, []intentlog.Hold) {}
			o.Retention = time.Hour
		})
		ran := make(chan error)
		go func() { ran <- w.Run(t.Context()) }()
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1))
				if err != nil {
					require.ErrorIs(t, err, intentlog.ErrClosed)
				}
			})
		}
		require.NoError(t, w.Close())
		sent := svc.sent()
		wg.Wait()
		require.Equal(t, sent, svc.sent())
		require.ErrorIs(t, <-ran, intentlog.ErrClosed)
	})
}

func TestCloseDuringRecovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		target := svc.target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(5 * time.Second)
			return nil, errReset
		}})
		first := open(t, st.Reopen(), "w", withoutBreaker(target))
		for i := range 200 {
			leaveOpen(t, first, svc, fmt.Sprint("order-", i))
			time.Sleep(time.Minute)
		}
		require.NoError(t, first.Close())
		w := open(t, st.Reopen(), "w", target)
		ran := make(chan error)
		go func() { ran <- w.Run(context.Background()) }()
		time.Sleep(time.Second)
		begun := time.Now()
		go w.Close()
		require.ErrorIs(t, <-ran, intentlog.ErrClosed)
		require.Less(t, time.Since(begun), 15*time.Second)
	})
}

func TestCloseFromOnHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		closed := make(chan error, 1)
		var w *worker.Worker
		w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{
			Targets: intentlog.Targets{"bank": svc.target(receipt.Contract{})},
			OnHold:  func(context.Context, []intentlog.Hold) { closed <- w.Close() },
		})
		require.NoError(t, err)
		leaveOpen(t, w, svc, "order")
		go w.Run(t.Context())
		time.Sleep(time.Minute)
		require.Len(t, closed, 1)
	})
}

// A call that shutdown interrupts must not take the outcome of another request with its name.
func TestCloseReportsNoOutcomeOfAnotherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "a", svc.target(keysForDay))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)

		svc.next(respondLate("ship", func() { time.Sleep(5 * time.Second) }))
		go w.Do(t.Context(), "order", "ship", pay(2))
		synctest.Wait()

		time.AfterFunc(time.Second, func() { _ = w.Close() })
		_, err = w.Do(t.Context(), "order", "charge", pay(999))
		require.ErrorIs(t, err, intentlog.ErrClosed, "999 was never recorded or sent")
	})
}

// If the log is down until shutdown ends, a call returns ErrClosed although its request took
// effect. That error must invite another call, which then doesn't repeat the effect.
func TestClosedBeforeResponseIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		log := newHookStore(st)
		svc := &fakeService{}
		target := svc.target(receipt.Contract{Lookup: svc.lookup})
		w := open(t, log, "a", target)
		svc.next(respondLate("p1", func() {
			log.onAppend(func([]store.Event, func() error) error { return errDisk })
			go w.Close()
		}))

		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrClosed)
		require.False(t, intentlog.IsPermanent(err))

		_, err = open(t, st.Reopen(), "b", target).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}

// slowDue leases jobs at once, but takes a second to say which.
type slowDue struct{ store.WorkerStore }

func (s slowDue) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	due, err := s.WorkerStore.Due(ctx, queue, limit, lease, room)
	select {
	case <-time.After(time.Second):
		return due, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestStopDuringPollReleasesJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := &fakeService{}
		w := open(t, slowDue{st.Reopen()}, "old", svc.target(receipt.Contract{}))
		enqueueAll(t, w, "mail", 10, "/mails")
		startRun(t, w)
		require.NoError(t, w.Close())
		require.Zero(t, svc.sent())

		startRun(t, open(t, st.Reopen(), "new", svc.target(receipt.Contract{})))
		time.Sleep(2 * time.Second)
		require.Equal(t, 10, svc.sent())
	})
}
