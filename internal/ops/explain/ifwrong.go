package explain

import (
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// IfWrong says what to do if a verdict on a hold turns out to be wrong. It is empty for others.
func IfWrong(verdict, service string) string {
	switch verdict {
	case history.Confirm:
		return "If it turns out not to have happened, do it manually at " + service + ", because it won't be sent again."
	case history.Reject:
		return "If it turns out to have happened, undo it at " + service + "."
	case history.Retry:
		return "If it happens twice, undo one of the two at " + service + "."
	}
	return ""
}

// IfWrongAfter is like [IfWrong] for a decision that is saved.
func IfWrongAfter(d *jobs.Decision) string {
	if d.ClosesDuplicate {
		return IfDuplicateRemains("the service")
	}
	if d.WasUnsent && d.Verdict == history.Retry {
		return ""
	}
	return IfWrong(d.Verdict, "the service")
}

// IfDuplicateRemains says what to do if a hold about a second effect was closed too early.
func IfDuplicateRemains(service string) string {
	return "If the duplicate turns out to be still in effect, undo it at " + service + "."
}
