package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

var (
	order = charge.WithAction("order", "charge")
	keys  = receipt.Contract{KeyTTL: time.Hour}
	alone = &recovery.Options{Alone: true}
)

func record(t *testing.T, log store.Store, in intent.Intent, c receipt.Contract) *recovery.Claim {
	t.Helper()
	claim, err := recovery.Record(t.Context(), log, in, intentlog.Target{Contract: c}, nil)
	require.NoError(t, err)
	return claim
}

// decisionOf returns the only decision of Recover.
func decisionOf(t *testing.T, log store.Store, lookup recovery.ReceiptLookup, opts *recovery.Options) recovery.Decision {
	t.Helper()
	all, err := recovery.Recover(t.Context(), log, lookup, opts)
	require.NoError(t, err)
	require.Len(t, all, 1)
	return all[0]
}

// outcomeOf describes the outcome that an error reports.
func outcomeOf(err error) string {
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		return "held: " + string(held.Reason)
	}
	if rejected, ok := errors.AsType[*intentlog.RejectedError](err); ok {
		return "no effect: " + string(rejected.Reason)
	}
	switch {
	case err == nil:
		return "confirmed"
	case errors.Is(err, receipt.ErrPending):
		return "pending"
	}
	return err.Error()
}

// Finish returns the outcome, a redelivery gets the same, and Recover goes on from there.
func TestFinish(t *testing.T) {
	for name, row := range map[string]struct {
		result     error
		want, next string
	}{
		"receipt":  {nil, "confirmed", "[]"},
		"rejected": {receipt.ErrRejected, "no effect: rejected", "[]"},
		"pending":  {receipt.ErrPending, "pending", "[order/charge: Pending]"},
		"unsent":   {receipt.ErrUnprocessed, "held: throttled", "[order/charge: Retry]"},
		"unknown":  {errReset, "held: transport", "[order/charge: HoldUnknown (no_lookup)]"},
		"conflict": {receipt.ErrConflict, "held: conflict", "[order/charge: HoldUnknown (conflict)]"},
	} {
		t.Run(name, func(t *testing.T) {
			log := memstore.New(nil)
			claim := record(t, log, order, receipt.Contract{})
			require.Equal(t, "order/charge", claim.Key)
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			require.Equal(t, row.want, outcomeOf(claim.Finish(ended, nil, row.result)))

			again, err := recovery.Record(t.Context(), log, order, intentlog.Target{}, nil)
			require.Nil(t, again)
			var before *recovery.RecordedError
			require.ErrorAs(t, err, &before)
			require.Equal(t, row.want, outcomeOf(before.Err))
			require.Equal(t, name != "unsent", before.Request.MayHaveArrived)
			all, err := recovery.Recover(t.Context(), log, nil, nil)
			require.NoError(t, err)
			require.Equal(t, row.next, fmt.Sprint(all))
		})
	}
}

// The program has died after Finish, and can't build the same bytes again.
func TestReceipt(t *testing.T) {
	found := &receipt.Receipt{Reference: "ch_1"}
	for want, finish := range map[string]func(*recovery.Claim) error{
		"confirmed":           func(c *recovery.Claim) error { return c.Finish(t.Context(), found, nil) },
		"no effect: rejected": func(c *recovery.Claim) error { return c.Finish(t.Context(), nil, receipt.ErrRejected) },
		"pending":             func(c *recovery.Claim) error { return c.Finish(t.Context(), found, receipt.ErrPending) },
		"held: transport":     func(c *recovery.Claim) error { return c.Finish(t.Context(), nil, errReset) },
		"held: in_flight":     func(*recovery.Claim) error { return nil },
	} {
		t.Run(want, func(t *testing.T) {
			log := memstore.New(nil)
			_, err := recovery.Receipt(t.Context(), log, "order", "charge")
			require.ErrorIs(t, err, intentlog.ErrNotRecorded)

			_ = finish(record(t, log, order, keys))
			head := headOf(t, log)
			got, err := recovery.Receipt(t.Context(), log, "order", "charge")
			require.Equal(t, want, outcomeOf(err))
			require.Equal(t, err == nil, got != nil && got.Reference == "ch_1")
			require.Equal(t, head, headOf(t, log))

			w, openErr := worker.Open(t.Context(), log, nil)
			require.NoError(t, openErr)
			defer w.Close()
			same, sameErr := w.Receipt(t.Context(), "order", "charge")
			require.Equal(t, same, got)
			require.Equal(t, fmt.Sprint(sameErr), fmt.Sprint(err))
		})
	}
}

