package worker_test

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests tell one story each about late or contradictory evidence, through the public API.
// Package internal/test/explorer checks the same rules in every order of events, for one action.

// report passes a webhook about the action order/charge to the worker.
func report(t *testing.T, w *worker.Worker, id, state string) error {
	return w.Report(t.Context(), "order", "charge", []byte(payout(id, state)))
}

// doCharge performs the action order/charge, and names its outcome.
func doCharge(t *testing.T, w *worker.Worker) string {
	_, err := w.Do(t.Context(), "order", "charge", pay(1))
	return outcomeOf(err)
}

// runOnce runs one round of recovery.
func runOnce(t *testing.T, w *worker.Worker) {
	t.Helper()
	_, err := w.RunOnce(t.Context())
	require.NoError(t, err)
}

// finding returns a lookup that always finds the given payout.
func finding(id, state string) receipt.Lookup {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return &receipt.Receipt{StatusCode: 200, Body: []byte(payout(id, state))}, nil
	}
}

func TestEvidenceAfterProofOfAbsence(t *testing.T) {
	// retried loses the response to the first request. The lookup omits failed payouts and finds
	// nothing, so a second request follows, to which the bank responds with second.
	retried := func(t *testing.T, second func(w *worker.Worker) *http.Response) *worker.Worker {
		contract := payouts()
		contract.SettlesWithin = time.Minute
		contract.HTTP.FinalStatuses = []int{422}
		contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }

		var w *worker.Worker
		svc := answering(nil, func() *http.Response { return second(w) })
		w = open(t, memstore.New(nil), "w", svc.target(contract))
		require.Equal(t, "in doubt: in_flight", doCharge(t, w))

		time.Sleep(2 * time.Minute)
		doCharge(t, w)
		require.Len(t, svc.received(), 2)
		return w
	}

	runBubble(t, "first_fails_while_second_is_in_flight", func(t *testing.T) {
		w := retried(t, func(w *worker.Worker) *http.Response {
			require.NoError(t, report(t, w, "po_1", "failed"))
			require.Equal(t, "in doubt: retry_rejected", recorded(t, w))
			return reply(201, payout("po_2", "paid"))()
		})
		require.Equal(t, "confirmed", recorded(t, w))
		require.Empty(t, mustHolds(t, w))
	})
	runBubble(t, "stale_pending_of_first", func(t *testing.T) {
		w := retried(t, func(w *worker.Worker) *http.Response {
			require.NoError(t, report(t, w, "po_1", "processing"))
			require.NoError(t, report(t, w, "po_2", "paid"))
			require.NoError(t, report(t, w, "po_1", "failed"))
			return reply(504, "")()
		})
		r, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.Equal(t, "po_2", r.Reference)
		require.Empty(t, mustHolds(t, w))
	})
	runBubble(t, "second_is_refused", func(t *testing.T) {
		w := retried(t, func(*worker.Worker) *http.Response { return reply(422, "{}")() })
		require.Equal(t, "rejected", recorded(t, w))
	})
	runBubble(t, "second_fails_later", func(t *testing.T) {
		w := retried(t, func(*worker.Worker) *http.Response { return reply(202, payout("po_2", "processing"))() })
		require.NoError(t, report(t, w, "po_1", "failed"))
		require.Equal(t, "pending", recorded(t, w))
		require.NoError(t, report(t, w, "po_2", "failed"))
		require.Equal(t, "rejected", recorded(t, w))
	})
}

// Under one key there is one payout, so its failure speaks for both requests, even without Replays.
func TestFailedObjectUnderOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		contract := payouts()
		contract.KeyTTL = time.Hour
		svc := answering(nil, reply(200, payout("po_1", "failed")))
		w := open(t, memstore.New(nil), "w", svc.target(contract))

		require.Equal(t, "rejected", doCharge(t, w))
		require.Len(t, svc.received(), 2)
	})
}

