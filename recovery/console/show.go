package console

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
)

// frame has the data that all pages share.
type frame struct {
	Name, Version, At, Title, User, Notice string

	Now time.Time
}

func (p *page) frame(r *http.Request, at, title string) frame {
	return frame{Name: p.Name, Version: p.version, At: at, Title: title, User: p.user(r), Now: time.Now().UTC()}
}

// show writes a complete page, or an error if rendering fails.
func (p *page) show(w http.ResponseWriter, r *http.Request, status int, view string, data any) {
	var b bytes.Buffer
	if err := p.views[view].Execute(&b, data); err != nil {
		p.Logger.ErrorContext(r.Context(), "page not shown", "view", view, "error", err)
		http.Error(w, "The page cannot be shown.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	w.Write(b.Bytes())
}

// follow redirects to a relative URL. http.Redirect would make it absolute, without
// the prefix that was stripped from the path.
func follow(w http.ResponseWriter, link string) {
	w.Header().Set("Location", link)
	w.WriteHeader(http.StatusSeeOther)
}

// sorry shows an error page.
func (p *page) sorry(w http.ResponseWriter, r *http.Request, status int, title, text string) {
	p.show(w, r, status, "sorry", struct {
		frame
		Text string
	}{p.frame(r, "", title), text})
}

// badAddress reports an invalid URL parameter.
type badAddress string

func (b badAddress) Error() string { return string(b) }

// failed shows the error that prevented a page from loading.
func (p *page) failed(w http.ResponseWriter, r *http.Request, err error) {
	if errors.As(err, new(badAddress)) {
		p.sorry(w, r, http.StatusBadRequest, "This address is invalid", err.Error())
		return
	}
	if errors.Is(err, explain.ErrNoJob) {
		p.sorry(w, r, http.StatusNotFound, "Job not found", "The ID must be complete; “Find” also takes a part of it. A job that ended long ago may have been deleted.")
		return
	}
	p.Logger.WarnContext(r.Context(), "log unavailable", "error", err)
	p.sorry(w, r, http.StatusServiceUnavailable, "The log cannot be read now", explain.Line(err.Error(), 300))
}

// row is one job in a list.
type row struct {
	Link, Title, Amount, Route, Service, Job, Age, Hold string

	State    explain.State
	Selected bool
	Decided  *explain.Decision
}

func (p *page) rows(timelines []*explain.Timeline) (all []row) {
	for _, s := range timelines {
		out := row{Link: jobLink(s.Job), Job: s.Job, State: s.State(), Title: "Job " + s.Job, Age: s.Age(), Decided: s.Decision()}
		if c := s.Case(); c != nil {
			out.Hold = c.ID
		}
		if a := s.Last(); a != nil {
			req, _ := a.Request() // already validated with the history
			out.Title, out.Route, out.Service = explain.Title(req.Intent, p.HidePayloads), explain.Route(req.Intent), explain.Service(req.Target)
			if fields := explain.Fields(req.Intent); !p.HidePayloads {
				_, amount, currency := explain.Amount(fields)
				out.Title, out.Amount = cmp.Or(explain.Line(explain.Party(fields), 80), out.Title), explain.Line(strings.TrimSpace(amount+" "+currency), 20)
			}
		}
		if s.Err != nil {
			out.Route, out.Service = explain.Line(s.Err.Error(), 200), ""
		}
		all = append(all, out)
	}
	return all
}

func jobLink(job string) string { return "job?" + url.Values{"id": {job}}.Encode() }

func stateClass(s explain.State) string {
	return "state " + map[explain.State]string{
		explain.OnHold: "held", explain.Done: "done", explain.Refused: "refused", explain.Canceled: "refused", explain.Damaged: "refused",
	}[s]
}
