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
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestJob(t *testing.T) {
	setup := func(t *testing.T) (*fakeService, *worker.Worker) {
		svc := &fakeService{}
		return svc, open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
	}
	runBubble(t, "Do_inside_Compute", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			require.NoError(t, err)
			_, err = worker.Compute(ctx, j, "x", func(ctx context.Context) (int, error) {
				_, err := j.Do(ctx, "mail", pay(1))
				require.ErrorIs(t, err, intentlog.ErrMisplaced)
				require.NotErrorIs(t, err, intentlog.ErrNoEffect, "it is done")
				require.True(t, intentlog.IsPermanent(err))
				_, err = w.Do(ctx, "other", "mail", pay(1))
				require.ErrorIs(t, err, intentlog.ErrMisplaced)
				_, err = worker.Compute(ctx, j, "y", func(context.Context) (int, error) { return 1, nil })
				require.ErrorIs(t, err, intentlog.ErrMisplaced)
				return 1, nil
			})
			return err
		}))
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "reentrant_calls", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			_, err := worker.Compute(ctx, j, "x", func(context.Context) (int, error) {
				_, err := j.Do(ctx, "mail", pay(1)) // the outer context hides the computation
				require.NoError(t, err)
				return worker.Compute(ctx, j, "y", func(context.Context) (int, error) { return 1, nil })
			})
			require.NoError(t, err)
			_, err = w.Do(t.Context(), "case", "ticket", pay(1))
			require.NoError(t, err)
			again := func(ctx context.Context, _ *worker.Job) error {
				return w.Job(ctx, "case", func(context.Context, *worker.Job) error { return nil })
			}
			require.ErrorIs(t, again(ctx, j), intentlog.ErrMisplaced)
			require.ErrorIs(t, w.Job(ctx, "other", again), intentlog.ErrMisplaced, "from inside another job")
			return nil
		}))
		require.Equal(t, 2, svc.sent())
	})
	runBubble(t, "concurrent_steps", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			var wg sync.WaitGroup
			var computed atomic.Int32
			for i := range 30 {
				wg.Go(func() {
					_, err := j.Do(ctx, fmt.Sprint("mail-", i%15), pay(i%15))
					if err != nil {
						require.ErrorIs(t, err, intentlog.ErrActionReused)
					}
				})
				wg.Go(func() {
					n, err := worker.Compute(ctx, j, fmt.Sprint("c-", i%10), func(context.Context) (int, error) {
						time.Sleep(time.Second)
						return i, nil
					})
					if err != nil {
						require.ErrorIs(t, err, intentlog.ErrActionReused)
						return
					}
					computed.Add(1)
					require.Equal(t, i%10, n%10)
				})
			}
			wg.Wait()
			require.EqualValues(t, 10, computed.Load(), "each name returns its result once")
			return nil
		}))
		require.Equal(t, 15, svc.sent())
		actions, err := w.Actions(t.Context(), "case")
		require.NoError(t, err)
		require.Len(t, actions, 15)
	})
	runBubble(t, "action_reused", func(t *testing.T) {
		svc, w := setup(t)
		err := w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			for range 3 {
				if _, err := j.Do(ctx, "mail", pay(1)); err != nil {
					return err
				}
			}
			return nil
		})
		require.ErrorIs(t, err, intentlog.ErrActionReused)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "hold_ignored", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(loseResponse)
		for range 3 {
			require.ErrorAs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, _ = j.Do(ctx, "mail", pay(1)) // the error is ignored
				_, err := j.Do(ctx, "ticket", pay(1))
				held := (*intentlog.HeldError)(nil)
				require.ErrorAs(t, err, &held)
				require.Equal(t, "case/ticket", held.Waiting)
				return nil
			}), new(*intentlog.HeldError))
		}
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "Do_after_return", func(t *testing.T) {
		svc, w := setup(t)
		late := make(chan error, 2)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			go func() {
				time.Sleep(time.Second)
				_, err := j.Do(ctx, "mail", pay(1))
				late <- err
				_, err = w.Do(ctx, "case", "ticket", pay(1))
				late <- err
			}()
			return err
		}))
		err := <-late
		require.Error(t, err)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "it is done")
		require.Error(t, <-late)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "second_action_refused", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(nil, refuse)
		err := w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ticket", pay(1))
			require.ErrorIs(t, err, intentlog.ErrNoEffect)
			return err
		})
		require.ErrorAs(t, err, new(*intentlog.RejectedError))
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		require.True(t, intentlog.IsPermanent(err))
	})
	runBubble(t, "other_job_refused", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(nil, refuse)
		run := func() error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "mail", pay(1))
				if err == nil {
					_, err = w.Do(ctx, "other", "charge", pay(1))
				}
				return err
			})
		}
		for range 3 {
			require.ErrorAs(t, run(), new(*intentlog.RejectedError))
		}
		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"case"}, jobs)
	})
}

