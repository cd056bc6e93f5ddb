package webui

import (
	"html/template"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/table"
)

// This file has what the templates in the html directory share.

// views returns the template of each page, by name.
var views = sync.OnceValue(func() map[string]*template.Template {
	shared := template.Must(template.New("frame.html").Funcs(templateFuncs).ParseFS(files, "html/frame.html", "html/parts.html"))
	all := map[string]*template.Template{}
	for _, name := range []string{"overview", "list", "job", "find", "work", "problem"} {
		all[name] = template.Must(template.Must(shared.Clone()).ParseFS(files, "html/"+name+".html"))
	}
	return all
})

var templateFuncs = template.FuncMap{
	"jobs":     display.Jobs,
	"number":   display.Number,
	"age":      func(t time.Time) string { return display.Age(time.Since(t)) },
	"class":    func(s jobs.State) string { return strings.ReplaceAll(strings.ToLower(string(s)), " ", "-") },
	"plain":    display.Plain,
	"menu":     menu,
	"failures": history.FailureWords,
	"states":   jobs.States,
}

type option struct {
	Value, Label string
	Selected     bool
}

// menu returns the options of a select element, given alternating values and labels. If the current
// value isn't among them, it is added, so that the form always shows the filter from the URL.
func menu(current string, valuesAndLabels ...string) (options []option) {
	for pair := range slices.Chunk(valuesAndLabels, 2) {
		options = append(options, option{pair[0], pair[1], pair[0] == current})
	}
	if !slices.ContainsFunc(options, func(o option) bool { return o.Selected }) {
		options = append(options, option{current, current, true})
	}
	return options
}

// frame holds the data that all pages share.
type frame struct {
	Name, Version, At, Title, User string

	Notice string // says that something was done
	Alert  string // says that something wasn't

	Now time.Time
}

type problemView struct {
	frame
	Text string
}

// row is one request in a list.
type row struct {
	table.Summary
	Link     string
	Mark     string // set in a list with a form, if a decision is possible
	Selected bool
}

func jobLink(job string) string { return "job?" + url.Values{"id": {job}}.Encode() }

// progress is one update from a slow operation.
type progress struct {
	N    int   // jobs so far
	Rows []row // results since the last report
}

func (srv *server) rows(all []table.Row) (rows []row) {
	for _, r := range all {
		rows = append(rows, row{Summary: r.Summary(srv.HidePayloads), Link: rowLink(r)})
	}
	return rows
}

// rowLink returns the link to a row's job. It names the action only if the job's page would
// otherwise offer another hold.
func rowLink(r table.Row) string {
	if a := r.Action; a != nil && a.State() == jobs.OnHold && !a.IsForemost() {
		return jobLink(a.ID)
	}
	return jobLink(r.Timeline.ID)
}
