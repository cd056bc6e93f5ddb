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

	// IsBulk reports that the operator hasn't looked at one hold, but decides many. See [Query.Leaves].
	IsBulk bool

	Risks map[Risk]int // number of requests, by what could go wrong with them
	Mix   Mix          // the failures of the requests on which it lands
	Later Later        // what waits behind those
	Newer int          // requests that could be canceled, but didn't match when the operator looked

	// Resolving counts such holds among those for which the answer is Lands, Busy or Impossible. It
	// tells a form that doesn't have its verdict yet how many each would leave.
	Resolving Resolving

	ready []selected // those of a job are adjacent, and in order
	has   map[string]bool

	// These describe the requests on which the ruling lands.
	names   Names
	stops   int  // how many a cancellation would only stop
	claimed int  // for how many it has to wait for a worker, or for its lease
	inDoubt bool // one of the held ones may have arrived

	contradiction receipt.Reason // of their holds, if those are contradictions

	query      Query           // zero if the requests were named
	visited    map[string]bool // the jobs in which the query has been looked for; nil for ticked rows
	keepsStops bool            // see [Query.KeepsStops]
	approved   int             // see [Selection.Approve]
	ended      []string        // see [Selection.NameEnded]
	gaveUp     bool            // ended may be incomplete
}

// selected is a request on which a ruling lands. It is kept small, because a selection can contain
// hundreds of thousands.
type selected struct {
	Point
	result Result // Lands or Busy
	hold   string
	latest int32 // the number of the job's events when it was read
	waits  bool  // it counts as claimed
}

// Ready returns the number of requests on which the ruling lands.
func (s *Selection) Ready() int { return len(s.ready) }

// Add selects points of one job, in order, and returns the answer for each. It ignores an action
// that is already selected.
func (s *Selection) Add(t *Timeline, points ...Point) (answers []Answer) {
	if s.has == nil {
		s.has = map[string]bool{}
		s.Risks = map[Risk]int{}
	}

	var first *history.Action
	lands := map[string]bool{}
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
			s.Answers.add(p.id(), answer)
			continue
		}

		waits := s.Verdict == Cancel && t.isClaimed()
		if waits {
			s.claimed++
		}
		s.ready = append(s.ready, selected{p, answer.Result, strings.Clone(answer.hold), t.Job.Events, waits})
		if a := t.Job.Action(p.Action); a != nil {
			s.describe(t, p, answer)
			lands[a.ID] = true
			if first == nil {
				first = a
			}
		}
	}

	if first != nil {
		s.Later.add(t, first, lands)
	}
	return answers
}

// judge applies the rule. It also keeps the ruling from closing a contradiction, or undoing a stop,
// that the operator didn't ask for.
func (s *Selection) judge(t *Timeline, p Point) Answer {
	// A hold that has become a contradiction since is for the rule, which says that it has changed.
	if a := t.Job.Action(p.Action); t.Err == nil && a != nil && a.Contradiction != nil && s.leaves(t.upTo(p.Events).Job.Action(p.Action)) {
		return Answer{Result: Contradictory, reason: a.Contradiction.Reason}
	}

	answer := t.Judge(p, s.Ruling)
	if s.keepsStops && answer.Result == Lands {
		if stop := t.StopOf(t.Job.Action(p.Action)); stop != nil {
			return Answer{Result: WasStopped, Decision: stop}
		}
	}
	return answer
}

// leaves is [Query.Leaves] for the selection's ruling.
func (s *Selection) leaves(a *history.Action) bool {
	return s.IsBulk && s.Verdict != CheckNow && s.query.Leaves(a)
}

// isClaimed reports whether a worker may be sending one of the job's requests.
func (t *Timeline) isClaimed() bool {
	return !t.Job.Idle() && t.Now.Sub(time.UnixMilli(t.Job.LastMS)) < t.Job.Claim.Lease()
}

// describe adds what the operator should know about a request before the ruling lands on it.
func (s *Selection) describe(t *Timeline, p Point, answer Answer) {
	s.names.add(p.Action)
	if s.Verdict == Cancel || s.Verdict == AnyVerdict {
		if t.CancelVerdict(t.Job.Action(p.Action)) == history.Stop {
			s.stops++
		}
		return
	}
	if answer.Result == Busy { // It has no hold at the moment.
		t = t.upTo(p.Events)
	}

	t = t.For(t.Job.Action(p.Action))
	s.Mix.add(t.Failure(), t.ID)
	if h := t.Subject().Contradiction; h != nil {
		s.contradiction = h.Reason
	}
	s.inDoubt = s.inDoubt || t.Subject().MayHaveArrived()
	if s.Verdict == history.Retry || !t.Subject().MayHaveArrived() { // Making a Case is slow.
		for _, risk := range CaseOf(t).Risks(s.Verdict) {
			s.Risks[risk]++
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
	return &Selection{Ruling: r, IsBulk: true, query: q, keepsStops: r.Verdict == history.Retry && q.KeepsStops()}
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
				s.Answers.add(p.id(), Answer{Result: Changed})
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
