package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Query selects open jobs. The zero Query selects all holds.
type Query struct {
	State string // one of [OpenStates]; defaults to held

	// Target is a target's name or its leading parts: "bank" selects bank and bank/tenant-17, but
	// not banking. A trailing * matches any prefix, so "bank*" selects all three.
	Target string

	Reason string      // one of [HoldReasons]
	Auto   *bool       // whether the hold may resolve automatically; nil selects both
	Job    string      // a substring of the job ID
	Before time.Time   // if set, only requests recorded at or before this time
	After  store.Entry // the last entry of the previous page

	// Failure selects the holds with exactly this [Timeline.Failure]. The index doesn't contain
	// failures, so [Query.Entries] and [Query.Count] ignore this field.
	Failure string

	// Seen is the time of a dry run or a list, by the log's clock. If it is set, [Query.Select] and
	// [Query.Unsent] omit whatever didn't match then, since the operator hasn't seen it.
	Seen time.Time

	// OmitResent also omits a hold if its request was sent again since Seen, to a service that
	// isn't known to detect duplicates.
	OmitResent bool

	onlyTarget string // if set, the one target that Target is known to select, so that the store can filter by it
}

// OpenStates returns the names of the states that an open job can be in, indexed by [store.State].
func OpenStates() (names []string) {
	for state := range store.Ended {
		names = append(names, state.String())
	}
	return names
}

// Check returns an error if the query names an unknown state, reason or failure. Such a query would
// match nothing, which an operator could mistake for good news.
func (q Query) Check() error {
	switch {
	case q.State != "" && !slices.Contains(OpenStates(), q.State):
		return fmt.Errorf("unknown state %.40q for an open job: use one of %s", q.State, strings.Join(OpenStates(), ", "))
	case q.Reason != "" && !slices.Contains(HoldReasons(), q.Reason):
		return fmt.Errorf("unknown reason %.40q for a hold: use one of %s", q.Reason, strings.Join(HoldReasons(), ", "))
	case q.Failure != "" && !q.SelectsHolds():
		return fmt.Errorf("only holds have a failure: leave out the failure, or the state %q", q.State)
	case q.Failure != "":
		return checkFailure(q.Failure)
	}
	return nil
}

// SelectsHolds reports whether the query selects held jobs.
func (q Query) SelectsHolds() bool { return q.state() == store.Held }

func (q Query) state() store.State {
	if i := slices.Index(OpenStates(), q.State); i >= 0 {
		return store.State(i)
	}
	return store.Held
}

// filter returns the part of the query that a store can evaluate. Stores can't match a prefix of a
// target's name or tell whether a job's function is running, so the results must also pass matches.
func (q Query) filter() store.Filter {
	f := store.Filter{States: []store.State{q.state()}, Target: q.onlyTarget, Reason: q.Reason, Contains: q.Job, Until: q.Before, After: q.After}
	if q.matchesFunction(store.Active) {
		f.States = append(f.States, store.Waiting)
	}
	return f
}

// matchesFunction reports whether the query selects jobs without an open action that count as being
// in the given state: active if their function is running, and waiting if it isn't.
func (q Query) matchesFunction(state store.State) bool {
	return q.matches(store.Group{State: state, Manual: true})
}

// matches reports whether the query selects jobs with these properties.
func (q Query) matches(g store.Group) bool {
	if q.Auto != nil && *q.Auto != decide.AutoResolves(receipt.Reason(g.Reason), g.Manual) {
		return false
	}
	hasReason := q.Reason == "" || q.Reason == g.Reason
	return g.State == q.state() && hasReason && q.matchesTarget(g.Target)
}

// matchesTarget reports whether the query selects a target. It compares whole parts of the name, so
// that a decision for bank/tenant-1 doesn't affect bank/tenant-10.
func (q Query) matchesTarget(target string) bool {
	prefix, anyRest := strings.CutSuffix(q.Target, "*")
	rest, hasPrefix := strings.CutPrefix(target, prefix)
	if !hasPrefix {
		return false
	}
	if anyRest || prefix == "" || rest == "" {
		return true
	}

	// The prefix must end at a separator, on either side of the boundary.
	return strings.ContainsAny(prefix[len(prefix)-1:]+rest[:1], separators)
}

// matchesFailure reports whether the query selects holds with the given failure. The parts of the
// query's failure may be in any order.
func (q Query) matchesFailure(failure string) bool {
	return q.Failure == "" || failure == joinFailures(strings.Split(q.Failure, "+"))
}

