package search

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/match"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Found is the result of a search.
type Found struct {
	Rows     []table.Row // holds first, then the best matches, then the latest; see [Found.trim]
	Near     []table.Row // the best near misses, which aren't among the Matches
	Bulk     []Bulk      // bulk decisions, of which Rows lists only a few requests each
	Matches  int         // including those beyond the limit
	Searched int         // number of jobs
	Complete bool

	search Search
	limit  int
	hits   []hit
	near   nearMisses
	words  int                  // how many of the matches have only scattered words
	counts map[string]int       // by state or, for decisions, by what they did
	alike  map[string][]decided // by [kindOf]; see [Found.fold]

	hasErased bool // the search has met a job whose data is erased
}

// maxSearchTime limits [Search.Run], because a log can contain millions of jobs.
const maxSearchTime = time.Minute

// Run returns up to limit results. While it runs, it calls progress with the number of jobs
// searched so far, and with any of the first few results that it hasn't reported yet. If it fails,
// it returns what it has found along with the error.
func (s Search) Run(ctx context.Context, log store.WorkerStore, limit int, progress func(searched int, first []table.Row)) (*Found, error) {
	const maxEarly = 20
	f := &Found{search: s, limit: limit, counts: map[string]int{}, alike: map[string][]decided{}}
	begun := time.Now()

	var early []table.Row
	next := func() error {
		f.Searched++
		if f.Searched%jobs.ProgressEvery == 0 {
			progress(f.Searched, early)
			early = nil
		}
		if time.Since(begun) > maxSearchTime {
			return jobs.ErrEnough
		}
		return nil
	}

	var err error
	if index := storeadmin.Of(log).ScanResolved; index != nil && !s.Decided.IsZero() && s == (Search{Hide: s.Hide, Decided: s.Decided, Until: s.Until, Bulk: s.Bulk}) {
		err = index(ctx, s.Decided, func(r store.Record) error { // The index alone has the answer.
			if d := jobs.DecisionOf(&r); d != nil && s.isInPeriod(r.CommitMS) && s.hasKindOf(d) {
				f.add(hit{job: r.JobID, action: d.Action, decision: d.ID, Grade: match.Exact, ms: r.CommitMS}, d)
			}
			return next()
		})
	} else {
		err = s.scan(ctx, log, &f.near, func(h store.History, t *jobs.Timeline, hits []hit) error {
			f.hasErased = f.hasErased || slices.ContainsFunc(h.Records, func(r store.Record) bool { return r.Type == history.Erased })
			for _, h := range hits {
				if f.Matches < maxEarly {
					early = append(early, h.row(t))
				}
				f.add(h, t.DecisionByID(h.decision))
			}
			return next()
		})
	}

	f.Complete = err == nil
	if errors.Is(err, jobs.ErrEnough) {
		err = nil
	}
	f.finish(ctx, log)
	return f, err
}

// add records a hit. d is its decision, or nil.
func (f *Found) add(h hit, d *jobs.Decision) {
	f.Matches++
	if h.Grade == match.Words {
		f.words++
	}
	if d != nil {
		f.counts[jobs.Verbs[d.Verdict]]++
	} else {
		f.counts[string(h.state)]++
	}

	// A search for a text, or for one bulk decision, lists every request.
	if d != nil && d.Why != "" && f.search.Text == "" && f.search.Bulk == "" {
		kind := kindOf(d)
		f.alike[kind] = append(f.alike[kind], decided{h, d})
		return
	}

	f.hits = append(f.hits, h)
	if len(f.hits) > 4*f.limit {
		f.trim()
	}
}

// trim sorts the hits, and drops those beyond the limit. A match of digits is often a stranger's, so
// it comes last even if it is a hold.
func (f *Found) trim() {
	urgency := func(h hit) (n int) {
		if h.state == jobs.OnHold && h.decision == "" {
			n++
		}
		if h.Grade > match.Digits {
			n += 2
		}
		return n
	}
	slices.SortStableFunc(f.hits, func(a, b hit) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(b.Grade, a.Grade), cmp.Compare(b.ms, a.ms), cmp.Compare(a.job, b.job))
	})
	f.hits = f.hits[:min(len(f.hits), f.limit)]
}

// finish reads the jobs of the hits that remain.
func (f *Found) finish(ctx context.Context, log store.WorkerStore) {
	f.fold()
	f.trim()
	byID := map[string]*jobs.Timeline{}
	for _, h := range slices.Concat(f.hits, f.near.hits) {
		byID[h.job] = nil
	}
	for _, t := range jobs.ReadAll(ctx, log, slices.Collect(maps.Keys(byID))...) {
		byID[t.ID] = t
	}

	for _, h := range f.hits {
		f.Rows = append(f.Rows, h.row(byID[h.job]))
	}
	for _, h := range f.near.hits {
		f.Near = append(f.Near, h.row(byID[h.job]))
	}
}

// Counts returns the number of results in each state, such as "12 done, 1 on hold". Decisions are
// counted by what they did.
func (f *Found) Counts() string {
	var parts []string
	for _, name := range slices.SortedFunc(maps.Keys(f.counts), func(a, b string) int { return cmp.Or(f.counts[b]-f.counts[a], cmp.Compare(a, b)) }) {
		parts = append(parts, display.Number(f.counts[name])+" "+strings.ToLower(name))
	}
	return strings.Join(parts, ", ")
}

// Summary says how many results there are, and how much of the log was searched.
func (f *Found) Summary() string {
	s := f.search
	text := display.Requests(f.Matches)
	if s.findsJobs() {
		text = display.Jobs(f.Matches)
	}
	if !s.Decided.IsZero() {
		text = display.Count(f.Matches, "decision", "decisions")
	}
	text += " found"
	if f.words > 0 {
		text += ", " + display.Number(f.words) + " of them only by separate words"
	}
	if len(f.Rows) < f.Matches {
		text += ", " + display.Number(len(f.Rows)) + " shown"
	}

	if f.Matches == 0 && len(f.Near) > 0 {
		text += ", but " + display.Count(len(f.Near), "near miss follows", "near misses follow")
	}
	if !s.Decided.IsZero() {
		text = s.describePeriod() + ": " + text
	}

	text += "." + f.coverage()
	if f.hasErased && s.Text != "" {
		text += " Some jobs are erased, and can be found only by ID or reference."
	}
	return text
}

// coverage returns the sentence about how much was searched, after a space, or an empty string.
func (f *Found) coverage() string {
	switch s := f.search; {
	case !f.Complete:
		return " The search stopped after " + display.Count(f.Searched, "job", "jobs") + ", so there may be more."
	case s.Bulk != "":
		return " They were made together."
	case s.OpenOnly:
		return " The search covered only open jobs."
	case s.Hide && s.Text != "":
		return " The search covered all jobs, but no bodies."
	case !s.Decided.IsZero():
		return ""
	}
	return " The search covered the whole log."
}

// describePeriod names the period of a search for decisions.
func (s Search) describePeriod() string {
	text := "Since " + display.Clock(s.Decided, time.Now())
	if !s.Until.IsZero() {
		text += ", and before " + display.Clock(s.Until.Add(time.Nanosecond), time.Now())
	}
	return text
}
