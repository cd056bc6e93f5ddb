package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/worker"
)

// Durable returns middleware that records each tool's outgoing request, so that repeating a tool
// call doesn't repeat its effect.
//
// tools maps each tool's name to a pattern that matches its only request with a side effect
// (see [worker.Worker.Call]). The tool's handler must send that request with w.Client() and the
// context that it was given. Tools that aren't listed are unaffected.
//
// conversationID identifies the conversation that a call belongs to, and must be stable across
// restarts. Within a conversation, calls to the same tool with the same arguments count as one
// action, so a repeated call returns the first response. While an action is held or pending, no
// other request is sent in that conversation, even if the model rephrases the call. But once the
// action has an outcome, as it may after a brief outage, a rephrased call is sent as a new action,
// and both can take effect. The tool's result warns the model of that.
//
// Models often get an argument wrong, so list the statuses with which each service refuses a
// request in its contract's HTTP.FinalStatuses. After most other 4xx responses, the conversation
// waits for an operator.
func Durable(w *worker.Worker, conversationID func(*mcp.CallToolRequest) string, tools map[string]intent.Pattern) mcp.Middleware {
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

			job := conversationID(call)
			name, err := actionName(call.Params)
			if err != nil {
				return nil, fmt.Errorf("arguments of %s: %w", call.Params.Name, err)
			}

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

			// The handler may have failed after its request took effect. Report that, because a
			// model that sees only the failure would try again with different arguments.
			_, outcome := w.Receipt(ctx, job, name)
			if outcome == nil {
				return textResult("The request took effect; don't repeat it. The tool could not finish: "+err.Error(), false), nil
			}
			return textResult(explain(err, outcome), true), nil
		}
	}
}

// actionName names an action after its tool and arguments. The order of the arguments and the
// spelling of numbers don't matter, because a model may repeat a call with 20.0 in place of 20.
func actionName(call *mcp.CallToolParamsRaw) (string, error) {
	arguments := map[string]any{}
	dec := json.NewDecoder(bytes.NewReader(call.Arguments))
	dec.UseNumber() // As float64, two 64-bit IDs could look the same.
	if err := dec.Decode(&arguments); err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}

	text, err := json.Marshal(normalize(arguments)) // Marshal sorts the keys.
	return call.Name + "-" + intent.Digest(text)[:32], err
}

// normalize rewrites each number in a JSON value as its shortest exact decimal.
func normalize(value any) any {
	switch value := value.(type) {
	case map[string]any:
		for key, element := range value {
			value[key] = normalize(element)
		}
	case []any:
		for i, element := range value {
			value[i] = normalize(element)
		}
	case json.Number:
		if exact, ok := new(big.Rat).SetString(value.String()); ok {
			decimals, _ := exact.FloatPrec()
			return json.Number(exact.FloatString(decimals))
		}
	}
	return value
}

// explain returns a message for the model about an action that isn't confirmed. err is the error of
// the call, and outcome that of Worker.Receipt.
func explain(err, outcome error) string {
	const (
		askAgain    = " Don't rephrase the call, because both could take effect. Call again with the same arguments later, or tell the user."
		ifRephrased = " If this call rephrases that one, don't make it again, because both could take effect."
	)

	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case isPending && pending.Waiting != "":
		return "Nothing was sent. New requests are blocked until an earlier call in this conversation gets its result." + ifRephrased
	case isHeld && held.Waiting != "":
		return "Nothing was sent. New requests are blocked until the outcome of an earlier call in this conversation is known." +
			ifRephrased + " That call's request was: " + string(held.Intent.Payload)
	case isPending:
		return "The request is still pending, and may yet fail. The service has accepted it, and will report the result later." + askAgain
	case isHeld:
		return "It is not known yet whether the request took effect, or whether it still will." + askAgain
	case errors.Is(err, intentlog.ErrNoEffect):
		return "The request had no effect: " + err.Error()
	case errors.Is(outcome, intentlog.ErrNotRecorded), intentlog.IsPermanent(outcome):
		return err.Error() // For example, the tool refused its arguments.
	}

	// The log can't be read, or the server is shutting down.
	return "It is not known whether the request took effect." + askAgain + " The error was: " + err.Error()
}

func textResult(text string, isError bool) *mcp.CallToolResult {
	return &mcp.CallToolResult{IsError: isError, Content: []mcp.Content{&mcp.TextContent{Text: text}}}
}
