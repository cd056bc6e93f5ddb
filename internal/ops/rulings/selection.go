package rulings

import (
	"context"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Selection is a set of requests for one ruling, sorted by the rule's answer.
type Selection struct {
	Ruling
	Answers // for the requests on which the ruling doesn't land

	// IsBulk reports that the operator hasn't looked at one hold, but decides many. See [Batch.Leaves].
	IsBulk bool

	// NamesSeveral reports that the operator has named or ticked more than one request. See [Resolving].
	NamesSeveral bool

	Risks map[explain.Risk]int // number of requests, by what could go wrong with them
	Mix   explain.Mix          // the failures of the requests on which it lands
	Later explain.Later        // what waits behind those
	Newer int                  // requests that could be canceled, but didn't match when the operator looked

	// Resolving counts such holds among those for which the answer is Lands, Busy or Impossible. It
	// tells a form that doesn't have its verdict yet how many each would leave.
	Resolving Resolving

	ready []selected // those of a job are adjacent, and in order
	has   map[string]bool

	// These describe the requests on which the ruling lands.
	names   jobs.Names
	stops   int  // how many a cancellation would only stop
	claimed int  // for how many it has to wait for a worker, or for its lease
	inDoubt bool // one of the held ones may have arrived
	wrapped int  // how many only their program can send
	lacking int  // how many a confirmation would leave without a response

	repeated callers // of the requests for which the ruling was already saved

	contradiction receipt.Reason // of their holds, if those are contradictions

	batch      Batch           // zero if the requests were named
	visited    map[string]bool // the jobs in which the batch has been looked for; nil for ticked rows
	keepsStops bool            // see [Batch.KeepsStops]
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

	isWrapped     bool
	lacksResponse bool // once the ruling has confirmed it
	needsQueue    bool // likewise
	hasReference  bool // likewise
}

// Ready returns the number of requests on which the ruling lands.
func (s *Selection) Ready() int { return len(s.ready) }

// IsAllWrapped reports whether a retry or a check lands on no request that a worker may send.
func (s *Selection) IsAllWrapped() bool { return s.wrapped == s.Ready() }

// Add selects points of one job, in order, and returns the answer for each. It ignores an action
// that is already selected.
func (s *Selection) Add(t *jobs.Timeline, points ...Point) (answers []Answer) {
	if s.has == nil {
		s.has = map[string]bool{}
		s.Risks = map[explain.Risk]int{}
	}

	var first *jobs.Action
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
		if a := t.Action(p.Action); a != nil && answer.Result == Yours {
			s.describeRepeated(a, p)
		}
		if answer.Result != Lands && answer.Result != Busy {
			s.Answers.add(p.id(), answer)
			continue
		}

		waits := s.Verdict == jobs.Cancel && t.IsClaimed()
		if waits {
			s.claimed++
		}
		s.ready = append(s.ready, selected{Point: p, result: answer.Result, hold: strings.Clone(answer.hold), latest: t.Job.Events, waits: waits})
		if a := t.Action(p.Action); a != nil {
			s.describeCaller(a, &s.ready[len(s.ready)-1])
			s.describe(a, p, answer)
			lands[a.ID] = true
			if first == nil {
				first = a
			}
		}
	}

	if first != nil {
		s.Later.Add(first, lands)
	}
	return answers
}

// judge applies the rule. It also keeps the ruling from closing a contradiction, undoing a stop, or
// deciding a hold that may resolve automatically, if the operator didn't ask for that.
func (s *Selection) judge(t *jobs.Timeline, p Point) Answer {
	// A hold that has become a contradiction since is for the rule, which says that it has changed.
	if a := t.Job.Action(p.Action); t.Err == nil && a != nil && a.Contradiction != nil && s.leaves(t.UpTo(p.Events).Action(p.Action)) {
		return Answer{Result: Contradictory, reason: a.Contradiction.Reason}
	}

	answer := Judge(t, p, s.Ruling)
	if a := t.Action(p.Action); answer.Result == Impossible && s.Verdict == explain.CheckNow && a != nil && a.AwaitsCall() && !a.MayHaveArrived() {
		answer.reason = receipt.ReasonAwaitingCall
	}
	if s.keepsStops && answer.Result == Lands {
		if stop := t.Action(p.Action).StoppedBy(); stop != nil {
			return Answer{Result: WasStopped, Decision: stop}
		}
	}
	if s.NamesSeveral && (answer.Result == Lands || answer.Result == Busy) {
		then := jobs.Listed{Timeline: t.UpTo(p.Events)}
		if a := then.Action(p.Action); a != nil && s.spares(then, a) {
			return spared(a)
		}
	}
	return answer
}

// leaves is [Batch.Leaves] for the selection's ruling.
func (s *Selection) leaves(a *jobs.Action) bool {
	return s.IsBulk && s.Verdict != explain.CheckNow && s.batch.Leaves(a)
}

