package webui

import (
	"cmp"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/ops/table"
)

type findView struct {
	frame
	search.Form
	Where    string
	Query    url.Values         // of this search; nil if there is none yet
	Exact    *row               // the job whose ID is the text; nil if there is none
	Progress iter.Seq[progress] // runs the search, and then sets the fields below

	PauseChanges []string // in the period of a search for decisions

	Summary, Counts, Error string
	Rows, Near             []row
	Bulk                   []search.Bulk
}

// Link returns a link to this search with one parameter changed.
func (v *findView) Link(name, value string) string {
	q := maps.Clone(v.Query)
	q.Set(name, value)
	return "find?" + q.Encode()
}

// BulkLink returns a link to the requests of a bulk decision that this search has found.
func (v *findView) BulkLink(b search.Bulk) string {
	q := maps.Clone(v.Query)
	q.Set("since", b.Since)
	q.Set("until", b.Older)
	q.Set("bulk", b.Kind)
	return "find?" + q.Encode()
}

// search returns the search that the page's parameters describe.
func (v *findView) search() (search.Search, error) {
	s, err := v.Form.Search(time.Now())
	if err != nil {
		return s, badFilter(err)
	}

	switch state, _ := jobs.ParseState(v.Where); {
	case v.Where == "":
	case v.Where == "open":
		s.OpenOnly = true
	case (state == jobs.Expired || state == jobs.Canceled) && (s.State == "" || s.State == state):
		s.State = state
	default:
		return s, filterError("the parameter where must be open, or else expired or canceled without another state")
	}
	return s, nil
}

// findFailed shows the form again if the error is a mistake in it, and otherwise returns the error.
func (srv *server) findFailed(w http.ResponseWriter, r *http.Request, v *findView, err error) error {
	typo, status := typoIn(err)
	if typo == "" {
		return err
	}

	state, _ := jobs.ParseState(v.State)
	v.State = strings.ToLower(string(state))
	v.Error = typo
	srv.show(w, r, status, "find", v)
	return nil
}

// find searches the log. It shows its progress and the first results while it runs.
func (srv *server) find(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	text := func(name string) string { return display.Trim(r.FormValue(name)) }
	v := &findView{
		frame: srv.frame(r, "find", "Find"), Where: text("where"),
		Text: text("text"), Target: text("target"), Job: text("job"), Action: text("action"), State: text("state"),
		Since: text("since"), Until: text("until"), Decided: text("decided"),
	}
	s, err := v.search()
	if err == nil && text("bulk") != "" && s.Decided.IsZero() {
		err = filterError("the parameter bulk needs the parameter decided")
	}
	if err := cmp.Or(checkParameters(r, findParameters), err); err != nil {
		return srv.findFailed(w, r, v, err)
	}

	isExport := r.FormValue("as") != ""
	switch {
	case s == search.Search{}:
		srv.show(w, r, http.StatusOK, "find", v)
		return nil
	case !s.Decided.IsZero():
		v.At = "decided"
		v.Title = "Decisions"
	}

	s.Hide = srv.HidePayloads
	s.Bulk = text("bulk")
	s, err = s.Complete(ctx, srv.log)
	if err != nil {
		return srv.findFailed(w, r, v, err)
	}
	if isExport {
		return srv.download(w, r, strings.ToLower(v.Title), s.Each)
	}

	// The search goes on, because another job may have replaced this one.
	if t, err := jobs.Find(ctx, srv.log, v.Text); err == nil {
		v.Exact = &row{Job: display.Plain(t.ID), State: t.State(), Link: jobLink(t.ID)}
	}

	v.State = strings.ToLower(string(s.State))
	v.Query = r.URL.Query()
	if !s.Decided.IsZero() && s.Bulk == "" {
		v.PauseChanges = s.PauseChanges(ctx, srv.log)
	}
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		defer srv.acquire(ctx)()
		found, err := s.Run(ctx, srv.log, pageRows, func(n int, first []table.Row) { report(progress{n, srv.rows(first)}) })
		if err != nil {
			v.Error = "The search is incomplete: " + display.Line(err.Error(), 300)
		}
		if err == nil || found.Searched > 0 {
			v.Rows = srv.rows(found.Rows)
			v.Near = srv.rows(found.Near)
			v.Bulk = found.Bulk
			v.Summary = found.Summary()
			v.Counts = found.Counts()
		}
	})
	srv.stream(w, r, http.StatusOK, "find", v)
	return nil
}
