package worker_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// stuckJob describes how the job "order" gets into one state, and how it gets out again.
type stuckJob struct {
	reason    receipt.Reason // of its hold, if it has one
	contract  receipt.Contract
	responses []func() *http.Response                           // see answering
	enter     func(*testing.T, *worker.Worker, *memstore.Store) // defaults to one call of Do
	exits     []exit                                            // each of them is enough
}

// exit ends the job "order", using only the public API.
type exit struct {
	name string
	take func(context.Context, *worker.Worker) error
}

var (
	byConfirm = byVerdict(intentlog.Confirm)
	byReject  = byVerdict(intentlog.Reject)
	byCancel  = exit{"Cancel", func(ctx context.Context, w *worker.Worker) error {
		return w.Cancel(ctx, "order", "charge", intentlog.Cancellation{})
	}}
	byGiveUp = exit{"GiveUp", func(ctx context.Context, w *worker.Worker) error {
		return w.GiveUp(ctx, "order", intentlog.Cancellation{})
	}}
	byReport = exit{"Report", func(ctx context.Context, w *worker.Worker) error {
		return w.Report(ctx, "order", "charge", []byte(`{"id":"po_1","state":"paid"}`))
	}}
	byPurge = exit{"Purge", func(ctx context.Context, w *worker.Worker) error {
		purger, _ := store.As[store.Purger](w.Log())
		return purger.Purge(ctx, "order")
	}}
)

func byVerdict(v intentlog.Verdict) exit {
	return exit{string(v), func(ctx context.Context, w *worker.Worker) error {
		holds, err := w.Holds(ctx)
		if err != nil {
			return err
		}
		return w.Resolve(ctx, holds[0].ID, byAda(v))
	}}
}

// then returns an exit that takes two steps.
func (first exit) then(second exit) exit {
	return exit{first.name + "+" + second.name, func(ctx context.Context, w *worker.Worker) error {
		return errors.Join(first.take(ctx, w), second.take(ctx, w))
	}}
}

