package worker_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// payouts is the contract of a bank whose payouts are pending at first.
func payouts() receipt.Contract {
	return receipt.Contract{
		Reference:   "id",
		ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "processing": receipt.ErrPending, "failed": receipt.ErrRejected}),
	}
}

func payout(id, state string) string { return fmt.Sprintf(`{"id":%q,"state":%q}`, id, state) }

var accepted = reply(202, payout("po_1", "processing"))

// polled adds a lookup that asks for the pending payout.
func polled(c receipt.Contract) receipt.Contract {
	c.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if r.Pending == nil {
			return nil, receipt.ReasonNoLookup
		}
		resp, err := r.Get(ctx, "/payouts/"+r.Pending.Reference)
		if resp.StatusCode == 404 {
			return nil, receipt.ErrAbsent
		}
		return &receipt.Receipt{Response: resp}, err
	}
	return c
}

func countPOSTs(svc *webService) int { return strings.Count(fmt.Sprint(svc.lines()), "POST") }

func TestPendingIsPolled(t *testing.T) {
	for state, want := range map[string]string{"paid": "confirmed", "failed": "rejected"} {
		runBubble(t, state, func(t *testing.T) {
			svc := answering(accepted, accepted, reply(500, ""), reply(404, ""), reply(200, payout("po_1", state)))
			contract := polled(payouts())
			contract.KeyTTL = time.Hour
			contract.PollInterval = time.Minute
			w := open(t, memstore.New(nil), "w", svc.target(contract), func(o *worker.Options) {
				o.OnHold = func(context.Context, []intentlog.Hold) { t.Error("a pending action is no hold") }
			})
			startRun(t, w)
			for range 2 {
				r, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Nil(t, r)
				var pending *intentlog.PendingError
				require.ErrorAs(t, err, &pending)
				require.Equal(t, "po_1", pending.Receipt.Reference)
				require.False(t, intentlog.IsPermanent(err))
				require.Len(t, svc.received(), 1)
			}
			time.Sleep(210 * time.Second)
			require.Equal(t, "pending", recorded(t, w))
			require.Len(t, svc.received(), 4)
			require.Len(t, eventsOf(t, w, "order"), 3, "polling doesn't grow the log")
			stats, err := w.Stats(t.Context())
			require.NoError(t, err)
			require.Equal(t, []int{1, 0, 0}, []int{stats.Pending, stats.Held, stats.Active})
			time.Sleep(time.Minute)
			require.Equal(t, want, recorded(t, w))
			require.Equal(t, 1, countPOSTs(svc))
		})
	}
}

// Nothing has a pending request sent again: no absence, no key, no setting and no operator.
func TestPendingOverdue(t *testing.T) {
	t.Parallel()
	for name, contract := range map[string]receipt.Contract{"polled": polled(payouts()), "not_polled": payouts()} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(accepted, reply(404, ""))
			contract.KeyTTL = receipt.Forever
			contract.PendingLimit = 3 * time.Hour
			target := svc.target(contract)
			target.InDoubt = intentlog.AtLeastOnce
			var alerts atomic.Int32
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) { o.OnHold = func(context.Context, []intentlog.Hold) { alerts.Add(1) } })
			startRun(t, w)
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(3*time.Hour - time.Second)
			require.Equal(t, "pending", recorded(t, w))
			require.Zero(t, alerts.Load())
			time.Sleep(3 * time.Hour)
			require.EqualValues(t, 1, alerts.Load())
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, "in doubt: overdue", outcomeOf(err))
			hold := mustHolds(t, w)[0]
			require.Equal(t, "po_1", hold.Pending.Reference)
			require.ErrorContains(t, w.Resolve(t.Context(), hold.ID, byAda(intentlog.Resend)), "never sent again")
			require.ErrorIs(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
			require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", "failed"))))
			require.Equal(t, "rejected", recorded(t, w))
			require.Equal(t, 1, countPOSTs(svc))
		})
	}
}

