package workertest

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// slowTarget returns a target whose service may take hours.
func slowTarget(svc *fakeService) intentlog.Target {
	t := svc.target(receipt.Contract{})
	t.Timeout = 24 * time.Hour
	return t
}

// slowly returns a fault that delays the effect by d.
func slowly(d time.Duration) fault {
	return func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
		time.Sleep(d)
		do()
		return &receipt.Receipt{Reference: "slow"}, nil
	}
}

// Without idempotency keys, taking over a job from a running worker would cause a hold.
func TestTakeover(t *testing.T) {
	runBubble(t, "log_outage", func(t *testing.T) {
		svc, down := &fakeService{}, new(atomic.Bool)
		st := failingLog(down)
		owner := open(t, st.Reopen(), "owner", slowTarget(svc))
		svc.next(slowly(25 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Minute)
		down.Store(true)
		time.Sleep(10 * time.Minute)
		down.Store(false)
		startRun(t, open(t, st.Reopen(), "other", slowTarget(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "owner_closing", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		owner := open(t, st.Reopen(), "owner", slowTarget(svc))
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		go owner.Close()
		startRun(t, open(t, st.Reopen(), "other", slowTarget(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "owner_closed", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		log := newHookStore(st)
		owner := open(t, log, "owner", svc.target(keysForDay))
		require.Error(t, owner.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed }) // the claim stays
			return errReset
		}))
		require.NoError(t, owner.Close())
		jobs, err := open(t, st.Reopen(), "other", svc.target(keysForDay)).Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"order"}, jobs)
	})
	runBubble(t, "same_host_name", func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc, st := &fakeService{}, memstore.New()
		unnamed := func(o *intentlog.Options) { o.WorkerID = "" }
		owner := open(t, st.Reopen(), "", slowTarget(svc), unnamed)
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		startRun(t, open(t, st.Reopen(), "", slowTarget(svc), unnamed))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown), "another process on the host")
	})
	runBubble(t, "log_for_one_process", func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc, dir := (&fakeService{dedupes: true}).next(slowly(time.Second)), t.TempDir()
		start := func(file string) *intentlog.Worker {
			return open(t, openFile(t, filepath.Join(dir, file)), "", svc.target(keysForDay))
		}
		go start("log.db").Do(t.Context(), "order", "charge", pay(1))
		synctest.Wait() // the copy is what a process leaves if it is killed during the request
		require.NoError(t, sqlitestore.Backup(t.Context(), filepath.Join(dir, "log.db"), filepath.Join(dir, "killed.db")))
		w := start("killed.db")
		startRun(t, w)
		time.Sleep(3 * time.Second)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "same_worker_ID", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		dead := newHookStore(st)
		w := open(t, dead, "w", svc.target(keysForDay))
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			<-ctx.Done() // as if the process was killed
			return nil, errReset
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		startRun(t, open(t, st.Reopen(), "w", svc.target(keysForDay)))
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// failingLog returns a log whose methods all fail while down is true.
func failingLog(down *atomic.Bool) *memstore.Store {
	return memstore.NewWith(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		if down.Load() {
			return errReset, nil
		}
		return nil, nil
	}})
}

func TestDoAfterOutage(t *testing.T) {
	runBubble(t, "waits_for_running_worker", func(t *testing.T) {
		svc, down := (&fakeService{}).next(slowly(time.Hour)), new(atomic.Bool)
		log := failingLog(down)
		owner, other := open(t, log.Reopen(), "owner", slowTarget(svc)), open(t, log.Reopen(), "other", slowTarget(svc))
		go owner.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Second)
		down.Store(true)
		time.Sleep(10 * time.Minute)
		down.Store(false) // before the next heartbeat of either worker
		_, err := other.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, receipt.ReasonInFlight)
		require.Empty(t, mustHolds(t, other))
	})
	runBubble(t, "continues_job_whose_hold_was_not_recorded", func(t *testing.T) {
		svc, down := &fakeService{}, new(atomic.Bool)
		log := failingLog(down)
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			down.Store(true)
			return nil, errReset
		})
		_, err := open(t, log.Reopen(), "without-run", slowTarget(svc)).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, errReset)
		time.Sleep(time.Hour)
		down.Store(false)
		other := open(t, log.Reopen(), "other", svc.target(receipt.Contract{Lookup: svc.lookup}))
		_, err = other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}

