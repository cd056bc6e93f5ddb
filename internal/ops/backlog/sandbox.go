package backlog

import (
	"context"

	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// sandboxCount counts a target's holds with the reason unknown_target.
type sandboxCount struct{ left, other int }

// readSandboxes tells the holds of a sandbox's requests from the others, which the index can't. To
// keep an overview fast, it reads only the oldest.
func (o *Overview) readSandboxes(ctx context.Context, log store.WorkerStore) error {
	const maxRead = 1000
	q := Query{Reason: string(receipt.ReasonUnknownTarget)}
	if o.Jobs(q) == 0 {
		return nil
	}
	entries, err := q.Entries(ctx, log, maxRead)

	o.sandboxes = map[string]sandboxCount{}
	for _, t := range jobs.ReadEntries(ctx, log, entries, nil) {
		count := o.sandboxes[t.Entry.Target]
		if a := t.Job.Open(); a != nil && a.Hold.LeftSandbox {
			count.left++
		} else {
			count.other++
		}
		o.sandboxes[t.Entry.Target] = count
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

	if all.left == 0 && all.other >= g.Jobs {
		return explain.DescribeGroup(g.Reason, g.service, g.Auto)
	}
	return explain.DescribeSandboxHolds(g.service, all.other > 0 || all.left < g.Jobs)
}
