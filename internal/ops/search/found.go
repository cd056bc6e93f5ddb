package search

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/match"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Found is the result of a search.
type Found struct {
	Rows     []table.Row  // holds first, then the best matches, then the latest; see [Found.trim]
	Near     []table.Row  // the best near misses, which aren't among the Matches
	Bulk     []*jobs.Bulk // bulk decisions, of which Rows lists only a few requests each
	Matches  int          // including those beyond the limit
	Searched int          // number of jobs
	Complete bool

	search Search
	limit  int
	hits   []hit
	near   nearMisses
	words  int            // how many of the matches have only scattered words
	counts map[string]int // by state or, for decisions, by what they did
	bulk   map[bulkKey]*jobs.Bulk
}

// bulkKey is what the decisions of a [jobs.Bulk] have in common.
type bulkKey struct{ verdict, by, why string }

// maxSearchTime limits [Search.Run], because a log can contain millions of jobs.
const maxSearchTime = time.Minute

// Run returns up to limit results. While it runs, it calls progress with the number of jobs
// searched so far, and with any of the first few results that it hasn't reported yet. If it fails,
// it returns what it has found along with the error.
func (s Search) Run(ctx context.Context, log store.WorkerStore, limit int, progress func(searched int, first []table.Row)) (*Found, error) {
	const maxEarly = 20
	f := &Found{search: s, limit: limit, counts: map[string]int{}, bulk: map[bulkKey]*jobs.Bulk{}}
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
	if index := storeadmin.Of(log).ScanResolved; index != nil && !s.Decided.IsZero() && s == (Search{Hide: s.Hide, Decided: s.Decided, Until: s.Until}) {
		err = index(ctx, s.Decided, func(r store.Record) error { // The index alone has the answer.
			if d := jobs.DecisionOf(&r); d != nil && s.isInPeriod(r.CommitMS) {
				f.add(hit{job: r.JobID, action: d.Action, decision: d.ID, Finding: match.Finding{Grade: match.Exact}, ms: r.CommitMS}, d)
			}
			return next()
		})
	} else {
		err = s.scan(ctx, log, &f.near, func(t *jobs.Timeline, hits []hit) error {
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

	if !f.fold(d) {
		f.hits = append(f.hits, h)
	}
	if len(f.hits) > 4*f.limit {
		f.trim()
	}
}

// fold counts d toward its [jobs.Bulk], and reports whether it should be left out of the list, so that
// one bulk decision doesn't crowd out all the others. A search for a text lists every request.
func (f *Found) fold(d *jobs.Decision) bool {
	const shown = 3
	if d == nil || f.search.Text != "" || d.Why == "" {
		return false
	}

	key := bulkKey{d.Verdict, d.By, d.Why}
	b := f.bulk[key]
	if b == nil {
		b = &jobs.Bulk{Decision: d}
		f.bulk[key] = b
	}
	b.N++
	if b.N == shown+1 {
		f.Bulk = append(f.Bulk, b)
	}
	if d.At.After(b.At) {
		b.Decision = d
	}
	return b.N > shown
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
	slices.SortFunc(f.Bulk, func(a, b *jobs.Bulk) int { return b.At.Compare(a.At) })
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

	if !s.Decided.IsZero() {
		text = s.describePeriod() + ": " + text
	}

	switch {
	case !f.Complete:
		return text + ". The search stopped after " + display.Count(f.Searched, "job", "jobs") + ", so there may be more."
	case s.OpenOnly:
		return text + ". The search covered only open jobs."
	case s.Hide && s.Text != "":
		return text + ". The search covered all jobs, but no bodies."
	case !s.Decided.IsZero():
		return text + "."
	}
	return text + ". The search covered the whole log."
}

// describePeriod names the period of a search for decisions.
func (s Search) describePeriod() string {
	text := "Since " + display.Clock(s.Decided, time.Now())
	if !s.Until.IsZero() {
		text += ", and before " + display.Clock(s.Until.Add(time.Nanosecond), time.Now())
	}
	return text
}