// A job that repeats a held action gets the operator's decision.
func TestJobRepeatsResolvedAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		startRun(t, w)
		svc.next(loseResponse)
		resolved := false
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		err := w.Job(ctx, "order", func(ctx context.Context, j *worker.Job) error {
			for {
				_, err := j.Do(ctx, "charge", pay(1))
				var held *intentlog.HeldError
				if !errors.As(err, &held) {
					return err
				}
				if !resolved {
					resolved = true
					require.NoError(t, w.Resolve(ctx, held.ID, byAda(intentlog.Confirm)))
				}
				time.Sleep(time.Minute)
			}
		})
		require.NoError(t, err)
	})
}

// A job that repeats a held action gets the result of a new lookup.
func TestJobRepeatsHeldAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		down := true
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if down {
				return nil, receipt.ReasonTransport
			}
			return svc.lookup(ctx, r)
		}}))
		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		err := w.Job(ctx, "order", func(ctx context.Context, j *worker.Job) error {
			for {
				_, err := j.Do(ctx, "charge", pay(1))
				if !errors.As(err, new(*intentlog.HeldError)) {
					return err
				}
				down = false
				time.Sleep(time.Minute)
			}
		})
		require.NoError(t, err)
	})
}

// An invalid request says nothing about the recorded action of that name.
func TestJobInvalidRequestForConfirmedAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			if _, err := j.Do(ctx, "first", pay(1)); err != nil {
				return err
			}
			_, err := other.Do(t.Context(), "order", "charge", pay(2)) // takes the job over
			require.NoError(t, err)
			_, err = j.Do(ctx, "charge", intent.POST("bank", "/payments", make(chan int))) // cannot be encoded
			require.Equal(t, 1, svc.effectCount("order/charge"))
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrMismatch)
	})
}

// classify is a computation that counts its runs.
func classify(ctx context.Context, j *worker.Job, runs *atomic.Int32) (string, error) {
	return worker.Compute(ctx, j, "classify", func(context.Context) (string, error) {
		runs.Add(1)
		return "urgent", nil
	})
}

func TestJobResumesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var computed atomic.Int32
		run := func(w *worker.Worker, fail error) error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				label, err := classify(ctx, j, &computed)
				if err != nil {
					return err
				}
				if _, err := j.Do(ctx, "ticket", intent.POST("bank", "/tickets", map[string]string{"label": label})); err != nil {
					return err
				}
				if fail != nil {
					return fail
				}
				_, err = w.Do(ctx, "case", "mail", pay(1)) // the context belongs to the run
				return err
			})
		}
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		stop := errors.New("stop")
		require.Equal(t, stop, run(w, stop))
		require.NoError(t, w.Close())
		w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"case"}, jobs)
		for range 3 {
			require.NoError(t, run(w, nil))
		}
		jobs, err = w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Empty(t, jobs)
		require.EqualValues(t, 1, computed.Load())
		require.Equal(t, 2, svc.sent())
		_, err = w.Do(t.Context(), "case", "more", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})
}

