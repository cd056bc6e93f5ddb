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
	var errs [5]error
	s.State, errs[0] = ParseState(f.State)
	s.Since, errs[1] = parseSince(f.Since, now)
	s.Until, errs[2] = parseMoment("until", f.Until, now, 24*time.Hour)
	s.Decided, errs[3] = parseMoment("decided", f.Decided, now, 0)
	errs[4] = jobPattern(s.Job).check()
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
		isSelected := len(h.Records) > 0 && jobPattern(s.Job).matches(h.Job) && actionFilter{s.Action, s.Since}.mayMatch(h.Records)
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

// ofGiveUp is the key of the finding in a job's give-up. It can't be an action's ID.
const ofGiveUp = "give-up"

// findingsIn returns how each action or decision of a job matches, by its ID. The entry for ""
// applies to all that have no better one. m may be nil.
func (s Search) findingsIn(m *matcher, h *store.History) map[string]finding {
	if m == nil {
		return map[string]finding{"": {match: exactMatch}}
	}

	byAction := map[string][]*store.Record{}
	for i, r := range h.Records {
		byAction[r.ActionID] = append(byAction[r.ActionID], &h.Records[i])
	}

	findings := map[string]finding{}
	add := func(id, action string, records []*store.Record, toBeat finding) {
		names := []Field{{"job", h.Job}}
		if action != "" {
			_, name := ids.Split(action)
			names = append(names, Field{"action", name}, Field{"action", action})
		}
		if f := m.find(names, valuesOf(records, s.Hide)); f.compare(toBeat) > 0 {
			findings[id] = f
		}
	}

	if !s.Decided.IsZero() {
		for i := range h.Records {
			if d := decisionOf(&h.Records[i]); d != nil {
				add(d.ID, d.Action, withoutOperators(byAction[d.Action], d.ID), finding{})
			}
		}
		return findings
	}

	for action, records := range byAction {
		if s.findsJobs() {
			records = withoutOperators(records, "")
		}
		if action != "" {
			add(action, action, records, finding{})
		}
	}

	// A job's results often quote one of its requests, which doesn't make the others match.
	own := byAction[""]
	if best := bestOf(findings); !best.isFound() {
		add("", "", withoutOperators(own, ""), best)
	}

	// An operator's give-up is about none of the requests, so it finds the row of the job.
	if best := bestOf(findings); !best.isFound() {
		add(ofGiveUp, "", own, best)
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
	add := func(row *Timeline, d *Decision, f finding) {
		if f.compare(findings[""]) < 0 {
			f = findings[""]
		}
		h := s.hitOf(row, f)
		if d != nil {
			h.decision = d.ID
			h.ms = d.At.UnixMilli()
		}
		if h.match != noMatch && s.isInPeriod(h.ms) {
			hits = append(hits, h)
		}
	}

	if !s.Decided.IsZero() {
		for _, d := range t.decided {
			add(t.For(t.Job.Action(d.Action)), d, findings[d.ID])
		}
		return hits
	}

	rows := t.Actions()
	if findings[ofGiveUp].match != noMatch && !s.findsJobs() {
		rows = []*Timeline{t.For(nil)}
	}
	for _, row := range rows {
		if row.subject == nil || findings[ofGiveUp].match != noMatch {
			add(row, nil, bestOf(findings))
		} else {
			add(row, nil, findings[row.subject.ID])
		}
	}
	return s.perJob(hits)
}

// isInPeriod reports whether the search covers the time of a request or, if it is for decisions, of
// a decision.
func (s Search) isInPeriod(ms int64) bool {
	at := time.UnixMilli(ms)
	return !at.Before(s.Since) && !at.Before(s.Decided.Truncate(time.Millisecond)) && (s.Until.IsZero() || at.Before(s.Until))
}

// hitOf returns the hit for a row. Its match is noMatch if the search doesn't select the row,
// whatever its time.
func (s Search) hitOf(row *Timeline, f finding) hit {
	h := hit{job: row.ID, state: row.State(), ms: row.Job.FirstMS, finding: f}
	if a := row.subject; a != nil {
		h.action = a.ID
		h.ms = a.Recorded().UnixMilli()
	}

	// A give-up has no target. A damaged job is listed in place of its actions, so it has theirs.
	var target string
	if a := row.Subject(); a != nil && (row.subject != nil || row.Err != nil) {
		target = a.Target()
	}
	hasState := s.State == "" || s.State == h.state || (isStateOfJobs(s.State) && s.State == row.JobState())
	if !hasState || !ids.MatchesTarget(s.Target, target) || !matchesName(s.Action, h.action) {
		h.match = noMatch
	}
	return h
}
