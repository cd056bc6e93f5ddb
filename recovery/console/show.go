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

// frame is what every page shows.
type frame struct {
	Name, Version, At, Title, User, Notice string

	Now time.Time
}

func (p *page) frame(r *http.Request, at, title string) frame {
	return frame{Name: p.Name, Version: p.version, At: at, Title: title, User: p.user(r), Now: time.Now().UTC()}
}

// show writes a page, or an error if it cannot be made: never half of one.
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

// follow sends the browser to another page. http.Redirect would make the link
// absolute, and does not know what was cut off the path before this handler.
func follow(w http.ResponseWriter, link string) {
	w.Header().Set("Location", link)
	w.WriteHeader(http.StatusSeeOther)
}

// sorry says what went wrong.
func (p *page) sorry(w http.ResponseWriter, r *http.Request, status int, title, text string) {
	p.show(w, r, status, "sorry", struct {
		frame
		Text string
	}{p.frame(r, "", title), text})
}

// badAddress is a mistake in the parameters of a page.
type badAddress string

func (b badAddress) Error() string { return string(b) }

// failed says why a page has no content.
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

func (p *page) rows(stories []*explain.Story) (all []row) {
	for _, s := range stories {
		out := row{Link: jobLink(s.Job), Job: s.Job, State: s.State(), Title: "Job " + s.Job, Age: s.Age(), Decided: s.Decision()}
		if c := s.Case(); c != nil {
			out.Hold = c.ID
		}
		if a := s.Last(); a != nil {
			req, _ := a.Request() // it was read when the history was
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
