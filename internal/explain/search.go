package explain

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// progressEvery is how many jobs are read between two reports of progress.
const progressEvery = 2000

// Search looks for jobs in the whole log. The zero Search matches all open jobs.
type Search struct {
	Text    string    // in a job ID, an action ID, a request, a response or a decision, in any case
	Hide    bool      // whether to ignore requests and responses
	Ended   bool      // whether to include jobs that have ended
	Decided time.Time // if set, the results are the decisions of operators since then

	// The remaining fields apply only to [Search.Run].
	Limit    int                                   // maximum number of results
	Time     time.Duration                         // maximum duration; the result may be incomplete
	Progress func(searched int, first []*Timeline) // if not nil, gets each of the first few results once
}

// Found is the result of a search.
type Found struct {
	Jobs     []*Timeline // holds first, then the latest
	Bulk     []*Bulk     // decisions of which Jobs has only a few
	Matches  int         // including those beyond the limit
	Searched int         // number of jobs
	Whole    bool        // whether the search is complete
}

// Bulk is the same decision about many requests.
type Bulk struct {
	*Decision
	N int
}

// hit is a result whose history is not interpreted yet.
type hit struct {
	history  store.History // only Job is set if the history has not been read
	action   string        // empty for the whole job
	decision *Decision
	ms       int64 // time of the decision, or of the last request
	held     bool
}

func (h *hit) focus(s *Timeline) *Timeline {
	if s.decided = h.decision; h.decision != nil || s.Open() == nil {
		s.about = s.Facts.Action(h.action)
	}
	return s
}

// Each calls fn for every result, without keeping them in memory.
func (s Search) Each(ctx context.Context, log store.Store, fn func(*Timeline) error) error {
	return s.scan(ctx, log, func(h store.History) error {
		for _, one := range s.hits(h) {
			if err := fn(one.focus(NewTimeline(h))); err != nil {
				return err
			}
		}
		return nil
	})
}

// Run returns the latest results. Even after an error, it returns what it has found.
func (s Search) Run(ctx context.Context, log store.Store) (*Found, error) {
	c := &collector{search: &s, begun: time.Now(), bulk: map[[3]string]*Bulk{}}
	var err error
	if b, ok := s.index(log); ok && s.Text == "" {
		err = s.scanDecisions(ctx, b, func(job string, d *Decision) error {
			return c.add(hit{store.History{Job: job}, d.action, d, d.At.UnixMilli(), false})
		})
	} else {
		err = s.scan(ctx, log, func(h store.History) error { return c.add(s.hits(h)...) })
	}
	if c.Whole = err == nil; errors.Is(err, errEnough) {
		err = nil
	}
	c.trim()
	var jobs []string
	for _, h := range c.hits {
		jobs = append(jobs, h.history.Job)
	}
	for i, timeline := range ReadAll(ctx, log, jobs...) {
		c.Jobs = append(c.Jobs, c.hits[i].focus(timeline))
	}
	slices.SortFunc(c.Bulk, func(a, b *Bulk) int { return b.At.Compare(a.At) })
	return &c.Found, err
}

// index returns the log's index of decisions, if it has one and the search can use it.
func (s *Search) index(log store.Store) (store.Browser, bool) {
	b, ok := log.(store.Browser)
	return b, ok && s.Ended && !s.Decided.IsZero()
}

func (s *Search) scanDecisions(ctx context.Context, b store.Browser, fn func(job string, d *Decision) error) error {
	return b.ScanResolved(ctx, s.Decided, func(r store.Record) error {
		if isSealed(&r) {
			return ErrSealed
		}
		if d := decisionOf(&r); d != nil {
			return fn(r.JobID, d)
		}
		return nil
	})
}

// scan calls fn for each job that may match.
func (s *Search) scan(ctx context.Context, log store.Store, fn func(store.History) error) error {
	s.Text = strings.ToLower(strings.TrimSpace(s.Text))
	b, ok := s.index(log)
	if !ok {
		return log.Scan(ctx, s.Ended, func(h store.History) error {
			if len(h.Records) > 0 && isSealed(&h.Records[0]) {
				return ErrSealed
			}
			return fn(h)
		})
	}
	var jobs []string
	unread := s.scanDecisions(ctx, b, func(job string, _ *Decision) error {
		jobs = append(jobs, strings.Clone(job)) // it may share memory with its event
		return nil
	})
	slices.Sort(jobs)
	for some := range slices.Chunk(slices.Compact(jobs), batch) {
		for _, v := range viewAll(ctx, log, some) {
			if v.err != nil {
				unread = v.err
			} else if err := fn(v.History); err != nil {
				return err
			}
		}
	}
	return unread
}