func stuckJobs() map[string]stuckJob {
	type responses = []func() *http.Response
	type enter = func(*testing.T, *worker.Worker, *memstore.Store)

	var (
		inDoubt = []exit{byConfirm, byReject}
		unsent  = []exit{byCancel, byReject}
		lost    = responses{nil}
		payout  = func(state string) responses { return responses{reply(200, `{"id":"po_1","state":"`+state+`"}`)} }
		lookup  = func(err error) receipt.Lookup {
			return func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, err }
		}
		final402 = receipt.HTTP{FinalStatuses: []int{402}}
		payouts  = receipt.Contract{
			Reference: "id", PendingLimit: time.Hour,
			ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "sent": receipt.ErrPending, "failed": receipt.ErrRejected}),
		}
	)

	charge := func(t *testing.T, w *worker.Worker) { _, _ = w.Do(t.Context(), "order", "charge", pay(1)) }
	checkAfter := func(d time.Duration, in intent.Intent) enter {
		return func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
			_, _ = w.Do(t.Context(), "order", "charge", in)
			time.Sleep(d)
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
		}
	}
	enqueued := func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
	}
	reported := func(object string) enter {
		return func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
			charge(t, w)
			require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(object)))
		}
	}
	failingJob := func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
		require.Error(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			return errors.New("too many steps")
		}))
	}

	return map[string]stuckJob{
		"enqueued":    {enter: enqueued, exits: []exit{byCancel}},
		"pending":     {contract: payouts, responses: payout("sent"), exits: []exit{byReport}},
		"Job/failing": {responses: payout("paid"), enter: failingJob, exits: []exit{byGiveUp}},
		"Job/pending": {contract: payouts, responses: payout("sent"), enter: failingJob, exits: []exit{byReport.then(byGiveUp)}},
		"Job/held": {
			reason: receipt.ReasonTransport, responses: lost, enter: failingJob,
			exits: []exit{byConfirm.then(byGiveUp), byReject.then(byGiveUp)},
		},

		"transport": {reason: receipt.ReasonTransport, contract: keysForDay, responses: lost, exits: inDoubt},
		"throttled": {reason: receipt.ReasonThrottled, responses: responses{reply(429, "")}, exits: unsent},
		"auth":      {reason: receipt.ReasonAuth, responses: responses{reply(401, "")}, exits: unsent},
		"unreachable": {reason: receipt.ReasonUnreachable, exits: unsent, enter: func(t *testing.T, _ *worker.Worker, st *memstore.Store) {
			charge(t, open(t, st.Reopen(), "offline", intentlog.Target{Send: unreachable}))
		}},
		"in_flight": {
			reason: receipt.ReasonInFlight, contract: receipt.Contract{Lookup: lookup(receipt.ErrInFlight)}, responses: lost, exits: inDoubt,
		},
		"unknown_target": {reason: receipt.ReasonUnknownTarget, exits: unsent, enter: func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", intent.POST("gone", "/charges", nil)))
			startRun(t, w)
			time.Sleep(10 * time.Minute)
		}},
		"missing_credentials": {
			reason: receipt.ReasonMissingCredentials, responses: responses{reply(429, "")}, exits: unsent,
			enter: func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
				_ = w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
					return send(ctx, w, "POST /charges", "{}", "X-Api-Key", "secret")
				})
				_, err := w.RunOnce(t.Context())
				require.NoError(t, err)
			},
		},

		"awaiting_call": {
			reason: receipt.ReasonAwaitingCall, responses: responses{reply(429, "")},
			exits: []exit{byReject, {"Cancel", func(ctx context.Context, w *worker.Worker) error {
				return w.Cancel(ctx, "order", "call", intentlog.Cancellation{})
			}}},
			enter: func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
				_, _, _, err := post(worker.WithID(t.Context(), "order"), &http.Client{Transport: w.Wrap(nil)}, bankURL+"/charges", "{}")
				require.NoError(t, err)
			},
		},

		"unsafe_retry": {
			reason: receipt.ReasonUnsafeRetry, contract: receipt.Contract{Lookup: lookup(receipt.ErrAbsent)}, responses: lost,
			enter: checkAfter(time.Hour, pay(1)), exits: inDoubt,
		},
		"no_lookup":       {reason: receipt.ReasonNoLookup, contract: receipt.Contract{Lookup: lookup(receipt.ReasonNoLookup)}, responses: lost, exits: inDoubt},
		"key_expired":     {reason: receipt.ReasonKeyExpired, contract: keysForHour, responses: lost, enter: checkAfter(time.Hour, pay(1)), exits: inDoubt},
		"unclear_refusal": {reason: receipt.ReasonUnclearRefusal, responses: responses{reply(400, "")}, exits: inDoubt},
		"forbidden":       {reason: receipt.ReasonForbidden, responses: responses{reply(403, "")}, exits: inDoubt},
		"retry_rejected": {
			reason: receipt.ReasonRetryRejected, contract: receipt.Contract{KeyTTL: time.Hour, HTTP: final402},
			responses: responses{nil, reply(402, "")}, exits: inDoubt,
		},
		"overdue": {
			reason: receipt.ReasonOverdue, contract: payouts, responses: payout("sent"), enter: checkAfter(2*time.Hour, pay(1)),
			exits: []exit{byConfirm, byReject, byReport},
		},
		"expired": {
			reason: receipt.ReasonExpired, contract: keysForDay, responses: lost, exits: inDoubt,
			enter: func(t *testing.T, w *worker.Worker, st *memstore.Store) {
				in := pay(1)
				in.Expires = time.Now().Add(time.Minute)
				checkAfter(time.Hour, in)(t, w, st)
			},
		},
		"canceled": {
			reason: receipt.ReasonCanceled, contract: keysForDay, responses: lost, exits: inDoubt,
			enter: func(t *testing.T, w *worker.Worker, _ *memstore.Store) {
				charge(t, w)
				require.ErrorIs(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{Stop: true}), intentlog.ErrTooLate)
			},
		},
		"restored": {reason: receipt.ReasonRestored, exits: inDoubt, enter: func(t *testing.T, w *worker.Worker, st *memstore.Store) {
			enqueued(t, w, st)
			holdRestored(t, st)
		}},

		"conflict":            {reason: receipt.ReasonConflict, contract: receipt.Contract{Lookup: lookup(receipt.ErrConflict)}, responses: lost, exits: inDoubt},
		"unexpected_response": {reason: receipt.ReasonUnexpectedResponse, contract: payouts, responses: payout("sideways"), exits: inDoubt},
		"duplicate_effect": {
			reason: receipt.ReasonDuplicateEffect, contract: payouts, responses: payout("paid"),
			enter: reported(`{"id":"po_2","state":"paid"}`), exits: []exit{byConfirm},
		},
		"contradicted": {
			reason: receipt.ReasonContradicted, contract: payouts, responses: payout("failed"),
			enter: reported(`{"id":"po_1","state":"paid"}`), exits: inDoubt,
		},
		"corrupt_history": {reason: receipt.ReasonCorruptHistory, exits: []exit{byPurge}, enter: func(t *testing.T, w *worker.Worker, st *memstore.Store) {
			enqueued(t, w, st)
			h, err := st.Load(t.Context(), "order")
			require.NoError(t, err)
			again := h.Records[len(h.Records)-1].Event
			again.Step++
			_, err = st.Append(t.Context(), "order", h.Head, []store.Event{again}, store.Index{State: store.Held})
			require.NoError(t, err)
		}},
	}
}

func TestEveryStateHasAnExit(t *testing.T) {
	t.Parallel()
	for state, job := range stuckJobs() {
		for _, exit := range job.exits {
			runBubble(t, state+"/"+exit.name, func(t *testing.T) {
				st := memstore.New(nil)
				w := open(t, st.Reopen(), "w", answering(job.responses...).target(job.contract))
				if job.enter != nil {
					job.enter(t, w, st)
				} else {
					_, _ = w.Do(t.Context(), "order", "charge", pay(1))
				}

				var reason receipt.Reason
				for _, hold := range mustHolds(t, w) {
					reason = hold.Reason
				}
				require.Equal(t, job.reason, reason)

				// The refusal names the way out.
				err := deleteSoon(t, w, "order")
				require.ErrorIs(t, err, store.ErrJobOpen)
				require.Regexp(t, `Worker\.(Cancel|Resolve|GiveUp|Report)|intentctl delete`, err.Error())

				require.NoError(t, exit.take(t.Context(), w))
				require.NoError(t, deleteSoon(t, w, "order"))
				require.Zero(t, countEvents(t, st, ""))
				require.Empty(t, mustHolds(t, w))
			})
		}
	}
}

// A new reason for a hold needs a case in stuckJobs.
func TestEveryReasonIsTestedForAnExit(t *testing.T) {
	tested := map[receipt.Reason]bool{
		receipt.ReasonRejected:     true, // not a hold
		receipt.ReasonPaused:       true, // It is never recorded, and the exit is Resume.
		receipt.ReasonNewerVersion: true, // The exit is an upgrade, since only the newer version can read the job.
	}
	for _, job := range stuckJobs() {
		tested[job.reason] = true
	}

	source, err := os.ReadFile("../receipt/reason.go")
	require.NoError(t, err)
	declared := regexp.MustCompile(`Reason = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, declared)
	for _, match := range declared {
		require.Contains(t, tested, receipt.Reason(match[1]))
	}
}