func TestFinishWhileLogFails(t *testing.T) {
	for name, row := range map[string]struct {
		failure, want error
		lasts, atMost time.Duration
	}{
		"receipt_is_kept": {errReset, nil, 20 * time.Second, 30 * time.Second},
		"gives_up":        {errReset, errReset, time.Minute, 30 * time.Second},
		"read_only":       {store.ErrReadOnly, store.ErrReadOnly, 20 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var until time.Time
				log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
					if time.Now().Before(until) {
						return row.failure, nil
					}
					return nil, nil
				}})
				claim := record(t, log, order, receipt.Contract{})

				begun := time.Now()
				until = begun.Add(row.lasts)
				require.ErrorIs(t, claim.Finish(t.Context(), nil, nil), row.want)
				require.LessOrEqual(t, time.Since(begun), row.atMost)
			})
		})
	}
}

func TestRecordRefuses(t *testing.T) {
	log := memstore.New(nil)
	record(t, log, order, keys)
	other := order
	expired := charge.WithAction("late", "charge")
	other.Payload = []byte("2")
	expired.Expires = time.Now().Add(-time.Second)
	for want, in := range map[error]intent.Intent{
		intent.ErrInvalid: charge, intentlog.ErrMismatch: other, intentlog.ErrNoEffect: expired,
	} {
		claim, err := recovery.Record(t.Context(), log, in, intentlog.Target{Contract: keys}, nil)
		require.ErrorIs(t, err, want)
		require.Nil(t, claim)
	}
}

// Two shops have their own accounts and targets, and both have an order 1001. If the second one
// followed the usual advice, Receipt and Equivalent would give it the first one's receipt.
func TestMismatchOfTenants(t *testing.T) {
	log := memstore.New(nil)
	var sent []string
	target := intentlog.Target{Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		sent = append(sent, r.Intent.Target)
		return &receipt.Receipt{}, nil
	}}
	refund := func(job, shop, amount string) error {
		in := intent.Intent{Target: shop, Payload: []byte(amount)}.WithAction(job, "refund")
		_, err := recovery.Send(t.Context(), log, in, target, nil)
		return err
	}
	require.NoError(t, refund("order-1001", "shop/a", "5"))

	for _, amount := range []string{"5", "7"} {
		err := refund("order-1001", "shop/b", amount)
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.Regexp(t, `"shop/a".*"shop/b".*tenant in the job ID.*is sent again.*don't repeat it.*renamed, set Target.Equivalent`, err.Error())
	}

	err := refund("order-1001", "shop/a", "7")
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.NotContains(t, err.Error(), "tenant")

	// The second shop follows the advice, and the first one's message is redelivered.
	require.NoError(t, refund("b/order-1001", "shop/b", "5"))
	require.NoError(t, refund("order-1001", "shop/a", "5"))
	require.Equal(t, []string{"shop/a", "shop/b"}, sent)
}

func TestRecordSuggestsWithAction(t *testing.T) {
	refusal := func(in intent.Intent) string {
		_, err := recovery.Record(t.Context(), memstore.New(nil), in, intentlog.Target{Contract: keys}, nil)
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		return err.Error()
	}
	require.Contains(t, refusal(charge), "WithAction")
	require.Contains(t, refusal(intent.Intent{Action: "charge"}), "WithAction")

	for want, in := range map[string]intent.Intent{
		`job ID "a@b.c" contains '@'`:    charge.WithAction("a@b.c", "charge"),
		"job ID is empty":                charge.WithAction("", "charge"),
		"action name is empty":           charge.WithAction("order", ""),
		`action name "a b" contains ' '`: intent.New("order", "a b", 1),
	} {
		message := refusal(in)
		require.Contains(t, message, want)
		require.NotContains(t, message, "WithAction")
	}
}

