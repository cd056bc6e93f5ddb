package decide

import (
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

var errReportOfUnsent = fmt.Errorf("%w: no request of the action was sent, so the report must be about another action", intentlog.ErrContradicted)

// Report returns the step that records a webhook. Webhooks may arrive twice, late, out of order, or
// before the response.
func Report(f Facts, report *Result) (Step, error) {
	a := f.Action
	switch {
	case report.isUnclear():
		return f.reportedUnclear(report)
	case report.Receipt == nil:
		return Step{}, fmt.Errorf("the report doesn't show whether the object is done, pending or failed: %w", report.Err)
	case !f.MayHaveArrived():
		return Step{}, errReportOfUnsent
	}

	// Nothing shows which request a report is about.
	unattributed := *report
	unattributed.Attempt = 0
	report = &unattributed

	reference := report.Receipt.Reference
	if a.Status.Open() && a.IsOther(reference) && f.oneObject() && !report.Is(Pending) {
		return Step{}, fmt.Errorf("%w: it is about %.80q, but the action is waiting for %.80q", intentlog.ErrContradicted, reference, a.Reference)
	}
	if report.Is(Rejected) {
		return f.reportedFailure(report)
	}

	step, isNews := f.receive(report, history.FromReport)
	if !isNews || (report.Is(Pending) && a.HasFailed(reference)) {
		return Step{Verb: Done}, nil
	}
	return f.addFailures(step), nil
}

// UnjudgedReport returns the step for a report about an erased action, if the contract can't judge
// it without the request.
//
// A report that names the object of a confirmed action is usually a repeat. But it may also say
// that a refund has failed, so it isn't ignored. Any other may be a second charge or a late
// success, even if it names an object that the log knows to have failed.
func UnjudgedReport(f Facts, c receipt.Contract, object []byte) (Step, error) {
	a := f.Action
	digest := intent.Digest(object)
	hasSucceeded := func(value string) bool {
		return value != "" && (value == a.Reference || value == a.OperatorReference || slices.Contains(a.ExtraSuccesses, value))
	}

	switch {
	case !f.MayHaveArrived():
		return Step{}, errReportOfUnsent
	case slices.Contains(a.UnjudgedReports, digest):
		return Step{Verb: Done}, nil
	case a.Status == history.Confirmed && httpbody.AnyValue(object, hasSucceeded):
		err := errors.New("the report names an object of the action, which is confirmed, but can't be judged because the request is erased; " +
			"acknowledge it, and handle a return or any other change in your own code")
		return Step{}, Mark(err, intent.ErrInvalid)
	}

	// Erasure keeps references too, and the operator needs this one to find the object.
	named := &receipt.Receipt{Reference: httpbody.Field(object, c.Reference)}
	if ids.IsZeroReference(named.Reference) || history.CheckReference(named.Reference) != nil {
		named.Reference = ""
	}
	step := f.contradiction(&Result{Receipt: named}, history.FromReport, "")
	step.Unjudged = digest
	return step, nil
}

// reportedUnclear decides on a report of a state that only an operator can judge. Like a poll, it
// holds a pending action. The report may be stale, but a later result still ends the hold.
func (f Facts) reportedUnclear(report *Result) (Step, error) {
	switch a := f.Action; {
	case a.Status == history.Pending:
		f.Lookup = report
		step := f.hold(receipt.ReasonUnclearRefusal)
		step.From = history.FromReport
		return step, nil
	case a.Status == history.Held && a.Accepted != "":
		return Step{Verb: Done}, nil
	}

	err := fmt.Errorf("the report doesn't show whether the object took effect, and the action isn't pending: %w", report.Err)
	return Step{}, Mark(err, receipt.ReasonUnexpectedResponse)
}

// reportedFailure decides on a report that an object has failed.
func (f Facts) reportedFailure(report *Result) (Step, error) {
	a := f.Action
	reference := report.Receipt.Reference

	// If the action is confirmed, the object of an earlier request may well have failed. But if the
	// successful object fails, that is a return or a chargeback, which the program must handle
	// itself.
	isEarlierObject := a.IsOther(reference) && !slices.Contains(a.ExtraSuccesses, reference) && !f.oneObject()
	isRepeated := a.HasFailed(reference) || (reference == "" && f.heldFor(receipt.ReasonRetryRejected))

	var step Step
	switch {
	case a.Status == history.Confirmed && !isEarlierObject:
		return Step{}, fmt.Errorf("%w: it reports a failure, but the action is confirmed; handle a return or a chargeback in your own code", intentlog.ErrContradicted)
	case !a.Status.Open() || a.Disputed():
		return Step{Verb: Done}, nil
	case isRepeated && !f.isOnlyObject(report):
		return Step{Verb: Done}, nil
	case f.endsWait(report):
		step = f.failure(report, history.FromReport)
	case a.Status == history.Held:
		step = f.keepHold()
	default:
		step = f.keepPending()
	}

	f.Lookup = report
	return f.addFailures(step), nil
}