// describe adds what the operator should know about a request before the ruling lands on it.
func (s *Selection) describe(a *jobs.Action, p Point, answer Answer) {
	s.names.Add(p.Action)
	if s.Verdict == jobs.Cancel || s.Verdict == AnyVerdict {
		if a.CancelVerdict() == history.Stop {
			s.stops++
		}
		return
	}
	if answer.Result == Busy { // It has no hold at the moment.
		a = a.Timeline.UpTo(p.Events).Action(p.Action)
	}

	s.Mix.Add(a.Failure(), p.Job)
	if h := a.Contradiction; h != nil {
		s.contradiction = h.Reason
	}
	s.inDoubt = s.inDoubt || a.MayHaveArrived()
	if s.Verdict == history.Retry || !a.MayHaveArrived() { // Making a Case is slow.
		for _, risk := range explain.CaseOf(a, false).Risks(s.Verdict) {
			s.Risks[risk]++
		}
	}
}

// describeCaller notes what the program that has made a request will need after the ruling.
func (s *Selection) describeCaller(a *jobs.Action, r *selected) {
	switch {
	case s.Verdict == history.Retry:
		r.isWrapped = a.Wrapped
	case s.Verdict == explain.CheckNow:
		r.isWrapped = a.AwaitsCall()
	case s.Verdict == history.Confirm, s.Verdict == AnyVerdict && a.IsDecidable():
		r.lacksResponse = !s.HasResponse() && a.LacksResponse()
		r.needsQueue = a.Wrapped && a.TakesResponse()
		r.hasReference = s.Reference != "" || a.Reference != ""
	}

	if r.isWrapped {
		s.wrapped++
	}
	if r.lacksResponse {
		s.lacking++
	}
}

// describeRepeated notes what is still to do for a request for which the ruling was already saved.
// After a double click, the operator sees only the second answer.
func (s *Selection) describeRepeated(a *jobs.Action, p Point) {
	if then := a.Timeline.UpTo(p.Events).Action(p.Action); then != nil && !s.Withdraws() {
		s.inDoubt = s.inDoubt || then.MayHaveArrived()
		if then.Contradiction != nil {
			s.contradiction = then.Contradiction.Reason
		}
	}

	s.repeated.add(selected{
		Point: p, isWrapped: a.AwaitsCall(), lacksResponse: explain.Lack(a) != "",
		needsQueue: a.State() == jobs.Done && a.Needs() != "", hasReference: a.OperatorReference != "" || a.Reference != "",
	})
}

// Lands reports whether the ruling lands on an action.
func (s *Selection) Lands(action string) bool {
	return slices.ContainsFunc(s.ready, func(r selected) bool { return r.Action == action })
}

// KeepsStops reports whether a retry of the batch leaves out those that are stopped. One
// after an outage must not send them, so only a query that asks for them does.
func (b Batch) KeepsStops() bool { return b.Reason != string(receipt.ReasonCanceled) }

func (b Batch) newSelection(r Ruling) *Selection {
	return &Selection{Ruling: r, IsBulk: true, batch: b, keepsStops: r.Verdict == history.Retry && b.KeepsStops()}
}

// SelectMarks selects the rows that a form names by their [jobs.Action.Mark]. If b.Seen is set, the
// operator has chosen the verdict at that time, and so must also have seen the requests by then.
//
// It fails if a job can't be read, because that says nothing about its requests.
func (b Batch) SelectMarks(ctx context.Context, log store.WorkerStore, r Ruling, marks []string) (*Selection, error) {
	var named []string
	byJob := map[string][]string{}
	for _, mark := range marks {
		job, _ := ids.Job(mark)
		if byJob[job] == nil {
			named = append(named, job)
		}
		byJob[job] = append(byJob[job], mark)
	}

	timelines := jobs.ReadAll(ctx, log, named...)
	if err := jobs.ReadError(timelines); err != nil {
		return nil, err
	}

	s := b.newSelection(r)
	s.NamesSeveral = len(marks) > 1
	for _, t := range timelines {
		var points []Point
		for _, mark := range byJob[t.ID] {
			p := PointAt(t, mark)
			isNewer := t.EventsAt(b.Seen) < p.Events
			p.Events = min(p.Events, t.EventsAt(b.Seen))
			if isNewer && !allows(t.UpTo(p.Events), p.Action, r.Verdict) {
				s.Answers.add(p.id(), Answer{Result: Changed})
			} else {
				points = append(points, p)
			}
		}

		// A list that is sorted by amount has a job's requests in any order.
		slices.SortStableFunc(points, func(x, y Point) int { return t.Job.ActionsFrom(y.Action) - t.Job.ActionsFrom(x.Action) })
		s.Add(t, points...)
	}
	return s, nil
}
