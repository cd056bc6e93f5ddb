package console

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

// pageRows is how many holds a page lists.
const pageRows = 100

// listPage shows the holds of a query, with the form to decide about them.
type listPage struct {
	frame
	Query                 url.Values // the current filter
	Service, Reason, Next string
	Count                 int
	Rows                  []row
	More                  string // link to the next page
	Until                 int64  // time of the read, by the log's clock; later holds were not shown
	Choices               []explain.Choice
	Form                  form
	Targets               []string
	Reasons               []string
	CanCheck, Amount      bool
	After                 string // where this page starts
	Total                 int    // holds in the whole log
	HidePayloads          bool

	Compare iter.Seq[progress] // sorts by amount, and then sets Rows or Error
	Error   string
}

func (p *page) list(w http.ResponseWriter, r *http.Request, status int, f form) {
	// Each of these reads may scan the whole index, so run them while the groups are
	// read.
	var count func() (int, error)
	var entries func() ([]store.Entry, error)
	if q, err := queryOf(r); err == nil {
		if q.Job != "" || !q.Before.IsZero() { // the groups are not filtered by these
			count = async(func() (int, error) { return q.Count(r.Context(), p.log) })
		}
		if q.Auto == nil || q.Reason != "" { // otherwise the list depends on the groups
			entries = async(func() ([]store.Entry, error) { return q.Entries(r.Context(), p.log, pageRows+1) })
		}
	}
	q, o, ok := p.look(w, r)
	if !ok {
		return
	}
	v := &listPage{frame: p.frame(r, "overview", ""), Query: valuesOf(q), Form: f, After: r.FormValue("after"), HidePayloads: p.HidePayloads}
	v.Amount = r.FormValue("order") == "amount" && !p.HidePayloads
	for _, name := range []string{"older", "order"} {
		if value := r.FormValue(name); value != "" {
			v.Query.Set(name, value)
		}
	}
	v.count(q, o)
	if entries == nil {
		entries = func() ([]store.Entry, error) { return q.Page(r.Context(), p.log, o, pageRows+1) }
	}
	timelines, err := v.read(r.Context(), p.log, entries)
	if err == nil && count != nil {
		v.Count, err = count()
	}
	if err != nil {
		p.failed(w, r, err)
		return
	}
	v.Title = explain.Count(v.Count, "request", "requests") + " on hold"
	switch {
	case v.Count == 0:
		v.Title, v.Reason = "No request matches", ""
	case v.Service != "":
		v.Title = v.Service + ": " + v.Title
	}
	if !v.Amount {
		v.fill(timelines, p.rows(timelines))
		p.show(w, r, status, "list", v)
		return
	}
	p.listLargest(w, r, v, q)
}

// listLargest shows the list ordered by amount.
func (p *page) listLargest(w http.ResponseWriter, r *http.Request, v *listPage, q explain.Query) {
	v.Compare = p.reporting(w, r, func(report func(progress)) {
		timelines, err := q.Largest(r.Context(), p.log, pageRows, func(n int) { report(progress{N: n}) })
		if err != nil {
			v.Error = "The amounts cannot be read: " + explain.Line(err.Error(), 300)
			return
		}
		v.More = ""
		v.fill(timelines, p.rows(timelines))
	})
	p.stream(w, r, "list", v)
}

// async starts fn, and returns a function that waits for its result.
func async[T any](fn func() (T, error)) func() (T, error) {
	result := sync.OnceValues(fn)
	go func() { _, _ = result() }()
	return result
}

// read returns the jobs of this page, ordered by age.
func (v *listPage) read(ctx context.Context, log store.Store, list func() ([]store.Entry, error)) (timelines []*explain.Timeline, err error) {
	entries, err := list()
	if len(entries) > pageRows {
		entries = entries[:pageRows]
		last, next := entries[pageRows-1], maps.Clone(v.Query)
		next.Set("after", strconv.FormatInt(last.Since.UnixMilli(), 10)+"/"+last.Job)
		v.More = "list?" + next.Encode()
	}
	timelines = explain.ReadAll(ctx, log, explain.JobsOf(entries)...)
	for _, s := range timelines {
		v.Until = max(v.Until, s.Now.UnixMilli())
	}
	return timelines, err
}

// count adds up the groups that match the query. If only one matches, the page also
// explains its reason.
func (v *listPage) count(q explain.Query, o *explain.Overview) {
	v.Targets, v.Total = o.Targets, o.Needing+o.Resolving
	if q.Reason != "" {
		v.Reasons = []string{q.Reason}
	}
	for _, g := range slices.Concat(o.Need, o.Auto) {
		v.Reasons = append(v.Reasons, string(g.Reason))
	}
	slices.Sort(v.Reasons)
	v.Reasons = slices.Compact(v.Reasons)
	groups := q.Groups(o)
	for _, g := range groups {
		if v.Count += g.Jobs; len(groups) == 1 {
			v.Service, v.Reason, v.Next = g.Service(), g.Title(), g.Next()
		}
	}
}

// fill sets the rows and the decisions that the form offers. It names every risk of a retry
// that it sees. It never calls a retry safe, because it sees only one page.
func (v *listPage) fill(timelines []*explain.Timeline, rows []row) {
	risks, offered := v.Form.Risks, 0
	for i, s := range timelines {
		rows[i].Selected = slices.Contains(v.Form.Holds, rows[i].Hold)
		if c := s.Case(); c != nil {
			v.CanCheck = v.CanCheck || c.Check != ""
			risks, offered = append(risks, c.Risk), max(offered, len(c.Choices))
		}
	}
	slices.Sort(risks)
	risk := strings.TrimSpace(strings.Join(slices.Compact(risks), " "))
	v.Rows, v.Choices = rows, explain.Choices(cmp.Or(v.Service, "the service"), "", risk)[:offered]
}

// Ages returns the ages that the filter offers.
func (v *listPage) Ages() [][2]string {
	return including(v.Query.Get("older"), [][2]string{{"1h", "An hour"}, {"24h", "A day"}, {"168h", "A week"}})
}

// including adds a value from the URL to a menu, so that the form shows the current
// filter.
func including(value string, menu [][2]string) [][2]string {
	if value == "" || slices.ContainsFunc(menu, func(item [2]string) bool { return item[0] == value }) {
		return menu
	}
	return append(menu, [2]string{value, value})
}

// Export returns the link that downloads the whole list in a format.
func (v *listPage) Export(format string) string {
	q := maps.Clone(v.Query)
	q.Set("as", format)
	return "export?" + q.Encode()
}
