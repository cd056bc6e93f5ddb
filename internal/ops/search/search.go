// Package search finds actions and decisions in the whole log, including jobs that have ended.
package search

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/match"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

// Search finds actions in the whole log, including those of jobs that have ended. The zero Search
// matches all of them.
type Search struct {
	filters.Filter // its period is that of the request, or of the decision

	Text     string     // matched against IDs, requests, responses and decisions; see [valuesOf]
	State    jobs.State // of the action or, if only jobs can have that state, of its job
	Hide     bool       // search only what is shown where payloads are hidden
	OpenOnly bool       // skip jobs that have ended

	// Decided, if set, finds the operators' decisions since this time, instead of actions. Since
	// must be zero then.
	Decided time.Time
	Bulk    string // if set, only the decisions of this [Bulk.Kind]
}

// hit is one result of a search.
type hit struct {
	job      string
	action   string // empty if the result is the job itself
	decision string // the ID of its event
	match.Finding
	state jobs.State
	ms    int64 // time of the decision, or else of the request
}

// row returns the hit as a row of its job.
func (h *hit) row(t *jobs.Timeline) (row table.Row) {
	if d := t.DecisionByID(h.decision); d != nil {
		row = table.DecisionRow(t, d)
	} else if a := t.Action(h.action); a != nil {
		row = table.ActionRow(a)
	} else {
		row = table.JobRow(t)
	}
	row.Finding = &h.Finding
	return row
}

