package main

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// The tool's result matches the recorded outcome, whatever the handler returns.
func TestDurable(t *testing.T) {
	contract := receipt.Contract{
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "pending": receipt.ErrPending}),
		HTTP:        receipt.HTTP{FinalStatuses: []int{402}},
	}
	for name, c := range map[string]struct {
		faults   []intenttest.Fault
		requests int  // how many requests the handler sends, ignoring their errors
		fails    bool // the handler then reports an error
		want     string
	}{
		"done":             {requests: 1, want: "from the handler"},
		"lost_response":    {faults: []intenttest.Fault{intenttest.LoseResponse}, requests: 1, want: "not known yet"},
		"refusal":          {faults: []intenttest.Fault{intenttest.Respond(402, "")}, requests: 1, want: "had no effect: "},
		"pending":          {faults: []intenttest.Fault{intenttest.Pending}, requests: 1, want: "still pending"},
		"second_request":   {requests: 2, want: "The request took effect"},
		"error_afterwards": {requests: 1, fails: true, want: "The request took effect"},
		"no_request":       {want: "no matching request"},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, contract)
			pay.Next(c.faults...)
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": pay.Target()}})
			handler := func(ctx context.Context, _ string, _ mcp.Request) (mcp.Result, error) {
				for i := range c.requests {
					_, _, _ = post[int](w.Client(), pay.URL())(ctx, nil, i)
				}
				return textResult("from the handler", c.fails), nil
			}
			tools := map[string]intent.Pattern{"charge": intent.Match("pay", "POST /")}
			call := Durable(w, func(*mcp.CallToolRequest) string { return "chat" }, tools)(handler)

			r, err := call(t.Context(), "tools/call", &mcp.CallToolRequest{Params: &mcp.CallToolParamsRaw{Name: "charge"}})
			require.NoError(t, err)
			result := r.(*mcp.CallToolResult)
			require.Contains(t, result.Content[0].(*mcp.TextContent).Text, c.want)
			require.Equal(t, len(c.faults) > 0 || c.requests == 0, result.IsError)
			require.LessOrEqual(t, pay.Requests(), 1)
		})
	}
}

// Equal numbers make the same call, however they are written. Different ones don't, however long
// they are.
func TestNumbers(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": pay.Target()}})
	call := durableCharge(w, pay)

	for i, spellings := range [][]string{
		{`20.0`, `20`, `2e1`}, {`10.50`, `10.5`}, {`"10.5"`}, {`[{"a":1.0,"b":2}]`, `[{"b":2.0,"a":1}]`}, {`9007199254740992`}, {`9007199254740993`},
	} {
		for _, amount := range spellings {
			require.Contains(t, call(t, `{"amount":`+amount+`}`), "Done.", amount)
			require.Len(t, pay.Effects(), i+1, amount)
		}
	}
}

// The server shuts down after the effect, so the log can't say what happened.
func TestOutcomeUnreadable(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": pay.Target()}})
	pay.Next(intenttest.Crash)
	require.Contains(t, durableCharge(w, pay)(t, `{}`), "not known")
}

// A rephrased call is blocked only until the first call has an outcome, so the model must be
// warned.
func TestRephrasedAfterOutage(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	target := pay.Target()
	var isUp atomic.Bool
	target.Auth = func(*http.Request) error {
		if !isUp.Load() {
			return errors.New("the login service is down")
		}
		return nil
	}
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": target}})
	call := durableCharge(w, pay)

	held := call(t, `{"for":"a book"}`)
	blocked := call(t, `{"for":"one book"}`)
	require.Contains(t, blocked, "Nothing was sent.")

	isUp.Store(true)
	require.Contains(t, call(t, `{"for":"one book"}`), "Done.")
	require.Len(t, pay.Effects(), 2)
	require.Contains(t, held, "both could take effect")
	require.Contains(t, blocked, "both could take effect")
}

// durableCharge returns a function that calls a tool through Durable, and returns the result's
// text.
func durableCharge(w *worker.Worker, pay *intenttest.Service) func(t *testing.T, arguments string) string {
	handler := func(ctx context.Context, _ string, _ mcp.Request) (mcp.Result, error) {
		result, _, err := post[int](w.Client(), pay.URL())(ctx, nil, 1)
		return result, err
	}
	tools := map[string]intent.Pattern{"charge": intent.Match("pay", "POST /")}
	call := Durable(w, func(*mcp.CallToolRequest) string { return "chat" }, tools)(handler)

	return func(t *testing.T, arguments string) string {
		r, err := call(t.Context(), "tools/call", &mcp.CallToolRequest{Params: &mcp.CallToolParamsRaw{Name: "charge", Arguments: []byte(arguments)}})
		require.NoError(t, err)
		return r.(*mcp.CallToolResult).Content[0].(*mcp.TextContent).Text
	}
}
