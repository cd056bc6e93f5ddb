package intentlog_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// In these tests, an outcome changes while a call or a job's function is running.

var judgesPayments = receipt.Contract{
	Reference:   "id",
	ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "failed": receipt.ErrRejected}),
}

// overturn reports a success for the rejected order/charge, and has an operator confirm it.
func overturn(t *testing.T, w *intentlog.Worker) {
	require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(`{"id":"p1","state":"paid"}`)))
	for _, h := range mustHolds(t, w) {
		if h.Reason == receipt.ReasonContradicted {
			require.NoError(t, w.Resolve(t.Context(), h.ID, byAda(intentlog.Confirm)))
		}
	}
	require.Equal(t, "confirmed", recorded(t, w))
}

func TestJobDoSeesOverturnedRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(refuse)
		w := open(t, memstore.New(nil), "a", svc.target(judgesPayments))
		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			return errors.New("crash")
		})

		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			overturn(t, w) // while the function does something slow
			_, err := j.Do(ctx, "charge", pay(1))
			assert.NoError(t, err, "the log had the confirmation before Do was called")
			if errors.Is(err, intentlog.ErrNoEffect) {
				_, err = j.Do(ctx, "other-card", pay(2))
			}
			return err
		})
		require.Zero(t, svc.effectCount("order/other-card"), "charged twice")
	})
}

func TestJobDoesNotReturnOverturnedRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(refuse)
		w := open(t, memstore.New(nil), "a", svc.target(judgesPayments))
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			overturn(t, w)
			return err
		})
		require.NotErrorAs(t, err, new(*intentlog.RejectedError))
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})
}

func TestDuplicateReturnsFirstReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "a", svc.target(judgesPayments))
		svc.next(respondLate("p2", func() {
			assert.NoError(t, w.Report(t.Context(), "order", "charge", []byte(`{"id":"p1","state":"paid"}`)))
		}))
		got, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, receipt.ReasonDuplicateEffect, mustHolds(t, w)[0].Reason)
		require.Equal(t, "p1", got.Reference, "guarantees.md: calls return the first receipt")
	})
}

// The operator cancels the second card before confirming the first, as docs/operations.md advises.
func TestFallbackCanBeCanceledDuringContradiction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(refuse, throttle, throttle, throttle)
		w := open(t, memstore.New(nil), "a", svc.target(judgesPayments))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		_, _ = w.Do(t.Context(), "order", "other-card", pay(2))
		require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(`{"id":"p1","state":"paid"}`)))
		require.NoError(t, w.Cancel(t.Context(), "order", "other-card", intentlog.Cancellation{}))
		overturn(t, w)
		startRun(t, w)
		time.Sleep(time.Hour)
		require.Zero(t, svc.effectCount("order/other-card"))
	})
}

// slowView is a log whose View returns one earlier history until changesAt, and another one from then
// on.
type slowView struct {
	store.Store
	histories []store.History
	changesAt time.Time
	onLoad    func(context.Context) error // called before each Load; may be nil
}

func (l *slowView) Load(ctx context.Context, job string) (store.History, error) {
	if l.onLoad != nil {
		if err := l.onLoad(ctx); err != nil {
			return store.History{}, err
		}
	}
	return l.Store.Load(ctx, job)
}

func (l *slowView) View(context.Context, string) (store.History, error) {
	if time.Now().Before(l.changesAt) {
		return l.histories[0], nil
	}
	return l.histories[1], nil
}

// freezeView returns a log whose View misses all later events of the job "order".
func freezeView(t *testing.T, log *memstore.Store) store.Store {
	h, err := log.Load(t.Context(), "order")
	require.NoError(t, err)
	return &slowView{Store: log.Reopen(), histories: []store.History{h, h}}
}

// chargeInJob is a job's function with the single action "charge".
func chargeInJob(ctx context.Context, j *intentlog.Job) error {
	_, err := j.Do(ctx, "charge", pay(1))
	return err
}

// Store.View may miss another process's events, so it is no basis for reporting a rejection.
func TestLaggingViewHidesNoOverturnedRejection(t *testing.T) {
	runBubble(t, "later_action_is_open", func(t *testing.T) {
		svc := (&fakeService{}).next(refuse, throttle, throttle, throttle)
		log := memstore.New(nil)
		w := open(t, log, "a", svc.target(judgesPayments))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		_, _ = w.Do(t.Context(), "order", "other-card", pay(2))
		lagging := open(t, freezeView(t, log), "b", svc.target(judgesPayments))
		overturn(t, w)

		_ = lagging.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			assert.NoError(t, chargeInJob(ctx, j))
			return errors.New("crash")
		})
	})

	runBubble(t, "job_has_finished", func(t *testing.T) {
		svc := (&fakeService{}).next(refuse)
		log := memstore.New(nil)
		w := open(t, log, "a", svc.target(judgesPayments))
		_ = w.Job(t.Context(), "order", chargeInJob)
		lagging := open(t, freezeView(t, log), "b", svc.target(judgesPayments))
		overturn(t, w)

		require.ErrorIs(t, lagging.Job(t.Context(), "order", chargeInJob), intentlog.ErrJobDone)
	})
}

// openBehindOverturn returns a worker whose view shows the charge in flight, and a second later the job
// finished with its rejection. In the log itself, that rejection is already overturned.
func openBehindOverturn(t *testing.T) (*intentlog.Worker, *slowView) {
	log := memstore.New(nil)
	view := &slowView{Store: log.Reopen(), changesAt: time.Now().Add(time.Second)}
	snapshot := func() {
		h, err := log.Load(t.Context(), "order")
		assert.NoError(t, err)
		view.histories = append(view.histories, h)
	}
	svc := (&fakeService{}).next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
		snapshot()
		return nil, receipt.ErrRejected
	})

	w := open(t, log, "a", svc.target(judgesPayments))
	_ = w.Job(t.Context(), "order", chargeInJob)
	snapshot()
	overturn(t, w)
	return open(t, view, "b", svc.target(judgesPayments)), view
}

// A run that waits for another worker watches the job through Store.View. That view may have caught
// up with a rejection, but not with the evidence that overturned it.
func TestLaggingViewAfterWaitHidesNoOverturnedRejection(t *testing.T) {
	runBubble(t, "action", func(t *testing.T) {
		w, _ := openBehindOverturn(t)
		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			assert.NoError(t, chargeInJob(ctx, j))
			return errors.New("crash")
		})
	})

	runBubble(t, "end_of_job", func(t *testing.T) {
		w, _ := openBehindOverturn(t)
		err := w.Job(t.Context(), "order", func(context.Context, *intentlog.Job) error { return nil })
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})

	runBubble(t, "end_of_job_without_waiting", func(t *testing.T) {
		w, _ := openBehindOverturn(t)
		err := w.Job(t.Context(), "order", func(context.Context, *intentlog.Job) error {
			time.Sleep(2 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})
}

// If shutdown interrupts the read that would check a lagging view, the call must not fall back on the
// rejection in that view.
func TestShutdownReportsNoUncheckedRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, view := openBehindOverturn(t)
		view.onLoad = func(ctx context.Context) error {
			go w.Close()
			<-ctx.Done()
			return ctx.Err()
		}

		var err error
		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			err = chargeInJob(context.WithoutCancel(ctx), j)
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrClosed)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	})
}