func TestObjectIsNeverConfirmedUnjudged(t *testing.T) {
	runBubble(t, "replica_without_ParseObject", func(t *testing.T) {
		st := memstore.New(nil)
		current := payouts()
		current.Lookup = finding("po_1", "failed")
		old := current
		old.ParseObject = nil

		w := open(t, st.Reopen(), "new", answering(accepted).target(current))
		require.Equal(t, "pending", doCharge(t, w))

		time.Sleep(time.Hour)
		runOnce(t, open(t, st.Reopen(), "old", answering(nil).target(old)))
		require.Equal(t, "pending", recorded(t, w))

		time.Sleep(2 * time.Hour)
		runOnce(t, w)
		require.Equal(t, "rejected", recorded(t, w))
	})
	runBubble(t, "lookup_without_body", func(t *testing.T) {
		contract := payouts()
		contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "po_1", StatusCode: 202}, nil
		}
		w := open(t, memstore.New(nil), "w", answering(accepted).target(contract))
		require.Equal(t, "pending", doCharge(t, w))

		time.Sleep(time.Hour)
		runOnce(t, w)
		require.Equal(t, "pending", recorded(t, w))
	})
}

func TestReportAboutUnsentAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(201, payout("po_2", "paid")))
		w := open(t, memstore.New(nil), "w", svc.target(payouts()))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))

		for _, state := range []string{"paid", "processing", "failed"} {
			require.ErrorIs(t, report(t, w, "po_1", state), intentlog.ErrContradicted)
		}
		require.Equal(t, "confirmed", doCharge(t, w))
		require.Len(t, svc.received(), 1)
	})
}

// Some services hold a lock while they call the webhook, so a lookup from there would deadlock.
func TestReportDoesNotCallService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(accepted)
		w := open(t, memstore.New(nil), "w", svc.target(polled(payouts())))
		require.Equal(t, "pending", doCharge(t, w))

		require.NoError(t, report(t, w, "po_1", "failed"))
		require.Len(t, svc.received(), 1)
	})
}

// The webhook changes the log while the lookup is running, so the first append of the receipt
// fails.
func TestLookupReceiptSurvivesWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w *worker.Worker
		contract := payouts()
		contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			require.NoError(t, report(t, w, "po_1", "processing"))
			return finding("po_1", "paid")(ctx, r)
		}
		w = open(t, memstore.New(nil), "w", answering(nil).target(contract))

		require.Equal(t, "confirmed", doCharge(t, w))
	})
}

func TestGoexitInParseObject(t *testing.T) {
	exiting := payouts()
	exiting.ParseObject = func(receipt.Request, []byte) (string, error) {
		runtime.Goexit()
		return "", nil
	}
	paid := reply(201, payout("po_1", "paid"))

	// check expects that a worker with a working contract finds the request in doubt.
	check := func(t *testing.T, st *memstore.Store) {
		svc := answering(paid)
		time.Sleep(time.Hour)
		w := open(t, st.Reopen(), "w", svc.target(payouts()))
		require.Contains(t, doCharge(t, w), "in doubt")
		require.Empty(t, svc.received())
	}

	runBubble(t, "HTTP", func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(paid)
		w := open(t, st.Reopen(), "w", svc.target(exiting))
		require.NotEqual(t, "confirmed", doCharge(t, w))
		require.NoError(t, w.Close())
		require.Len(t, svc.received(), 1)
		check(t, st)
	})
	runBubble(t, "Send", func(t *testing.T) {
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", intentlog.Target{Contract: exiting, Send: finding("po_1", "paid")})
		require.NotEqual(t, "confirmed", doCharge(t, w))
		require.NoError(t, w.Close())
		check(t, st)
	})
	runBubble(t, "Finish", func(t *testing.T) {
		st := memstore.New(nil)
		claim, err := recovery.Record(t.Context(), st, pay(1).WithAction("order", "charge"), intentlog.Target{Contract: exiting}, nil)
		require.NoError(t, err)

		var wg sync.WaitGroup
		wg.Go(func() {
			defer claim.Finish(t.Context(), nil, receipt.ErrUnprocessed) // the program's cleanup knows no better
			got, err := finding("po_1", "paid")(t.Context(), claim.Request)
			_ = claim.Finish(t.Context(), got, err)
		})
		wg.Wait()
		check(t, st)
	})
}