// A program that passes its lookup to Recover need not put it into the contract as well.
func TestRecordWithoutContractLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		claim := record(t, log, order, receipt.Contract{SettlesWithin: time.Minute})
		require.Error(t, claim.Finish(t.Context(), nil, errReset))

		time.Sleep(2 * time.Minute)
		require.Equal(t, recovery.HoldUnknown, decisionOf(t, log, nil, nil).Kind)
		require.Equal(t, recovery.Retry, decisionOf(t, log, finds(receipt.ErrAbsent, 0), nil).Kind)
	})
}

// Of many that record or recover at once, one gets a claim, even if the log's responses get lost.
func TestOneClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var appends atomic.Int32
		log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op != "Append" {
				return nil, nil
			}
			switch appends.Add(1) % 3 {
			case 0:
				return errReset, nil
			case 1:
				return nil, errReset
			}
			return nil, nil
		}})
		claims := func(get func(i int) (*recovery.Claim, error)) int32 {
			var n atomic.Int32
			var all sync.WaitGroup
			for i := range 10 {
				all.Go(func() {
					if _, err := get(i); err == nil {
						n.Add(1)
					}
				})
			}
			all.Wait()
			return n.Load()
		}
		require.EqualValues(t, 1, claims(func(int) (*recovery.Claim, error) {
			return recovery.Record(t.Context(), log, order, intentlog.Target{Contract: keys}, nil)
		}))
		decisions := []recovery.Decision{decisionOf(t, log, nil, alone), decisionOf(t, log, nil, alone)}
		require.EqualValues(t, 1, claims(func(i int) (*recovery.Claim, error) { return decisions[i%2].Apply(t.Context()) }))
	})
}

// The lease chooses when to look. It never makes a retry safe.
func TestLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		_, err := recovery.Record(t.Context(), log, order, intentlog.Target{}, &recovery.Options{Lease: 5 * time.Minute})
		require.NoError(t, err)
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"payments": {Base: "https://pay.example"}}})
		require.NoError(t, err)
		defer w.Close()
		go w.Run(t.Context())
		time.Sleep(5*time.Minute - time.Second)
		all, err := recovery.Recover(t.Context(), log, nil, nil)
		require.NoError(t, err)
		require.Empty(t, all)
		require.Equal(t, recovery.HoldUnknown, decisionOf(t, log, nil, alone).Kind)
		holds, err := w.Holds(t.Context())
		require.NoError(t, err)
		require.Empty(t, holds)
		time.Sleep(5 * time.Second)
		holds, err = w.Holds(t.Context())
		require.NoError(t, err)
		require.Len(t, holds, 1)
	})
}

func TestApplyDecidesAgain(t *testing.T) {
	expiring := func() intent.Intent {
		in := order
		in.Expires = time.Now().Add(time.Minute)
		return in
	}
	for want, in := range map[string]func() intent.Intent{"held: key_expired": func() intent.Intent { return order }, "held: expired": expiring} {
		synctest.Test(t, func(t *testing.T) {
			log := memstore.New(nil)
			record(t, log, in(), keys)
			d := decisionOf(t, log, nil, alone)
			require.Equal(t, recovery.Retry, d.Kind)
			time.Sleep(time.Hour)
			claim, err := d.Apply(t.Context())
			require.Nil(t, claim)
			require.Equal(t, want, outcomeOf(err))
		})
	}
}

func TestIntentExpiresWhileApplyClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := order
		in.Expires = time.Now().Add(5 * time.Second)
		isSlow := false
		log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Append" && isSlow {
				time.Sleep(time.Until(in.Expires.Add(time.Second)))
			}
			return nil, nil
		}})
		record(t, log, in, keys)
		d := decisionOf(t, log, nil, alone)
		require.Equal(t, recovery.Retry, d.Kind)

		isSlow = true
		claim, err := d.Apply(t.Context())
		require.Nil(t, claim)
		require.Equal(t, "held: expired", outcomeOf(err))
	})
}