// A status that the contract marks as unclear doesn't wait for the time limit. The action is still
// never sent again, and a later result ends the hold.
func TestPendingUnclearStatus(t *testing.T) {
	t.Parallel()
	blocked := payout("po_1", "blocked")
	contract := payouts()
	contract.KeyTTL = receipt.Forever
	contract.ParseObject = receipt.ByField("state", map[string]error{
		"paid": nil, "processing": receipt.ErrPending, "blocked": receipt.ReasonUnclearRefusal,
	})

	for by, contract := range map[string]receipt.Contract{"poll": polled(contract), "report": contract} {
		runBubble(t, by, func(t *testing.T) {
			svc := answering(accepted, reply(200, blocked))
			target := svc.target(contract)
			target.InDoubt = intentlog.AtLeastOnce
			var alerts atomic.Int32
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) { o.OnHold = func(context.Context, []intentlog.Hold) { alerts.Add(1) } })
			startRun(t, w)
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			if by == "report" {
				require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(blocked)))
			}

			time.Sleep(10 * time.Second)
			require.Equal(t, "in doubt: unclear_refusal", recorded(t, w))
			require.EqualValues(t, 1, alerts.Load())
			hold := mustHolds(t, w)[0]
			require.Contains(t, hold.Message, "state is blocked")
			require.ErrorContains(t, w.Resolve(t.Context(), hold.ID, byAda(intentlog.Resend)), "never sent again")

			events := len(eventsOf(t, w, "order"))
			time.Sleep(2 * time.Hour)
			require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(blocked)))
			require.Len(t, eventsOf(t, w, "order"), events)
			require.EqualValues(t, 1, alerts.Load())

			require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", "paid"))))
			require.ErrorIs(t, w.Report(t.Context(), "order", "charge", []byte(blocked)), receipt.ReasonUnexpectedResponse)
			require.Equal(t, "confirmed", recorded(t, w))
			require.Equal(t, 1, countPOSTs(svc))
		})
	}
}

func TestPendingDefaultLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(accepted).target(payouts()))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		for _, want := range []string{"pending", "in doubt: overdue"} {
			time.Sleep(6 * 24 * time.Hour)
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, recorded(t, w))
		}
	})
}

func TestPendingInJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(accepted, reply(201, payout("m_1", "paid")))
		contract := payouts()
		contract.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
		w := open(t, memstore.New(nil), "w", svc.target(contract))
		run := func() error {
			return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				_ = j.Call(ctx, "charge", anyPOST, func(ctx context.Context) error {
					require.NoError(t, send(ctx, w, "POST /payouts", "{}"), "the SDK gets the service's response")
					return nil
				})
				_, err := j.Do(ctx, "mail", pay(2))
				return err
			})
		}
		require.ErrorIs(t, run(), receipt.ErrPending)
		_, err := w.Do(t.Context(), "order", "mail", pay(2))
		require.NotErrorIs(t, err, receipt.ErrPending, "the mail is not with the service")
		require.EqualError(t, err, `action "order/mail" is waiting: order/charge is pending`)
		unfinished := func() []string {
			jobs, err := w.Unfinished(t.Context())
			require.NoError(t, err)
			return jobs
		}
		require.Empty(t, unfinished())
		require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", "paid"))))
		require.Equal(t, []string{"order"}, unfinished())
		require.NoError(t, run())
		require.Len(t, svc.received(), 2)
	})
}

func TestPendingCostsNoGoroutine(t *testing.T) {
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		n := testenv.Sample(t, 20_000)
		contract := payouts()
		contract.PollInterval = time.Hour
		var lookups atomic.Int32
		pending := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
		}
		contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			lookups.Add(1)
			return pending(ctx, r)
		}
		w := open(t, memstore.New(nil), "w", intentlog.Target{Contract: contract, Send: pending}, func(o *worker.Options) {
			o.OnHold = func(context.Context, []intentlog.Hold) { t.Error("a pending action is no hold") }
		})
		startRun(t, w)
		before := runtime.NumGoroutine()
		for i := range n {
			_, err := w.Do(t.Context(), fmt.Sprint("payout-", i), "pay", pay(i))
			require.ErrorIs(t, err, receipt.ErrPending)
		}
		time.Sleep(70 * time.Minute)
		require.EqualValues(t, n, lookups.Load())
		require.Less(t, runtime.NumGoroutine(), before+n/4)
	})
}

