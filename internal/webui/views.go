package webui

import (
	"cmp"
	"fmt"
	"html/template"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file builds the data that the templates in the html directory render.

var templateFuncs = template.FuncMap{
	"number":   explain.Number,
	"age":      func(t time.Time) string { return explain.Age(time.Since(t)) },
	"class":    func(s explain.State) string { return strings.ReplaceAll(strings.ToLower(string(s)), " ", "-") },
	"menu":     menu,
	"failures": explain.FailureWords,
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
	Name, Version, At, Title, User, Notice string

	Now time.Time
}

type problemView struct {
	frame
	Text string
}

// row is one job in a list.
type row struct {
	explain.Row
	Link     string
	Hold     string // set in a list with a form, if a decision is possible
	Selected bool
}

func jobLink(job string) string { return "job?" + url.Values{"id": {job}}.Encode() }

// progress is one update from a slow operation.
type progress struct {
	N    int   // jobs so far
	Rows []row // results since the last report
}

type workView struct {
	frame
	Of       int
	Progress iter.Seq[progress] // does the work, and then sets Tally
	Tally    *explain.Tally
}

type findView struct {
	frame
	Text, Decided, Where string
	Link                 string             // to this search
	Progress             iter.Seq[progress] // runs the search, and then sets the fields below

	Summary, Error string
	Rows           []row
	Bulk           []*explain.Bulk
}

type overviewView struct {
	frame
	Manual, Auto, Pending       []groupView
	Resolving, Accepted, Active int // jobs in Auto, in Pending, and in progress
	Waiting                     int // jobs whose code has not finished
	Warnings                    []string
	Unheld                      string
}

type groupView struct {
	*explain.Group
	Link string
	Rows []row
}

// groupViews sorts rows into their groups. rows[i] must be the row for entries[i].
func groupViews(groups []*explain.Group, entries []store.Entry, rows []row) (views []groupView) {
	for _, g := range groups {
		v := groupView{Group: g, Link: "list?" + valuesOf(g.Query("")).Encode()}
		for i, e := range entries {
			if g.Has(e) {
				v.Rows = append(v.Rows, rows[i])
			}
		}
		views = append(views, v)
	}
	return views
}

type listView struct {
	frame
	Query             url.Values // the current filter
	After             string     // the cursor at which this page starts
	Indexed, Held     int        // jobs that match apart from their failure, and holds in the whole log
	Services, Reasons []string   // for the filter
	OfHolds           bool
	HidePayloads      bool
	Form              form
	groups            []*explain.Group

	Progress iter.Seq[progress] // if set, it reads all Indexed jobs, and then sets Title and the fields below

	Error    string
	Count    int            // jobs in the list
	Group    *explain.Group // set if all jobs belong to one
	Rows     []row
	More     string      // link to the next page
	Shown    int         // holds to which a decision for the whole list applies
	Until    int64       // when the list had those holds, by the log's clock
	Mix      explain.Mix // of the Indexed jobs if Progress is set, and otherwise of Rows
	Choices  []explain.Choice
	CanCheck bool
}

func newListView(fr frame, r *http.Request, q explain.Query, o *explain.Overview, indexed int, f form) *listView {
	v := &listView{
		frame: fr, Query: valuesOf(q), After: r.FormValue("after"), Indexed: indexed, Held: o.Jobs(explain.Query{}),
		Services: o.Services(), Reasons: explain.HoldReasons(), OfHolds: q.SelectsHolds(), Form: f, groups: o.Groups(q),
	}
	v.Notice = f.Notice
	for _, name := range []string{"older", "order"} {
		if value := r.FormValue(name); value != "" {
			v.Query.Set(name, value)
		}
	}
	return v
}

// fill sets the title, the rows and the bulk form. rows[i] must be the row for l.Jobs[i].
func (v *listView) fill(l *explain.Listing, rows []row) {
	v.Count = l.Matches
	v.Mix = l.Mix
	v.Rows = rows
	if l.Next.Job != "" {
		v.More = v.Link("list", "after", strconv.FormatInt(l.Next.Since.UnixMilli(), 10)+"/"+l.Next.Job)
	}

	states := map[string]string{"pending": "pending", "active": "in progress", "waiting": "waiting"}
	v.Title = explain.Requests(v.Count) + " " + cmp.Or(states[v.Query.Get("state")], "on hold")
	if v.Count == 0 {
		v.Title = "No request matches"
	} else if len(v.groups) == 1 && v.groups[0].Jobs >= v.Count { // Running jobs are active, but in no group.
		v.Group = v.groups[0]
		v.Title = v.Group.Name() + ": " + v.Title
	}

	v.offerChoices(l.Jobs, rows)

	// A decision that comes back with an error still refers to the holds that the operator saw when
	// they chose it. With this page's time, it would carry over to newer ones. That goes for either
	// scope, because the typo may be that they forgot to choose all.
	v.Shown = v.Count
	if f := v.Form; f.Error != "" && !f.outdated && f.Decision != explain.CheckNow {
		v.Shown = f.shown
		v.Until = f.until
	}
}

// offerChoices sets the decisions that the bulk form offers. The form warns about every risk of a
// retry on this page. It never calls a retry safe, because other pages may differ.
func (v *listView) offerChoices(timelines []*explain.Timeline, rows []row) {
	risks := v.Form.Risks
	var sample *explain.Case
	canRetry := false
	for i, t := range timelines {
		v.Until = max(v.Until, t.Now.UnixMilli())
		c := explain.CaseOf(t)
		if !c.Allows(history.Confirm) {
			continue
		}

		rows[i].Hold = c.ID
		rows[i].Selected = slices.Contains(v.Form.Holds, c.ID)
		sample = c
		risks = append(risks, c.Risk)
		canRetry = canRetry || c.Allows(history.Retry)
		v.CanCheck = v.CanCheck || c.Allows(explain.CheckNow)
	}
	if sample == nil || !v.OfHolds || v.User == "" {
		return
	}

	service := "the service"
	if v.Group != nil {
		service = v.Group.Name()
	}
	slices.Sort(risks)
	v.Choices = explain.Choices(service, "", strings.TrimSpace(strings.Join(slices.Compact(risks), " ")), canRetry)

	// Contradictions have their own choices, which apply if the whole list shares that reason.
	if v.Group != nil && (v.Group.Reason == receipt.ReasonContradicted || v.Group.Reason == receipt.ReasonDuplicateEffect) {
		v.Choices = sample.Choices()
	}
}

// MixIsPartial reports whether the list has jobs that Mix doesn't count.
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

// queryOf parses a query from the URL or a form.
func queryOf(r *http.Request) (q explain.Query, err error) {
	text := func(name string) string { return strings.TrimSpace(r.FormValue(name)) }
	q = explain.Query{State: text("state"), Target: text("target"), Reason: text("reason"), Failure: text("failure"), Job: text("job")}
	if err := q.Check(); err != nil {
		return q, badAddress(err.Error())
	}

	if auto, err := strconv.ParseBool(text("auto")); err == nil {
		q.Auto = &auto
	} else if text("auto") != "" {
		return q, badAddress("The parameter auto must be true or false.")
	}

	// A rendered page turns "older" into a fixed time, "before", so that its form and links keep
	// referring to the same requests.
	if ms, err := strconv.ParseInt(text("before"), 10, 64); err == nil {
		q.Before = time.UnixMilli(ms)
	} else if age, err := time.ParseDuration(text("older")); err == nil {
		q.Before = time.Now().Add(-age)
	} else if text("older") != "" || text("before") != "" {
		return q, badAddress("The parameter older must be a duration, such as 24h.")
	}

	if since, job, ok := strings.Cut(text("after"), "/"); ok {
		ms, err := strconv.ParseInt(since, 10, 64)
		if err != nil {
			return q, badAddress("The parameter after is invalid. Check that the address is complete.")
		}
		q.After.Job = job
		q.After.Since = time.UnixMilli(ms)
	}
	return q, nil
}

// valuesOf is the inverse of queryOf, but omits the position in the list.
func valuesOf(q explain.Query) url.Values {
	v := url.Values{}
	for name, value := range map[string]string{"state": q.State, "target": q.Target, "reason": q.Reason, "failure": q.Failure, "job": q.Job} {
		if value != "" {
			v.Set(name, value)
		}
	}
	if !q.Before.IsZero() {
		v.Set("before", strconv.FormatInt(q.Before.UnixMilli(), 10))
	}
	if q.Auto != nil {
		v.Set("auto", strconv.FormatBool(*q.Auto))
	}
	return v
}

type jobView struct {
	frame
	Row     explain.Row
	ID      string
	Heading string // defaults to the job's ID
	Summary string
	Case    *explain.Case // nil unless a decision about a hold is possible
	Request *requestView
	Steps   []stepView
	Choices []explain.Choice
	Form    form
}

type stepView struct {
	explain.Step
	Request  *requestView // nil if the page shows it elsewhere
	Body     string       // of the response
	Returned string       // by the job's code; empty if payloads are hidden
}

func newJobView(fr frame, t *explain.Timeline, f form, hide bool) *jobView {
	t.HideMessages = hide
	v := &jobView{frame: fr, Row: explain.RowOf(t, hide), ID: t.ID, Summary: t.Summary(), Form: f}
	v.Notice = f.Notice

	switch c := explain.CaseOf(t); {
	case c == nil:
	case c.ID == "":
		v.Heading = c.Title
		v.Summary = c.Next + " " + strings.Join(c.Known, " ")
	default:
		v.Case = c
		v.Choices = c.Choices()
		v.Heading = c.Service + " has not done this yet"
		if c.MayHaveArrived {
			v.Heading = "Did " + c.Service + " do this?"
		}
		if c.NoReject != "" {
			v.Heading = "Did " + c.Service + " do this twice?"
		}
		if hide {
			c.Clues.Fields = nil
		}
	}
	v.Title = cmp.Or(v.Heading, v.Title)

	for _, a := range t.Cancelable() {
		_, name := ids.Split(a.ID)
		choice := explain.Choice{Value: cancelPrefix + name, Label: "Cancel it", Button: "Cancel the request", Effect: explain.CancelEffect + " The job continues."}
		if a != t.Subject() {
			choice.Label = "Cancel the later request “" + name + "”"
		}
		v.Choices = append(v.Choices, choice)
	}
	if t.CanGiveUp() {
		v.Choices = append(v.Choices, explain.Choice{Value: explain.GiveUp, Label: "Give up the job", Button: "Give up the job", Effect: explain.GiveUpEffect})
	}

	switch {
	case f.Error == "":
	case !v.stillOffers(f, t):
		v.Form = form{}
		v.Notice = f.Error + " You had typed: “" + explain.Line(f.Why, 2000) + "”"
	case v.Case != nil && !slices.Contains(f.Holds, v.Case.ID):
		v.Form.Decision = "" // It was chosen for another hold.
	}

	subject := t.Subject()
	if subject != nil {
		v.Request = newRequestView(subject, hide)
	}
	for _, step := range explain.StepsOf(t) {
		s := stepView{Step: step, Body: responseText(step.Response, hide)}
		if step.Saved != nil && step.Saved.ID != subject.ID {
			s.Request = newRequestView(step.Saved, hide)
		}
		if !hide {
			s.Returned, _ = bodyText(step.Output)
		}
		v.Steps = append(v.Steps, s)
	}
	return v
}

// stillOffers reports whether the page's form is still about the request for which f was submitted.
// If the job has moved on, the operator's input must not be filled in for its next request.
func (v *jobView) stillOffers(f form, t *explain.Timeline) bool {
	if f.withdraws() || len(f.Holds) == 0 {
		return slices.ContainsFunc(v.Choices, func(c explain.Choice) bool { return c.Value == f.Decision || f.Decision == "" })
	}
	return v.Case != nil && slices.ContainsFunc(t.Records, func(r store.Record) bool { return r.EventID == f.Holds[0] && r.ActionID == t.Subject().ID })
}

// requestView is a saved request as the page shows it.
type requestView struct {
	Head, Body, How, Digest string

	Fields []explain.Field
}

func newRequestView(a *history.Action, hide bool) *requestView {
	req := explain.RequestOf(a)
	v := &requestView{Head: explain.Route(req.Intent), Digest: a.Digest, How: "There is no body."}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		v.Head += "\n" + explain.Plain(name+": "+strings.Join(req.Header[name], ", "))
	}
	if hide {
		v.How = "The body (" + explain.Count(len(req.Payload), "byte", "bytes") + ") is hidden."
	} else if len(req.Payload) > 0 {
		v.Fields = explain.Fields(req.Intent)
		v.Body, v.How = bodyText(req.Payload)
	}
	return v
}

