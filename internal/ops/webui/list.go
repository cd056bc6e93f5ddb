package webui

import (
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/ops/table"
)

// list shows the requests that match a filter, along with the form for deciding in bulk. f is the
// input to redisplay after an error.
func (srv *server) list(w http.ResponseWriter, r *http.Request, f form) error {
	ctx := r.Context()
	q, o, err := srv.query(r, listParameters)
	if typo, status := typoIn(err); typo != "" && r.Method == http.MethodGet {
		srv.show(w, r, status, "list", srv.mistypedList(r, typo))
		return nil
	}
	if err != nil {
		return err
	}

	v := newListView(srv.frame(r, "overview", ""), r, q, o, f)
	v.HidePayloads = srv.HidePayloads
	if !jobs.HasSchedule(srv.log) {
		v.NoCheck = explain.CheckElsewhere
	}
	byAmount := r.FormValue("order") == "amount" && !srv.HidePayloads
	read := func(progress func(int)) error {
		listing, err := q.List(ctx, srv.log, o, pageRows, byAmount, progress)
		if err != nil {
			return err
		}
		v.fill(listing, srv.rows(listing.Rows))
		srv.preview(ctx, v)

		// An empty list looks like the end of a batch, although a part of it may be in another state.
		if v.Count == 0 || f.repeatsCancel {
			v.Remains = srv.remainders(ctx, q, o)
		}
		return nil
	}

	if !q.ReadsAll(byAmount) {
		if err := read(func(int) {}); err != nil {
			return err
		}
		srv.show(w, r, f.httpStatus(), "list", v)
		return nil
	}

	v.Title = "Reading the requests"
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		defer srv.acquire(ctx)()
		if err := read(func(n int) { report(progress{N: n}) }); err != nil {
			v.Error = "The requests cannot be read: " + display.Line(err.Error(), 300)
		}
	})
	srv.stream(w, r, f.httpStatus(), "list", v)
	return nil
}

// mistypedList returns the page that shows a filter again as it was typed, with its mistake.
func (srv *server) mistypedList(r *http.Request, typo string) *listView {
	return &listView{frame: srv.frame(r, "overview", "Check the filter"), Query: r.URL.Query(), HidePayloads: srv.HidePayloads, Typo: typo}
}

type listView struct {
	frame
	Query         url.Values // the current filter
	After         string     // the cursor at which this page starts
	Indexed, Held int        // jobs of the groups, and held jobs in the whole log
	Unheld        string     // counts the other open jobs in the whole log
	Services      []string   // for the filter
	Pauses        []backlog.Pause
	Typo          string // the mistake in the filter; if set, the page has only that filter
	HidePayloads  bool
	Form          form
	batch         rulings.Batch
	groups        []*backlog.Group

	Progress iter.Seq[progress] // if set, it reads every job, and then sets Title and the fields below

	Error    string
	Count    int            // rows in the list
	Group    *backlog.Group // set if all rows belong to one
	Rows     []row
	Remains  []remainder // set if the list is empty, or answers a repeated cancellation
	More     string      // link to the next page
	Shown    int         // requests to which a decision for the whole list can apply
	Until    int64       // when the list had those, by the log's clock
	Mix      explain.Mix // of all holds if Progress is set, and otherwise of Rows
	Choices  []explain.Choice
	CanCheck bool
	NoCheck  string // why this console can't check a list; empty if it can
	InDoubt  bool   // a row on this page may have reached its service
	Question string // that Choices answer

	hasResolvingRows bool // a hold on this page may resolve automatically
	leavesRows       bool // the form doesn't apply to a contradiction on this page

	Batch     *rulings.Selection // the dry run for the whole list; nil if there is none
	Uncounted bool               // the form needs one before it can apply to the whole list
	Resolving rulings.Resolving  // among Shown
}

func newListView(fr frame, r *http.Request, q backlog.Query, o *backlog.Overview, f form) *listView {
	v := &listView{
		frame: fr, Query: valuesOf(q), After: r.FormValue("after"), Indexed: o.Jobs(q), Held: o.Jobs(backlog.Query{}), Unheld: o.Unheld(""),
		Services: o.Services(), Pauses: o.Pauses(q.Target), Form: f, batch: rulings.Batch{Query: q}, groups: o.Groups(q),
	}
	v.Notice = f.Notice
	v.Alert = f.Alert
	if order := r.FormValue("order"); order != "" {
		v.Query.Set("order", order)
	}
	return v
}

// fill sets the title, the rows and the bulk form. rows[i] must be the row for l.Rows[i].
func (v *listView) fill(l *backlog.Listing, rows []row) {
	v.Count = l.Matches
	v.Mix = l.Mix
	v.Rows = rows
	if next := l.Next.String(); next != "" {
		v.More = v.Link("list", "after", next)
	}

	// Running and queued requests are in no group of the index.
	if len(v.groups) == 1 && v.groups[0].Jobs >= v.Count && v.groups[0].Title() != "" && v.Count > 0 {
		v.Group = v.groups[0]
	}
	v.Title = v.title()
	v.offerChoices(l.Rows, rows)

	// A decision that comes back with an error still refers to the requests that the operator saw
	// when they chose it. With this page's time, it would carry over to newer ones. That goes for
	// either scope, because the typo may be that they forgot to choose all.
	v.Shown = v.Count
	if f := v.Form; f.isUnderWay() {
		v.Shown = f.shown
		v.Resolving = f.resolving
		v.Until = f.until
	}
}