func TestReport(t *testing.T) {
	type responses = []func() *http.Response
	paid := payout("po_1", "paid")
	failed := payout("po_1", "failed")
	processing := payout("po_1", "processing")
	for name, row := range map[string]struct {
		responses responses
		keyTTL    time.Duration
		inDoubt   intentlog.InDoubt
		reports   []string
		err       error // of the last report
		want      string
		duplicate bool
	}{
		"pending/paid":           {responses: responses{accepted}, reports: []string{paid, paid}, want: "confirmed"},
		"pending/failed":         {responses: responses{accepted}, reports: []string{failed, failed}, want: "rejected"},
		"pending/other_failed":   {responses: responses{accepted}, reports: []string{payout("po_2", "failed")}, err: intentlog.ErrContradicted, want: "pending"},
		"pending/other_paid":     {responses: responses{accepted}, reports: []string{payout("po_2", "paid")}, err: intentlog.ErrContradicted, want: "pending"},
		"pending/unknown_state":  {responses: responses{accepted}, reports: []string{payout("po_1", "frozen")}, err: receipt.ReasonUnexpectedResponse, want: "pending"},
		"paid/then_failed":       {responses: responses{accepted}, reports: []string{paid, failed}, err: intentlog.ErrContradicted, want: "confirmed"},
		"paid/then_pending":      {responses: responses{accepted}, reports: []string{paid, processing}, want: "confirmed"},
		"failed/then_pending":    {responses: responses{accepted}, reports: []string{failed, processing}, want: "rejected"},
		"failed/then_paid":       {responses: responses{accepted}, reports: []string{failed, paid}, want: "in doubt: contradicted"},
		"held/pending":           {responses: responses{nil}, reports: []string{processing}, want: "pending"},
		"held/paid":              {responses: responses{nil}, reports: []string{paid}, want: "confirmed"},
		"held/failed":            {responses: responses{nil}, reports: []string{failed}, want: "rejected"},
		"three_under_key/failed": {responses: responses{nil}, keyTTL: time.Hour, reports: []string{failed}, want: "rejected"},
		// The first request may have made a payout that succeeds.
		"two_without_key/other_paid": {
			responses: responses{nil, accepted}, inDoubt: intentlog.AtLeastOnce, reports: []string{payout("po_2", "paid")}, want: "confirmed", duplicate: true,
		},
		"two_without_key/failed": {responses: responses{nil, accepted}, inDoubt: intentlog.AtLeastOnce, reports: []string{failed, failed}, want: "in doubt: retry_rejected"},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(row.responses...)
			contract := payouts()
			contract.KeyTTL = row.keyTTL
			target := svc.target(contract)
			target.InDoubt = row.inDoubt
			w := open(t, memstore.New(nil), "w", target)
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			if row.inDoubt == intentlog.AtLeastOnce {
				time.Sleep(time.Minute)
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
			}
			sent := len(svc.received())
			for i, report := range row.reports {
				before := len(eventsOf(t, w, "order"))
				err = w.Report(t.Context(), "order", "charge", []byte(report))
				if err != nil || (i > 0 && report == row.reports[i-1]) {
					require.Len(t, eventsOf(t, w, "order"), before)
				}
			}
			require.ErrorIs(t, err, row.err)
			_, err = w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, row.want, outcomeOf(err))
			require.Len(t, svc.received(), sent)
			require.Equal(t, row.duplicate, strings.Contains(fmt.Sprint(mustHolds(t, w)), "duplicate_effect"))
		})
	}
	// The bank calls its webhook, and responds only when that has.
	for state, want := range map[string]string{"paid": "confirmed", "failed": "rejected", "processing": "pending"} {
		runBubble(t, "before_response/"+state, func(t *testing.T) {
			var w *worker.Worker
			w = open(t, memstore.New(nil), "w", answering(func() *http.Response {
				require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", state))))
				return accepted()
			}).target(payouts()))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, want, outcomeOf(err))
			require.Empty(t, mustHolds(t, w))
		})
	}
	runBubble(t, "unknown_job", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(nil).target(payouts()))
		require.ErrorIs(t, w.Report(t.Context(), "order", "charge", []byte(paid)), intentlog.ErrNotRecorded)
		require.Empty(t, eventsOf(t, w, "order"))
	})
	runBubble(t, "no_ParseObject", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(nil).target(receipt.Contract{}))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorContains(t, w.Report(t.Context(), "order", "charge", []byte(failed)), "ParseObject")
		require.Equal(t, "in doubt: transport", recorded(t, w))
	})
}

