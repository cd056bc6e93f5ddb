package explain

import (
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// GiveUpEffect says what happens when an operator gives up a job.
const GiveUpEffect = "Its code won't run again, and the job can be deleted. Anything it has already done stays in effect."

// Situation explains the state of a job that is pending, waiting or given up, or that had a request
// rejected. It also says what only the program can continue, and which responses it lacks. It returns
// an empty string if there is nothing to explain.
func Situation(t *jobs.Timeline) string {
	return strings.TrimSpace(describeState(t) + " " + lacks(t))
}

func describeState(t *jobs.Timeline) string {
	a := t.Foremost()
	state := t.State()
	if t.IsPauses() {
		return "The log keeps its pauses in this job, which is open while one lasts."
	}
	if len(t.Job.Actions) > 1 && slices.Contains([]jobs.State{jobs.Canceled, jobs.Expired, jobs.Refused}, state) {
		return "None of the job's requests took effect."
	}

	switch state {
	case jobs.InProgress:
		if a != nil && a.AwaitsCall() {
			return "The request is from a wrapped client, and needs your help if the program's call has ended. " + AwaitsCall
		}
	case jobs.Pending:
		return withService("# has accepted the request and will report the result later. It won't be sent again, and needs no decision.", a.Target())
	case jobs.Canceled, jobs.Expired:
		if a.Stop != nil {
			return withService(disprovedStop, a.Target())
		}
		return withService(rejections[a.Hold.Reason], a.Target())
	case jobs.Refused:
		return withService(rejections[receipt.ReasonRejected], a.Target())
	case jobs.PartlyDone:
		return "Some of the job's requests took effect, and others didn't."
	case jobs.Waiting:
		return "The job's code has not finished. It continues when the program runs the job again."
	case jobs.GivenUp:
		return "The job was ended before its code had finished. Anything it had already done stays in effect."
	}
	return ""
}
