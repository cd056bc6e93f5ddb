package explain

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Search finds actions in the whole log, including those of jobs that have ended. The zero Search
// matches all of them.
type Search struct {
	Text     string // matched against IDs, requests, responses and decisions; see [term] and [valuesOf]
	Hide     bool   // search only what is shown where payloads are hidden
	OpenOnly bool   // skip jobs that have ended

	Target, Job, Action string    // as in a [Query]
	State               State     // of the action or, if only jobs can have that state, of its job
	Since, Until        time.Time // of the request, or of the decision; Until is excluded

	// Decided, if set, finds the operators' decisions since this time, instead of actions. Since
	// must be zero then.
	Decided time.Time
}

// Filters holds the texts that an operator can type to narrow a [Search].
type Filters struct{ Text, Target, Job, Action, State, Since, Until, Decided string }

// Search returns the search for the filters. Pass it through [Search.Complete].
func (f Filters) Search(now time.Time) (s Search, err error) {
	s = Search{Text: Trim(f.Text), Target: Trim(f.Target), Job: Trim(f.Job), Action: Trim(f.Action)}
	var errs [4]error
	s.State, errs[0] = ParseState(f.State)
	s.Since, errs[1] = parseSince(f.Since, now)
	s.Until, errs[2] = parseMoment("until", f.Until, now, 24*time.Hour)
	s.Decided, errs[3] = parseMoment("decided", f.Decided, now, 0)
	if !s.Until.IsZero() && !s.Since.Before(s.Until) {
		return s, errors.New("since is later than until, so nothing would match: swap them")
	}

	if !s.Decided.IsZero() {
		s.Decided = cmp.Or(s.Since, s.Decided)
		s.Since = time.Time{}
		if !s.Until.IsZero() && !s.Decided.Before(s.Until) {
			return s, errors.New("until is before the period of the decisions, so nothing would match: give a since too")
		}
	}
	return s, errors.Join(errs[:]...)
}

// hit is one result of a search.
type hit struct {
	job      string
	action   string // empty if the result is the job itself
	decision string // the ID of its event
	finding
	state State
	ms    int64 // time of the decision, or else of the request
}

// row returns the hit as a row of its job.
func (h *hit) row(t *Timeline) *Timeline {
	row := t.For(t.Job.Action(h.action))
	row.decision = t.DecisionByID(h.decision)
	row.finding = &h.finding
	return row
}

// Each calls fn for every result, without keeping them in memory.
func (s Search) Each(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	return s.scan(ctx, log, nil, func(t *Timeline, hits []hit) error {
		for _, h := range hits {
			if err := fn(h.row(t)); err != nil {
				return err
			}
		}
		return nil
	})
}

// scan calls fn for each job that it reads. The timeline is nil if there are no hits. Near
// misses go to near instead, which may be nil.
func (s Search) scan(ctx context.Context, log store.WorkerStore, near *nearMisses, fn func(*Timeline, []hit) error) error {
	beats := ReadHeartbeats(ctx, log)
	m := newMatcher(s.Text, near)
	visit := func(h store.History) error {
		isSelected := len(h.Records) > 0 && strings.Contains(h.Job, s.Job) && actionFilter{s.Action, s.Since}.mayMatch(h.Records)
		if !isSelected || (m != nil && !m.mayMatch(&h)) {
			return fn(nil, nil)
		}

		findings := s.findingsIn(m, &h)
		if len(findings) == 0 {
			return fn(nil, nil)
		}
		t := beats.Timeline(h)
		return fn(t, near.take(s.hits(t, findings)))
	}

	if s.Decided.IsZero() || s.OpenOnly {
		return ViewEach(ctx, log, !s.OpenOnly, visit)
	}
	return eachDecided(ctx, log, s.Decided, visit)
}

