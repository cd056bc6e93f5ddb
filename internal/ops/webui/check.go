package webui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/runner"
	"github.com/intentlog/intentlog/receipt"
)

// check asks a worker to check one hold, or those of a list, with the service now.
func (srv *server) check(w http.ResponseWriter, r *http.Request, f form) error {
	f.Decision = explain.CheckNow
	isList := f.Scope != ""
	if !isList && srv.worker != nil {
		result := srv.recoverNow(r.Context(), f.job())
		f.Notice, f.Alert = srv.checkNotice(result, srv.pauseNote(r.Context(), f.job()))
		return srv.job(w, r, f.Job, f)
	}

	// Any other check is left to a worker's schedule.
	const notRequested = "No check was requested. "
	if !jobs.HasSchedule(srv.log) {
		f.Alert = notRequested + explain.CheckElsewhere
		if isList {
			return srv.list(w, r, f)
		}
		return srv.job(w, r, f.Job, f)
	}
	if isList {
		return srv.applyToList(w, r, f)
	}

	s, err := rulings.Batch{}.SelectMarks(r.Context(), srv.log, f.ruling(), f.Holds)
	if err != nil {
		return err
	}
	if tally := s.MakeDue(r.Context(), srv.log, func(int) {}); tally.Saved == 0 {
		f.Alert = notRequested + strings.Join(tally.Notes(), " ")
	} else {
		f.Notice = "A running worker will check it, if it is still on hold. Reload the page in a moment. " + explain.LoopKeepsSchedule + " " + explain.CheckMayFail
		f.Alert = srv.pauseNote(r.Context(), f.job())
	}
	return srv.job(w, r, f.Job, f)
}

// pauseNote names the pause that keeps a check from sending a job's request, or returns "".
func (srv *server) pauseNote(ctx context.Context, job string) string {
	t := jobs.Read(ctx, srv.log, job)
	if t.Err != nil { // The job's page shows the failure.
		return ""
	}
	return explain.PauseNoteAt(ctx, srv.log, t.Job.Index().Target)
}

// recoverNow runs the worker on a job, and returns the result for the last action that it reached.
// The timeout keeps a slow service from blocking the page. The worker still completes any request
// that it has started, and Run takes care of the rest.
func (srv *server) recoverNow(ctx context.Context, job string) runner.Result {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	var last runner.Result
	ctx = runner.WithObserver(ctx, func(result runner.Result) { last = result })
	if _, err := srv.worker.RunOnce(ctx, job); err != nil {
		return runner.Result{Err: err} // The worker may still be running, so don't read last.
	}
	return last
}

// checkNotice tells the operator how a check went: with a notice if it has a result, or else an alert.
// paused is the result of [server.pauseNote].
//
// A lookup that settles nothing often leaves the hold as it is, with an old "no record" as its
// message. An operator who took that for the result of this check could resend a request that has
// since arrived.
func (srv *server) checkNotice(result runner.Result, paused string) (notice, alert string) {
	const checked = "Checked just now. The page shows the result."
	const outdated = " What the page says about the service may be out of date."

	// Only a message can quote a payload.
	because := func(what, kind, message string) string {
		if srv.HidePayloads || message == "" {
			message = kind
		}
		return what + ": " + display.Line(message, 256) + "." + outdated
	}

	switch lookup := result.Lookup; {
	case errors.Is(result.Err, context.DeadlineExceeded):
		return "", "This check didn't finish in time." + outdated
	case result.Err != nil:
		return "", because("This check failed", "the worker could not finish it", result.Err.Error())
	case !result.Status.Open():
		return checked, ""
	case result.NoTarget != nil:
		return "", because("This check failed", "this program's target is missing, or can't handle the request", decide.ErrorText(result.NoTarget, ""))
	case lookup == nil && paused != "":
		return "", "The service was not asked. " + paused
	case lookup == nil && result.Decision != decide.Send:
		return "", "The service was not asked. Either the worker is holding requests back, or its contract has no Lookup." + outdated
	case lookup.Failed() && lookup.Reason != receipt.ReasonUnclearRefusal: // That reason is an answer.
		return "", because("This check failed", kindOf(lookup), lookup.Message())
	case lookup.Is(decide.Unknown) || lookup.MayBeBlind():
		return "", because("This check could not tell what happened", kindOf(lookup), lookup.Message())
	case lookup.Is(decide.InFlight):
		return "Checked just now. The service is still processing the request.", ""
	}
	return strings.TrimSpace(checked + " " + paused), ""
}

// kindOf describes a lookup that has no answer, without quoting the service.
func kindOf(lookup *decide.Result) string {
	if status := lookup.Response.StatusCode; status != 0 {
		return fmt.Sprint("status ", status)
	}
	return string(lookup.Reason)
}