// takesOver is a log whose worker takes all others for dead, until sees is true.
type takesOver struct {
	store.Store
	sees atomic.Bool
}

func (s *takesOver) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if s.sees.Load() {
		return s.Store.Heartbeat(ctx, me)
	}
	return nil, nil
}

// A worker without Run records a late receipt. That must not keep others from the next action.
func TestTakeoverAfterLateReceipt(t *testing.T) {
	for _, next := range []string{"enqueued", "in_flight"} {
		runBubble(t, next, func(t *testing.T) {
			svc, st := (&fakeService{}).next(slowly(time.Second)), memstore.New()
			target := slowTarget(svc)
			target.InDoubt = intentlog.AtMostOnce
			go open(t, st.Reopen(), "without-run", target).Do(t.Context(), "order", "charge", pay(1))
			synctest.Wait()
			hasty := open(t, &takesOver{Store: st.Reopen()}, "hasty", target)
			_, err := hasty.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorIs(t, err, intentlog.ErrAbandoned)
			var want error
			if next == "enqueued" {
				require.NoError(t, hasty.Enqueue(t.Context(), "order", "mail", pay(2)))
			} else {
				want = intentlog.ErrAbandoned
				svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
					<-t.Context().Done() // as if the process was killed
					return nil, errReset
				})
				go hasty.Do(t.Context(), "order", "mail", pay(2))
			}
			time.Sleep(2 * time.Second)
			other := open(t, st.Reopen(), "other", target)
			startRun(t, other)
			time.Sleep(2 * time.Minute)
			_, err = other.Receipt(t.Context(), "order", "mail")
			require.ErrorIs(t, err, want)
		})
	}
}

// Processes on one host share the default worker ID. One of them ends, and two go on.
func TestTakeoverOnOneHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc, st, notified := &fakeService{}, memstore.New(), make(chan string, 10)
		log := newHookStore(st)
		ended, sibling := open(t, log, "", slowTarget(svc)), open(t, st.Reopen(), "", slowTarget(svc))
		job := func(w *intentlog.Worker, id string, then func()) {
			_ = w.Job(t.Context(), id, func(ctx context.Context, j *intentlog.Job) error {
				_, _ = j.Do(ctx, "charge", pay(1))
				then()
				return errReset
			})
		}
		leaveOpen(t, ended, svc, "held")
		leaveOpen(t, sibling, svc, "held-by-sibling")
		job(ended, "left", func() {
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed })
		})
		require.NoError(t, ended.Close())
		go job(sibling, "running", func() { <-t.Context().Done() })
		w := open(t, st.Reopen(), "", slowTarget(svc), func(o *intentlog.Options) {
			o.OnHold = func(_ context.Context, all []intentlog.Hold) {
				for _, h := range all {
					notified <- h.Job
				}
			}
		})
		startRun(t, w)
		time.Sleep(time.Minute)

		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"left"}, jobs)
		require.Len(t, notified, 1)
		require.Equal(t, "held", <-notified)
	})
}

// Only a job's claim tells which process on the host has it.
func TestUnfinishedClaimUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		var broken atomic.Bool
		svc, st := &fakeService{}, memstore.NewWith(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "View" && broken.Load() {
				return errDisk, nil
			}
			return nil, nil
		}})
		log := newHookStore(st)
		ended := open(t, log, "", slowTarget(svc))
		open(t, st.Reopen(), "", slowTarget(svc))
		_ = ended.Job(t.Context(), "left", func(ctx context.Context, j *intentlog.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed })
			return errReset
		})
		require.NoError(t, ended.Close())
		broken.Store(true)
		_, err := open(t, st.Reopen(), "", slowTarget(svc)).Unfinished(t.Context())
		require.ErrorIs(t, err, errDisk)
	})
}