func TestFinishUnderLaterClaim(t *testing.T) {
	log := memstore.New(nil)
	first := record(t, log, order, keys)
	second, err := decisionOf(t, log, nil, alone).Apply(t.Context())
	require.NoError(t, err)
	require.True(t, second.MayHaveArrived)
	for _, result := range []error{receipt.ErrUnprocessed, receipt.ErrRejected} {
		require.Equal(t, "held: in_flight", outcomeOf(first.Finish(t.Context(), nil, result)))
	}
	require.Equal(t, "held: retry_rejected", outcomeOf(second.Finish(t.Context(), nil, receipt.ErrRejected)))
	require.NoError(t, first.Finish(t.Context(), &receipt.Receipt{Reference: "ch_1"}, nil))
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// With the current contracts, Recover knows what a worker knows.
func TestRecoverWithTargets(t *testing.T) {
	in := func(c receipt.Contract) *recovery.Options {
		return &recovery.Options{Targets: intentlog.Targets{"payments": {
			Contract: c, Base: "https://pay.example", Auth: intentlog.Bearer("x"),
			Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				require.Equal(t, "Bearer x", r.Header.Get("Authorization"))
				return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(`{"id":"ch_1"}`))}, nil
			}),
		}}}
	}
	byGet := receipt.Contract{Reference: "id", Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		resp, err := r.Get(ctx, "/charges/"+r.Key)
		return &receipt.Receipt{Response: resp}, err
	}}
	settles := receipt.Contract{SettlesWithin: time.Minute, Lookup: finds(receipt.ErrAbsent, 0)}
	for name, row := range map[string]struct {
		then receipt.Contract
		now  *recovery.Options
		want string
	}{
		"lookup_uses_Get": {byGet, in(byGet), "[order/charge: Reconcile]"},
		"settled":         {settles, in(settles), "[order/charge: Retry]"},
		"keys_kept":       {keys, in(keys), "[order/charge: Retry]"},
		"keys_withdrawn":  {keys, in(receipt.Contract{}), "[order/charge: HoldUnknown (no_lookup)]"},
		"keys_added":      {receipt.Contract{}, in(keys), "[order/charge: HoldUnknown (no_lookup)]"},
		"other_target":    {keys, &recovery.Options{Targets: intentlog.Targets{"mail": {}}}, "[order/charge: HoldUnknown (unknown_target)]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				require.Error(t, record(t, log, order, row.then).Finish(t.Context(), nil, errReset))
				time.Sleep(2 * time.Minute)
				all, err := recovery.Recover(t.Context(), log, nil, row.now)
				require.NoError(t, err)
				require.Equal(t, row.want, fmt.Sprint(all))
			})
		})
	}
	// A reader without contracts heeds what the last one with a contract has found.
	log := memstore.New(nil)
	require.Error(t, record(t, log, order, keys).Finish(t.Context(), nil, errReset))
	_, err := decisionOf(t, log, nil, in(receipt.Contract{})).Apply(t.Context())
	require.Equal(t, "held: no_lookup", outcomeOf(err))
	require.Equal(t, recovery.HoldUnknown, decisionOf(t, log, nil, nil).Kind)
}

