package webui

import (
	"context"
	"net/http"
	"net/url"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
)

// decide records a decision for one job, or for the requests of a list.
func (srv *server) decide(w http.ResponseWriter, r *http.Request, f form) error {
	f.validate()
	if f.Scope != "" {
		return srv.applyToList(w, r, f)
	}

	ctx := r.Context()
	t, err := jobs.Find(ctx, srv.log, f.Job)
	if err != nil {
		srv.noteReadError(ctx, &f, err)
		return srv.job(w, r, f.Job, f)
	}

	p := f.point(t)
	s := &rulings.Selection{Ruling: f.ruling()}
	answer := s.Add(t, p)[0]
	if answer.Result == rulings.Lands || answer.Result == rulings.Busy {
		f.checkWarnings(s)
		if f.Error != "" {
			return srv.job(w, r, f.Job, f)
		}
		answer, err = srv.writer.Decide(ctx, t, p, s.Ruling)
	}

	f.noteAnswer(answer, err)
	if answer.Result != rulings.Saved {
		return srv.job(w, r, f.Job, f)
	}

	// Send a retry right away, so that the next page shows its result.
	ctx = context.WithoutCancel(ctx)
	if f.Decision == history.Retry && srv.worker != nil {
		srv.recoverNow(ctx, t.ID)
	}

	// The next page confirms the decision only if it finds that event in the log.
	var event string
	if saved, err := jobs.Find(ctx, srv.log, t.ID); err == nil {
		if d := rulings.Judge(saved, p, s.Ruling).Decision; d != nil {
			event = d.ID
		}
	}
	redirect(w, jobLink(t.ID)+"&"+url.Values{"decision": {event}}.Encode())
	return nil
}

// noteReadError tells the operator that nothing was done because the log couldn't be read.
func (srv *server) noteReadError(ctx context.Context, f *form, err error) {
	srv.Logger.WarnContext(ctx, "log unavailable", "error", err)
	f.status = http.StatusServiceUnavailable
	f.Field = "decision"
	f.Error = "The log could not be read: " + display.Line(err.Error(), 300) + ". Submit the form again, which is safe even if its decision was saved before."
}
