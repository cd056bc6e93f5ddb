package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestDeleteJobsWaitsForDelayedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", (&fakeService{}).target(receipt.Contract{}))
		for _, job := range []string{"old", "recent"} {
			_, err := w.Do(t.Context(), job, "charge", pay(1))
			require.NoError(t, err)
			time.Sleep(40 * time.Second)
		}

		err := w.DeleteJobs(t.Context(), "recent", "old")
		require.ErrorIs(t, err, store.ErrJobOpen)
		require.ErrorContains(t, err, "try again in 21s")
		require.NotContains(t, err.Error(), "Worker.Cancel", "there is nothing to end")
		require.Empty(t, eventsOf(t, w, "old"))
		require.NotEmpty(t, eventsOf(t, w, "recent"))

		time.Sleep(21 * time.Second)
		require.NoError(t, w.DeleteJobs(t.Context(), "recent"))
		require.Empty(t, eventsOf(t, w, "recent"))
	})
}

// A job that ends between the read and the deletion is as recent as a job can be.
func TestDeleteJobsEndingMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w *worker.Worker
		log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Delete" {
				_, _ = w.RunOnce(t.Context())
			}
			return nil, nil
		}})
		w = open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(time.Hour)

		require.ErrorIs(t, w.DeleteJobs(t.Context(), "order"), store.ErrJobOpen)
		require.NotEmpty(t, eventsOf(t, w, "order"))
	})
}

// delayingLog is a log on which a job's first write can time out, and arrive just before the limit.
type delayingLog struct {
	*memstore.Store
	delayNext atomic.Bool
	meanwhile func() // runs before the write times out; may be nil
}

func newDelayingLog() *delayingLog {
	log := &delayingLog{}
	log.Store = memstore.New(&memstore.Options{Fault: func(_, _ string, events []store.Event) (before, after error) {
		if len(events) == 0 || events[0].Step != 1 || !log.delayNext.Swap(false) {
			return nil, nil
		}
		if log.meanwhile != nil {
			log.meanwhile()
		}
		return memstore.Late(store.MaxAppendDelay - time.Second), nil
	}})
	return log
}

// A delayed write that found its job deleted would start the job again, and Run would send its
// request.
func TestDelayedWriteDoesNotRestartDeletedJob(t *testing.T) {
	t.Parallel()
	type fixture struct {
		log *delayingLog
		w   *worker.Worker
	}
	do := func(t *testing.T, w *worker.Worker) {
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	}
	doLongAgo := func(t *testing.T, f fixture) {
		do(t, f.w)
		time.Sleep(90 * time.Second)
		f.log.delayNext.Store(true)
	}

	writers := map[string]func(*testing.T, fixture){
		"Do/new_job": func(t *testing.T, f fixture) {
			f.log.delayNext.Store(true)
			do(t, f.w)
		},
		"Do/redelivery": func(t *testing.T, f fixture) {
			doLongAgo(t, f)
			do(t, f.w)
		},
		"Enqueue": func(t *testing.T, f fixture) {
			doLongAgo(t, f)
			require.NoError(t, f.w.Enqueue(t.Context(), "order", "charge", pay(1)))
		},
		"Enqueue/caller_gives_up": func(t *testing.T, f fixture) {
			doLongAgo(t, f)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			f.log.meanwhile = cancel
			require.Error(t, f.w.Enqueue(ctx, "order", "charge", pay(1)))
			time.Sleep(20 * time.Second) // until the next heartbeat
		},
		"Record": func(t *testing.T, f fixture) {
			doLongAgo(t, f)
			_, err := recovery.Record(t.Context(), f.log, pay(1).WithAction("order", "charge"), intentlog.Target{}, nil)
			before := new(recovery.RecordedError)
			require.ErrorAs(t, err, &before)
			require.NoError(t, before.Err)
		},
		"Job": func(t *testing.T, f fixture) { // Another worker runs the job while the write hangs.
			other := open(t, f.log.Reopen(), "other", intentlog.Target{Send: (&fakeService{}).send})
			f.log.meanwhile = func() {
				require.NoError(t, other.Job(t.Context(), "order", chargeInJob))
				time.Sleep(25 * time.Second)
			}
			f.log.delayNext.Store(true)
			require.NoError(t, f.w.Job(t.Context(), "order", chargeInJob))
		},
	}

	for name, write := range writers {
		for _, deleter := range []string{"DeleteJobs", "Retention"} {
			runBubble(t, name+"/"+deleter, func(t *testing.T) {
				svc := &fakeService{}
				log := newDelayingLog()
				w := open(t, log, "w", svc.target(receipt.Contract{}))
				write(t, fixture{log, w})
				require.False(t, log.delayNext.Load(), "no write was delayed")

				if deleter == "Retention" {
					startRun(t, open(t, log.Reopen(), "janitor", svc.target(receipt.Contract{}), func(o *worker.Options) { o.Retention = 61 * time.Second }))
				}
				for deleter == "DeleteJobs" && w.DeleteJobs(t.Context(), "order") != nil {
					time.Sleep(time.Second)
				}

				// The job may be deleted once. It must not come back.
				isDeleted := false
				for range 300 {
					isGone := len(eventsOf(t, w, "order")) == 0
					require.False(t, isDeleted && !isGone, "the delayed write has started the job again")
					isDeleted = isGone
					time.Sleep(time.Second)
				}
				require.True(t, isDeleted)
			})
		}
	}
}

// deleteSoon deletes jobs as soon as they are old enough. The test must run in a synctest bubble.
func deleteSoon(t *testing.T, w *worker.Worker, jobs ...string) error {
	time.Sleep(history.MinRetention)
	return w.DeleteJobs(t.Context(), jobs...)
}
