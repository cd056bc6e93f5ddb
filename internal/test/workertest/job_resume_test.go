package workertest

import (
	"context"
	"errors"
	"fmt"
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
)

// classify is a computation that counts its runs.
func classify(ctx context.Context, j *intentlog.Job, runs *atomic.Int32) (string, error) {
	return intentlog.Compute(ctx, j, "classify", func(context.Context) (string, error) {
		runs.Add(1)
		return "urgent", nil
	})
}

func TestJobResumesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		var computed atomic.Int32
		run := func(w *intentlog.Worker, fail error) error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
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
		fail func(t *testing.T, svc *fakeService, w *intentlog.Worker)
	}{
		{"error", func(t *testing.T, _ *fakeService, w *intentlog.Worker) {
			require.ErrorIs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return errors.Join(err, stop)
			}), stop)
		}},
		{"panic", func(t *testing.T, _ *fakeService, w *intentlog.Worker) {
			require.Panics(t, func() {
				_ = w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
					_, err := j.Do(ctx, "ticket", pay(1))
					require.NoError(t, err)
					panic("a mistake")
				})
			})
		}},
		{"hold_resolved", func(t *testing.T, svc *fakeService, w *intentlog.Worker) {
			restore := svc.throttleAll()
			require.ErrorAs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return err
			}), new(*intentlog.HeldError))
			restore()
			_, err := w.Recover(t.Context())
			require.NoError(t, err)
		}},
		{"error_then_Do", func(t *testing.T, _ *fakeService, w *intentlog.Worker) {
			require.Error(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return errors.Join(err, stop)
			}))
			_, err := w.Do(t.Context(), "case", "extra", pay(1))
			require.NoError(t, err)
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
			other := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
			c.fail(t, svc, w)
			begun := time.Now()
			require.NoError(t, other.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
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
		svc, st := &fakeService{}, memstore.New()
		log := newHookStore(st)
		here, there := open(t, log, "here", svc.target(receipt.Contract{})), open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		startRun(t, here)
		startRun(t, there)
		require.Error(t, here.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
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
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		svc.next(refuse)
		run := func(w *intentlog.Worker) error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "ticket", pay(1))
				return err
			})
		}
		for _, w := range []*intentlog.Worker{other, w, other, w} {
			require.ErrorAs(t, run(w), new(*intentlog.RejectedError))
		}
		require.Equal(t, 1, svc.sent())
	})
}

func TestJobConcurrentWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		var wg sync.WaitGroup
		for i := range 4 {
			w := open(t, st.Reopen(), jobID(i), svc.target(receipt.Contract{}))
			for range 2 {
				wg.Go(func() {
					require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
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
	svc, st := &fakeService{}, memstore.New()
	target := svc.target(receipt.Contract{})
	target.InDoubt = doubt
	a, other := open(t, st.Reopen(), "a", target), open(t, st.Reopen(), "b", target)
	err := a.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
		if _, err := j.Do(ctx, "first", pay(1)); err != nil {
			return err
		}
		require.NoError(t, a.Enqueue(t.Context(), "order", "mail", pay(2)))
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			time.Sleep(10 * time.Second) // the service is slow, and the worker is alive
			return &receipt.Receipt{Reference: "one"}, nil
		})
		go func() { _, _ = other.Recover(t.Context(), "order") }()
		time.Sleep(time.Second)
		_, err := j.Do(ctx, "last", pay(3))
		return err
	})
	time.Sleep(time.Minute)
	synctest.Wait()
	require.Equal(t, 1, svc.effectCount("order/mail"))
	require.NoError(t, err)
}

func TestJobCycle(t *testing.T) {
	call := func(w *intentlog.Worker, job string, next func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			return w.Job(ctx, job, func(ctx context.Context, j *intentlog.Job) error {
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
		w := open(t, memstore.New(), "w", (&fakeService{}).target(receipt.Contract{}))
		errs := make(chan error, 2)
		go func() { errs <- call(w, "a", call(w, "b", end))(t.Context()) }()
		go func() { errs <- call(w, "b", call(w, "a", end))(t.Context()) }()
		begun := time.Now()
		err := errors.Join(<-errs, <-errs)
		require.ErrorIs(t, err, intentlog.ErrJobCycle)
		require.Less(t, time.Since(begun), 5*time.Second)
	})
	runBubble(t, "two_workers", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w, other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})), open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		errs := make(chan error, 2)
		go func() { errs <- call(w, "a", call(w, "b", end))(t.Context()) }()
		go func() { errs <- call(other, "b", call(other, "a", end))(t.Context()) }()
		begun := time.Now()
		require.ErrorAs(t, errors.Join(<-errs, <-errs), new(*intentlog.HeldError))
		require.Less(t, time.Since(begun), 5*time.Minute)
	})
}