// expiring returns a payment that expires after d.
func expiring(d time.Duration) intent.Intent {
	in := pay(1)
	in.Expires = time.Now().Add(d)
	return in
}

func TestExpires(t *testing.T) {
	t.Parallel()
	type responses = []func() *http.Response
	created := reply(201, payout("po_1", "paid"))
	later := reply(429, "", "Retry-After", "3600")
	for name, row := range map[string]struct {
		responses responses
		expires   time.Duration
		contract  receipt.Contract
		inDoubt   intentlog.InDoubt
		slowAuth  time.Duration
		want      string
		requests  int
	}{
		"in_time":           {responses: responses{created}, expires: time.Second, want: "confirmed", requests: 1},
		"already":           {responses: responses{created}, expires: -time.Second, want: "expired"},
		"throttled":         {responses: responses{later, created}, expires: time.Minute, want: "expired", requests: 1},
		"throttled_briefly": {responses: responses{reply(429, "", "Retry-After", "5"), created}, expires: time.Second, want: "expired", requests: 1},
		"slow_token":        {responses: responses{created}, expires: time.Second, slowAuth: 2 * time.Second, want: "expired"},
		"slow_redirect":     {responses: responses{reply(307, "", "Location", "/v2/payments"), created}, expires: 3 * time.Second, slowAuth: 2 * time.Second, want: "expired", requests: 1},
		"lost/valid_key":    {responses: responses{nil, created}, expires: time.Millisecond, contract: keysForDay, want: "in doubt: expired", requests: 1},
		"lost/repeatable":   {responses: responses{nil, created}, expires: time.Millisecond, contract: receipt.Contract{Repeatable: true}, want: "in doubt: expired", requests: 1},
		"lost/at_least_once": {
			responses: responses{nil, created}, expires: 3 * time.Second, slowAuth: 2 * time.Second, inDoubt: intentlog.AtLeastOnce, want: "abandoned", requests: 1,
		},
		"pending": {responses: responses{accepted}, expires: time.Second, contract: payouts(), want: "pending", requests: 1},
	} {
		for _, by := range []string{"Do", "Call", "Enqueue"} {
			runBubble(t, name+"/"+by, func(t *testing.T) {
				svc := answering(row.responses...)
				target := svc.target(row.contract)
				target.InDoubt = row.inDoubt
				target.Auth = func(*http.Request) error { time.Sleep(row.slowAuth); return nil }
				w := open(t, memstore.New(nil), "w", target)
				startRun(t, w)
				perform := func(in intent.Intent) (err error) {
					switch by {
					case "Do":
						_, err = w.Do(t.Context(), "order", "charge", in)
						return err
					case "Call":
						request := anyPOST
						request.Expires = in.Expires
						return w.Call(t.Context(), "order", "charge", request, func(ctx context.Context) error { return send(ctx, w, "POST /payments", "{}") })
					}
					return w.Enqueue(t.Context(), "order", "charge", in)
				}
				_ = perform(expiring(row.expires))
				time.Sleep(row.expires + 5*time.Second)
				require.Equal(t, row.want, recorded(t, w))
				require.NotErrorIs(t, perform(expiring(24*time.Hour)), intentlog.ErrMismatch)
				for _, h := range mustHolds(t, w) {
					require.ErrorContains(t, w.Resolve(t.Context(), h.ID, byAda(intentlog.Resend)), "expired")
				}
				time.Sleep(2 * time.Hour)
				require.Equal(t, row.want, recorded(t, w), "the first value counts")
				require.Len(t, svc.received(), row.requests)
			})
		}
	}
	runBubble(t, "by_the_clock_of_the_log", func(t *testing.T) {
		log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(time.Hour) }})
		_, err := open(t, log, "w", answering(created).target(receipt.Contract{})).Do(t.Context(), "order", "charge", expiring(time.Minute))
		require.Equal(t, "expired", outcomeOf(err))
	})
	runBubble(t, "retry_allowed_before", func(t *testing.T) {
		svc := answering(nil, created)
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		_, _ = w.Do(t.Context(), "order", "charge", expiring(time.Minute))
		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Resend)))
		time.Sleep(time.Minute)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: expired", outcomeOf(err))
		require.Len(t, svc.received(), 1)
	})
	runBubble(t, "lookups_go_on", func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		begun := time.Now()
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if time.Since(begun) < time.Hour {
				return nil, receipt.ErrAbsent
			}
			return svc.lookup(ctx, r)
		}}))
		startRun(t, w)
		_, _ = w.Do(t.Context(), "order", "charge", expiring(time.Minute))
		time.Sleep(3 * time.Hour)
		require.Equal(t, "confirmed", recorded(t, w))
	})
	runBubble(t, "behind_another", func(t *testing.T) {
		svc := answering(accepted, created)
		w := open(t, memstore.New(nil), "w", svc.target(payouts()))
		startRun(t, w)
		_, _ = w.Do(t.Context(), "order", "first", pay(1))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", expiring(time.Minute)))
		time.Sleep(time.Hour)
		require.NoError(t, w.Report(t.Context(), "order", "first", []byte(payout("po_1", "paid"))))
		time.Sleep(time.Second)
		require.Equal(t, "expired", recorded(t, w))
		require.Len(t, svc.received(), 1)
	})
}