// Each calls fn for every result, without keeping them in memory.
func (s Search) Each(ctx context.Context, log store.WorkerStore, fn func(table.Row) error) error {
	return s.scan(ctx, log, nil, func(_ store.History, t *jobs.Timeline, hits []hit) error {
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
func (s Search) scan(ctx context.Context, log store.WorkerStore, near *nearMisses, fn func(store.History, *jobs.Timeline, []hit) error) error {
	beats := jobs.ReadHeartbeats(ctx, log)
	m := match.New(s.Text, labels)
	visit := func(h store.History) error {
		if m != nil {
			m.Reach = near.reach()
		}
		isSelected := len(h.Records) > 0 && s.HasJob(h.Job) && s.MayMatch(h.Records)
		if !isSelected || (m != nil && !m.MayMatch(&h)) {
			return fn(h, nil, nil)
		}

		findings := s.findingsIn(m, &h)
		if len(findings) == 0 {
			return fn(h, nil, nil)
		}
		t := beats.Timeline(h)
		return fn(h, t, near.take(s.hits(t, findings)))
	}

	if s.Decided.IsZero() || s.OpenOnly {
		return jobs.ViewEach(ctx, log, !s.OpenOnly, visit)
	}
	return jobs.EachDecided(ctx, log, s.Decided, visit)
}

// ofGiveUp is the key of the finding in a job's give-up. It can't be an action's ID.
const ofGiveUp = "give-up"

// findingsIn returns how each action or decision of a job matches, by its ID. The entry for ""
// applies to all that have no better one. m may be nil.
func (s Search) findingsIn(m *match.Matcher, h *store.History) map[string]match.Finding {
	if m == nil {
		return map[string]match.Finding{"": {Grade: match.Exact}}
	}

	byAction := map[string][]*store.Record{}
	for i, r := range h.Records {
		byAction[r.ActionID] = append(byAction[r.ActionID], &h.Records[i])
	}

	findings := map[string]match.Finding{}
	add := func(id, action string, records []*store.Record, toBeat match.Finding) {
		names := []payload.Field{{Name: "job", Value: h.Job}}
		if action != "" {
			_, name := ids.Split(action)
			names = append(names, payload.Field{Name: "action", Value: name}, payload.Field{Name: "action", Value: action})
		}
		if f := m.Find(names, valuesOf(records, s.Hide)); f.Compare(toBeat) > 0 {
			findings[id] = f
		}
	}

	if !s.Decided.IsZero() {
		for i := range h.Records {
			if d := jobs.DecisionOf(&h.Records[i]); d != nil {
				add(d.ID, d.Action, withoutOperators(byAction[d.Action], d.ID), match.Finding{})
			}
		}
		return findings
	}

	for action, records := range byAction {
		if s.findsJobs() {
			records = withoutOperators(records, "")
		}
		if action != "" {
			add(action, action, records, match.Finding{})
		}
	}

	// A job's results often quote one of its requests, which doesn't make the others match.
	own := byAction[""]
	if best := bestOf(findings); !best.IsFound() {
		add("", "", withoutOperators(own, ""), best)
	}

	// An operator's give-up is about none of the requests, so it finds the row of the job.
	if best := bestOf(findings); !best.IsFound() {
		add(ofGiveUp, "", own, best)
	}
	return findings
}

// bestOf returns the best of a job's findings.
func bestOf(findings map[string]match.Finding) (best match.Finding) {
	for _, id := range slices.Sorted(maps.Keys(findings)) {
		if findings[id].Compare(best) > 0 {
			best = findings[id]
		}
	}
	return best
}

// hits returns the results in a job whose text matches.
func (s Search) hits(t *jobs.Timeline, findings map[string]match.Finding) (hits []hit) {
	add := func(a *jobs.Action, d *jobs.Decision, f match.Finding) {
		if f.Compare(findings[""]) < 0 {
			f = findings[""]
		}
		h := s.hitOf(t, a, f)
		if d != nil {
			h.decision = d.ID
			h.ms = d.At.UnixMilli()
		}
		if h.Grade != match.None && s.isInPeriod(h.ms) {
			hits = append(hits, h)
		}
	}

	if !s.Decided.IsZero() {
		for _, d := range t.Decisions {
			if s.hasKindOf(d) {
				add(t.Action(d.Action), d, findings[d.ID])
			}
		}
		return hits
	}

	best := bestOf(findings)
	isByGiveUp := findings[ofGiveUp].Grade != match.None
	if t.Err != nil || len(t.Job.Actions) == 0 || (isByGiveUp && !s.findsJobs()) {
		add(nil, nil, best)
		return s.perJob(hits)
	}

	for _, a := range t.Actions() {
		if isByGiveUp {
			add(a, nil, best)
		} else {
			add(a, nil, findings[a.ID])
		}
	}
	return s.perJob(hits)
}

// isInPeriod reports whether the search covers the time of a request or, if it is for decisions, of
// a decision.
func (s Search) isInPeriod(ms int64) bool {
	at := time.UnixMilli(ms)
	return s.HasTime(at) && !at.Before(s.Decided.Truncate(time.Millisecond))
}

// hitOf returns the hit for an action or, if that is nil, for the job. Its grade is [match.None] if
// the search doesn't select that, whatever its time.
func (s Search) hitOf(t *jobs.Timeline, a *jobs.Action, f match.Finding) hit {
	h := hit{job: t.ID, state: t.State(), ms: t.Job.FirstMS, Finding: f}
	hasState := s.State == "" || (s.State.IsOfJobs() && s.State == h.state)

	// A give-up has no target. A damaged job is listed in place of its actions, so it has theirs.
	var target string
	switch {
	case a != nil:
		h.action = a.ID
		h.state = a.State()
		h.ms = a.Recorded().UnixMilli()
		target = a.Target()
	case t.Err != nil && t.Foremost() != nil:
		target = t.Foremost().Target()
	}

	if (!hasState && s.State != h.state) || !s.HasTarget(target) || !s.HasAction(h.action) {
		h.Grade = match.None
	}
	return h
}

// findsJobs reports whether the search asks what has become of jobs' functions. The actions of such
// a job are all done or refused, so a row for each would neither show nor count that state.
func (s Search) findsJobs() bool { return s.State == jobs.GivenUp || s.State == jobs.Waiting }

// perJob returns the hits of one job. If the search finds jobs, that is one hit for the job itself.
func (s Search) perJob(hits []hit) []hit {
	if !s.findsJobs() || len(hits) == 0 {
		return hits
	}

	best := slices.MaxFunc(hits, func(a, b hit) int { return a.Compare(b.Finding) })
	best.action = ""
	best.state = s.State
	return []hit{best}
}