func TestJobResumesOnOtherWorker(t *testing.T) {
	stop := errors.New("database unavailable")
	for _, c := range []struct {
		name string
		fail func(t *testing.T, svc *fakeService, w *worker.Worker)
	}{
		{"error", func(t *testing.T, _ *fakeService, w *worker.Worker) {
			require.ErrorIs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return errors.Join(err, stop)
			}), stop)
		}},
		{"panic", func(t *testing.T, _ *fakeService, w *worker.Worker) {
			require.Panics(t, func() {
				_ = w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
					_, err := j.Do(ctx, "ticket", pay(1))
					require.NoError(t, err)
					panic("a mistake")
				})
			})
		}},
		{"hold_resolved", func(t *testing.T, svc *fakeService, w *worker.Worker) {
			restore := svc.throttleAll()
			require.ErrorAs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return err
			}), new(*intentlog.HeldError))
			restore()
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
		}},
		{"error_then_Do", func(t *testing.T, _ *fakeService, w *worker.Worker) {
			require.Error(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return errors.Join(err, stop)
			}))
			_, err := w.Do(t.Context(), "case", "extra", pay(2))
			require.NoError(t, err)
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
			other := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
			c.fail(t, svc, w)
			begun := time.Now()
			require.NoError(t, other.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				if _, err := j.Do(ctx, "ticket", pay(1)); err != nil {
					return err
				}
				_, err := j.Do(ctx, "mail", pay(1))
				return err
			}))
			require.Less(t, time.Since(begun), time.Second)
			require.Equal(t, 1, svc.effectCount("case/ticket"))
			require.Equal(t, 1, svc.effectCount("case/mail"))
		})
	}
}

func TestJobResumesAfterStoreOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		here := open(t, log, "here", svc.target(receipt.Contract{}))
		there := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		startRun(t, here)
		startRun(t, there)
		require.Error(t, here.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "ticket", pay(1))
			require.NoError(t, err)
			back := time.Now().Add(2 * time.Minute)
			log.onAppend(func(_ []store.Event, do func() error) error {
				if time.Now().Before(back) {
					return errReset
				}
				return do()
			})
			return errReset
		}))
		time.Sleep(5 * time.Minute)
		jobs, err := there.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"case"}, jobs)
	})
}

func TestJobEndedOnOtherWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		svc.next(refuse)
		run := func(w *worker.Worker) error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return err
			})
		}
		for _, w := range []*worker.Worker{other, w, other, w} {
			require.ErrorAs(t, run(w), new(*intentlog.RejectedError))
		}
		require.Equal(t, 1, svc.sent())
	})
}

func TestJobConcurrentWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var wg sync.WaitGroup
		for i := range 4 {
			w := open(t, st.Reopen(), jobID(i), svc.target(receipt.Contract{}))
			for range 2 {
				wg.Go(func() {
					require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *worker.Job) error {
						for n := range 3 {
							if _, err := j.Do(ctx, fmt.Sprint("step-", n), pay(n)); err != nil {
								return err
							}
						}
						return nil
					}))
				})
			}
		}
		wg.Wait()
		require.Equal(t, map[string]int{"case/step-0": 1, "case/step-1": 1, "case/step-2": 1}, svc.effectCounts())
	})
}

// A job that has confirmed one action waits for the worker that performs the next.
func TestJobWaitsForOtherWorker(t *testing.T) {
	for _, doubt := range []intentlog.InDoubt{intentlog.AtLeastOnce, intentlog.AtMostOnce} {
		runBubble(t, fmt.Sprint(doubt), func(t *testing.T) { testJobWaits(t, doubt) })
	}
}

