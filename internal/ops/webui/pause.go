package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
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

	p, err := rulings.Pause(ctx, srv.log, f.Target, signature, end)
	if err != nil {
		return &problem{http.StatusServiceUnavailable, "The pause may not hold", "Go back and submit it again, which is safe. The error was: " + display.Line(err.Error(), 500)}
	}

	next := "./"
	if explain.EndNotApplied(p, end, now) != "" {
		next += "?" + url.Values{"joined": {p.ID}, "end": {strconv.FormatInt(end.UnixMilli(), 10)}}.Encode()
	}
	redirect(w, next)
	return nil
}

// resumption is shared by all submissions of the form that resumes one pause. After a double click
// the operator sees only the second answer, and by then workers are sending what the first has
// counted.
type resumption struct {
	sync.Mutex
	release *backlog.Release // nil unless this process has ended the pause
}

// resumptions maps the ID of a pause, which is unique even among logs, to its *resumption.
var resumptions sync.Map

// resumptionOf returns the resumption of a pause, which is kept for an hour.
func resumptionOf(id string) *resumption {
	r, isKnown := resumptions.LoadOrStore(id, new(resumption))
	if !isKnown {
		time.AfterFunc(time.Hour, func() { resumptions.Delete(id) })
	}
	return r.(*resumption)
}

// resume ends a pause, but only the one that the operator saw.
func (srv *server) resume(w http.ResponseWriter, r *http.Request, common form) error {
	ctx := r.Context()
	f := pauseForm{form: common}
	all, now, err := engine.ViewPauses(ctx, srv.log)
	if err != nil {
		return err
	}

	refuseChanged := func() error {
		f.refuse(http.StatusConflict, "resume", "The pause has changed since you loaded the page. Read it again.")
		return srv.showOverview(w, r, f)
	}
	p := all.Named(r.FormValue("target"))
	switch {
	case p == nil:
		redirect(w, "./")
		return nil
	case !p.IsOver(now) && (p.ID != r.FormValue("pause") || display.Trim(p.String()) != f.seen):
		return refuseChanged()
	}

	shared := resumptionOf(p.ID)
	shared.Lock()
	var resumed rulings.Resumed
	if shared.release == nil {
		resumed, err = rulings.Resume(ctx, srv.log, all.At(now), p.Target, rulings.Ruling{By: f.by})
	}
	if resumed.Ended != nil {
		shared.release = &resumed.Release
	}
	release := shared.release
	shared.Unlock()

	if errors.Is(err, rulings.ErrPauseChanged) {
		return refuseChanged()
	}
	if err != nil {
		if resumed.Ended != nil {
			f.Notice = resumed.Release.Text(resumed.Ended)
		}
		f.status = http.StatusConflict
		f.Field = "resume"
		f.Error = "Requests may still be waiting: " + display.Line(err.Error(), 700)
		return srv.showOverview(w, r, f)
	}

	result := url.Values{}
	if release != nil {
		result = release.Values()
	}
	result.Set("resumed", p.ID)
	redirect(w, "./?"+result.Encode())
	return nil
}

// resumeNotice returns what the page that follows a resume or a pause says about it, and "" for
// other pages.
func (srv *server) resumeNotice(r *http.Request) string {
	result := r.URL.Query()
	id := cmp.Or(result.Get("resumed"), result.Get("joined"))
	if id == "" {
		return ""
	}

	all, now, _ := engine.ViewPauses(r.Context(), srv.log) // The overview shows a failure.
	i := slices.IndexFunc(all, func(p history.Pause) bool { return p.ID == id })
	if i < 0 || all.Named(all[i].Target).ID != id {
		return ""
	}

	p := &all[i]
	asked, err := strconv.ParseInt(result.Get("end"), 10, 64)
	switch {
	case result.Has("resumed") && p.Resume:
		return strings.TrimSpace(backlog.ParseRelease(result).Text(p) + " " + explain.StillPaused(all.At(now), p.Target))
	case err == nil && !p.IsOver(now):
		return explain.EndNotApplied(p, time.UnixMilli(asked), now)
	}
	return ""
}