// eachBatch calls fn with batches of the index entries that match the query, oldest request first.
// fn can return errEnough to stop early.
func (q Query) eachBatch(ctx context.Context, log store.WorkerStore, fn func([]store.Entry) error) (err error) {
	f := q.filter()
	var running map[string]bool
	if slices.Contains(f.States, store.Waiting) {
		running, err = runningJobs(ctx, log, f)
		if err != nil {
			return err
		}
	}

	return eachPage(ctx, log, f, func(page []store.Entry) error {
		page = slices.DeleteFunc(page, func(e store.Entry) bool {
			if running[e.Job] {
				e.State = store.Active
			}
			return !q.matches(store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()})
		})

		for batch := range slices.Chunk(page, batchSize) {
			if err := fn(batch); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachPage calls fn with the index entries that match f, a page at a time. fn can return errEnough
// to stop early.
func eachPage(ctx context.Context, log store.WorkerStore, f store.Filter, fn func([]store.Entry) error) error {
	// Most callers want only the first few entries. But a store may sort its whole index for each
	// page, so the pages grow.
	const maxPage = 32_000
	f.Limit = batchSize
	for {
		page, err := log.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}

		f.After = page[len(page)-1]
		err = fn(page)
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil || len(page) < f.Limit {
			return err
		}
		f.Limit = min(4*f.Limit, maxPage)
	}
}

// Entries returns at most limit entries that match the query, the oldest request first.
func (q Query) Entries(ctx context.Context, log store.WorkerStore, limit int) (entries []store.Entry, err error) {
	err = q.eachBatch(ctx, log, func(batch []store.Entry) error {
		entries = append(entries, batch...)
		if len(entries) >= limit {
			return errEnough
		}
		return nil
	})
	return entries[:min(limit, len(entries))], err
}

// ReadEntries is like [ReadAll], but takes index entries.
func ReadEntries(ctx context.Context, log store.WorkerStore, entries []store.Entry) []*Timeline {
	jobs := make([]string, len(entries))
	for i, e := range entries {
		jobs[i] = e.Job
	}
	timelines := ReadAll(ctx, log, jobs...)
	noSchedule := !HasSchedule(log)
	for i, t := range timelines {
		t.entry = entries[i]
		t.noSchedule = noSchedule
	}
	return timelines
}

// Count returns the number of jobs that match the query. It ignores q.After.
func (q Query) Count(ctx context.Context, log store.WorkerStore) (int, error) {
	q.After = store.Entry{}
	o, err := countJobs(ctx, log, q.filter())
	return o.Jobs(q), err
}

// Each calls fn for every job that matches the query, oldest request first. It ignores q.After.
func (q Query) Each(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	return q.eachIndexed(ctx, log, func(t *Timeline) error {
		if q.Failure != "" && !q.matchesFailure(t.Failure()) {
			return nil
		}
		return fn(t)
	})
}

// eachIndexed is like [Query.Each], but ignores q.Failure.
func (q Query) eachIndexed(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	q.After = store.Entry{}
	return q.eachBatch(ctx, log, func(entries []store.Entry) error {
		for _, t := range ReadEntries(ctx, log, entries) {
			if errors.Is(t.Err, ErrNoJob) { // deleted since it was listed
				continue
			}
			if t.unread {
				return t.Err
			}
			if err := fn(t); err != nil {
				return err
			}
		}
		return nil
	})
}

// Select returns the matching holds, to apply a decision or [CheckNow] to them.
func (q Query) Select(ctx context.Context, log store.WorkerStore, decision string) (*Selection, error) {
	s := &Selection{Decision: decision}
	err := q.Each(ctx, log, func(t *Timeline) error {
		if c := CaseOf(t); c != nil && q.WasSeen(t) {
			s.Add(t, c)
		}
		return nil
	})
	return s, err
}

// WasSeen reports whether a job that matches the query already did so at q.Seen, with the hold that
// it has now. It is always true if q.Seen is zero.
//
// The hold's own time doesn't settle that. After a restore, all of a job's actions are put on hold
// at once, but the operator sees only the first. And during an outage, workers keep retrying, and
// each failure renews the hold. That still counts as the same hold, or no bulk decision could ever
// be made. The exception is a request that hadn't arrived then, and may have now.
//
// A job that has had a decision since then never counts, so a bulk decision can be repeated safely.
func (q Query) WasSeen(t *Timeline) bool {
	a := t.Subject()
	newer := slices.IndexFunc(t.Records, func(r store.Record) bool { return r.CommitMS > q.Seen.UnixMilli() })
	if q.Seen.IsZero() || a == nil || newer < 0 {
		return true
	}
	if t.decidedSince(q.Seen) {
		return false
	}

	then := NewTimeline(store.History{Job: t.ID, Records: t.Records[:newer], Now: q.Seen})
	old := then.Subject()
	switch {
	case old == nil || old.ID != a.ID || old.CurrentHold() == nil:
		return false
	case old.HoldID == a.HoldID:
		return true
	case a.Contradiction != nil, a.MayHaveArrived() && !old.MayHaveArrived():
		return false
	case q.OmitResent && a.Requests() > old.Requests() && CaseOf(t).Risk != "":
		return false
	}
	return old.Hold.Reason == a.Hold.Reason && q.matchesFailure(then.Failure())
}