// eachDecided calls fn for each job that may have had a decision since a time.
func eachDecided(ctx context.Context, log store.WorkerStore, since time.Time, fn func(store.History) error) error {
	index := storeadmin.Of(log).ScanResolved
	if index == nil {
		return ViewEach(ctx, log, true, func(h store.History) error {
			if n := len(h.Records); n == 0 || h.Records[n-1].CommitMS < since.UnixMilli() {
				return nil
			}
			return fn(h)
		})
	}

	var jobs []string
	readErr := index(ctx, since, func(r store.Record) error {
		if decisionOf(&r) != nil {
			jobs = append(jobs, strings.Clone(r.JobID)) // it may share memory with its event
		}
		return nil
	})
	slices.Sort(jobs)

	for batch := range slices.Chunk(slices.Compact(jobs), batchSize) {
		for _, t := range ReadAll(ctx, log, batch...) {
			if len(t.Records) == 0 && !errors.Is(t.Err, ErrNoJob) {
				readErr = t.Err
			} else if err := fn(store.History{Job: t.ID, Records: t.Records, Now: t.Now}); err != nil {
				return err
			}
		}
	}
	return readErr
}

// findingsIn returns how each action of a job matches, by its ID. The entry for "" applies to the
// job itself, and to all actions without one of their own. m may be nil.
func (s Search) findingsIn(m *matcher, h *store.History) map[string]finding {
	if m == nil {
		return map[string]finding{"": {match: exactMatch}}
	}

	byAction := map[string][]*store.Record{}
	for i, r := range h.Records {
		byAction[r.ActionID] = append(byAction[r.ActionID], &h.Records[i])
	}

	job := Field{"job", h.Job}
	findings := map[string]finding{}
	for action, records := range byAction {
		if action == "" {
			continue
		}
		_, name := ids.Split(action)
		if f := m.find([]Field{job, {"action", name}, {"action", action}}, valuesOf(records, s.Hide)); f.match != noMatch {
			findings[action] = f
		}
	}

	// A job's results often quote one of its requests, which doesn't make the others match.
	if !bestOf(findings).isFound() {
		if f := m.find([]Field{job}, valuesOf(byAction[""], s.Hide)); f.compare(bestOf(findings)) > 0 {
			findings[""] = f
		}
	}
	return findings
}

// bestOf returns the best of a job's findings.
func bestOf(findings map[string]finding) (best finding) {
	for _, id := range slices.Sorted(maps.Keys(findings)) {
		if findings[id].compare(best) > 0 {
			best = findings[id]
		}
	}
	return best
}

// hits returns the results in a job whose text matches.
func (s Search) hits(t *Timeline, findings map[string]finding) (hits []hit) {
	if s.Decided.IsZero() {
		for _, row := range t.Actions() {
			if h := s.hitOf(row, findings); h.match != noMatch && s.isInPeriod(h.ms) {
				hits = append(hits, h)
			}
		}
		return s.perJob(hits)
	}

	for _, d := range t.decided {
		h := s.hitOf(t.For(t.Job.Action(d.Action)), findings)
		h.decision = d.ID
		h.ms = d.At.UnixMilli()
		if h.match != noMatch && s.isInPeriod(h.ms) {
			hits = append(hits, h)
		}
	}
	return hits
}

// isInPeriod reports whether the search covers the time of a request or, if it is for decisions, of
// a decision.
func (s Search) isInPeriod(ms int64) bool {
	at := time.UnixMilli(ms)
	return !at.Before(s.Since) && !at.Before(s.Decided.Truncate(time.Millisecond)) && (s.Until.IsZero() || at.Before(s.Until))
}

// hitOf returns the hit for a row. Its match is noMatch if the search doesn't select the row,
// whatever its time.
func (s Search) hitOf(row *Timeline, findings map[string]finding) hit {
	h := hit{job: row.ID, state: row.State(), ms: row.Job.FirstMS, finding: findings[""]}
	if a := row.subject; a != nil {
		h.action = a.ID
		h.ms = a.Recorded().UnixMilli()
	}
	if f := findings[h.action]; f.compare(h.finding) >= 0 && row.subject != nil {
		h.finding = f
	} else if row.subject == nil {
		h.finding = bestOf(findings)
	}

	var target string
	if a := row.Subject(); a != nil {
		target = a.Target()
	}
	hasState := s.State == "" || s.State == h.state || (isStateOfJobs(s.State) && s.State == row.JobState())
	if !hasState || !ids.MatchesTarget(s.Target, target) || !matchesName(s.Action, h.action) {
		h.match = noMatch
	}
	return h
}