func TestPendingAndReport(t *testing.T) {
	contract := receipt.Contract{
		KeyTTL: time.Hour, Reference: "id", ParseObject: receipt.ByField("state", map[string]error{"open": receipt.ErrPending, "failed": receipt.ErrRejected}),
	}
	log := memstore.New(nil)
	claim := record(t, log, order, contract)
	r, err := contract.Judge(claim.Request, receipt.Response{StatusCode: 202, Body: []byte(`{"id":"po_1","state":"open"}`)})
	require.ErrorIs(t, claim.Finish(t.Context(), r, err), receipt.ErrPending)
	require.Equal(t, receipt.ReasonUnknownTarget, decisionOf(t, log, finds(receipt.ErrAbsent, 0), nil).Reason, "without the contract")
	opts := &recovery.Options{Targets: intentlog.Targets{order.Target: {Contract: contract}}}
	d := decisionOf(t, log, finds(receipt.ErrAbsent, 0), opts)
	require.Equal(t, recovery.Pending, d.Kind)
	require.Equal(t, "po_1", d.Receipt.Reference)
	require.Equal(t, recovery.Rejected, decisionOf(t, log, finds(receipt.ErrRejected, 0), opts).Kind)
	require.ErrorIs(t, recovery.Cancel(t.Context(), log, "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
	require.NoError(t, recovery.Report(t.Context(), log, "order", "charge", contract, []byte(`{"id":"po_1","state":"failed"}`)))
	_, err = recovery.Record(t.Context(), log, order, intentlog.Target{Contract: contract}, nil)
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
}

// Enqueue records no contract, so the log can't tell the key, or whether objects must be judged.
func TestRecoverEnqueued(t *testing.T) {
	contract := receipt.Contract{
		KeyTTL: time.Hour, ParseObject: receipt.ByField("state", map[string]error{"failed": receipt.ErrRejected}), HTTP: receipt.HTTP{Key: receipt.UUIDKey(nil)},
	}
	log := memstore.New(nil)
	w, err := worker.Open(t.Context(), log, nil)
	require.NoError(t, err)
	require.NoError(t, w.Enqueue(t.Context(), "order", "charge", order))
	require.NoError(t, w.Close())

	d := decisionOf(t, log, nil, nil)
	require.Equal(t, recovery.HoldUnknown, d.Kind)
	require.Equal(t, receipt.ReasonUnknownTarget, d.Reason)
	claim, err := d.Apply(t.Context())
	require.Equal(t, "held: unknown_target", outcomeOf(err))
	require.Nil(t, claim)

	claim, err = decisionOf(t, log, nil, &recovery.Options{Targets: intentlog.Targets{order.Target: {Contract: contract}}}).Apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, contract.Key("order/charge"), claim.Key)
	d = decisionOf(t, log, finds(nil, 0), &recovery.Options{Alone: true})
	require.Equal(t, receipt.ReasonUnknownTarget, d.Reason, "a failed object would pass for a receipt")
}

// The first request is lost, and may have arrived. The rejection of a retry ends the action only if
// the service is known to have replayed it.
func TestFinishRejectedRetry(t *testing.T) {
	yes := func(receipt.Response) bool { return true }
	no := func(receipt.Response) bool { return false }
	for name, row := range map[string]struct {
		http   receipt.HTTP
		judged bool
		want   string
	}{
		"replayed":             {receipt.HTTP{FromService: yes}, true, "no effect: rejected"},
		"perhaps_from_gateway": {receipt.HTTP{}, true, "held: retry_rejected"},
		"perhaps_not_stored":   {receipt.HTTP{FromService: yes, Stored: no}, false, "held: retry_rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			log := memstore.New(nil)
			contract := receipt.Contract{KeyTTL: time.Hour, Replays: true, HTTP: row.http}
			contract.HTTP.FinalStatuses = []int{400}
			record(t, log, order, contract)
			claim, err := decisionOf(t, log, nil, alone).Apply(t.Context())
			require.NoError(t, err)
			err = receipt.ErrRejected
			if row.judged {
				_, err = contract.Judge(claim.Request, receipt.Response{StatusCode: 400})
			}
			require.Equal(t, row.want, outcomeOf(claim.Finish(t.Context(), nil, err)))
		})
	}
}

var payouts = receipt.Contract{
	Reference:   "id",
	ParseObject: receipt.ByField("state", map[string]error{"open": receipt.ErrPending, "paid": nil, "failed": receipt.ErrRejected}),
	HTTP:        receipt.HTTP{FinalStatuses: []int{402}},
}

func reportPayout(t *testing.T, log store.Store, id, state string) {
	t.Helper()
	object := fmt.Appendf(nil, `{"id":%q,"state":%q}`, id, state)
	require.NoError(t, recovery.Report(t.Context(), log, "order", "charge", payouts, object))
}