func TestCancel(t *testing.T) {
	t.Parallel()
	cancel := func(t *testing.T, w *worker.Worker) error {
		return w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{By: "ada", Why: "the customer has called"})
	}
	for name, row := range map[string]struct {
		response func() *http.Response
		err      error
		want     string
	}{
		"throttled":    {reply(429, "", "Retry-After", "600"), nil, "canceled"},
		"unauthorized": {reply(401, ""), nil, "canceled"},
		"rejected":     {reply(201, payout("po_1", "failed")), nil, "rejected"},
		"lost":         {nil, intentlog.ErrTooLate, "in doubt: transport"},
		"pending":      {accepted, intentlog.ErrTooLate, "pending"},
		"confirmed":    {reply(201, payout("po_1", "paid")), intentlog.ErrTooLate, "confirmed"},
	} {
		// Cancel comes from another worker, while the request is in flight.
		runBubble(t, name, func(t *testing.T) {
			svc := answering(row.response)
			st := memstore.New(nil)
			respond := svc.respond
			svc.respond = func(r *http.Request, n int) (*http.Response, error) {
				time.Sleep(10 * time.Second)
				return respond(r, n)
			}
			w := open(t, st.Reopen(), "w", svc.target(payouts()))
			other := open(t, st.Reopen(), "other", svc.target(payouts()))
			go w.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(time.Second)
			require.ErrorIs(t, cancel(t, other), row.err)
			require.ErrorIs(t, cancel(t, w), row.err)
			sent := len(svc.received())
			startRun(t, w)
			time.Sleep(time.Hour)
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, row.want, outcomeOf(err))
			require.Len(t, svc.received(), sent)
		})
	}
	runBubble(t, "behind_a_hold", func(t *testing.T) {
		svc := answering(reply(429, "", "Retry-After", "600"), reply(201, ""))
		st := memstore.New(nil)
		w := open(t, st, "w", svc.target(receipt.Contract{}))
		_, _ = w.Do(t.Context(), "order", "first", pay(1))
		due := time.Now().Add(10 * time.Minute)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(2)))
		time.Sleep(time.Minute)
		require.NoError(t, cancel(t, w))
		page, err := st.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.WithinDuration(t, due, page[0].Due, time.Second)
		startRun(t, w)
		time.Sleep(time.Hour)
		_, err = w.Receipt(t.Context(), "order", "charge")
		require.EqualError(t, err, `action "order/charge" canceled by ada: the customer has called`)
		require.Len(t, svc.received(), 2)
	})
	runBubble(t, "claim_of_a_dead_process", func(t *testing.T) {
		st := memstore.New(nil)
		_, err := recovery.Record(t.Context(), st, pay(1).WithAction("order", "charge"), intentlog.Target{}, nil)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		w := open(t, st, "w", answering(nil).target(receipt.Contract{}))
		require.ErrorIs(t, cancel(t, w), intentlog.ErrTooLate)
		require.Len(t, eventsOf(t, w, "order"), 2)
	})
	runBubble(t, "not_recorded", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(reply(201, "")).target(receipt.Contract{}))
		require.ErrorIs(t, cancel(t, w), intentlog.ErrNotRecorded)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// The webhook says "processing" before the response says more.
