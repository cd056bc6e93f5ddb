package workertest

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
)

// patient is a target whose service may take hours.
func patient(svc *fakeService) intentlog.Target {
	t := svc.target(receipt.Contract{})
	t.Timeout = 24 * time.Hour
	return t
}

// slowly has the effect after so long.
func slowly(d time.Duration) fault {
	return func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
		time.Sleep(d)
		do()
		return &receipt.Receipt{Reference: "slow"}, nil
	}
}

// In all of these the service does not deduplicate, so whoever takes a job from a living
// worker has to ask a person.
func TestTakeover(t *testing.T) {
	runBubble(t, "not_after_an_outage_of_the_log", func(t *testing.T) {
		svc, away := &fakeService{}, new(atomic.Bool)
		st := failingLog(away)
		here := open(t, st.Reopen(), "here", patient(svc))
		svc.next(slowly(25 * time.Minute))
		done := make(chan error)
		go func() { _, err := here.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Minute)
		away.Store(true)
		time.Sleep(10 * time.Minute)
		away.Store(false)
		startRun(t, open(t, st.Reopen(), "there", patient(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "not_while_a_closed_worker_waits_for_its_last_call", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		here := open(t, st.Reopen(), "here", patient(svc))
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := here.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		go here.Close()
		startRun(t, open(t, st.Reopen(), "there", patient(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "at_once_of_a_worker_that_has_closed", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		here := open(t, st.Reopen(), "here", svc.target(keysForDay))
		require.Error(t, here.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			return errReset
		}))
		require.NoError(t, here.Close())
		jobs, err := open(t, st.Reopen(), "there", svc.target(keysForDay)).Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"order"}, jobs)
	})
	runBubble(t, "not_at_once_by_a_worker_that_is_named_after_its_host", func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc, st := &fakeService{}, memstore.New()
		unnamed := func(o *intentlog.Options) { o.WorkerID = "" }
		here := open(t, st.Reopen(), "", patient(svc), unnamed)
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := here.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		startRun(t, open(t, st.Reopen(), "", patient(svc), unnamed))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown), "another process on the host")
	})
	runBubble(t, "at_once_by_the_next_process_of_a_named_worker", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		dead := newHookStore(st)
		w := open(t, dead, "w", svc.target(keysForDay))
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			<-ctx.Done() // as if the process was killed
			return nil, errReset
		})
		ctx, leave := context.WithTimeout(t.Context(), time.Second)
		defer leave()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		startRun(t, open(t, st.Reopen(), "w", svc.target(keysForDay)))
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// failingLog returns a log whose methods all fail while away is true.
func failingLog(away *atomic.Bool) *memstore.Store {
	return memstore.NewWith(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		if away.Load() {
			return errReset, nil
		}
		return nil, nil
	}})
}

func TestDoAfterOutage(t *testing.T) {
	runBubble(t, "waits_for_running_worker", func(t *testing.T) {
		svc, away := (&fakeService{}).next(slowly(time.Hour)), new(atomic.Bool)
		log := failingLog(away)
		here, there := open(t, log.Reopen(), "here", patient(svc)), open(t, log.Reopen(), "there", patient(svc))
		go here.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Second)
		away.Store(true)
		time.Sleep(10 * time.Minute)
		away.Store(false) // before the next heartbeat of either worker
		_, err := there.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, receipt.ReasonInFlight)
		require.Empty(t, mustHolds(t, there))
	})
	runBubble(t, "continues_job_whose_hold_was_not_recorded", func(t *testing.T) {
		svc, away := &fakeService{}, new(atomic.Bool)
		log := failingLog(away)
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			away.Store(true)
			return nil, errReset
		})
		_, err := open(t, log.Reopen(), "without-run", patient(svc)).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, errReset)
		time.Sleep(time.Hour)
		away.Store(false)
		there := open(t, log.Reopen(), "there", svc.target(receipt.Contract{Lookup: svc.lookup}))
		_, err = there.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}
