package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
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

// In these tests, one process leaves a hold or an unfinished job, and another has to notice it.

// alerting starts a worker that runs with an OnHold. When it returns, every worker has announced
// whether it alerts, which matters because two of them may report the same hold before that.
func alerting(t *testing.T, st *memstore.Store, name string, target intentlog.Target) (*worker.Worker, *holdRecorder) {
	p := &holdRecorder{}
	w := open(t, st.Reopen(), name, target, p.option)
	startRun(t, w)
	return w, p
}

// totalCounts adds up the notifications of several workers.
func totalCounts(recorders ...*holdRecorder) map[string]int {
	total := map[string]int{}
	for _, p := range recorders {
		for action, n := range p.counts() {
			total[action] += n
		}
	}
	return total
}

// laggingView is a log whose views are empty until a given time.
type laggingView struct {
	store.WorkerStore
	until time.Time
}

func (l laggingView) View(ctx context.Context, job string) (store.History, error) {
	if time.Now().Before(l.until) {
		return store.History{Job: job}, nil
	}
	return l.WorkerStore.View(ctx, job)
}

func TestOnHoldForOtherProcesses(t *testing.T) {
	t.Setenv("POD_NAME", "")
	hold := func(t *testing.T, w *worker.Worker, svc *fakeService, job, name string) *intentlog.HeldError {
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), job, name, pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		return held
	}

	// On one host, all processes have the same worker ID by default.
	for name, ids := range map[string][]string{"own_names": {"web", "a", "b", "c"}, "one_name": {"", "", "", ""}} {
		runBubble(t, name, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			target := withoutBreaker(svc.target(receipt.Contract{}))
			web := open(t, st.Reopen(), ids[0], target, (&holdRecorder{}).option) // It never calls Run.

			want := map[string]int{"web/charge": 1}
			var recorders []*holdRecorder
			for i, id := range ids[1:] {
				w, p := alerting(t, st, id, target)
				recorders = append(recorders, p)
				hold(t, w, svc, jobID(i), "charge")
				want[jobID(i)+"/charge"] = 1
			}
			hold(t, web, svc, "web", "charge")

			for _, wait := range []time.Duration{45 * time.Second, time.Hour} {
				time.Sleep(wait)
				require.Equal(t, want, totalCounts(recorders...))
			}
		})
	}

	// The job is held in two successive sweeps, but for different actions.
	runBubble(t, "held_again_between_sweeps", func(t *testing.T) {
		svc, st, web := jobWorld(t)
		_, p := alerting(t, st, "background", svc.target(receipt.Contract{}))

		held := hold(t, web, svc, "order", "charge")
		time.Sleep(40 * time.Second)
		require.NoError(t, web.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
		hold(t, web, svc, "order", "refund")

		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order/charge": 1, "order/refund": 1}, p.counts())
	})

	for _, id := range []string{"stopped", ""} {
		runBubble(t, "Run_stops/"+id, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			w := open(t, st.Reopen(), id, svc.target(receipt.Contract{}), (&holdRecorder{}).option)
			stop := startRun(t, w)
			_, p := alerting(t, st, "", svc.target(receipt.Contract{}))
			hold(t, w, svc, "before", "charge")
			time.Sleep(time.Minute)
			require.Empty(t, p.counts())

			stop()
			hold(t, w, svc, "after", "charge")
			time.Sleep(time.Minute)
			require.Equal(t, map[string]int{"before/charge": 1, "after/charge": 1}, p.counts())
		})
	}

	runBubble(t, "view_lags_behind_index", func(t *testing.T) {
		svc, st, web := jobWorld(t)
		hold(t, web, svc, "order", "charge")
		p := &holdRecorder{}
		startRun(t, open(t, laggingView{st.Reopen(), time.Now().Add(10 * time.Second)}, "background", svc.target(receipt.Contract{}), p.option))

		time.Sleep(time.Minute)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})

	runBubble(t, "sweeps_read_only_the_index", func(t *testing.T) {
		var views atomic.Int32
		st := memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
			if op == "View" && job == "order" {
				views.Add(1)
			}
			return nil, nil
		}})
		svc := &fakeService{}
		hold(t, open(t, st.Reopen(), "web", svc.target(receipt.Contract{})), svc, "order", "charge")
		alerting(t, st, "background", svc.target(receipt.Contract{}))

		time.Sleep(time.Hour)
		require.EqualValues(t, 1, views.Load())
	})
}

