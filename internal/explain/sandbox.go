package explain

import (
	"context"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// A request that was saved for a sandbox is held as unknown_target once its target has another host.
// It needs the opposite advice from other such holds: no release helps, and no worker continues it.

var sandboxWording = wording{
	"The request was saved for a sandbox, and # may be the live service by now.",
	"If it was a trial, cancel it, or reject it if it may have arrived. If it is meant for the current host, retry it.",
}

// sandboxMix is for a group that may have both kinds of holds.
var sandboxMix = wording{
	"These requests were saved for a sandbox, or the program's target for # is missing or can't handle them.",
	"Each one's message says which. Cancel, reject or retry those of a sandbox. The others continue once a developer has corrected the target.",
}

// mayLeaveSandbox reports whether a retry could lead to a hold for having left a sandbox. A worker
// keeps that to itself while the request needs a review, and the log doesn't have the current host.
func mayLeaveSandbox(a *history.Action) bool {
	return a.Terms.TestHost != "" && !a.Hold.LeftSandbox && a.Accepted == ""
}

// sandboxCount counts a target's holds with the reason unknown_target.
type sandboxCount struct{ left, other int }

// readSandboxes tells the two kinds of holds apart, which the index can't. To keep an overview fast,
// it reads only the oldest.
func (o *Overview) readSandboxes(ctx context.Context, log store.WorkerStore) error {
	const maxRead = 1000
	q := Query{Reason: string(receipt.ReasonUnknownTarget)}
	if o.Jobs(q) == 0 {
		return nil
	}
	entries, err := q.Entries(ctx, log, maxRead)

	o.sandboxes = map[string]sandboxCount{}
	for _, t := range ReadEntries(ctx, log, entries) {
		count := o.sandboxes[t.entry.Target]
		if a := t.Job.Open(); a != nil && a.Hold.LeftSandbox {
			count.left++
		} else {
			count.other++
		}
		o.sandboxes[t.entry.Target] = count
	}
	return err
}

// describeUnknownTarget is [Group.describe] for the reason unknown_target.
func (g *Group) describeUnknownTarget() (title, next string) {
	var all sandboxCount
	for target := range g.targets {
		all.left += g.sandboxes[target].left
		all.other += g.sandboxes[target].other
	}

	switch {
	case all.left == 0 && all.other >= g.Jobs:
		return describeHold(g.Reason, g.service, g.Auto)
	case all.other == 0 && all.left >= g.Jobs:
		return sandboxWording.about(g.service)
	}
	return sandboxMix.about(g.service)
}