// A program must send one request for each claim. If it sends another after all, and passes the
// doubt to a second Finish, the log must stop saying that nothing can have arrived.
func TestDoubtInSecondFinish(t *testing.T) {
	for first, want := range map[error]string{
		receipt.ErrUnprocessed: "in doubt: transport",
		receipt.ErrRejected:    "in doubt: contradicted",
	} {
		runBubble(t, first.Error(), func(t *testing.T) {
			st := memstore.New(nil)
			claim, err := recovery.Record(t.Context(), st, pay(1).WithAction("order", "charge"), intentlog.Target{}, nil)
			require.NoError(t, err)
			require.Error(t, claim.Finish(t.Context(), nil, first))

			require.Equal(t, want, outcomeOf(claim.Finish(t.Context(), nil, errReset)))
			require.Equal(t, want, outcomeOf(claim.Finish(t.Context(), nil, first)), "the doubt stays")

			svc := &fakeService{}
			require.Contains(t, doCharge(t, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))), "in doubt")
			require.Zero(t, svc.sent())
		})
	}
}

func TestWorkerChecksHoldFromPackageRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		claim, err := recovery.Record(t.Context(), st, pay(1).WithAction("order", "charge"), intentlog.Target{}, nil)
		require.NoError(t, err)
		require.Error(t, claim.Finish(t.Context(), nil, errReset))

		decisions, err := recovery.Recover(t.Context(), st, nil, &recovery.Options{Alone: true})
		require.NoError(t, err)
		require.Len(t, decisions, 1)
		_, err = decisions[0].Apply(t.Context())
		require.Equal(t, "in doubt: no_lookup", outcomeOf(err))

		contract := receipt.Contract{Reference: "id", Lookup: finding("po_1", "paid")}
		w := open(t, st.Reopen(), "w", answering(nil).target(contract))
		startRun(t, w)
		time.Sleep(5 * time.Minute)
		require.Equal(t, "confirmed", recorded(t, w))
	})
}

// failedPayout is a response that rejects the action.
var failedPayout = reply(201, payout("po_1", "failed"))

// onlyHold returns the worker's one hold, which must have the given reason.
func onlyHold(t *testing.T, w *worker.Worker, reason receipt.Reason) intentlog.Hold {
	t.Helper()
	holds := mustHolds(t, w)
	require.Len(t, holds, 1)
	require.Equal(t, reason, holds[0].Reason)
	return holds[0]
}

