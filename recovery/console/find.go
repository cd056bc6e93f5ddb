package console

import (
	"cmp"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
)

// findPage is the search. It shows its progress and the first results while it runs.
type findPage struct {
	frame
	Text, Decided, Where string
	Link                 string             // to this search
	Search               iter.Seq[progress] // runs the search, and then sets the fields below

	Summary, Error string
	Rows           []row
	Bulk           []*explain.Bulk
}

func (p *page) find(w http.ResponseWriter, r *http.Request) {
	v := &findPage{frame: p.frame(r, "find", "Find"), Text: strings.TrimSpace(r.FormValue("text")), Decided: r.FormValue("decided"), Where: r.FormValue("where")}
	s := explain.Search{Text: v.Text, Hide: p.HidePayloads, Ended: v.Where != "open", Limit: pageRows, Time: time.Minute}
	switch since, err := time.ParseDuration(cmp.Or(v.Decided, "0")); {
	case err != nil || since < 0:
		p.failed(w, r, badAddress("An age is written like 12h."))
		return
	case since > 0:
		v.At, v.Title, s.Decided = "decided", "Decisions", time.Now().Add(-since)
	case v.Text == "":
		p.show(w, r, http.StatusOK, "find", v)
		return
	}
	if r.FormValue("as") != "" {
		p.download(w, r, strings.ToLower(v.Title), s.Each)
		return
	}
	if job, err := explain.Find(r.Context(), p.log, v.Text); err == nil && s.Decided.IsZero() {
		follow(w, jobLink(job.Job))
		return
	}
	v.Link = "find?" + r.URL.Query().Encode()
	v.Search = p.reporting(w, r, func(report func(progress)) {
		s.Progress = func(n int, first []*explain.Timeline) { report(progress{n, p.rows(first)}) }
		found, err := s.Run(r.Context(), p.log)
		if err != nil {
			v.Error = "The search is incomplete: " + explain.Line(err.Error(), 300)
		}
		if err == nil || found.Searched > 0 {
			v.Rows, v.Bulk, v.Summary = p.rows(found.Jobs), found.Bulk, s.Summary(found)
		}
	})
	p.stream(w, r, "find", v)
}

// Spans returns the time spans that the form offers.
func (v *findPage) Spans() [][2]string {
	return including(v.Decided, [][2]string{{"12h", "Last 12 hours"}, {"72h", "Last 3 days"}, {"720h", "Last 30 days"}})
}
