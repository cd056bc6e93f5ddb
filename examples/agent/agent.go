package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
)

// maxTurns limits how many times a job calls the model.
const maxTurns = 10

// tools maps the name of each tool to its endpoint at the shop. Both have side effects.
var tools = map[string]string{"refund": "/refunds", "email": "/emails"}

// message is one entry of a conversation. A message from the model contains either a tool call or the
// final answer.
type message struct {
	Role string    `json:"role"` // user, model or tool
	Text string    `json:"text,omitempty"`
	Call *toolCall `json:"call,omitempty"`
}

type toolCall struct {
	ID        string          `json:"id"` // chosen by the model, and different every time it is asked
	Tool      string          `json:"tool"`
	Arguments json.RawMessage `json:"arguments"`
}

// model returns the next message of a conversation. Put your model's client here.
type model func(ctx context.Context, conversation []message) (message, error)

// runAgent lets the model work on a task until it has an answer.
//
// Call it again with the same job ID after a crash, or when a queue redelivers the task. The loop
// then starts from the top, but the model's earlier replies and the tools' results come from the
// log, so the conversation is rebuilt exactly and continues where it stopped. Once the job has
// finished, the answer itself comes from the log.
func runAgent(ctx context.Context, w *intentlog.Worker, job, task string, ask model) (string, error) {
	return intentlog.JobResult(ctx, w, job, func(ctx context.Context, j *intentlog.Job) (string, error) {
		conversation := []message{{Role: "user", Text: task}}

		for turn := range maxTurns {
			// Without Compute, a second run would get a new tool-call ID, or even a different reply.
			reply, err := intentlog.Compute(ctx, j, fmt.Sprint("turn-", turn), func(ctx context.Context) (message, error) {
				return ask(ctx, conversation)
			})
			if err != nil {
				return "", err
			}
			if reply.Call == nil {
				return reply.Text, nil
			}

			result, err := callTool(ctx, j, reply.Call)
			if err != nil {
				return "", err
			}
			conversation = append(conversation, reply, message{Role: "tool", Text: result})
		}

		// Every later run would replay the same turns, so trying again is pointless.
		return "", intentlog.GiveUp(errors.New("too many turns"))
	})
}

// callTool performs a tool call as an action of the job, and returns its result for the model.
func callTool(ctx context.Context, j *intentlog.Job, call *toolCall) (string, error) {
	path, ok := tools[call.Tool]
	if !ok {
		return "There is no such tool.", nil
	}

	r, err := j.Do(ctx, call.ID, intent.POST("shop", path, call.Arguments))
	switch {
	case errors.Is(err, intentlog.ErrNoEffect):
		return "The call failed, and had no effect.", nil // the model may try something else
	case err != nil:
		// The call may have taken effect. If we reported a failure, the model would retry with a new
		// tool-call ID and could repeat the effect. Stop instead, and run the job again later.
		return "", err
	}
	return string(r.Body), nil
}
