package webui

import (
	"net/http"
	"net/url"

	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

func (srv *server) overview(w http.ResponseWriter, r *http.Request) error {
	return srv.showOverview(w, r, pauseForm{Notice: srv.resumeNotice(r)})
}

// showOverview shows pauses and warnings, followed by the holds and pending requests in groups. f is
// the input to redisplay after an error.
func (srv *server) showOverview(w http.ResponseWriter, r *http.Request, f pauseForm) error {
	ctx := r.Context()
	o, err := backlog.ReadOverview(ctx, srv.log)
	if err != nil {
		return err
	}
	warnings, err := o.Warnings(ctx, srv.log, "", srv.HidePayloads)
	if err != nil {
		return err
	}

	pauses := o.Pauses("")

	// If there are only a few holds, list each of them below its group.
	const few = 50
	var all backlog.Query
	var entries []store.Entry
	if n := o.Jobs(all); n > 0 && n <= few {
		entries, err = all.Entries(ctx, srv.log, few)
		if err != nil {
			return err
		}
	}

	var rows [][]row
	for _, job := range jobs.ReadEntries(ctx, srv.log, entries, nil) {
		held := all.Rows([]jobs.Listed{job})
		rows = append(rows, srv.rows(held[:min(len(held), few)]))
	}

	manual := backlog.Query{Auto: new(false)}
	auto := backlog.Query{Auto: new(true)}
	pending := backlog.Query{State: jobs.Pending}

	title := "Nothing needs a decision"
	if n := o.Jobs(manual); n > 0 {
		title = display.Count(n, "job needs", "jobs need") + " a decision"
	} else if len(pauses) > 0 {
		title = "Sending is paused"
	} else if len(warnings) > 0 {
		title = "Jobs are stuck"
	}

	srv.show(w, r, f.httpStatus(), "overview", overviewView{
		frame:     srv.frame(r, "overview", title),
		Warnings:  warnings,
		Pauses:    pauses,
		Form:      f,
		Manual:    groupViews(o.Groups(manual), entries, rows),
		Auto:      groupViews(o.Groups(auto), entries, rows),
		Pending:   groupViews(o.Groups(pending), nil, nil),
		Resolving: o.Jobs(auto),
		Accepted:  o.Jobs(pending),
		Active:    o.Jobs(backlog.Query{State: jobs.InProgress}),
		Waiting:   o.Jobs(backlog.Query{State: jobs.Waiting}),
		Unheld:    o.Unheld(""),
	})
	return nil
}

type overviewView struct {
	frame
	Manual, Auto, Pending       []groupView
	Resolving, Accepted, Active int // jobs in Auto, in Pending, and in progress
	Waiting                     int // jobs whose code has not finished
	Warnings                    []string
	Unheld                      string
	Pauses                      []backlog.Pause
	Form                        pauseForm
}

// PauseEffect is the text of the form that pauses a target.
func (overviewView) PauseEffect() string { return explain.PauseEffect }

type groupView struct {
	*backlog.Group
	Link     string
	Messages string // the export that says which wrapped calls need their messages; empty for other groups
	Rows     []row
}

// groupViews sorts rows into their groups. rows[i] must be the rows of entries[i].
func groupViews(groups []*backlog.Group, entries []store.Entry, rows [][]row) (views []groupView) {
	for _, g := range groups {
		q := g.Narrow(backlog.Query{})
		v := groupView{Group: g, Link: "list?" + valuesOf(q).Encode()}
		if g.Reason == receipt.ReasonAwaitingCall { // A search also has the calls that are already confirmed.
			v.Messages = "find?" + url.Values{"target": {q.Target}, "as": {"csv"}}.Encode()
		}
		for i, e := range entries {
			if g.Has(e) {
				v.Rows = append(v.Rows, rows[i]...)
			}
		}
		views = append(views, v)
	}
	return views
}
