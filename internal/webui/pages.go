package webui

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// overview shows warnings, followed by the holds and pending requests in groups.
func (srv *server) overview(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	o, err := explain.ReadOverview(ctx, srv.log)
	if err != nil {
		return err
	}
	warnings, err := o.Warnings(ctx, srv.log, "")
	if err != nil {
		return err
	}

	// If there are only a few holds, list each of them below its group.
	const few = 50
	var all explain.Query
	var entries []store.Entry
	if n := o.Jobs(all); n > 0 && n <= few {
		entries, err = all.Entries(ctx, srv.log, few)
		if err != nil {
			return err
		}
	}
	rows := srv.rows(explain.ReadEntries(ctx, srv.log, entries))

	manual := explain.Query{Auto: new(false)}
	auto := explain.Query{Auto: new(true)}
	pending := explain.Query{State: store.Pending.String()}

	title := "Nothing needs a decision"
	if n := o.Jobs(manual); n > 0 {
		title = explain.Count(n, "request needs", "requests need") + " a decision"
	} else if len(warnings) > 0 {
		title = "Requests are stuck"
	}

	srv.show(w, r, http.StatusOK, "overview", overviewView{
		frame:     srv.frame(r, "overview", title),
		Warnings:  warnings,
		Manual:    groupViews(o.Groups(manual), entries, rows),
		Auto:      groupViews(o.Groups(auto), entries, rows),
		Pending:   groupViews(o.Groups(pending), nil, nil),
		Resolving: o.Jobs(auto),
		Accepted:  o.Jobs(pending),
		Active:    o.Jobs(explain.Query{State: store.Active.String()}),
		Waiting:   o.Jobs(explain.Query{State: store.Waiting.String()}),
		Unheld:    o.Unheld(""),
	})
	return nil
}

// query parses the filter of a list, and counts the open jobs.
func (srv *server) query(r *http.Request) (explain.Query, *explain.Overview, error) {
	q, err := queryOf(r)
	if err != nil {
		return q, nil, err
	}
	o, err := explain.ReadOverview(r.Context(), srv.log)
	if err == nil && r.Method == http.MethodGet { // An error page would discard the input of a form.
		err = o.CheckTarget(r.Context(), srv.log, q)
	}
	return q, o, err
}

// list shows the jobs that match a filter, along with the form for deciding in bulk. f is the input
// to redisplay after an error.
func (srv *server) list(w http.ResponseWriter, r *http.Request, f form) error {
	ctx := r.Context()
	q, o, err := srv.query(r)
	if err != nil {
		return err
	}

	count := o.Jobs(q)
	if q.Job != "" || !q.Before.IsZero() { // The overview can't filter by job ID or age.
		count, err = q.Count(ctx, srv.log)
		if err != nil {
			return err
		}
	}

	v := newListView(srv.frame(r, "overview", ""), r, q, o, count, f)
	v.HidePayloads = srv.HidePayloads
	byAmount := r.FormValue("order") == "amount" && !srv.HidePayloads
	if byAmount || q.Failure != "" {
		v.Title = "Reading the requests"
		v.Progress = srv.withProgress(w, func(report func(progress)) {
			defer srv.acquire(ctx)()
			listing, err := q.List(ctx, srv.log, pageRows, byAmount, func(n int) { report(progress{N: n}) })
			if err != nil {
				v.Error = "The requests cannot be read: " + explain.Line(err.Error(), 300)
				return
			}
			v.fill(listing, srv.rows(listing.Jobs))
		})
		srv.stream(w, r, f.httpStatus(), "list", v)
		return nil
	}

	// Ask for one extra entry to find out whether there is a next page.
	entries, err := q.Entries(ctx, srv.log, pageRows+1)
	if err != nil {
		return err
	}
	listing := &explain.Listing{Matches: count}
	if len(entries) > pageRows {
		entries = entries[:pageRows]
		listing.Next = entries[pageRows-1]
	}
	listing.Jobs = explain.ReadEntries(ctx, srv.log, entries)
	listing.Mix = explain.MixOf(listing.Jobs)

	v.fill(listing, srv.rows(listing.Jobs))
	srv.show(w, r, f.httpStatus(), "list", v)
	return nil
}

func (srv *server) rows(timelines []*explain.Timeline) (rows []row) {
	for _, t := range timelines {
		rows = append(rows, row{Row: explain.RowOf(t, srv.HidePayloads), Link: jobLink(t.ID)})
	}
	return rows
}

