package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// In these tests, the log fails or loses a job while Worker.Job is using it.

// appendFault delays an append, and then makes it fail before or after its events are stored.
type appendFault struct {
	delay         time.Duration
	before, after error
}

// faultyPair returns two workers on one log, and a function that makes the next append of events
// fail.
func faultyPair(t *testing.T) (w, other *worker.Worker, failNext func(appendFault)) {
	var next atomic.Pointer[appendFault]
	st := memstore.New(&memstore.Options{Fault: func(_, _ string, events []store.Event) (before, after error) {
		if len(events) == 0 {
			return nil, nil
		}
		f := next.Swap(nil)
		if f == nil {
			return nil, nil
		}
		time.Sleep(f.delay)
		return f.before, f.after
	}})

	target := (&fakeService{}).target(receipt.Contract{})
	return open(t, st.Reopen(), "w", target), open(t, st.Reopen(), "other", target), func(f appendFault) { next.Store(&f) }
}

func computePrice(ctx context.Context, j *worker.Job) error {
	_, err := worker.Compute(ctx, j, "price", func(context.Context) (int, error) { return 1, nil })
	return err
}

// A step times out while its append is delayed, and the claim in that append is stored later.
func TestJobAfterDelayedAppend(t *testing.T) {
	// rerun runs an unfinished job whose first step times out, and which then continues with rest.
	rerun := func(t *testing.T, w *worker.Worker, failNext func(appendFault), rest func(context.Context, *worker.Job) error) error {
		require.Error(t, w.Job(t.Context(), "order", doThen("reserve", pay(2), errReset)))

		// A run that finds an open action doesn't claim the job, so the delayed claim is its only
		// one.
		require.NoError(t, w.Enqueue(t.Context(), "order", "email", pay(3)))
		return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			require.NoError(t, w.Cancel(ctx, "order", "email", intentlog.Cancellation{}))
			_, err := j.Do(ctx, "email", pay(3)) // The run sees the cancellation.
			require.ErrorIs(t, err, intentlog.ErrNoEffect)

			failNext(appendFault{delay: 2 * time.Second, before: memstore.Late(50 * time.Second)})
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			require.ErrorIs(t, computePrice(short, j), context.DeadlineExceeded)

			time.Sleep(40 * time.Second)
			return rest(ctx, j)
		})
	}

	runBubble(t, "claim_is_released", func(t *testing.T) {
		w, other, failNext := faultyPair(t)
		require.ErrorIs(t, rerun(t, w, failNext, doThen("reserve", pay(2), errReset)), context.DeadlineExceeded)
		time.Sleep(time.Hour)
		requireUnfinished(t, other, "order")
		require.NoError(t, other.Job(t.Context(), "order", chargeInJob))
	})

	runBubble(t, "next_step_has_its_own_timeout", func(t *testing.T) {
		w, _, failNext := faultyPair(t)
		require.NoError(t, rerun(t, w, failNext, func(ctx context.Context, j *worker.Job) error {
			failNext(appendFault{after: errDisk})
			return computePrice(ctx, j)
		}))
		time.Sleep(time.Minute)
	})
}

func TestJobInterruptedBeforeItsFunction(t *testing.T) {
	mustNotRun := func(context.Context, *worker.Job) error { return errReset }

	runBubble(t, "deadline", func(t *testing.T) {
		w, other, failNext := faultyPair(t)
		failNext(appendFault{delay: 2 * time.Second, after: errDisk})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, w.Job(ctx, "order", mustNotRun), context.DeadlineExceeded)

		time.Sleep(2 * time.Second)
		requireUnfinished(t, other, "order")
	})

	runBubble(t, "shutdown", func(t *testing.T) {
		w, _, failNext := faultyPair(t)
		failNext(appendFault{delay: 2 * time.Second, before: errDisk})
		time.AfterFunc(time.Second, func() { _ = w.Close() })
		require.ErrorIs(t, w.Job(t.Context(), "order", mustNotRun), intentlog.ErrClosed)
	})
}

func TestFinishedJobAppendsNothing(t *testing.T) {
	w, other, failNext := faultyPair(t)
	require.NoError(t, w.Job(t.Context(), "order", chargeInJob))
	failNext(appendFault{before: store.ErrReadOnly})
	require.NoError(t, other.Job(t.Context(), "order", chargeInJob))
}

// An operator gives up a job whose function hangs, and deletes it while a duplicate call is
// waiting.
func TestJobDeletedWhileDuplicateWaits(t *testing.T) {
	for name, delay := range map[string]time.Duration{"before_give_up": 0, "after_give_up": 2 * time.Minute} {
		runBubble(t, name, func(t *testing.T) {
			svc, st, w := jobWorld(t)
			errs := make(chan error, 2)
			run := func() {
				errs <- w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
					defer time.Sleep(2 * time.Hour)
					return chargeInJob(ctx, j)
				})
			}
			go run()
			time.AfterFunc(delay, run)

			time.Sleep(time.Minute)
			require.NoError(t, w.GiveUp(t.Context(), "order", intentlog.Cancellation{}))
			time.Sleep(time.Hour)
			deleteJobs(t, st, "order")
			for range 2 {
				require.ErrorIs(t, <-errs, intentlog.ErrJobDeleted)
			}
			require.Equal(t, 1, svc.effectCount("order/charge"))
		})
	}
}

// A read begins before a delayed claim is stored, and returns after the longest possible delay.
func TestDelayedClaimIsReleasedAfterSlowReads(t *testing.T) {
	for _, delay := range []time.Duration{8 * time.Second, 13 * time.Second, 20 * time.Second} {
		runBubble(t, delay.String(), func(t *testing.T) {
			_, other, failNext := faultyPair(t)
			recovers := time.Now().Add(5 * time.Minute)
			slow := &hookedLoad{WorkerStore: other.Log(), afterLoad: func() { time.Sleep(min(delay, time.Until(recovers))) }}
			w := open(t, slow, "slow", (&fakeService{}).target(receipt.Contract{}))

			failNext(appendFault{before: memstore.Late(58 * time.Second)})
			ctx, cancel := context.WithTimeout(t.Context(), delay+time.Second)
			defer cancel()
			require.Error(t, w.Job(ctx, "order", chargeInJob))

			time.Sleep(time.Hour)
			requireUnfinished(t, other, "order")
		})
	}
}
