package worker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// entry is a log, a worker, and a service that gives the same response to every request.
type entry struct {
	*testing.T
	w        *worker.Worker
	in       intent.Intent
	contract receipt.Contract
	service  *webService
	response receipt.Response
}

func (e entry) do() error {
	_, err := e.w.Do(e.Context(), "order", "charge", e.in)
	return err
}

func (e entry) record() (*recovery.Claim, error) {
	return recovery.Record(e.Context(), e.w.Log(), e.in.WithAction("order", "charge"), intentlog.Target{Contract: e.contract}, nil)
}

// finish sends the action with package recovery.
func (e entry) finish() error {
	claim, err := e.record()
	if err != nil {
		return err
	}
	r, err := e.contract.Judge(claim.Request, e.response)
	return claim.Finish(e.Context(), r, err)
}

// entryPoints has every way of learning the outcome of the action order/charge.
var entryPoints = map[string]func(entry) error{
	"Do": entry.do,
	"Call": func(e entry) error {
		pattern := intent.Match("bank", "POST /charges")
		pattern.Expires = e.in.Expires
		return e.w.Call(e.Context(), "order", "charge", pattern, func(ctx context.Context) error {
			return send(ctx, e.w, "POST /charges", "1")
		})
	},
	"Receipt": func(e entry) error {
		_ = e.finish()
		_, err := e.w.Receipt(e.Context(), "order", "charge")
		return err
	},
	"Actions": func(e entry) error {
		_ = e.do()
		actions, err := e.w.Actions(e.Context(), "order")
		require.NoError(e, err)
		return actions[0].Err
	},
	"RunOnce": func(e entry) error {
		require.NoError(e, e.w.Enqueue(e.Context(), "order", "charge", e.in))
		actions, err := e.w.RunOnce(e.Context())
		require.NoError(e, err)
		return actions[0].Err
	},
	"Claim.Finish": entry.finish,
	"Claim.Do": func(e entry) error {
		claim, err := e.record()
		if err != nil {
			return err
		}
		req, err := http.NewRequestWithContext(e.Context(), http.MethodPost, bankURL+"/charges", nil)
		require.NoError(e, err)
		_, err = claim.Do(&http.Client{Transport: e.service}, req)
		return err
	},
	"Record": func(e entry) error {
		_ = e.do()
		claim, err := e.record()
		require.Nil(e, claim)
		var recorded *recovery.RecordedError
		require.ErrorAs(e, err, &recorded)
		if recorded.Err == nil {
			return nil // Record's own nil would mean "send"
		}
		return err
	},
	"Apply": func(e entry) error {
		// The program dies after its request, and a lookup finds what the response would have said.
		claim, err := e.record()
		if err != nil {
			return err
		}
		lookup := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return e.contract.Judge(claim.Request, e.response)
		}
		opts := &recovery.Options{Alone: true, Targets: intentlog.Targets{"bank": {Contract: e.contract}}}
		decisions, err := recovery.Recover(e.Context(), e.w.Log(), lookup, opts)
		require.NoError(e, err)

		claim, err = decisions[0].Apply(e.Context())
		require.Nil(e, claim)
		return err
	},
}

// matches lists everything that a caller can find out about an error with errors.Is and errors.As.
func matches(err error) (all []string) {
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		all = append(all, fmt.Sprintf("HeldError(%s, %s)", held.Intent.Action, held.Reason))
	}
	if rejected, ok := errors.AsType[*intentlog.RejectedError](err); ok {
		all = append(all, fmt.Sprintf("RejectedError(%s, %s)", rejected.Action, rejected.Reason))
	}
	if pending, ok := errors.AsType[*intentlog.PendingError](err); ok {
		all = append(all, fmt.Sprintf("PendingError(%s, %s)", pending.Action, pending.Receipt.Reference))
	}
	if reason, ok := errors.AsType[receipt.Reason](err); ok {
		all = append(all, "Reason "+string(reason))
	}
	for name, target := range map[string]error{
		"ErrNoEffect": intentlog.ErrNoEffect, "ErrAbandoned": intentlog.ErrAbandoned, "ErrJobBusy": intentlog.ErrJobBusy,
		"ErrPending": receipt.ErrPending, "ErrRejected": receipt.ErrRejected, "ErrAbsent": receipt.ErrAbsent,
		"ErrUnprocessed": receipt.ErrUnprocessed, "ErrInvalid": intent.ErrInvalid,
	} {
		if errors.Is(err, target) {
			all = append(all, name)
		}
	}
	if intentlog.IsPermanent(err) {
		all = append(all, "permanent")
	}
	return all
}