func testJobWaits(t *testing.T, doubt intentlog.InDoubt) {
	svc := &fakeService{}
	st := memstore.New(nil)
	target := svc.target(receipt.Contract{})
	target.InDoubt = doubt
	a := open(t, st.Reopen(), "a", target)
	other := open(t, st.Reopen(), "b", target)
	err := a.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		if _, err := j.Do(ctx, "first", pay(1)); err != nil {
			return err
		}
		require.NoError(t, a.Enqueue(t.Context(), "order", "mail", pay(2)))
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			time.Sleep(10 * time.Second) // the service is slow, and the worker is alive
			return &receipt.Receipt{Reference: "one"}, nil
		})
		go func() { _, _ = other.RunOnce(t.Context(), "order") }()
		time.Sleep(time.Second)
		_, err := j.Do(ctx, "last", pay(3))
		return err
	})
	synctest.Sleep(time.Minute)
	require.Equal(t, 1, svc.effectCount("order/mail"))
	require.NoError(t, err)
}

func TestJobCycle(t *testing.T) {
	call := func(w *worker.Worker, job string, next func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			return w.Job(ctx, job, func(ctx context.Context, j *worker.Job) error {
				time.Sleep(time.Second)
				if _, err := j.Do(ctx, "step", pay(1)); err != nil {
					return err
				}
				return next(ctx)
			})
		}
	}
	end := func(context.Context) error { return nil }
	runBubble(t, "one_worker", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", (&fakeService{}).target(receipt.Contract{}))
		errs := make(chan error, 2)
		go func() { errs <- call(w, "a", call(w, "b", end))(t.Context()) }()
		go func() { errs <- call(w, "b", call(w, "a", end))(t.Context()) }()
		begun := time.Now()
		err := errors.Join(<-errs, <-errs)
		require.ErrorIs(t, err, intentlog.ErrJobCycle)
		require.Less(t, time.Since(begun), 5*time.Second)
	})
	runBubble(t, "two_workers", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		errs := make(chan error, 2)
		go func() { errs <- call(w, "a", call(w, "b", end))(t.Context()) }()
		go func() { errs <- call(other, "b", call(other, "a", end))(t.Context()) }()
		begun := time.Now()
		require.ErrorAs(t, errors.Join(<-errs, <-errs), new(*intentlog.HeldError))
		require.Less(t, time.Since(begun), 5*time.Minute)
	})
}

// silentStore is a log that doesn't respond while silent is true.
type silentStore struct {
	store.WorkerStore
	silent atomic.Bool
}

func (s *silentStore) wait(ctx context.Context) context.Context {
	if s.silent.Load() {
		<-ctx.Done()
	}
	return ctx
}

func (s *silentStore) Load(ctx context.Context, job string) (store.History, error) {
	return s.WorkerStore.Load(s.wait(ctx), job)
}

func (s *silentStore) View(ctx context.Context, job string) (store.History, error) {
	return s.Load(ctx, job)
}

func (s *silentStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	return s.WorkerStore.Append(s.wait(ctx), job, after, events, x)
}

// Calls end with their context, although the log doesn't respond.
func TestWorkerSilentLog(t *testing.T) {
	for _, call := range []string{"Do", "Enqueue", "Resolve", "RunOnce", "Job/start", "Job/Compute", "Job/finish"} {
		runBubble(t, call, func(t *testing.T) {
			log := &silentStore{WorkerStore: memstore.New(nil)}
			w := open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			log.silent.Store(call != "Job/Compute" && call != "Job/finish")
			begun := time.Now()
			var err error
			switch call {
			case "Do":
				_, err = w.Do(ctx, "order", "charge", pay(1))
			case "Enqueue":
				err = w.Enqueue(ctx, "order", "charge", pay(1))
			case "RunOnce":
				_, err = w.RunOnce(ctx, "order")
			case "Resolve":
				err = w.Resolve(ctx, "order/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/3", byAda(intentlog.Confirm))
			default:
				err = w.Job(ctx, "order", func(ctx context.Context, j *worker.Job) (err error) {
					log.silent.Store(true)
					if call == "Job/Compute" {
						_, err = worker.Compute(ctx, j, "price", func(context.Context) (int, error) { return 1, nil })
					}
					return err
				})
			}
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Less(t, time.Since(begun), 2*time.Second)
		})
	}
}

