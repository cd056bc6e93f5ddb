package decide_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
)

var (
	errBoom = errors.New("boom")
	req     = receipt.Request{
		Job: "order-1", Name: "charge", Key: "order-1/charge",
		Intent: intent.Intent{Action: "order-1/charge", Payload: []byte(`{"n":1}`)}, Attempt: 1,
	}
	digest = intent.Digest(req.Intent.Payload)
)

// misfits are receipts that don't match the request.
var misfits = map[string]receipt.Receipt{
	"another key":         {Reference: "ch_1", Key: "order-2/charge"},
	"another digest":      {Reference: "ch_1", Digest: intent.Digest(nil)},
	"oversized reference": {Reference: strings.Repeat("x", 2000)},
}

func TestAsk(t *testing.T) {
	found := &receipt.Receipt{Reference: "ch_1"}
	type row struct {
		r      *receipt.Receipt
		err    error
		kind   decide.Kind
		reason receipt.Reason
	}
	rows := map[string]row{
		"a receipt with a reference": {r: found, kind: decide.Committed},
		"a receipt with the key":     {r: &receipt.Receipt{Key: req.Key, Digest: digest}, kind: decide.Committed},
		"absent":                     {err: receipt.ErrAbsent, kind: decide.Absent},
		"wrapped ErrAbsent":          {err: fmt.Errorf("list: %w", receipt.ErrAbsent), kind: decide.Absent},
		"in flight":                  {err: receipt.ErrInFlight, kind: decide.Working},
		"conflict":                   {err: receipt.ErrConflict, kind: decide.Mismatched},
		"nil and nil":                {reason: receipt.ReasonUnexpectedResponse},
		"a 200 without a reference":  {r: &receipt.Receipt{Response: receipt.Response{Code: 200}}, reason: receipt.ReasonUnexpectedResponse},
		"an error":                   {err: errBoom, reason: receipt.ReasonTransport},
		"a receipt with an error":    {r: found, err: errBoom, reason: receipt.ReasonTransport},
		"a receipt with ErrAbsent":   {r: found, err: receipt.ErrAbsent, reason: receipt.ReasonUnexpectedResponse},
		"a reason":                   {err: fmt.Errorf("ask: %w", receipt.ReasonAuth), reason: receipt.ReasonAuth},
		"ReasonNoLookup":             {err: receipt.ReasonNoLookup, reason: receipt.ReasonNoLookup},
		"an error meant for Send":    {err: receipt.ErrUnprocessed, reason: receipt.ReasonTransport},
		"an unknown reason":          {err: receipt.Reason("down\x1b[31m"), reason: receipt.ReasonUnexpectedResponse},
	}
	for name, r := range misfits {
		rows[name] = row{r: &r, reason: receipt.ReasonUnexpectedResponse}
	}
	for name, c := range rows {
		t.Run(name, func(t *testing.T) {
			f := decide.Ask(t.Context(), func(context.Context, receipt.Request) (*receipt.Receipt, error) { return c.r, c.err }, req)
			require.Equal(t, c.kind, f.Kind)
			require.Equal(t, c.reason, f.Reason)
			require.Equal(t, c.kind == decide.Committed, f.Receipt != nil)
			if f.Receipt != nil {
				require.Equal(t, [2]string{req.Key, digest}, [2]string{f.Receipt.Key, f.Receipt.Digest}, "filled in")
			}
		})
	}
	require.Equal(t, receipt.Receipt{Reference: "ch_1"}, *found, "the lookup's own receipt is not written to: others may read it")

	require.Equal(t, decide.LookupResult{Reason: receipt.ReasonNoLookup}, decide.Ask(t.Context(), nil, req))
	f := decide.Ask(t.Context(), func(context.Context, receipt.Request) (*receipt.Receipt, error) { panic("hunter2") }, req)
	require.Equal(t, receipt.ReasonUnexpectedResponse, f.Reason)
	require.NotContains(t, f.Message(), "hunter2")
}

func TestAskCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f := decide.Ask(ctx, func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			<-release // ignores its context
			return nil, receipt.ErrAbsent
		}, req)
		require.Equal(t, receipt.ReasonTransport, f.Reason)
		require.ErrorIs(t, f.Err, context.DeadlineExceeded)
		close(release)
	})
}

