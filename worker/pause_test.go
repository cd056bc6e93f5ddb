package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// pauseBank and resumeBank act as another process would.
func pauseBank(t *testing.T, st *memstore.Store, until time.Time) {
	t.Helper()
	require.NoError(t, recovery.Pause(t.Context(), st.Reopen(), "bank", intentlog.Cancellation{By: "ada", Why: "wrong prices"}, until))
}

func resumeBank(t *testing.T, st *memstore.Store) {
	t.Helper()
	require.NoError(t, recovery.Resume(t.Context(), st.Reopen(), "bank", intentlog.Cancellation{}))
}

func enqueueCharges(t *testing.T, w *worker.Worker, n int) {
	t.Helper()
	for i := range n {
		require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)))
	}
}

func TestPauseIsNoOutage(t *testing.T) {
	t.Parallel()
	const jobs = 300
	synctest.Test(t, func(t *testing.T) {
		var loads atomic.Int32
		st := memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
			if op == "Load" && job != ids.Pauses {
				loads.Add(1)
			}
			return nil, nil
		}})
		svc := &fakeService{}
		alerts := &holdRecorder{}
		var logged strings.Builder
		w := open(t, st.Reopen(), "w", withoutBreaker(svc.target(keysForDay)), alerts.option, func(o *worker.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		})
		leaveOpen(t, w, svc, "in-doubt")
		pauseBank(t, st, time.Time{})
		enqueueCharges(t, w, jobs)
		events := countEvents(t, st, "")
		logged.Reset()

		stop := startRun(t, w)
		startRun(t, open(t, st.Reopen(), "other", intentlog.Target{}, func(o *worker.Options) { o.Targets = nil }))
		time.Sleep(2*time.Hour + time.Minute)

		require.Equal(t, 1, svc.sent())
		require.Equal(t, events, countEvents(t, st, ""))
		require.Empty(t, alerts.counts())
		require.Less(t, loads.Load(), int32(10*jobs))

		stats, err := w.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, worker.Stats{Active: jobs + 1, Backlog: []worker.BacklogStats{
			{Target: "bank", Jobs: jobs + 1, Oldest: stats.Backlog[0].Oldest, Paused: true},
		}}, stats)
		unfinished, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Empty(t, unfinished)

		stop()
		require.Equal(t, 3, strings.Count(logged.String(), `msg="target paused" target=bank by=ada why="wrong prices"`))
		require.Equal(t, 3, strings.Count(logged.String(), "\n"), logged.String())
	})
}

func TestBacklogStartsWhenPauseEnds(t *testing.T) {
	const jobs = 100
	for _, end := range []string{"resume", "until", "removal", "resume while no worker runs", "resume after the worker has gone"} {
		runBubble(t, end, func(t *testing.T) {
			st := memstore.New(nil)
			svc := &fakeService{}
			w := open(t, st.Reopen(), "first", svc.target(keysForDay))
			next := open(t, st.Reopen(), "next", svc.target(keysForDay))

			var until time.Time
			ends := time.Now().Add(20 * time.Second)
			if end == "until" {
				until = ends
			}
			pauseBank(t, st, until)
			enqueueCharges(t, w, jobs)
			stop := startRun(t, w)
			time.Sleep(time.Until(ends) - time.Millisecond)
			require.Zero(t, svc.sent())

			switch end {
			case "resume":
				resumeBank(t, st)
			case "removal":
				require.NoError(t, st.Purge(t.Context(), ids.Pauses))
			case "resume while no worker runs":
				stop()
				resumeBank(t, st)
				startRun(t, next)
			case "resume after the worker has gone":
				startRun(t, next)
				stop()
				resumeBank(t, st)
			}

			time.Sleep(2 * time.Second)
			require.Equal(t, jobs, svc.sent())
			open, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Empty(t, open)
		})
	}
}

func TestResumeLeavesTargetToItsWorkers(t *testing.T) {
	t.Parallel()
	const jobs = 300
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := &fakeService{}
		target := svc.target(keysForDay)
		target.PerSecond = 100
		w := open(t, st.Reopen(), "w", target)
		other := open(t, st.Reopen(), "other", intentlog.Target{}, func(o *worker.Options) { o.Targets = nil })
		pauseBank(t, st, time.Time{})
		enqueueCharges(t, w, jobs)
		startRun(t, other)
		startRun(t, w)

		time.Sleep(10 * time.Minute)
		resumeBank(t, st)
		time.Sleep(10 * time.Second)
		require.Equal(t, jobs, svc.sent())
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
}

func TestPauseEndsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := &fakeService{}
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			pauseBank(t, st, time.Time{})
			return nil, receipt.ErrUnprocessed
		})
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))

		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonPaused, heldFor(err))
		require.Equal(t, 1, svc.sent())
		require.NoError(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}))
	})
}

func TestPauseAndStopEndAtLeastOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := &fakeService{}
		target := svc.target(receipt.Contract{})
		target.InDoubt = intentlog.AtLeastOnce
		w := open(t, st.Reopen(), "w", target)
		leaveOpen(t, w, svc, "kept", "stopped")
		pauseBank(t, st, time.Time{})
		startRun(t, w)
		time.Sleep(time.Hour)
		require.Zero(t, countEvents(t, st, store.HoldResolved), "a pause must not use up the resends")

		require.ErrorIs(t, w.Cancel(t.Context(), "stopped", "charge", intentlog.Cancellation{Stop: true}), intentlog.ErrTooLate)
		resumeBank(t, st)
		time.Sleep(48 * time.Hour)
		require.Equal(t, map[string]int{"kept/charge": 2, "stopped/charge": 1}, svc.effectCounts())
		_, err := w.Receipt(t.Context(), "stopped", "charge")
		require.Equal(t, receipt.ReasonCanceled, heldFor(err))
	})
}

func TestJobGoesOnAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(reply(200, "{}"))
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		run := func() error {
			return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				err := w.Call(ctx, "order", "charge", anyPOST, func(ctx context.Context) error {
					return send(ctx, w, "POST /charges", "{}", "X-Api-Key", "secret")
				})
				if err == nil {
					_, err = j.Do(ctx, "receipt", intent.POST("bank", "/receipts", nil))
				}
				return err
			})
		}

		pauseBank(t, st, time.Time{})
		require.Equal(t, receipt.ReasonPaused, heldFor(run()))
		require.Equal(t, receipt.ReasonPaused, heldFor(run()))
		require.Empty(t, svc.received())

		resumeBank(t, st)
		time.Sleep(2 * time.Second)
		require.NoError(t, run())
		require.Len(t, svc.received(), 2)
	})
}

func TestJobOfPausesIsReserved(t *testing.T) {
	w := open(t, memstore.New(nil), "w", (&fakeService{}).target(keysForDay))
	_, doErr := w.Do(t.Context(), ids.Pauses, "charge", pay(1))
	_, listErr := w.Actions(t.Context(), ids.Pauses)
	for _, err := range []error{
		doErr, listErr,
		w.Enqueue(t.Context(), ids.Pauses, "charge", pay(1)),
		w.Job(t.Context(), ids.Pauses, func(context.Context, *worker.Job) error { return nil }),
		w.GiveUp(t.Context(), ids.Pauses, intentlog.Cancellation{}),
		w.DeleteJobs(t.Context(), ids.Pauses),
	} {
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.ErrorContains(t, err, "reserved")
	}
}