func responseText(r receipt.Response, hide bool) string {
	switch {
	case r.StatusCode == 0 && len(r.Body) == 0:
		return ""
	case hide:
		return fmt.Sprintf("Status %d. The body (%s) is hidden.", r.StatusCode, explain.Count(len(r.Body), "byte", "bytes"))
	}
	text, _ := bodyText(r.Body)
	return strings.TrimSpace(fmt.Sprintf("Status %d\n\n%s", r.StatusCode, text))
}

// bodyText formats a body for display, and describes the format.
func bodyText(b []byte) (text, how string) {
	const maxShown = 64 << 10
	how = "All " + explain.Count(len(b), "byte", "bytes")
	if len(b) > maxShown {
		cut := maxShown
		for cut > 0 && !utf8.RuneStart(b[cut]) {
			cut--
		}
		how = "The first " + explain.Number(cut) + " of " + explain.Count(len(b), "byte", "bytes")
		b = b[:cut]
	}

	// Escape invisible characters, but keep line breaks and tabs.
	lines := strings.Split(string(b), "\n")
	for i, line := range lines {
		cells := strings.Split(line, "\t")
		for c := range cells {
			cells[c] = explain.Plain(cells[c])
		}
		lines[i] = strings.Join(cells, "\t")
	}

	text = strings.Join(lines, "\n")
	if text != string(b) {
		return text, how + ". Invisible characters appear as \\x00 or \\u202e, and credentials in URLs as xxxxx."
	}
	return text, how + ", exactly as saved."
}