// hits returns the results in one job.
func (s *Search) hits(h store.History) (all []hit) {
	whole, actions := s.match(&h)
	switch {
	case len(h.Records) == 0 || !whole && len(actions) == 0:
		return nil
	case s.Decided.IsZero():
		one := hit{history: h, action: cmp.Or(actions...)}
		for i := range h.Records {
			switch r := &h.Records[i]; {
			case r.Type == store.ActionRequested:
				one.ms = r.EmittedAtMS
			case r.ActionID != "":
				one.held = r.Type == store.HoldUnknown
			}
		}
		return []hit{one}
	}
	for i := range h.Records {
		if d := decisionOf(&h.Records[i]); d != nil && !d.At.Before(s.Decided) && (whole || slices.Contains(actions, d.action)) {
			all = append(all, hit{h, d.action, d, d.At.UnixMilli(), false})
		}
	}
	return all
}

// collector keeps the latest results of a search.
type collector struct {
	Found
	search *Search
	begun  time.Time
	hits   []hit
	first  []*Timeline // not reported yet
	bulk   map[[3]string]*Bulk
}

// add takes the results in one job.
func (c *collector) add(hits ...hit) error {
	const first = 20
	if c.Searched%64 == 0 && time.Since(c.begun) > c.search.Time {
		return errEnough
	}
	for _, h := range hits {
		if c.Matches++; c.Matches <= first && h.history.Events > 0 {
			c.first = append(c.first, h.focus(NewTimeline(h.history)))
		}
		if h.history.Records = nil; !c.fold(h.decision) {
			c.hits = append(c.hits, h)
		}
	}
	if len(c.hits)/4 > c.search.Limit {
		c.trim()
	}
	if c.Searched++; c.Searched%progressEvery == 0 && c.search.Progress != nil {
		c.search.Progress(c.Searched, c.first)
		c.first = nil
	}
	return nil
}

// fold reports whether d should be counted instead of listed, so that a bulk
// decision doesn't crowd out all others. A search for the decision's text still
// lists its requests.
func (c *collector) fold(d *Decision) bool {
	const shown = 3
	if d == nil || c.search.Text != "" {
		return false
	}
	key := [3]string{d.By, d.Decision, d.Reason}
	b := c.bulk[key]
	if b == nil {
		b = &Bulk{Decision: d}
		c.bulk[key] = b
	}
	if b.N++; b.N == shown+1 {
		c.Bulk = append(c.Bulk, b)
	}
	if d.At.After(b.At) {
		b.Decision = d
	}
	return b.N > shown
}

func (c *collector) trim() {
	slices.SortFunc(c.hits, func(a, b hit) int {
		switch {
		case a.held == b.held:
			return cmp.Or(cmp.Compare(b.ms, a.ms), cmp.Compare(a.history.Job, b.history.Job))
		case a.held:
			return -1
		}
		return 1
	})
	c.hits = c.hits[:min(len(c.hits), c.search.Limit)]
}

// Summary says what a search has found, and how far it got.
func (s Search) Summary(f *Found) string {
	text := Count(f.Matches, "job", "jobs") + " found"
	if !s.Decided.IsZero() {
		text = Count(f.Matches, "decision", "decisions") + " found"
	}
	if len(f.Jobs) < f.Matches {
		text += ", " + Number(len(f.Jobs)) + " shown"
	}
	switch {
	case !f.Whole && s.Ended && s.Decided.IsZero():
		return text + ". The search stopped after " + Count(f.Searched, "job", "jobs") + ", so there may be more. Searching only open jobs is faster."
	case !f.Whole:
		return text + ". The search stopped after " + Count(f.Searched, "job", "jobs") + ", so there may be more."
	case !s.Ended:
		return text + ". The search covered only open jobs."
	case s.Hide && s.Text != "":
		return text + ". The search covered all jobs, but no bodies."
	case !s.Decided.IsZero():
		return "Since " + Clock(s.Decided, time.Now()) + ": " + text + "."
	}
	return text + ". The search covered the whole log."
}