// job shows one job. f is the input to redisplay after an error.
func (srv *server) job(w http.ResponseWriter, r *http.Request, id string, f form) error {
	t, err := explain.Find(r.Context(), srv.log, strings.TrimSpace(id))
	if err != nil {
		return err
	}

	f.explainRefusal(t)
	v := newJobView(srv.frame(r, "", "Job "+explain.Plain(t.ID)), t, f, srv.HidePayloads)
	if r.FormValue("saved") != "" && r.Method == http.MethodGet {
		v.Notice = "Your decision was saved."
	}
	srv.show(w, r, f.httpStatus(), "job", v)
	return nil
}

// find searches the log. It shows its progress and the first results while it runs.
func (srv *server) find(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v := &findView{frame: srv.frame(r, "find", "Find"), Text: strings.TrimSpace(r.FormValue("text")), Decided: r.FormValue("decided"), Where: r.FormValue("where")}
	s := explain.Search{Text: v.Text, Hide: srv.HidePayloads, OpenOnly: v.Where == "open"}
	switch reason := receipt.Reason(v.Where); {
	case reason == receipt.ReasonExpired || reason == receipt.ReasonCanceled:
		s.Rejected = reason
		v.Decided = ""
	case v.Decided != "":
		age, err := time.ParseDuration(v.Decided)
		if err != nil || age < 0 {
			return badAddress("The parameter decided must be a duration, such as 12h.")
		}
		v.At = "decided"
		v.Title = "Decisions"
		s.Decided = time.Now().Add(-age)
	case v.Text == "":
		srv.show(w, r, http.StatusOK, "find", v)
		return nil
	case r.FormValue("as") == "":
		// If the text is a job ID, go straight to that job.
		if t, err := explain.Find(ctx, srv.log, v.Text); err == nil {
			redirect(w, jobLink(t.ID))
			return nil
		}
	}

	if r.FormValue("as") != "" {
		return srv.download(w, r, strings.ToLower(v.Title), s.Each)
	}

	v.Link = "find?" + r.URL.Query().Encode()
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		defer srv.acquire(ctx)()
		found, err := s.Run(ctx, srv.log, pageRows, func(n int, first []*explain.Timeline) { report(progress{n, srv.rows(first)}) })
		if err != nil {
			v.Error = "The search is incomplete: " + explain.Line(err.Error(), 300)
		}
		if err == nil || found.Searched > 0 {
			v.Rows = srv.rows(found.Jobs)
			v.Bulk = found.Bulk
			v.Summary = found.Summary()
		}
	})
	srv.stream(w, r, http.StatusOK, "find", v)
	return nil
}

func (srv *server) export(w http.ResponseWriter, r *http.Request) error {
	q, _, err := srv.query(r)
	if err != nil {
		return err
	}
	return srv.download(w, r, "requests", q.Each)
}

// download sends jobs as a CSV file, or as JSON if the parameter "as" is "json". It returns an
// error only if it hasn't begun the response.
func (srv *server) download(w http.ResponseWriter, r *http.Request, name string, each func(context.Context, store.WorkerStore, func(*explain.Timeline) error) error) error {
	format := "csv"
	contentType := "text/csv; charset=utf-8"
	if r.FormValue("as") == "json" {
		format = "json"
		contentType = "application/json"
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+"."+format+`"`)

	liftDeadline(w)
	defer srv.acquire(r.Context())()
	rows := 0
	err := explain.Export(w, format == "json", srv.HidePayloads, func(write func(*explain.Timeline) error) error {
		return each(r.Context(), srv.log, func(t *explain.Timeline) error {
			rows++
			if rows == 1 {
				w.WriteHeader(http.StatusOK) // Compressing middleware sets its headers here, but not in Flush.
			}
			if rows%1000 == 1 {
				flush(w)
			}
			return write(t)
		})
	})
	if err == nil {
		return nil
	}
	if rows == 0 {
		w.Header().Del("Content-Disposition")
		return err
	}

	// Breaking the connection makes the download fail, unless middleware or a proxy hides that, so
	// the file's last line is sent first. Only net/http's server is sure to recover from the panic.
	srv.Logger.WarnContext(r.Context(), "export aborted", "error", err)
	flush(w)
	if r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// acquire waits for permission to start a long read, or until ctx is canceled. The console shares
// its connections to the log with the worker, so searches and exports must not use them all.
func (srv *server) acquire(ctx context.Context) (release func()) {
	select {
	case srv.longReads <- struct{}{}:
		return func() { <-srv.longReads }
	case <-ctx.Done():
		return func() {}
	}
}