func TestSuccessAfterRejection(t *testing.T) {
	t.Parallel()
	for verdict, want := range map[intentlog.Verdict]string{intentlog.Confirm: "confirmed", intentlog.Reject: "rejected"} {
		runBubble(t, want, func(t *testing.T) {
			ctx := t.Context()
			st := memstore.New(nil)
			svc := answering(accepted)
			target := svc.target(payouts())
			target.InDoubt = intentlog.AtLeastOnce
			w := open(t, st.Reopen(), "w", target)
			startRun(t, w)

			// The payout is paid and then returned, and the two webhooks are swapped.
			require.Equal(t, "pending", doCharge(t, w))
			require.NoError(t, report(t, w, "po_1", "failed"))
			require.NoError(t, report(t, w, "po_1", "paid"))
			hold := onlyHold(t, w, receipt.ReasonContradicted)
			require.Zero(t, countEvents(t, st, store.ActionConfirmed))

			// Only a verdict on what happened ends the hold.
			time.Sleep(time.Hour)
			require.NoError(t, report(t, w, "po_1", "paid"))
			require.Equal(t, "in doubt: contradicted", doCharge(t, w))
			require.Equal(t, "in doubt: contradicted", recorded(t, w))
			require.ErrorIs(t, w.Cancel(ctx, "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
			require.ErrorContains(t, w.Resolve(ctx, hold.ID, byAda(intentlog.Resend)), "never sent again")
			require.ErrorIs(t, w.DeleteJobs(ctx, "order"), store.ErrJobOpen)
			require.NoError(t, w.Resolve(ctx, hold.ID, byAda(verdict)))

			require.NoError(t, report(t, w, "po_1", "paid"))
			require.Empty(t, mustHolds(t, w), "the same evidence doesn't reopen the hold")
			require.Equal(t, want, doCharge(t, w))
			require.Len(t, svc.received(), 1)
			require.NoError(t, deleteSoon(t, w, "order"))
		})
	}
}

func TestTwoObjectsSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		w := open(t, memstore.New(nil), "w", answering(reply(201, payout("po_1", "paid"))).target(payouts()))
		require.Equal(t, "confirmed", doCharge(t, w))

		for _, id := range []string{"po_2", "po_3"} { // new evidence opens a new hold
			require.NoError(t, report(t, w, id, "paid"))
			hold := onlyHold(t, w, receipt.ReasonDuplicateEffect)
			require.Equal(t, "confirmed", doCharge(t, w))
			require.ErrorIs(t, w.DeleteJobs(ctx, "order"), store.ErrJobOpen)

			require.ErrorContains(t, w.Resolve(ctx, hold.ID, byAda(intentlog.Reject)), "confirmed")
			require.ErrorContains(t, w.Resolve(ctx, hold.ID, byAda(intentlog.Resend)), "confirmed")
			require.NoError(t, w.Resolve(ctx, hold.ID, byAda(intentlog.Confirm)))
			require.NoError(t, report(t, w, id, "paid"))
			require.Empty(t, mustHolds(t, w))
		}

		r, err := w.Receipt(ctx, "order", "charge")
		require.NoError(t, err)
		require.Equal(t, "po_1", r.Reference)
		require.NoError(t, deleteSoon(t, w, "order"))
	})
}

// The first card is declined, the program tries a second one, and then the first succeeds after
// all.
func TestDisputeAndLaterActions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		contract := payouts()
		contract.Lookup = finding("po_2", "paid")
		contract.PollInterval = time.Minute
		svc := answering(failedPayout, reply(202, payout("po_2", "processing")), reply(201, payout("m_1", "paid")))
		w := open(t, memstore.New(nil), "w", svc.target(contract))

		require.Equal(t, "rejected", doCharge(t, w))
		_, err := w.Do(ctx, "order", "second-card", pay(2))
		require.Equal(t, "pending", outcomeOf(err))
		require.NoError(t, w.Enqueue(ctx, "order", "email", pay(3)))
		require.NoError(t, report(t, w, "po_1", "paid"))
		hold := onlyHold(t, w, receipt.ReasonContradicted)
		require.Equal(t, []string{"order/second-card", "order/email"}, hold.LaterActions)

		// The action that was sent runs to its outcome. The others wait, whoever asks for them.
		startRun(t, w)
		time.Sleep(time.Hour)
		_, err = w.Receipt(ctx, "order", "second-card")
		require.NoError(t, err)
		for _, name := range []string{"email", "new"} {
			var held *intentlog.HeldError
			_, err = w.Do(ctx, "order", name, pay(3))
			require.ErrorAs(t, err, &held)
			require.Equal(t, hold.ID, held.ID)
			require.Equal(t, "order/"+name, held.Waiting)
		}
		require.Len(t, svc.received(), 2)

		require.NoError(t, w.Resolve(ctx, hold.ID, byAda(intentlog.Confirm)))
		time.Sleep(time.Minute)
		_, err = w.Receipt(ctx, "order", "email")
		require.NoError(t, err)
		require.Len(t, svc.received(), 3)
	})
}

func TestDisputeBlocksNewActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(failedPayout)
		w := open(t, st.Reopen(), "w", svc.target(payouts()))
		require.Equal(t, "rejected", doCharge(t, w))
		require.NoError(t, report(t, w, "po_1", "paid"))

		_, err := w.Do(t.Context(), "order", "second-card", pay(2))
		require.Equal(t, receipt.ReasonContradicted, heldFor(err))
		_, err = recovery.Record(t.Context(), st, pay(2).WithAction("order", "second-card"), intentlog.Target{Contract: payouts()}, nil)
		require.Equal(t, receipt.ReasonContradicted, heldFor(err))
		hold := onlyHold(t, w, receipt.ReasonContradicted)
		require.ErrorContains(t, w.Resolve(t.Context(), hold.ID, byAda(intentlog.Resend)), "confirm or reject it")

		require.Len(t, svc.received(), 1)
		require.Equal(t, 1, countEvents(t, st, store.ActionRequested))
	})
}

func TestDisputeInFinishedJob(t *testing.T) {
	for name, row := range map[string]struct {
		ignoresRejection bool
		verdict          intentlog.Verdict
		want             func(error) bool
	}{
		"succeeded/confirm": {true, intentlog.Confirm, func(err error) bool { return err == nil }},
		"succeeded/reject":  {true, intentlog.Reject, func(err error) bool { return err == nil }},
		"stopped/confirm":   {false, intentlog.Confirm, func(err error) bool { return errors.Is(err, intentlog.ErrJobDone) }},
		"stopped/reject":    {false, intentlog.Reject, func(err error) bool { return errors.As(err, new(*intentlog.RejectedError)) }},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", answering(failedPayout).target(payouts()))
			runs := 0
			run := func() error {
				return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
					runs++
					_, err := j.Do(ctx, "charge", pay(1))
					if row.ignoresRejection {
						return nil
					}
					return err
				})
			}
			require.Equal(t, row.ignoresRejection, run() == nil)

			require.NoError(t, report(t, w, "po_1", "paid"))
			require.Equal(t, receipt.ReasonContradicted, heldFor(run()))

			hold := onlyHold(t, w, receipt.ReasonContradicted)
			require.NoError(t, w.Resolve(t.Context(), hold.ID, byAda(row.verdict)))
			err := run()
			require.True(t, row.want(err), "got %v", err)
			require.Equal(t, 1, runs)
			require.NoError(t, deleteSoon(t, w, "order"))
		})
	}
}

func TestContradictionIsAnnounced(t *testing.T) {
	t.Parallel()
	// watch returns a running worker, and a function that lists what OnHold has received.
	watch := func(t *testing.T, st *memstore.Store, svc *webService) (*worker.Worker, func() []string) {
		var mu sync.Mutex
		var seen []string
		w := open(t, st.Reopen(), "w", svc.target(payouts()), func(o *worker.Options) {
			o.OnHold = func(_ context.Context, holds []intentlog.Hold) {
				mu.Lock()
				defer mu.Unlock()
				for _, h := range holds {
					seen = append(seen, h.Name+": "+string(h.Reason))
				}
			}
		})
		startRun(t, w)

		return w, func() []string {
			time.Sleep(time.Hour)
			mu.Lock()
			defer mu.Unlock()
			return seen
		}
	}

	runBubble(t, "beside_another_hold", func(t *testing.T) {
		st := memstore.New(nil)
		w, announced := watch(t, st, answering(failedPayout, nil))
		require.Equal(t, "rejected", doCharge(t, w))
		_, err := w.Do(t.Context(), "order", "second-card", pay(2))
		require.True(t, isHeld(err))
		require.Equal(t, []string{"second-card: transport"}, announced())

		require.NoError(t, report(t, w, "po_1", "paid"))
		both := []string{"second-card: transport", "charge: contradicted"}
		require.Equal(t, both, announced())

		require.NoError(t, w.Close())
		_, announced = watch(t, st, answering(nil))
		require.ElementsMatch(t, both, announced(), "after a restart")
	})
	runBubble(t, "in_unfinished_Job", func(t *testing.T) {
		w, announced := watch(t, memstore.New(nil), answering(failedPayout))
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			return errReset
		})
		require.ErrorIs(t, err, errReset)

		require.NoError(t, report(t, w, "po_1", "paid"))
		require.Equal(t, []string{"charge: contradicted"}, announced())
		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"order"}, jobs)
	})
}
