package worker_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

func TestOldestWaiting(t *testing.T) {
	runBubble(t, "failed_after_an_action", func(t *testing.T) {
		_, _, w := jobWorld(t)
		var failedAt []time.Time
		for _, job := range []string{"older", "newer"} {
			require.ErrorIs(t, w.Job(t.Context(), job, func(ctx context.Context, j *worker.Job) error {
				time.Sleep(10 * time.Minute)
				_, err := j.Do(ctx, "charge", pay(1))
				require.NoError(t, err)
				return errInterrupted
			}), errInterrupted)
			failedAt = append(failedAt, time.Now())
		}
		require.WithinDuration(t, failedAt[0], mustStats(t, w).OldestWaiting, 0)

		require.NoError(t, w.Job(t.Context(), "older", func(context.Context, *worker.Job) error {
			require.WithinDuration(t, failedAt[1], mustStats(t, w).OldestWaiting, 0)
			return nil
		}))
	})

	runBubble(t, "running", func(t *testing.T) {
		svc, st, other := jobWorld(t)
		w := open(t, st.Reopen(), "pod", svc.target(receipt.Contract{}))
		require.NoError(t, w.Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			time.Sleep(2 * time.Hour)
			for _, observer := range []*worker.Worker{w, other} {
				require.Equal(t, worker.Stats{Waiting: 1}, mustStats(t, observer))
			}
			return nil
		}))
	})

	runBubble(t, "crashed_and_restarted", func(t *testing.T) {
		svc, st, other := jobWorld(t)
		target := svc.target(receipt.Contract{})
		log := &mortal{WorkerStore: st.Reopen()}
		crashedAt := time.Now()
		require.ErrorIs(t, open(t, log, "pod", target).Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			log.isDead.Store(true)
			return errInterrupted
		}), errInterrupted)

		restarted := open(t, st.Reopen(), "pod", target)
		time.Sleep(time.Hour)
		for _, observer := range []*worker.Worker{restarted, other} {
			require.WithinDuration(t, crashedAt, mustStats(t, observer).OldestWaiting, 0)
		}
	})
}
