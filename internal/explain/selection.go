package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Selection is a set of requests for one ruling, sorted by the rule's answer.
type Selection struct {
	Ruling
	Answers // for the requests on which the ruling doesn't land

	Stops   int          // requests on which a cancellation lands, but that may have arrived
	Claimed int          // requests whose cancellation has to wait for a worker, or for its lease
	Risks   map[Risk]int // number of requests, by what could go wrong with them
	Mix     Mix          // the failures of the requests on which it lands
	Later   Later        // what waits behind those
	Newer   int          // requests that could be canceled, but didn't match when the operator looked

	ready []selected // those of a job are adjacent, and in order
	has   map[string]bool

	inDoubt    bool // one of the held requests may have arrived
	keepsStops bool // a retry leaves stopped requests out
}

// selected is a request on which a ruling lands. It is kept small, because a selection can contain
// hundreds of thousands.
type selected struct {
	Point
	result Result // Lands or Busy
	hold   string
	latest int32 // the number of the job's events when it was read
	waits  bool  // see Selection.Claimed
}

// Later counts the open requests that follow the selected ones in their jobs.
type Later struct {
	Requests int
	Example  string // the ID of one
}

// Ready returns the number of requests on which the ruling lands.
func (s *Selection) Ready() int { return len(s.ready) }

// Example returns the action ID of the first of those.
func (s *Selection) Example() string { return s.ready[0].Action }

// Add selects points of one job, in order, and returns the answer for each. It ignores an action
// that is already selected.
func (s *Selection) Add(t *Timeline, points ...Point) (answers []Answer) {
	if s.has == nil {
		s.has = map[string]bool{}
		s.Risks = map[Risk]int{}
	}

	var first *history.Action
	for _, p := range points {
		answer := s.judge(t, p)
		answers = append(answers, answer)
		if p.Action != "" && s.has[p.Action] {
			continue
		}

		// Clone the IDs so that they don't keep the job's events in memory.
		p = Point{strings.Clone(p.Job), strings.Clone(p.Action), p.Events}
		s.has[p.Action] = true
		if answer.Result != Lands && answer.Result != Busy {
			s.Answers.add(answer)
			continue
		}

		waits := s.Verdict == Cancel && t.isClaimed()
		if waits {
			s.Claimed++
		}
		s.ready = append(s.ready, selected{p, answer.Result, strings.Clone(answer.hold), t.Job.Events, waits})
		if a := t.Job.Action(p.Action); a != nil {
			s.describe(t, p, answer)
			if first == nil {
				first = a
			}
		}
	}

	if first != nil {
		s.addLater(t.Job.After(first))
	}
	return answers
}

// judge applies the rule, and keeps a retry from undoing a stop that the operator didn't ask for.
func (s *Selection) judge(t *Timeline, p Point) Answer {
	answer := t.Judge(p, s.Ruling)
	if s.keepsStops && answer.Result == Lands {
		if stop := t.StopOf(t.Job.Action(p.Action)); stop != nil {
			return Answer{Result: WasStopped, Decision: stop}
		}
	}
	return answer
}

// isClaimed reports whether a worker may be sending one of the job's requests.
func (t *Timeline) isClaimed() bool {
	return !t.Job.Idle() && t.Now.Sub(time.UnixMilli(t.Job.LastMS)) < t.Job.Claim.Lease()
}

// describe adds what the operator should know about a request before the ruling lands on it.
func (s *Selection) describe(t *Timeline, p Point, answer Answer) {
	if s.Verdict == Cancel {
		if t.CancelVerdict(t.Job.Action(p.Action)) == history.Stop {
			s.Stops++
		}
		return
	}
	if answer.Result == Busy { // It has no hold at the moment.
		t = t.upTo(p.Events)
	}

	t = t.For(t.Job.Action(p.Action))
	s.Mix.add(t.Failure(), t.ID)
	s.inDoubt = s.inDoubt || t.Subject().MayHaveArrived()
	if s.Verdict == history.Retry || !t.Subject().MayHaveArrived() { // Making a Case is slow.
		for _, risk := range CaseOf(t).Risks(s.Verdict) {
			s.Risks[risk]++
		}
	}
}

func (s *Selection) addLater(actions []history.Action) {
	for i := range actions {
		if a := &actions[i]; a.Status.Open() && !s.has[a.ID] {
			s.Later.Requests++
			if s.Later.Example == "" {
				s.Later.Example = strings.Clone(a.ID)
			}
		}
	}
}

// Lands reports whether the ruling lands on an action.
func (s *Selection) Lands(action string) bool {
	return slices.ContainsFunc(s.ready, func(r selected) bool { return r.Action == action })
}