func TestSameErrorFromEveryEntryPoint(t *testing.T) {
	contract := receipt.Contract{
		Reference:   "id",
		ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "open": receipt.ErrPending}),
		HTTP:        receipt.HTTP{FinalStatuses: []int{http.StatusPaymentRequired}},
	}
	for outcome, row := range map[string]struct {
		status  int
		body    string
		expired bool
		want    []string
	}{
		"confirmed": {status: 200, body: `{"id":"ch_1","state":"paid"}`},
		"pending":   {status: 200, body: `{"id":"ch_1","state":"open"}`, want: []string{"PendingError(order/charge, ch_1)", "ErrPending"}},
		"declined":  {status: 402, body: `{}`, want: []string{"RejectedError(order/charge, rejected)", "ErrNoEffect", "permanent"}},
		"expired":   {expired: true, want: []string{"RejectedError(order/charge, expired)", "ErrNoEffect", "permanent"}},
		"unclear":   {status: 400, body: `{}`, want: []string{"HeldError(order/charge, unclear_refusal)"}},
		"unknown":   {status: 503, body: `{}`, want: []string{"HeldError(order/charge, transport)"}},
	} {
		for name, call := range entryPoints {
			runBubble(t, outcome+"/"+name, func(t *testing.T) {
				e := entry{
					T: t, in: intent.POST("bank", "/charges", []byte("1")), contract: contract,
					service:  answering(reply(row.status, row.body)),
					response: receipt.Response{StatusCode: row.status, Body: []byte(row.body)},
				}
				e.w = open(t, memstore.New(nil), "w", e.service.target(contract))
				if row.expired {
					e.in.Expires = time.Now().Add(-time.Second)
				}

				err := call(e)
				require.Equal(t, row.want == nil, err == nil, "%v", err)
				require.ElementsMatch(t, row.want, matches(err), "%v", err)
			})
		}
	}
}

// The two calls that record an action also refuse one in the same way.
func TestSameRefusalFromDoAndRecord(t *testing.T) {
	record := func(e entry) error {
		_, err := e.record()
		return err
	}
	for name, call := range map[string]func(entry) error{"Do": entry.do, "Record": record} {
		runBubble(t, name, func(t *testing.T) {
			e := entry{T: t, in: intent.POST("bank", "/charges", "a string")}
			e.w = open(t, memstore.New(nil), "w", answering(nil).target(receipt.Contract{}))
			require.ElementsMatch(t, []string{"ErrInvalid", "ErrNoEffect", "permanent"}, matches(call(e)))

			e.in = intent.POST("bank", "/charges", 1)
			_, err := e.w.Do(t.Context(), "order", "earlier", e.in)
			require.Error(t, err)

			var held *intentlog.HeldError
			require.ErrorAs(t, call(e), &held)
			require.Equal(t, "order/earlier", held.Intent.Action)
			require.Equal(t, "order/charge", held.Waiting)
		})
	}
}

func TestIntentOfAnotherAction(t *testing.T) {
	svc := &fakeService{}
	w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
	in := pay(1).WithAction("order", "charge")

	_, err := w.Do(t.Context(), "order", "refund", in)
	require.ElementsMatch(t, []string{"ErrInvalid", "permanent"}, matches(err))
	require.ErrorIs(t, w.Enqueue(t.Context(), "other", "charge", in), intent.ErrInvalid)
	require.Zero(t, svc.sent())

	_, err = w.Do(t.Context(), "order", "charge", in)
	require.NoError(t, err)
}

func TestErrorMessages(t *testing.T) {
	runBubble(t, "unlisted_status", func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", answering(reply(400, `{}`)).target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorContains(t, err, "status 400; the contract doesn't declare this response final (for a 4xx status, see HTTP.FinalStatuses)")
	})

	runBubble(t, "send_times_out", func(t *testing.T) {
		svc := (&fakeService{}).next(func(ctx context.Context, _ receipt.Request, _ func()) (*receipt.Receipt, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		_, err := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorContains(t, err, "context deadline exceeded; if Send needs longer than 30s, raise Target.Timeout")
	})

	runBubble(t, "abandoned_after_lookup", func(t *testing.T) {
		svc := (&fakeService{}).next(loseRequest)
		target := svc.target(receipt.Contract{Lookup: svc.lookup})
		target.InDoubt = intentlog.AtMostOnce
		_, err := open(t, memstore.New(nil), "w", target).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrAbandoned)
		require.ErrorContains(t, err, "lookup: no record")
	})

	runBubble(t, "job_runs_elsewhere", func(t *testing.T) {
		svc, st, w := jobWorld(t)
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		require.NoError(t, w.Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			err := other.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil })
			require.EqualError(t, err, "job order is held (in_flight): worker w is processing the job")
			return nil
		}))
	})
}