// The caller leaves while the job's end is about to send an open action.
func TestJobCanceledBeforeSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		log := newHookStore(memstore.New(nil))
		target := svc.target(receipt.Contract{})
		target.Parallel = 1
		w := open(t, log, "w", target)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		log.onAppend(func(_ []store.Event, do func() error) error { defer leave(); return do() })
		require.Error(t, w.Job(ctx, "order", func(context.Context, *worker.Job) error { return nil }))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for _, job := range []string{"other", "order"} {
			_, err := w.Do(ctx, job, "charge", pay(1))
			require.NoError(t, err)
		}
	})
}

// Callers that leave don't count as failures of the service.
func TestDoManyCallersLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(time.Minute))
		target := slowTarget(svc)
		target.Parallel = 1
		w := open(t, memstore.New(nil), "w", target)
		for i := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err := w.Do(ctx, fmt.Sprint("order-", i), "charge", pay(1))
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.Equal(t, 1, svc.sent())
		for i := range 20 {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1))
			require.NoError(t, err)
		}
		require.Equal(t, 20, svc.sent())
	})
}

// The worker's next process finishes and deletes the job while a request is in flight.
func TestJobDeletedDuringRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(respondLate("tx", func() { time.Sleep(5 * time.Second) }))
		st := memstore.New(nil)
		run := func() error {
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}))
			return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) (err error) {
				_, err = j.Do(ctx, "charge", pay(1))
				if err == nil {
					_, err = j.Do(ctx, "ship", pay(1))
				}
				return err
			})
		}
		first := make(chan error, 1)
		go func() { first <- run() }()
		time.Sleep(time.Second)
		require.NoError(t, run())
		deleteJobs(t, st, "order")
		err := <-first
		require.Equal(t, 1, svc.effectCount("order/ship"))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Zero(t, countEvents(t, st, ""))
	})
}

// A function may take a long time to get to its first action, and jobs may be deleted in the
// meantime.
func TestJobSlowToStart(t *testing.T) {
	runBubble(t, "other_job_deleted", func(t *testing.T) {
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", (&fakeService{}).target(receipt.Contract{}))
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			time.Sleep(time.Hour)
			require.NoError(t, w.Job(t.Context(), "other", chargeInJob))
			deleteJobs(t, st, "other")

			charge := pay(1)
			charge.Expires = time.Now().Add(time.Hour)
			_, err := j.Do(ctx, "charge", charge)
			return err
		}))
	})

	for _, delay := range []time.Duration{time.Second, time.Hour} {
		runBubble(t, "same_job_deleted/"+delay.String(), func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				time.Sleep(delay)
				successor := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
				require.NoError(t, successor.Job(t.Context(), "order", chargeInJob))
				deleteJobs(t, st, "order")
				return chargeInJob(ctx, j)
			})
			require.Equal(t, 1, svc.effectCount("order/charge"))
			require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		})
	}
}

func TestJobFailsBeforeFirstAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		first := open(t, st.Reopen(), "first", svc.target(receipt.Contract{}))
		for _, job := range []string{"hopeless", "order"} {
			require.ErrorIs(t, first.Job(t.Context(), job, func(context.Context, *worker.Job) error { return errReset }), errReset)
		}

		second := open(t, st.Reopen(), "second", svc.target(receipt.Contract{}))
		unfinished, err := second.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"hopeless", "order"}, unfinished)

		require.NoError(t, second.Job(t.Context(), "order", chargeInJob))
		require.NoError(t, second.GiveUp(t.Context(), "hopeless", intentlog.Cancellation{}))
		deleteJobs(t, st, "hopeless", "order")
	})
}