// The service calls its webhook with "pending", and then declines the request.
func TestWebhookOvertakesDecline(t *testing.T) {
	for name, response := range map[string]struct {
		status int
		body   string
	}{
		"final status":  {402, `{}`},
		"failed object": {200, `{"id":"po_1","state":"failed"}`},
	} {
		t.Run(name+"/Do", func(t *testing.T) {
			log := memstore.New(nil)
			client := &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				reportPayout(t, log, "po_1", "open")
				return respond(response.status, response.body), nil
			})}

			_, err := record(t, log, order, payouts).Do(client, newRequest(t, "POST", chargesURL, nil))
			require.Equal(t, "no effect: rejected", outcomeOf(err))
		})
		t.Run(name+"/Finish", func(t *testing.T) {
			log := memstore.New(nil)
			claim := record(t, log, order, payouts)
			reportPayout(t, log, "po_1", "open")

			r, err := payouts.Judge(claim.Request, receipt.Response{StatusCode: response.status, Body: []byte(response.body)})
			require.Equal(t, "no effect: rejected", outcomeOf(claim.Finish(t.Context(), r, err)))
		})
	}
}

// The first request may have arrived. The log doesn't count the second, which the program has
// called unsent, so its rejection would pass for that of the only request.
func TestFinishRejectedAfterUnsent(t *testing.T) {
	log := memstore.New(nil)
	record(t, log, order, keys)
	retry, err := decisionOf(t, log, nil, alone).Apply(t.Context())
	require.NoError(t, err)

	require.Equal(t, "held: throttled", outcomeOf(retry.Finish(t.Context(), nil, receipt.ErrUnprocessed)))
	require.Equal(t, "held: throttled", outcomeOf(retry.Finish(t.Context(), nil, receipt.ErrRejected)))
}

// A later lookup may no longer find the object, because some services omit those that have failed.
func TestWebhookOvertakesFailedLookup(t *testing.T) {
	log := memstore.New(nil)
	require.Error(t, record(t, log, order, payouts).Finish(t.Context(), nil, errReset))
	d := decisionOf(t, log, finds(receipt.ErrRejected, 0), withContract(payouts))
	reportPayout(t, log, "po_1", "open")

	_, err := d.Apply(t.Context())
	require.Equal(t, "no effect: rejected", outcomeOf(err))
}

// Record gives its claim back because of a pause, and loses the acknowledgment. When it reads the
// job, the pause is over, and recovery has sent the request.
func TestRecoveryOvertakesPausedRecord(t *testing.T) {
	for name, call := range map[string]func(*testing.T, store.Store, intentlog.Target){
		"Record": func(t *testing.T, log store.Store, target intentlog.Target) {
			claim, err := recovery.Record(t.Context(), log, order, target, nil)
			require.Nil(t, claim)
			before, ok := errors.AsType[*recovery.RecordedError](err)
			require.True(t, ok, "%v", err)
			require.NoError(t, before.Err)
		},
		"Send": func(t *testing.T, log store.Store, target intentlog.Target) {
			r, err := recovery.Send(t.Context(), log, order, target, nil)
			require.NoError(t, err)
			require.Equal(t, "ch_1", r.Reference)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				effects := 0
				target := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					effects++
					return &receipt.Receipt{Reference: "ch_1"}, nil
				}}

				var log *memstore.Store
				step := 0
				log = memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
					switch {
					case job != "order":
					case op == "Append" && step == 0:
						step++
						require.NoError(t, recovery.Pause(t.Context(), log, order.Target, intentlog.Cancellation{}, time.Time{}))
					case op == "Append" && step == 1:
						step++
						return nil, errors.New("the acknowledgment is lost")
					case op == "Load" && step == 2:
						step++
						require.NoError(t, recovery.Resume(t.Context(), log, order.Target, intentlog.Cancellation{}))
						claim, err := decisionOf(t, log, nil, &recovery.Options{Targets: intentlog.Targets{order.Target: target}}).Apply(t.Context())
						require.NoError(t, err)
						_, err = claim.Send(t.Context())
						require.NoError(t, err)
					}
					return nil, nil
				}})

				call(t, log, target)
				require.Equal(t, 1, effects)
			})
		})
	}
}
