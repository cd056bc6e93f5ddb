package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/receipt"
)

// Receipt returns an action's recorded outcome, with the same results as [Worker.Do]. It records no
// events, and sends nothing. If the action isn't recorded, the error matches
// [intentlog.ErrNotRecorded].
func (w *Worker) Receipt(ctx context.Context, job, name string) (*receipt.Receipt, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()

	ctx = runOf(ctx, w, job).contextFor(ctx, step{name: name})
	out, err := w.engine.Action(ctx, job, name)
	err = errorOf(out, err)
	if err != nil {
		return nil, err
	}
	return out.Receipt, nil
}

// Action is one action of a job, with its recorded outcome. Formatting an Action, logging it or
// encoding it as JSON omits the payload.
type Action struct {
	receipt.Request
	Receipt *receipt.Receipt // non-nil if the request took effect
	Err     error            `json:"error"` // the outcome, as [Worker.Do] would return it
}

// actionOf converts the results of a call to the engine.
func actionOf(out engine.Outcome, err error) Action {
	a := Action{Request: out.Request, Err: errorOf(out, err)}
	if a.Err == nil {
		a.Receipt = out.Receipt
	}
	return a
}

// String returns the action's ID and its outcome.
func (a Action) String() string {
	if a.Err != nil {
		return a.Err.Error()
	}
	return fmt.Sprintf("action %q is confirmed", a.Intent.Action)
}

// LogValue returns the text of String, without the service's message.
func (a Action) LogValue() slog.Value {
	if a.Err != nil {
		return safelog.Error(a.Err)
	}
	return slog.StringValue(a.String())
}

// MarshalJSON encodes the action as an object. Its field "error" has the text of Err, and is
// missing if the request took effect. Decoding an Action that has this field fails, so that it
// can't be mistaken for a confirmed one.
//
// A struct that embeds an Action inherits this method, and is encoded without its other fields.
// Give it a named field of type Action instead.
func (a Action) MarshalJSON() ([]byte, error) {
	var errText string
	if a.Err != nil {
		errText = a.Err.Error()
	}
	return json.Marshal(struct {
		receipt.Request
		Receipt *receipt.Receipt `json:"receipt,omitempty"`
		Err     string           `json:"error,omitempty"`
	}{a.Request, a.Receipt, errText})
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "worker.Action{" + a.String() + "}" }

// Actions returns all actions of a job with their recorded outcomes, in the order in which they
// were recorded. If the job isn't in the log, the result is empty.
func (w *Worker) Actions(ctx context.Context, job string) ([]Action, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	outcomes, err := w.engine.Actions(ctx, job)
	var all []Action
	for _, out := range outcomes {
		all = append(all, actionOf(out, nil))
	}
	return all, err
}