func TestFailureAfterPendingReport(t *testing.T) {
	for id, want := range map[string]string{"po_1": "rejected", "po_2": "pending"} {
		var w *worker.Worker
		w = open(t, memstore.New(nil), "w", answering(func() *http.Response {
			require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", "processing"))))
			return reply(201, payout(id, "failed"))()
		}).target(payouts()))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, want, outcomeOf(err))
	}
}

// A report about an earlier action leaves the job to the worker whose request is in flight.
func TestReportDuringNextAction(t *testing.T) {
	for _, reporter := range []string{"w", "other"} {
		runBubble(t, reporter, func(t *testing.T) {
			st := memstore.New(nil)
			svc := answering(nil, func() *http.Response {
				time.Sleep(10 * time.Second)
				return reply(201, payout("po_2", "paid"))()
			})
			target := svc.target(payouts())
			w := open(t, st.Reopen(), "w", target)
			_, _ = w.Do(t.Context(), "order", "first", pay(1))
			require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Confirm)))
			target.InDoubt = intentlog.AtLeastOnce
			other := open(t, st.Reopen(), "other", target)
			startRun(t, other)
			go w.Do(t.Context(), "order", "charge", pay(2))
			time.Sleep(time.Second)
			require.NoError(t, map[string]*worker.Worker{"w": w, "other": other}[reporter].Report(t.Context(), "order", "first", []byte(payout("po_1", "paid"))))
			time.Sleep(time.Minute)
			require.Len(t, svc.received(), 2)
			require.Equal(t, "confirmed", recorded(t, w))
			first, err := w.Receipt(t.Context(), "order", "first")
			require.NoError(t, err)
			require.Equal(t, "po_1", first.Reference)
		})
	}
}

func TestExpiresAfterClockSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(offset) }})
		svc := answering(reply(201, ""))
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", expiring(time.Second)))
		time.Sleep(2 * time.Second)
		offset = -time.Hour
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "expired", outcomeOf(err))
		require.Empty(t, svc.received())
	})
}

// More polls are due than the worker can make, at a bank that is slow or has a rate limit.
func TestPendingDoesNotDelayRequests(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		lookupTakes time.Duration
		perSecond   float64
	}{"slow": {lookupTakes: 5 * time.Second}, "limited": {perSecond: 2}} {
		runBubble(t, name, func(t *testing.T) {
			var lookups atomic.Int32
			target := intentlog.Target{PerSecond: row.perSecond}
			target.Send = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return &receipt.Receipt{Reference: "po"}, receipt.ErrPending
			}
			target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				lookups.Add(1)
				time.Sleep(row.lookupTakes)
				return target.Send(ctx, r)
			}
			w := open(t, memstore.New(nil), "w", target)
			for i := range 1000 {
				_, err := w.Do(t.Context(), fmt.Sprint("payout-", i), "pay", pay(1))
				require.ErrorIs(t, err, receipt.ErrPending)
			}
			startRun(t, w)
			time.Sleep(time.Minute)
			require.Greater(t, int(lookups.Load()), 100)
			if row.perSecond > 0 {
				require.LessOrEqual(t, int(lookups.Load()), 2*60+2)
			}
			require.NoError(t, w.Enqueue(t.Context(), "new", "pay", pay(1)))
			time.Sleep(20 * time.Second) // for the polls in progress; all that are due would take minutes
			_, err := w.Receipt(t.Context(), "new", "pay")
			require.ErrorIs(t, err, receipt.ErrPending, "it was sent")
		})
	}
}

// A slow request is refused after another worker's retry has made a pending payout.
func TestPendingOutlastsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		contract := keysForDay
		contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
		ctx, leave := context.WithCancel(t.Context())
		w := open(t, st, "w", intentlog.Target{Contract: contract, Send: func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
			decisions, err := recovery.Recover(ctx, st, nil, &recovery.Options{Alone: true})
			require.NoError(t, err)
			retry, err := decisions[0].Apply(ctx)
			require.NoError(t, err)
			require.ErrorIs(t, retry.Finish(ctx, &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending), receipt.ErrPending)
			leave() // so there is no time for a lookup
			return nil, receipt.ErrRejected
		}})
		_, _ = w.Do(ctx, "order", "payout", pay(1))
		time.Sleep(time.Minute)
		_, err := w.Receipt(t.Context(), "order", "payout")
		require.ErrorIs(t, err, receipt.ErrPending)
	})
}
