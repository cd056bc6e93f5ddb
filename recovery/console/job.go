package console

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// jobPage shows one job.
type jobPage struct {
	frame
	Job     string
	State   explain.State
	Case    *explain.Case
	Request *request
	Steps   []step
	Form    form
}

// choices has the decisions that the form offers.
type choices struct {
	Choices []explain.Choice
	Form    form
}

// With returns the data for the choices template.
func (v jobPage) With(c *explain.Case) choices { return choices{c.Choices, v.Form} }

// request is a saved request as the page shows it.
type request struct {
	Route, Service, Head, Body, How, Digest string

	Fields []explain.Field
}

// step is one line of the timeline.
type step struct {
	explain.Step
	Clock, Body string
	Saved       *request
}

// job shows a job, and keeps the operator's input in its form.
func (p *page) job(w http.ResponseWriter, r *http.Request, status int, id string, f form) {
	s, err := explain.Find(r.Context(), p.log, strings.TrimSpace(id))
	if err != nil {
		p.failed(w, r, err)
		return
	}
	v := jobPage{frame: p.frame(r, "", "Job "+s.Job), Job: s.Job, State: s.State(), Case: s.Case(), Form: f}
	v.Notice = f.Notice
	if r.FormValue("saved") != "" && r.Method == http.MethodGet {
		v.Notice = "The decision is saved."
	}
	if a := s.Last(); a != nil {
		v.Request = p.request(a.ID, a.Detail, a.Digest)
	}
	earlier := func(r store.Record) bool { return slices.Contains(f.Holds, r.EventID) && r.ActionID != s.Last().ID }
	if v.Case != nil && v.Case.ID != "" && slices.ContainsFunc(s.Records, earlier) {
		// The job has moved on to its next request, so the input no longer applies.
		v.Form, v.Notice = form{}, "The request that you decided about is no longer on hold. This is another one. You had typed: “"+explain.Line(f.Why, 2000)+"”"
	}
	switch c := v.Case; {
	case c == nil:
		if f.Error != "" { // it was resolved meanwhile
			v.Notice = "Nothing was done: this is no longer on hold."
			if status == http.StatusServiceUnavailable { // perhaps by this decision
				v.Notice = "Saving reported an error, but this is no longer on hold. See below what the log has."
			}
			v.Notice += " You had typed: “" + explain.Line(f.Why, 2000) + "”"
		}
	case c.ID != "":
		v.Title = map[bool]string{true: c.Service + " has not done this yet", false: "Did " + c.Service + " do this?"}[c.Unsent]
		if p.HidePayloads {
			c.Clues.Fields = nil
		}
	default:
		if v.Title = c.Title; f.Error != "" { // the page has no form to show it in
			v.Notice = f.Error + " You had typed: “" + explain.Line(f.Why, 2000) + "”"
		}
	}
	for _, st := range s.Steps() {
		v.Steps = append(v.Steps, p.step(st, v.Case != nil && s.Last() != nil && st.Request != nil && st.Request.ActionID == s.Last().ID))
	}
	p.show(w, r, status, "job", v)
}

func (p *page) request(action, text, digest string) *request {
	req, err := detail.ParseRequest(action, text)
	if err != nil {
		return &request{Route: "a request that cannot be read", Service: "the service", Head: explain.Line(err.Error(), 300), Digest: digest}
	}
	out := &request{Route: explain.Route(req.Intent), Service: explain.Service(req.Target), Digest: digest, Head: explain.Route(req.Intent)}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		out.Head += "\n" + explain.Plain(name+": "+strings.Join(req.Header[name], ", "))
	}
	switch {
	case p.HidePayloads:
		out.How = "The body has " + explain.Count(len(req.Payload), "byte", "bytes") + ". It is not shown here."
	case len(req.Payload) == 0:
		out.How = "There is no body."
	default:
		out.Fields = explain.Fields(req.Intent)
		out.Body, out.How = body(req.Payload)
	}
	return out
}

// body formats a body for display, and describes the format.
func body(b []byte) (text, how string) {
	const most = 64 << 10
	how = "All " + explain.Count(len(b), "byte", "bytes")
	if len(b) > most {
		cut := most
		for cut > 0 && !utf8.RuneStart(b[cut]) {
			cut--
		}
		b, how = b[:cut], "The first of "+explain.Count(len(b), "byte", "bytes")
	}
	lines := strings.Split(string(b), "\n")
	for i, line := range lines {
		cells := strings.Split(line, "\t")
		for c := range cells {
			cells[c] = explain.Plain(cells[c])
		}
		lines[i] = strings.Join(cells, "\t")
	}
	if text = strings.Join(lines, "\n"); text != string(b) {
		return text, how + ". Invisible characters appear as \\x00 or \\u202e, and credentials in URLs as xxxxx."
	}
	return text, how + ", exactly as saved."
}

// step prepares a step for display. It omits a request that the page already shows.
func (p *page) step(s explain.Step, shown bool) step {
	out := step{Step: s, Clock: s.At.Format("2 Jan 15:04:05")}
	if s.Response != nil {
		out.Body = p.response(s.Response)
	}
	if s.Request != nil && !shown {
		out.Saved = p.request(s.Request.ActionID, s.Request.Detail, s.Request.PayloadDigest)
	}
	return out
}

func (p *page) response(r *receipt.Response) string {
	text := fmt.Sprintf("Status %d", r.Code)
	switch {
	case p.HidePayloads:
		text += ", " + explain.Count(len(r.Body), "byte", "bytes") + " that are not shown here"
	case len(r.Body) > 0:
		shown, _ := body(r.Body)
		text += "\n\n" + shown
	}
	return text
}