// KeepsStops reports whether a retry of the query's requests leaves out those that are stopped. One
// after an outage must not send them, so only a query that asks for them does.
func (q Query) KeepsStops() bool { return q.Reason != string(receipt.ReasonCanceled) }

func (q Query) newSelection(r Ruling) *Selection {
	return &Selection{Ruling: r, keepsStops: r.Verdict == history.Retry && q.KeepsStops()}
}

// SelectMarks selects the rows that a form names by their [Timeline.Mark]. If q.Seen is set, the
// operator has chosen the verdict at that time, and so must also have seen the requests by then.
//
// It fails if a job can't be read, because that says nothing about its requests.
func (q Query) SelectMarks(ctx context.Context, log store.WorkerStore, r Ruling, marks []string) (*Selection, error) {
	var jobs []string
	byJob := map[string][]string{}
	for _, mark := range marks {
		job, _ := ids.Job(mark)
		if byJob[job] == nil {
			jobs = append(jobs, job)
		}
		byJob[job] = append(byJob[job], mark)
	}

	timelines := ReadAll(ctx, log, jobs...)
	if err := ReadError(timelines); err != nil {
		return nil, err
	}

	s := q.newSelection(r)
	for _, t := range timelines {
		var points []Point
		for _, mark := range byJob[t.ID] {
			p := t.PointAt(mark)
			isNewer := t.eventsAt(q.Seen) < p.Events
			p.Events = min(p.Events, t.eventsAt(q.Seen))
			if isNewer && !t.upTo(p.Events).allows(p.Action, r.Verdict) {
				s.Changed++
			} else {
				points = append(points, p)
			}
		}

		// A list that is sorted by amount has a job's requests in any order.
		slices.SortStableFunc(points, func(a, b Point) int { return t.Job.ActionsFrom(b.Action) - t.Job.ActionsFrom(a.Action) })
		s.Add(t, points...)
	}
	return s, nil
}

// Select selects the requests that matched the query at q.Seen. expected is how many the operator
// saw, or zero for a dry run.
func (q Query) Select(ctx context.Context, log store.WorkerStore, r Ruling, expected int) (*Selection, error) {
	s := q.newSelection(r)
	visited := map[string]bool{} // A job that moves on to its next action is listed again.
	visit := func(t *Timeline) error {
		if !visited[t.ID] {
			visited[strings.Clone(t.ID)] = true
			s.addMatches(q, t)
		}
		return nil
	}
	if err := q.eachJob(ctx, log, visit); err != nil || s.Ready() >= expected {
		return s, err
	}

	// The others are being retried, have another reason now, or were decided.
	wider := Query{State: AnyState, Target: q.Target, Job: q.Job, Before: q.Before}
	err := wider.eachBatch(ctx, log, func(entries []store.Entry) error {
		entries = slices.DeleteFunc(entries, func(e store.Entry) bool { return visited[e.Job] || e.Events <= eventsOfRequest })
		return eachRead(ReadEntries(ctx, log, entries), visit)
	})
	if err != nil || s.Ready() >= expected {
		return s, err
	}
	return s, eachDecided(ctx, log, q.Seen, func(h store.History) error {
		if visited[h.Job] || !strings.Contains(h.Job, q.Job) {
			return nil
		}
		return visit(NewTimeline(h))
	})
}

// addMatches adds the requests of a job that matched a query at q.Seen.
func (s *Selection) addMatches(q Query, t *Timeline) {
	if t.Err != nil {
		if q.matchesEntry(t.entry) && t.entry.Job != "" && s.Verdict != Cancel {
			s.Impossible++
		}
		return
	}

	then := t.upTo(t.eventsAt(q.Seen))
	var points []Point
	for _, row := range q.rowsOf(then) {
		if row.subject != nil {
			points = append(points, then.Current(row.subject.ID))
		}
	}
	s.Add(t, points...)

	if then != t && s.Verdict == Cancel {
		for _, row := range q.rowsOf(t) {
			if row.subject != nil && !s.has[row.subject.ID] && t.allows(row.subject.ID, Cancel) {
				s.Newer++
			}
		}
	}
}

// eachRead calls fn for each job that still exists. It fails if one couldn't be read.
func eachRead(timelines []*Timeline, fn func(*Timeline) error) error {
	if err := ReadError(timelines); err != nil {
		return err
	}
	for _, t := range timelines {
		if errors.Is(t.Err, ErrNoJob) { // deleted since it was listed
			continue
		}
		if err := fn(t); err != nil {
			return err
		}
	}
	return nil
}
