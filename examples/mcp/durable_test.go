package main

import (
	"context"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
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
			w := intenttest.Open(t, &intentlog.Options{Targets: intentlog.Targets{"pay": pay.Target()}})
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