// An errgroup cancels its context with the first error as the cause. That error is the outcome
// of another action.
func TestDoCanceledByRefusal(t *testing.T) {
	cause := &intentlog.RejectedError{Action: "other/charge"}
	for _, call := range []string{"Do", "Call", "Call/returns_cause", "Call/ignores_error"} {
		runBubble(t, call, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				cancel(cause)
				time.Sleep(time.Second)
				return status(201), nil
			})})
			var err error
			if call == "Do" {
				_, err = w.Do(ctx, "order", "charge", pay(1))
			} else {
				err = w.Call(ctx, "order", "charge", anyPOST, func(ctx context.Context) error {
					_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=1")
					return map[string]error{"Call": err, "Call/returns_cause": context.Cause(ctx)}[call]
				})
			}
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			if call != "Call/returns_cause" {
				require.ErrorIs(t, err, context.Canceled)
				require.False(t, intentlog.IsPermanent(err))
			}
			time.Sleep(time.Minute)
			_, err = w.Receipt(t.Context(), "order", "charge")
			require.NoError(t, err)
		})
	}
}

// A goroutine of the function starts its request after the function has returned a refusal, while
// Call reads the log.
func TestCallRequestAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Load" {
				time.Sleep(time.Second)
			}
			return nil, nil
		}})
		w := open(t, log, "w", intentlog.Target{
			Base: "https://bank.example", Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}},
			Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				if sent.Add(1) == 1 {
					return status(402), nil
				}
				return status(201), nil
			}),
		})
		late := make(chan error, 1)
		err := w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
			_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=1")
			go func() {
				time.Sleep(time.Millisecond)
				_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=2")
				late <- err
			}()
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Error(t, <-late)
		require.Equal(t, int32(1), sent.Load())
	})
}

func TestClientForDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			time.Sleep(time.Minute)
			return status(201), nil
		})})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, w.Call(ctx, "order", "charge", anyPOST, func(ctx context.Context) error {
			_, _, _, err := post(t.Context(), w.ClientFor(ctx), "https://bank.example/payments", "a=1")
			return err
		}), context.DeadlineExceeded)
	})
}

// A function that stopped waiting for an action never saw its success, so it may ask again.
func TestJobDoAgainAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(respondLate("p1", func() { time.Sleep(5 * time.Second) }))
		w := open(t, memstore.New(nil), "a", svc.target(receipt.Contract{}))
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := j.Do(short, "charge", pay(1))
			require.ErrorIs(t, err, context.DeadlineExceeded)

			got, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			require.Equal(t, "p1", got.Reference)

			_, err = j.Do(ctx, "charge", pay(1))
			require.ErrorIs(t, err, intentlog.ErrActionReused, "now the function has seen the success")
			return nil
		}))
		require.Equal(t, 1, svc.sent())
	})
}

// A goroutine that outlives the job's function can't use the job, even if its call began in time.
// It would claim the job after the run has released it, and keep other workers out for as long as
// this one lives.
func TestJobRefusesLeftoverGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		svc := (&fakeService{}).next(respondLate("p1", func() { time.Sleep(time.Second) }))
		a := open(t, log, "a", svc.target(receipt.Contract{}))
		b := open(t, log.Reopen(), "b", svc.target(receipt.Contract{}))

		leftovers := make(chan error, 2)
		_ = a.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			ctx = context.WithoutCancel(ctx)
			go func() { _, _ = j.Do(ctx, "charge", pay(1)) }()
			go func() {
				time.Sleep(time.Millisecond)
				_, err := j.Do(ctx, "tip", pay(2)) // This waits for the charge.
				leftovers <- err
			}()
			go func() {
				time.Sleep(time.Millisecond)
				_, err := worker.Compute(ctx, j, "price", func(context.Context) (int, error) { return 1, nil })
				leftovers <- err
			}()
			time.Sleep(2 * time.Millisecond)
			return errors.New("failed")
		})

		for range 2 {
			err := <-leftovers
			require.ErrorIs(t, err, intentlog.ErrMisplaced)
			require.ErrorContains(t, err, "has returned")
		}
		require.Equal(t, "confirmed", recorded(t, b), "the request that was in flight")
		require.Equal(t, 1, svc.sent())
		require.NoError(t, b.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil }))
	})
}
