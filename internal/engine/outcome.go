package engine

import (
	"cmp"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
)

// Outcome is the state of an action at the end of a call.
type Outcome struct {
	Action   history.Action
	Request  receipt.Request
	Receipt  *receipt.Receipt // if Confirmed
	Response receipt.Response // the service's last error response, if any
	Doubt    bool             // an earlier request than that of Response may have taken effect
	Decision decide.Decision  // the last decision
	Waiting  string           // ID of the requested action, if an earlier one is open
	Worker   string           // the worker that is processing the job, if the call timed out waiting for it
	Checked  time.Time        // time of the last lookup
}

// outcome returns the state of an action, including what this call knows beyond the log.
func (c *call) outcome(a *history.Action) (Outcome, error) {
	if r := c.last.Receipt; r != nil && c.action == a.ID && a.Status == history.Confirmed && !c.looked {
		// The caller gets the complete response, not only the recorded part.
		out := Outcome{Action: *a, Request: remote.Request(c.job, c.j.Attempt, c.req), Receipt: r, Decision: decide.Retry}
		out.Request.Sends = c.sends + 1
		return out, nil
	}
	out, err := Recorded(c.j, a)
	if c.action != a.ID {
		return out, err
	}
	if out.Request.Sends = c.sends; c.verdict {
		out.Request.Sends++
	}
	if c.found != nil {
		out.Checked = time.Now()
		if said := c.found.Message(); a.Status == history.Held && said != "" {
			out.Action.Reason.Message = said // newer than the message in the log
		}
	}
	switch {
	case c.looked:
		out.Decision = decide.Reconcile
	case c.sends > 0 || c.verdict:
		out.Decision = decide.Retry
	}
	return out, err
}

// Recorded returns the state of an action in the log.
func Recorded(j *history.Job, a *history.Action) (out Outcome, err error) {
	out.Action = *a
	req, err := a.Request()
	if err != nil {
		return out, err
	}
	out.Request = remote.Request(j.ID, j.Attempt, req)
	if a.Status == history.Confirmed {
		out.Decision = decide.Reconcile
		if a.Receipt == "" {
			out.Receipt = &receipt.Receipt{Key: out.Request.Key, Digest: a.Digest, Reference: a.Reference, By: a.By}
			return out, nil
		}
		if out.Receipt, err = detail.ParseReceipt(a.Receipt, out.Request.Key); err == nil {
			out.Receipt.Reference = cmp.Or(out.Receipt.Reference, a.Reference)
		}
		return out, err
	}
	out.Response, err = a.Reason.Response()
	out.Doubt = a.Reason.Doubt
	return out, err
}

// elsewhere returns the outcome of a call that timed out waiting for another worker.
func (c *call) elsewhere(wanted string) (out Outcome, err error) {
	if a := c.j.Open(); a != nil {
		out, err = c.outcome(a)
	}
	if out.Worker = c.j.Claim.Worker; out.Action.ID != wanted {
		out.Waiting = wanted
	}
	return out, err
}
