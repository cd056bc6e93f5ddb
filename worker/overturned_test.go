package worker_test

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
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// In these tests, an outcome changes while a call or a job's function is running.

var judgesPayments = receipt.Contract{
	Reference:   "id",
	ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "failed": receipt.ErrRejected}),
}

// overturn reports a success for the rejected order/charge, and has an operator confirm it.
func overturn(t *testing.T, w *worker.Worker) {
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
		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			return errors.New("crash")
		})

		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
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
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			overturn(t, w)
			return err
		})
		require.NotErrorAs(t, err, new(*intentlog.RejectedError))
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})
}

func TestClaimSeesOverturnedRejection(t *testing.T) {
	log := memstore.New(nil)
	claim, err := recovery.Record(t.Context(), log, pay(1).WithAction("order", "charge"), intentlog.Target{Contract: judgesPayments}, nil)
	require.NoError(t, err)
	require.ErrorIs(t, claim.Finish(t.Context(), nil, receipt.ErrRejected), intentlog.ErrNoEffect)

	overturn(t, open(t, log, "a", (&fakeService{}).target(judgesPayments)))
	require.NoError(t, claim.Finish(t.Context(), nil, receipt.ErrRejected))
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
		require.Equal(t, "p1", got.Reference, "calls return the first receipt")
	})
}

// The response doesn't name the payment, but a webhook that arrived before it does.
func TestFirstCallAndReplayReturnSameReference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "a", svc.target(judgesPayments))
		svc.next(respondLate("", func() {
			assert.NoError(t, w.Report(t.Context(), "order", "charge", []byte(`{"id":"p1","state":"paid"}`)))
		}))
		for range 2 {
			got, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			require.Equal(t, "p1", got.Reference)
		}
	})
}

// The operator cancels the second card before confirming the first, as docs/deciding.md advises.
func TestFallbackCanBeCanceledDuringContradiction(t *testing.T) {
	t.Parallel()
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

// slowView is a log whose View returns one earlier history until changesAt, and another one from
// then on.
type slowView struct {
	store.WorkerStore
	histories []store.History
	changesAt time.Time
}

func (l *slowView) View(context.Context, string) (store.History, error) {
	if time.Now().Before(l.changesAt) {
		return l.histories[0], nil
	}
	return l.histories[1], nil
}

// freezeView returns a log whose View misses all later events of the job "order".
func freezeView(t *testing.T, log *memstore.Store) store.WorkerStore {
	h, err := log.Load(t.Context(), "order")
	require.NoError(t, err)
	return &slowView{WorkerStore: log.Reopen(), histories: []store.History{h, h}}
}

// chargeInJob is a job's function with the single action "charge".
func chargeInJob(ctx context.Context, j *worker.Job) error {
	_, err := j.Do(ctx, "charge", pay(1))
	return err
}

// WorkerStore.View may miss another process's events, so it is no basis for reporting a rejection.
func TestLaggingViewHidesNoOverturnedRejection(t *testing.T) {
	runBubble(t, "later_action_is_open", func(t *testing.T) {
		svc := (&fakeService{}).next(refuse, throttle, throttle, throttle)
		log := memstore.New(nil)
		w := open(t, log, "a", svc.target(judgesPayments))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		_, _ = w.Do(t.Context(), "order", "other-card", pay(2))
		lagging := open(t, freezeView(t, log), "b", svc.target(judgesPayments))
		overturn(t, w)

		_ = lagging.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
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

// openBehindOverturn returns a worker whose view shows the charge in flight, and a second later the
// job finished with its rejection. In the log itself, that rejection is already overturned.
func openBehindOverturn(t *testing.T) *worker.Worker {
	log := memstore.New(nil)
	view := &slowView{WorkerStore: log.Reopen(), changesAt: time.Now().Add(time.Second)}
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
	return open(t, view, "b", svc.target(judgesPayments))
}

// A view may catch up with a rejection during a run, but not with the evidence that overturned it.
func TestChangingViewHidesNoOverturnedRejection(t *testing.T) {
	runBubble(t, "action", func(t *testing.T) {
		w := openBehindOverturn(t)
		_ = w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			assert.NoError(t, chargeInJob(ctx, j))
			return errors.New("crash")
		})
	})

	runBubble(t, "end_of_job", func(t *testing.T) {
		w := openBehindOverturn(t)
		err := w.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil })
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})

	runBubble(t, "end_of_job_without_waiting", func(t *testing.T) {
		w := openBehindOverturn(t)
		err := w.Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			time.Sleep(2 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})
}

// If the log can't confirm a rejection that the worker remembers, the call must not report it.
func TestUnconfirmedRejectionIsNotReported(t *testing.T) {
	// askTwice has the charge rejected and then overturned, and asks for it again while the log is
	// silent.
	askTwice := func(ctx context.Context, t *testing.T, w *worker.Worker, log *silentStore, shutsDown bool) {
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		overturn(t, w)

		log.silent.Store(true)
		want := context.DeadlineExceeded
		if shutsDown {
			want = intentlog.ErrClosed
			time.AfterFunc(time.Second, func() { _ = w.Close() })
		}

		_, err = w.Do(context.WithoutCancel(ctx), "order", "charge", pay(1))
		require.ErrorIs(t, err, want)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	}

	for name, tt := range map[string]struct{ inJob, shutsDown bool }{
		"Do/outage":    {},
		"Do/shutdown":  {shutsDown: true},
		"Job/outage":   {inJob: true},
		"Job/shutdown": {inJob: true, shutsDown: true},
	} {
		runBubble(t, name, func(t *testing.T) {
			log := &silentStore{WorkerStore: memstore.New(nil)}
			w := open(t, log, "a", (&fakeService{}).next(refuse).target(judgesPayments))
			if !tt.inJob {
				askTwice(t.Context(), t, w, log, tt.shutsDown)
				return
			}

			err := w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
				askTwice(ctx, t, w, log, tt.shutsDown)
				return errReset
			})
			require.Error(t, err)
			require.False(t, intentlog.IsPermanent(err))
		})
	}
}