func TestOnHoldUnknownTarget(t *testing.T) {
	t.Parallel()
	runBubble(t, "another_worker_knows_it", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		bank, bankAlerts := alerting(t, st, "bank", svc.target(receipt.Contract{}))
		mailAlerts := &holdRecorder{}
		mail := open(t, st.Reopen(), "mail", intentlog.Target{}, mailAlerts.option, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"mail": svc.target(receipt.Contract{})}
		})
		startRun(t, mail)

		for i := range 60 { // Enqueue wakes the wrong worker.
			require.NoError(t, bank.Enqueue(t.Context(), fmt.Sprint("mail-", i), "send", intent.Intent{Target: "mail"}))
			require.NoError(t, mail.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)))
			time.Sleep(time.Minute)
		}
		require.Len(t, svc.effectCounts(), 120)
		require.Positive(t, countEvents(t, st, store.HoldUnknown))
		require.Empty(t, totalCounts(bankAlerts, mailAlerts))
	})

	runBubble(t, "after_other_holds", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		bank, bankAlerts := alerting(t, st, "bank", withoutBreaker(svc.target(receipt.Contract{})))
		mailAlerts := &holdRecorder{}
		startRun(t, open(t, st.Reopen(), "mail", intentlog.Target{}, mailAlerts.option, func(o *worker.Options) { o.Targets = nil }))

		for i := range 30 {
			restore := svc.throttleAll()
			require.NoError(t, bank.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)))
			time.Sleep(40 * time.Second)
			restore()
			time.Sleep(11 * time.Minute)
		}
		require.Len(t, svc.effectCounts(), 30)
		for _, h := range slices.Concat(slices.Concat(bankAlerts.messages(), mailAlerts.messages())...) {
			require.NotEqual(t, receipt.ReasonUnknownTarget, h.Reason)
		}
	})

	// The worker that lacks the target holds the action twice, and doesn't see the other worker's
	// hold in between.
	runBubble(t, "grace_period_starts_over", func(t *testing.T) {
		svc := &fakeService{}
		svc.throttleAll()
		st := memstore.New(nil)
		bank := open(t, st.Reopen(), "bank", svc.target(receipt.Contract{}))
		alerts := &holdRecorder{}
		mail := open(t, st.Reopen(), "mail", intentlog.Target{}, alerts.option, func(o *worker.Options) { o.Targets = nil })
		startRun(t, mail)
		require.NoError(t, mail.Enqueue(t.Context(), "order", "charge", pay(1)))

		time.Sleep(35 * time.Second) // just after a sweep
		_, err := bank.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonThrottled, heldFor(err))
		_, err = mail.RunOnce(t.Context(), "order")
		require.NoError(t, err)

		time.Sleep(50 * time.Second)
		require.Empty(t, alerts.counts())
		time.Sleep(15 * time.Second)
		require.Equal(t, map[string]int{"order/charge": 1}, alerts.counts())
	})

	runBubble(t, "grace_period_after_retry", func(t *testing.T) {
		alerts := &holdRecorder{}
		w := open(t, memstore.New(nil), "mail", intentlog.Target{}, alerts.option, func(o *worker.Options) { o.Targets = nil })
		startRun(t, w)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(5 * time.Minute)

		_, err := w.Receipt(t.Context(), "order", "charge")
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "deployed"}))
		_, err = w.RunOnce(t.Context(), "order")
		require.NoError(t, err)

		time.Sleep(50 * time.Second)
		require.Equal(t, map[string]int{"order/charge": 1}, alerts.counts())
		time.Sleep(15 * time.Second)
		require.Equal(t, map[string]int{"order/charge": 2}, alerts.counts())
	})

	// Each redelivery records a new hold for the same reason, which must not postpone the alert.
	runBubble(t, "held_repeatedly", func(t *testing.T) {
		st := memstore.New(nil)
		w, alerts := alerting(t, st, "bank", withoutBreaker(intentlog.Target{
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return nil, fmt.Errorf("%w: %w", receipt.ErrUnprocessed, receipt.ReasonUnknownTarget)
			},
		}))
		for range 7 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, receipt.ReasonUnknownTarget, heldFor(err))
			time.Sleep(10 * time.Second)
		}
		require.GreaterOrEqual(t, countEvents(t, st, store.HoldUnknown), 7)
		require.Equal(t, map[string]int{"order/charge": 1}, alerts.counts())
	})

	runBubble(t, "nobody_knows_it_yet", func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		st := memstore.New(nil)
		w, p := alerting(t, st, "bank", svc.target(receipt.Contract{}))
		require.NoError(t, w.Enqueue(t.Context(), "order", "send", intent.Intent{Target: "mail"}))
		time.Sleep(50 * time.Second)
		require.Empty(t, p.counts())
		time.Sleep(15 * time.Second)
		require.Equal(t, map[string]int{"order/send": 1}, p.counts())

		// The target is deployed, and the action then needs a decision.
		startRun(t, open(t, st.Reopen(), "mail", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"mail": svc.target(receipt.Contract{})}
		}))
		time.Sleep(10 * time.Minute)
		require.Equal(t, map[string]int{"order/send": 2}, p.counts())
	})
}

func TestOnHoldThatHangsIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged atomic.Int32
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "w", slowTarget(svc), func(o *worker.Options) {
			o.OnHold = func(ctx context.Context, _ []intentlog.Hold) { <-ctx.Done() }
			o.Logger = slog.New(errorCounter{slog.DiscardHandler, &logged})
		})
		startRun(t, w)
		leaveOpen(t, w, svc, "order")
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 1, logged.Load())
	})
}

// More emails are held than one call of OnHold can take, and all of them are newer than the payout.
func TestOnHoldPutsDecisionsFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var alerts holdRecorder
		w := open(t, memstore.New(nil), "w", (&fakeService{}).next(loseResponse).target(receipt.Contract{}), alerts.option, func(o *worker.Options) {
			// An email isn't held while Run retries it, so none may be due when OnHold is called.
			o.Targets["mail"] = answering(reply(429, "{}", "Retry-After", "600")).target(receipt.Contract{})
		})
		_, err := w.Do(t.Context(), "payout", "send", pay(1))
		require.True(t, isHeld(err))

		time.Sleep(time.Second)
		for i := range 1100 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, _ = w.Do(ctx, fmt.Sprint("mail-", i), "send", intent.POST("mail", "/mails", i))
			cancel()
		}
		time.Sleep(2 * time.Minute)

		startRun(t, w)
		time.Sleep(2 * time.Second)
		require.Len(t, alerts.messages(), 1)
		require.Len(t, alerts.counts(), 1000)
		require.Equal(t, 1, alerts.counts()["payout/send"])
	})
}
