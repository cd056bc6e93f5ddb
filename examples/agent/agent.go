package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// maxTurns limits how many times a job calls the model.
const maxTurns = 10

// tools maps the name of each tool to its endpoint at the shop. All have side effects.
var tools = map[string]string{"refund": "/refunds", "email": "/emails", "run_tests": "/test-runs"}

// shopContract declares what the shop documents. Models often get an argument wrong, so it matters
// that FinalStatuses lists the statuses with which the shop refuses a request without doing
// anything. After most other 4xx responses, the conversation waits for an operator. Even a 202
// counts as a success, so set ParseObject if a call can be pending.
var shopContract = receipt.Contract{
	KeyTTL: 24 * time.Hour,
	HTTP:   receipt.HTTP{FinalStatuses: []int{400, 404, 422}, ParseResponse: acceptTestRun},
}

// acceptTestRun lets the model see a test run that has failed. By default, a 200 that says
// "status":"failed" waits for an operator, because that usually means that the call has failed. For
// this tool, it is the answer.
func acceptTestRun(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	var run struct{ ID json.Number }
	if r.Intent.Path == tools["run_tests"] && resp.StatusCode == 200 && json.Unmarshal(resp.Body, &run) == nil && run.ID != "" {
		return &receipt.Receipt{Reference: run.ID.String()}, nil
	}
	return nil, nil // Decide as usual.
}

// message is one entry of a conversation. A message from the model contains either tool calls or
// the final answer.
type message struct {
	Role   string     `json:"role"` // user, model or tool
	Text   string     `json:"text,omitempty"`
	Calls  []toolCall `json:"calls,omitempty"`
	CallID string     `json:"call_id,omitempty"` // the call whose result this is
}

type toolCall struct {
	ID        string `json:"id"` // chosen by the model, which may use it again in another turn
	Tool      string `json:"tool"`
	Arguments string `json:"arguments"` // JSON, unless the model has made a mistake
}

// model returns the next message of a conversation. Put your model's client here.
type model func(ctx context.Context, conversation []message) (message, error)

// runAgent lets the model work on a task until it has an answer.
//
// Call it again with the same job ID after a crash, and after any error for which IsPermanent is
// false. The loop then starts from the top, but the model's earlier replies and the tools' results
// come from the log, so the conversation is rebuilt and continues where it stopped. Once the job
// has finished, the answer itself comes from the log.
//
// Nothing else resumes the conversation, so call runAgent from a job queue, as in examples/queue,
// or for each job that Worker.Unfinished lists, as in examples/ticket.
func runAgent(ctx context.Context, w *worker.Worker, job, task string, ask model) (string, error) {
	return worker.JobResult(ctx, w, job, func(ctx context.Context, j *worker.Job) (string, error) {
		conversation := []message{{Role: "user", Text: task}}

		for i := range maxTurns {
			turn := fmt.Sprint("turn-", i)

			// Without Compute, a second run could get a different reply.
			reply, err := worker.Compute(ctx, j, turn, func(ctx context.Context) (message, error) {
				return ask(ctx, conversation)
			})
			if err != nil {
				return "", err
			}
			if len(reply.Calls) == 0 {
				return reply.Text, nil
			}

			results, err := callTools(ctx, w, job, turn, reply.Calls)
			if err != nil {
				return "", err
			}
			conversation = append(conversation, reply)
			conversation = append(conversation, results...)
		}

		// Every later run would replay the same turns, so trying again is pointless.
		return "", worker.GiveUp(errors.New("too many turns"))
	})
}

// callTools performs the tool calls of one turn in parallel, and returns their results in order.
// Actions are named after their position in the conversation, because the model's IDs may not be
// unique.
//
// If the model repeats a tool call, even with the same arguments, that is a new action and takes
// effect again. The log only keeps a resumed conversation from repeating its earlier calls.
//
// The actions of a job run one at a time, so parallel calls each need a job of their own. Such a
// job ends with its call, and once it is deleted, resuming the conversation would repeat that call.
// So if you set Options.Retention, make it longer than a conversation can stay unfinished.
func callTools(ctx context.Context, w *worker.Worker, conversation, turn string, calls []toolCall) ([]message, error) {
	results := make([]message, len(calls))
	errs := make([]error, len(calls))

	var running sync.WaitGroup
	for i, call := range calls {
		job := conversation
		if len(calls) > 1 {
			job = fmt.Sprintf("%s/%s.%d", conversation, turn, i)
		}

		results[i] = message{Role: "tool", CallID: call.ID}
		running.Go(func() { results[i].Text, errs[i] = callTool(ctx, w, job, turn, call) })
	}
	running.Wait()

	// The conversation's job doesn't know about the others, so only these errors keep it
	// unfinished.
	return results, errors.Join(errs...)
}

// callTool performs a tool call as an action, and returns its result for the model.
func callTool(ctx context.Context, w *worker.Worker, job, name string, call toolCall) (string, error) {
	const failed = "The call failed, and had no effect: " // so the model may try something else

	path, ok := tools[call.Tool]
	if !ok {
		return failed + "there is no such tool", nil
	}
	if !json.Valid([]byte(call.Arguments)) {
		return failed + "the arguments aren't valid JSON", nil
	}

	r, err := w.Do(ctx, job, name, intent.POST("shop", path, json.RawMessage(call.Arguments)))
	switch {
	case errors.Is(err, intentlog.ErrNoEffect):
		return failed + reasonOf(err), nil
	case err != nil:
		// The call may have taken effect. If we reported a failure, the model would call the tool
		// again and could repeat the effect. Stop instead, and run the job again later.
		return "", err
	case len(r.Body) == 0: // For example, the response was lost and an operator has confirmed the call.
		text := "The call succeeded, but there is no response to show. Don't repeat it."
		if r.Reference != "" {
			text += " Its reference is " + r.Reference + "."
		}
		return text, nil
	}
	return string(r.Body), nil
}

// reasonOf returns why a call had no effect: the shop's whole response if the shop refused it,
// because that says which argument to fix, and otherwise the error's text, which includes an
// operator's reason.
func reasonOf(err error) string {
	rejected, ok := errors.AsType[*intentlog.RejectedError](err)
	if ok && rejected.Reason == receipt.ReasonRejected && rejected.By == "" && len(rejected.Response.Body) > 0 {
		return string(rejected.Response.Body)
	}
	return err.Error()
}
