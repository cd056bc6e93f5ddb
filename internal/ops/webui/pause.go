package webui

import (
	"context"
	"net/http"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
)

// pauseForm is the input of the forms that pause and resume a target.
type pauseForm struct {
	form
	Target, Until string
}

// pause pauses a target, and answers once the pause holds.
func (srv *server) pause(w http.ResponseWriter, r *http.Request, common form) error {
	ctx := context.WithoutCancel(r.Context()) // The operator may close the page, and rely on the pause.
	f := pauseForm{form: common, Target: display.Trim(r.FormValue("target")), Until: r.FormValue("end")}
	_, now, err := engine.ViewPauses(ctx, srv.log)
	if err != nil {
		return err
	}

	if err := ids.CheckPattern(f.Target); err != nil {
		f.invalid("pause", "The target is invalid: "+err.Error()+".")
	}
	signature, mistake := rulings.Ruling{Verdict: jobs.Cancel, By: f.by, Why: f.Why}.Clean() // Its reason has the same limits.
	if mistake != nil {
		f.invalid("pause", mistake.Text)
	}
	end, err := filters.ParseEnd(f.Until, now)
	if err != nil {
		f.invalid("pause", "Check the end: "+err.Error()+".")
	}
	if f.Error != "" {
		return srv.showOverview(w, r, f)
	}

	if err := srv.writer.Pause(ctx, f.Target, signature.By, signature.Why, end); err != nil {
		return &problem{http.StatusServiceUnavailable, "The pause may not hold", "Go back and submit it again, which is safe. The error was: " + display.Line(err.Error(), 500)}
	}
	redirect(w, "./")
	return nil
}

// resume ends a pause, but only the one that the operator saw.
func (srv *server) resume(w http.ResponseWriter, r *http.Request, common form) error {
	ctx := r.Context()
	f := pauseForm{form: common}
	all, now, err := engine.ViewPauses(ctx, srv.log)
	if err != nil {
		return err
	}

	target := r.FormValue("target")
	if p := all.At(now).Named(target); p != nil && p.String() != f.seen {
		f.refuse(http.StatusConflict, "resume", "The pause has changed since you loaded the page. Read it again.")
		return srv.showOverview(w, r, f)
	}

	release := backlog.CountRelease(ctx, srv.log, all.At(now), target)
	ended, err := srv.writer.Resume(ctx, target, display.Trim(f.by), "")
	if err != nil {
		if ended != nil {
			f.Notice = release.Text(ended)
		}
		f.status = http.StatusConflict
		f.Field = "resume"
		f.Error = "Requests may still be waiting: " + display.Line(err.Error(), 700)
		return srv.showOverview(w, r, f)
	}
	if ended == nil {
		redirect(w, "./")
		return nil
	}

	result := release.Values()
	result.Set("resumed", ended.ID)
	redirect(w, "./?"+result.Encode())
	return nil
}

// resumeNotice returns what the page that follows a resume says about it, and "" for other pages.
func (srv *server) resumeNotice(r *http.Request) string {
	result := r.URL.Query()
	if !result.Has("resumed") {
		return ""
	}

	all, _, _ := engine.ViewPauses(r.Context(), srv.log) // The overview shows a failure.
	for _, p := range all {
		if p.ID == result.Get("resumed") && p.Resume && all.Named(p.Target).ID == p.ID {
			return backlog.ParseRelease(result).Text(&p)
		}
	}
	return ""
}
