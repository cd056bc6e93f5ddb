package holds

import (
	"context"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Contradicted records the action JOB/payout, whose payout po_1 fails and is then reported as paid.
func Contradicted(ctx context.Context, log store.WorkerStore, job string) error {
	return reportAfter(ctx, log, job, receipt.ErrRejected, "po_1")
}

// Duplicate records the action JOB/payout, for which both po_1 and po_2 are paid.
func Duplicate(ctx context.Context, log store.WorkerStore, job string) error {
	return reportAfter(ctx, log, job, nil, "po_2")
}

// reportAfter ends an action with the given result for po_1, and then reports that a payout was
// paid.
func reportAfter(ctx context.Context, log store.WorkerStore, job string, result error, paid string) error {
	e := engine.New(log, engine.Options{Worker: "billing-0"})
	in := intent.POST("bank", "/v2/payouts", 1).WithAction(job, "payout")
	claim, _, err := e.Record(ctx, in, &engine.Service{})
	if err != nil {
		return err
	}
	if _, err := claim.Finish(ctx, &receipt.Receipt{Reference: "po_1"}, result); err != nil {
		return err
	}

	_, err = e.ReportAs(ctx, job, "payout", nil, paid, "ada")
	return err
}