func (v *listView) title() string {
	title := display.Requests(v.Count) + " " + stateInWords(v.batch.State)
	switch {
	case v.Count == 0:
		return "No request matches"
	case v.batch.State == jobs.Waiting:
		return display.Jobs(v.Count) + " waiting"
	case v.Group != nil:
		return v.Group.Name() + ": " + title
	}
	return title
}

// offerChoices sets the decisions that the bulk form offers. The form has the warnings for every row
// of this page. It never calls a retry safe, because other pages may differ.
func (v *listView) offerChoices(listed []table.Row, rows []row) {
	var sample *explain.Case
	var canRetry, canCancel bool
	risks := map[string][]explain.Risk{v.Form.Decision: v.Form.Risks}
	for i, row := range listed {
		t := row.Timeline
		a := row.Action
		v.Until = max(v.Until, t.Now.UnixMilli(), t.Job.LastMS) // The clock may have been set back.
		if v.batch.Leaves(a) {
			v.leavesRows = v.User != ""
			continue
		}

		c := explain.CaseOf(a, false)
		isCancelable := a.CanCancel()
		if !c.Allows(history.Confirm) && !isCancelable {
			continue
		}

		rows[i].Mark = a.Mark()
		rows[i].Selected = v.Form.hasSelected(a)
		canCancel = canCancel || isCancelable
		if !c.Allows(history.Confirm) {
			continue
		}

		sample = c
		v.hasResolvingRows = v.hasResolvingRows || rulings.IsResolving(a)
		v.InDoubt = v.InDoubt || c.MayHaveArrived
		v.CanCheck = v.CanCheck || c.Allows(explain.CheckNow)
		risks[history.Confirm] = append(risks[history.Confirm], c.Risks(history.Confirm)...)
		if !c.Stopped || !v.batch.KeepsStops() {
			canRetry = canRetry || c.OffersRetry()
			risks[history.Retry] = append(risks[history.Retry], c.Risks(history.Retry)...)
		}
	}
	if v.User == "" {
		return
	}

	service := "the service"
	if v.Group != nil {
		service = v.Group.Name()
	}
	v.Question = "What do you want to do?"
	if v.InDoubt {
		v.Question = "What happened?"
	}
	switch {
	case sample == nil:
	case history.IsContradiction(sample.Reason): // Then the filter names that reason.
		v.Question = explain.Question(sample.Reason, service)
		v.Choices = explain.ContradictionChoices(sample.Reason, service)
	default:
		v.Choices = explain.BulkChoices(service, v.InDoubt, canRetry)
	}
	for i, choice := range v.Choices {
		v.Choices[i].Risks = explain.SortRisks(risks[choice.Value])
	}

	if canCancel {
		v.Choices = append(v.Choices, explain.Choice{
			Value: jobs.Cancel, Label: "Cancel them", Button: "Cancel the requests",
			Effect: "They won't be sent, and their jobs continue without them. " +
				"Any that may have reached the service are stopped, and stay on hold until it is known whether they took effect.",
		})
	}
}

// Reasons returns the options of the filter's field for the reason.
func (v *listView) Reasons() []option {
	pairs := []string{"", "Any"}
	for _, reason := range explain.HoldReasons() {
		pairs = append(pairs, reason, reason)
	}
	return menu(v.Query.Get("reason"), pairs...)
}

// AppliesTo returns the number of requests to which a decision for the whole list applies.
func (v *listView) AppliesTo(verdict string) int {
	return v.Shown - v.Resolving.LeftBy(rulings.Ruling{Verdict: verdict})
}

// HasResolving reports whether the form can apply to holds that may resolve automatically.
func (v *listView) HasResolving() bool {
	return v.Resolving.Holds > 0 || v.hasResolvingRows || v.Form.spared() > 0
}

// LaterShown returns the later requests of which the form warns, for [jobs.Names.AreIn].
func (v *listView) LaterShown() string {
	if v.Batch == nil {
		return v.Form.Later.Names.Seen()
	}
	return strings.TrimSpace(v.Form.Later.Names.Seen() + " " + v.Batch.Later.Names.Seen())
}

// LeavesOut reports whether the form leaves out contradictions. Mix counts those too, so the form then
// warns of different failures only once it is submitted.
func (v *listView) LeavesOut() bool { return v.Batch != nil && v.Batch.Contradictory > 0 }

// MixIsPartial reports whether the list has rows that Mix doesn't count.
func (v *listView) MixIsPartial() bool { return v.Progress == nil && len(v.Rows) < v.Count }

// shareLink is one failure of a mix, with a link to the holds that have it.
type shareLink struct {
	explain.Share
	Link string
}

// Links returns the failures of a mix, each with a link that narrows the list to it.
func (v *listView) Links(mix explain.Mix) (links []shareLink) {
	for _, share := range mix.Shares() {
		links = append(links, shareLink{share, v.Link("list", "failure", share.Failure)})
	}
	return links
}

// Link returns a link with the list's filter and one more parameter.
func (v *listView) Link(path, name, value string) string {
	q := maps.Clone(v.Query)
	q.Set(name, value)
	return path + "?" + q.Encode()
}