func TestResponseOf(t *testing.T) {
	for name, c := range map[string]struct {
		r      *receipt.Receipt
		err    error
		result decide.Result
		reason receipt.Reason
	}{
		"nil and nil":               {result: decide.Accepted},
		"a receipt":                 {r: &receipt.Receipt{Reference: "ch_1"}, result: decide.Accepted},
		"refused":                   {err: fmt.Errorf("card declined: %w", receipt.ErrRejected), result: decide.Refused, reason: receipt.ReasonUnclearRefusal},
		"not processed":             {err: receipt.ErrUnprocessed, result: decide.Unprocessed, reason: receipt.ReasonThrottled},
		"conflict":                  {err: receipt.ErrConflict, result: decide.Conflict, reason: receipt.ReasonConflict},
		"in flight":                 {err: receipt.ErrInFlight, result: decide.InFlight, reason: receipt.ReasonInFlight},
		"an error":                  {err: errBoom, result: decide.Lost, reason: receipt.ReasonTransport},
		"an error with a reason":    {err: fmt.Errorf("401: %w", receipt.ReasonAuth), result: decide.Lost, reason: receipt.ReasonAuth},
		"an error meant for Lookup": {err: receipt.ErrAbsent, result: decide.Lost, reason: receipt.ReasonTransport},
		"a context error":           {err: context.Canceled, result: decide.Lost, reason: receipt.ReasonTransport},
		"a receipt with a contradicting error": {
			r: &receipt.Receipt{Reference: "ch_1"}, err: receipt.ErrUnprocessed, result: decide.Lost, reason: receipt.ReasonUnexpectedResponse,
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := decide.ResponseOf(c.r, c.err)
			require.Equal(t, c.result, a.Result)
			require.Equal(t, c.reason, a.Reason)
			require.Equal(t, c.result == decide.Accepted, a.Receipt != nil)
			if c.err != nil {
				require.ErrorIs(t, a.Err, c.err, "the message reaches the caller")
			}
		})
	}
}

func TestSendInconsistentResult(t *testing.T) {
	send := func(a decide.Response) decide.Response {
		return decide.Send(t.Context(), func(context.Context, receipt.Request) decide.Response { return a }, req)
	}
	mine := &receipt.Receipt{Reference: "ch_1"}
	got := send(decide.Response{Result: decide.Accepted, Receipt: mine})
	require.Equal(t, decide.Accepted, got.Result)
	require.Equal(t, req.Key, got.Receipt.Key)
	require.Empty(t, mine.Key, "the sender's own receipt is not written to")
	require.Equal(t, decide.Refused, send(decide.Response{Result: decide.Refused}).Result)
	require.Equal(t, decide.Lost, send(decide.Response{}).Result)
	require.Equal(t, decide.Lost, send(decide.Response{Result: decide.InFlight + 1}).Result, "no such result")
	require.Equal(t, decide.Lost, send(decide.Response{Result: decide.Accepted}).Result, "no receipt")
	for name, r := range misfits {
		a := send(decide.Response{Result: decide.Accepted, Receipt: &r})
		require.Equal(t, decide.Lost, a.Result, name)
		require.Equal(t, receipt.ReasonUnexpectedResponse, a.Reason, name)
		require.Nil(t, a.Receipt, name)
	}
	a := decide.Send(t.Context(), func(context.Context, receipt.Request) decide.Response { panic("hunter2") }, req)
	require.Equal(t, decide.Lost, a.Result, "it may have sent")
	require.NotContains(t, a.Message(), "hunter2")
}

func TestClip(t *testing.T) {
	for in, want := range map[string]string{
		"card declined: zu wenig Geld für 夕食 🍜": "card declined: zu wenig Geld für 夕食 🍜",
		"a\nb\x1b[31m\u0085\xff\x7f":            "a?b?[31m???",
		"\u202e\u2066\u200f\u061c\u2028\u200b":  "??????", // invisible, or changes the direction of text
		strings.Repeat("ü", 400):                strings.Repeat("ü", 128),
		"x" + strings.Repeat("ü", 400):          "x" + strings.Repeat("ü", 127),
	} {
		require.Equal(t, want, decide.Clip(in))
	}
	require.Empty(t, decide.LookupResult{}.Message())
	require.Equal(t, "boom", decide.Response{Err: errBoom}.Message())
}
