package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
)

// Durable returns middleware that records each tool's outgoing request, so that repeating a tool
// call doesn't repeat its effect.
//
// tools maps each tool's name to a pattern that matches its only request with a side effect
// (see [intentlog.Worker.Call]). The tool's handler must send that request with w.Client() and the
// context that it was given. Tools that aren't listed are unaffected.
//
// conversationID identifies the conversation that a call belongs to, and must be stable across
// restarts. Within a conversation, calls to the same tool with the same arguments count as one action,
// so a repeated call returns the first response. While an action is held or pending, no other request
// is sent in that conversation, even if the model rephrases the call. The tool's result explains that
// to the model.
func Durable(w *intentlog.Worker, conversationID func(*mcp.CallToolRequest) string, tools map[string]intent.Pattern) mcp.Middleware {
	return func(next mcp.MethodHandler) mcp.MethodHandler {
		return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
			call, ok := r.(*mcp.CallToolRequest)
			if !ok {
				return next(ctx, method, r)
			}
			pattern, ok := tools[call.Params.Name]
			if !ok {
				return next(ctx, method, r)
			}

			// Name the action after the tool and its arguments.
			arguments := []byte("{}")
			if given := call.Params.Arguments; len(given) > 0 {
				arguments = given
			}
			arguments, err := intent.Canonical(arguments)
			if err != nil {
				return nil, fmt.Errorf("arguments of %s: %w", call.Params.Name, err)
			}
			job := conversationID(call)
			name := call.Params.Name + "-" + intent.Digest(arguments)[:32]

			var result mcp.Result
			err = w.Call(ctx, job, name, pattern, func(ctx context.Context) (err error) {
				result, err = next(ctx, method, r)
				if err != nil {
					return err
				}
				if reply, ok := result.(*mcp.CallToolResult); ok && reply.IsError {
					return cmp.Or(reply.GetError(), errors.New("the tool failed"))
				}
				return nil
			})
			if err == nil {
				return result, nil
			}

			// The handler may have failed after its request took effect. Report that, because a model that
			// sees only the failure would try again with different arguments.
			if _, outcome := w.Receipt(ctx, job, name); outcome == nil {
				return textResult("The request took effect; don't repeat it. The tool could not finish: "+err.Error(), false), nil
			}
			return textResult(explain(err), true), nil
		}
	}
}

// explain returns a message for the model about an action that isn't confirmed.
func explain(err error) string {
	const askAgain = " A rephrased call will be refused. Call again with the same arguments later, or tell the user."
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case isPending && pending.Waiting != "":
		return "Nothing was sent. New requests are blocked until an earlier call in this conversation gets its result."
	case isHeld && held.Waiting != "":
		return "Nothing was sent. New requests are blocked until the outcome of an earlier call in this conversation is known. " +
			"That call's request was: " + string(held.Intent.Payload)
	case isPending:
		return "The request is still pending, and may yet fail. The service has accepted it, and will report the result later." + askAgain
	case isHeld:
		return "It is not known yet whether the request took effect, or whether it still will." + askAgain
	case errors.Is(err, intentlog.ErrNoEffect):
		return "The request had no effect: " + err.Error()
	}
	return err.Error()
}

func textResult(text string, isError bool) *mcp.CallToolResult {
	return &mcp.CallToolResult{IsError: isError, Content: []mcp.Content{&mcp.TextContent{Text: text}}}
}
