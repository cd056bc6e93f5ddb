package webui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/runner"
	"github.com/intentlog/intentlog/receipt"
)

// check asks a worker to check one hold, or those of a list, with the service now.
func (srv *server) check(w http.ResponseWriter, r *http.Request, f form) error {
	f.Decision = explain.CheckNow
	isList := f.Scope != ""
	if !isList && srv.worker != nil {
		f.Notice = srv.checkNotice(srv.recoverNow(r.Context(), f.Job))
		return srv.job(w, r, f.Job, f)
	}

	// Any other check is left to a worker's schedule.
	const notRequested = "No check was requested. "
	if !explain.HasSchedule(srv.log) {
		f.Notice = notRequested + explain.CheckElsewhere
		if isList {
			return srv.list(w, r, f)
		}
		return srv.job(w, r, f.Job, f)
	}
	if isList {
		return srv.applyToList(w, r, f)
	}

	s, err := srv.selectHolds(r.Context(), &f, explain.Query{})
	if err != nil {
		return err
	}
	f.Notice = "A running worker will check it, if it is still on hold. Reload the page in a moment. " + explain.LoopKeepsSchedule + " " + explain.CheckMayFail
	if tally := s.MakeDue(r.Context(), srv.log, func(int) {}); tally.Saved == 0 {
		f.Notice = notRequested + strings.Join(tally.Notes(), " ")
	}
	return srv.job(w, r, f.Job, f)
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

// checkNotice tells the operator how a check went.
//
// A lookup that settles nothing often leaves the hold as it is, with an old "no record" as its
// message. An operator who took that for the result of this check could resend a request that has
// since arrived.
func (srv *server) checkNotice(result runner.Result) string {
	const checked = "Checked just now. The page shows the result."
	const outdated = " What the page says about the service may be out of date."

	// Only a message can quote a payload.
	because := func(notice, kind, message string) string {
		if srv.HidePayloads || message == "" {
			message = kind
		}
		return notice + ": " + explain.Line(message, 256) + "." + outdated
	}

	switch lookup := result.Lookup; {
	case errors.Is(result.Err, context.DeadlineExceeded):
		return "This check didn't finish in time." + outdated
	case result.Err != nil:
		return because("This check failed", "the worker could not finish it", result.Err.Error())
	case !result.Status.Open():
		return checked
	case result.NoTarget != nil:
		return because("This check failed", "this program's target is missing, or can't handle the request", decide.ErrorText(result.NoTarget, ""))
	case lookup == nil && result.Decision != decide.Send:
		return "The service was not asked. Either the worker is holding requests back, or its contract has no Lookup." + outdated
	case lookup.Failed() && lookup.Reason != receipt.ReasonUnclearRefusal: // That reason is an answer.
		return because("This check failed", kindOf(lookup), lookup.Message())
	case lookup.Is(decide.Unknown) || lookup.MayBeBlind():
		return because("This check could not tell what happened", kindOf(lookup), lookup.Message())
	case lookup.Is(decide.InFlight):
		return "Checked just now. The service is still processing the request."
	}
	return checked
}

// kindOf describes a lookup that has no answer, without quoting the service.
func kindOf(lookup *decide.Result) string {
	if status := lookup.Response.StatusCode; status != 0 {
		return fmt.Sprint("status ", status)
	}
	return string(lookup.Reason)
}

// decide records a decision for one job, or for the holds of a list.
func (srv *server) decide(w http.ResponseWriter, r *http.Request, f form) error {
	f.validate()
	if f.Scope != "" {
		return srv.applyToList(w, r, f)
	}
	if f.Error != "" {
		return srv.job(w, r, f.Job, f)
	}

	// If a disconnecting browser canceled the write, nobody would know whether it was saved.
	ctx := context.WithoutCancel(r.Context())

	var err error
	if f.withdraws() {
		err = srv.withdraw(ctx, f)
	} else {
		err = srv.resolveOne(ctx, &f)
	}
	f.noteError(err)
	if f.Error != "" {
		return srv.job(w, r, f.Job, f)
	}

	// Send a retry right away, so that the next page shows its result.
	if f.Decision == history.Retry && srv.worker != nil {
		srv.recoverNow(ctx, f.Job)
	}
	redirect(w, jobLink(f.Job)+"&saved=1")
	return nil
}

// withdraw cancels an action or gives up a job. Both also succeed if there is nothing left to do,
// so withdraw reads the job to find out whether this form's decision is the one that was saved.
func (srv *server) withdraw(ctx context.Context, f form) error {
	before, err := explain.Find(ctx, srv.log, f.Job)
	if err == nil && f.isWithdrawn(before) {
		return errChanged
	}

	r := f.resolution()
	if name, cancels := f.canceledAction(); cancels {
		err = srv.cancel(ctx, f.Job, name, r.By, r.Reason)
	} else {
		err = srv.giveUp(ctx, f.Job, r.By, r.Reason)
	}
	if err != nil {
		return err
	}

	// A cancellation waits for a request in flight, which the service may have refused.
	after, err := explain.Find(ctx, srv.log, f.Job)
	if err == nil && f.isWithdrawn(after) && !f.recorded(after).SameAs(r) {
		return errChanged
	}
	return nil
}

// selectHolds returns the form's holds that are still current. It fails if a job can't be read,
// because it then can't tell whether that job's hold is current.
//
// A list that came back with a typo has the old decision and the old time, but its checkboxes name
// the current holds. So if list.Seen is set, the operator must also have seen the hold by then.
func (srv *server) selectHolds(ctx context.Context, f *form, list explain.Query) (*explain.Selection, error) {
	var jobs []string
	for _, hold := range f.Holds {
		job, _ := ids.Job(hold)
		jobs = append(jobs, job)
	}
	timelines := explain.ReadAll(ctx, srv.log, jobs...)
	if err := explain.ReadError(timelines); err != nil {
		return nil, err
	}

	s := &explain.Selection{Decision: f.Decision}
	for i, t := range timelines {
		if c := explain.CaseOf(t); c != nil && c.ID == f.Holds[i] && list.WasSeen(t) {
			s.Add(t, c)
		} else {
			s.Changed++
		}
	}
	return s, nil
}

// resolveOne records the decision for a single hold. If the decision is refused before anything is
// written, it sets the form's error and returns nil. A non-nil error comes from the write.
func (srv *server) resolveOne(ctx context.Context, f *form) error {
	s, err := srv.selectHolds(ctx, f, explain.Query{})
	if err != nil {
		srv.noteReadError(ctx, f, err)
		return nil
	}
	f.checkSelection(s)
	if f.Error != "" {
		return nil
	}

	r := f.resolution()
	r.Hold = f.Holds[0]
	return srv.resolve(ctx, r)
}

// noteReadError tells the operator that nothing was done because the log couldn't be read.
func (srv *server) noteReadError(ctx context.Context, f *form, err error) {
	srv.Logger.WarnContext(ctx, "log unavailable", "error", err)
	f.refuse(http.StatusServiceUnavailable, "decision", "The log could not be read: "+explain.Line(err.Error(), 300)+". Try again.")
}

// applyToList applies a decision or a check to the selected holds of a list, or to all of them.
func (srv *server) applyToList(w http.ResponseWriter, r *http.Request, f form) error {
	// If a decision for the whole list has a typo, checking its holds can wait, because the form
	// keeps its time. Selected holds are checked now, or the next page would silently untick those
	// that have changed.
	f.validateScope()
	if f.Error != "" && f.Scope == scopeAll {
		return srv.list(w, r, f)
	}
	q, err := queryOf(r)
	if err != nil {
		return err
	}

	if f.Decision != explain.CheckNow {
		q.Seen = time.UnixMilli(f.until)
		q.OmitResent = true
	}
	var s *explain.Selection
	if f.Scope == scopeAll {
		s, err = q.Select(r.Context(), srv.log, f.Decision)
	} else {
		s, err = srv.selectHolds(r.Context(), &f, q)
	}
	if err != nil {
		srv.noteReadError(r.Context(), &f, err)
		return srv.list(w, r, f)
	}
	f.checkSelection(s)
	if f.Error != "" {
		return srv.list(w, r, f)
	}

	v := &workView{frame: srv.frame(r, "", "Working on it"), Of: len(s.Holds)}
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		ctx := context.WithoutCancel(r.Context()) // Finish even if the browser disconnects.
		done := func(n int) { report(progress{N: n}) }
		if f.Decision == explain.CheckNow {
			v.Tally = s.MakeDue(ctx, srv.log, done)
		} else {
			v.Tally = s.Resolve(ctx, srv.resolve, f.resolution(), done)
		}
	})
	srv.stream(w, r, http.StatusOK, "work", v)
	return nil
}
