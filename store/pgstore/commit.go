package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/store"
)

// commit appends a group in one transaction. Jobs that turn out to have ended need a
// second one.
func (s *Store) commit(ctx context.Context, pool *pgxpool.Pool, group []*pending) {
	for len(group) > 0 {
		run := func(row func([][]byte) error, steps ...step) error { return s.run(ctx, pool, row, steps...) }
		last, err := s.store(run, group)
		if last != nil {
			s.marks.written(last)
		}
		var ended []*pending
		for _, p := range group {
			switch p.err = err; {
			case len(group) > 1 && faultOfOne(err):
				p.impatient = isLocked(err) // the group has waited long enough
				s.commit(ctx, pool, []*pending{p})
			case isLocked(err):
				s.locked.Store(p.job, true)
			case err == nil && p.nowMS == 0 && p.guard == openJob:
				p.guard = anyJob
				ended = append(ended, p)
			}
		}
		group = ended
	}
}

// store appends a group, in the order of the jobs, and sets nowMS of those that are
// stored. It returns one of them, unless there is none.
func (s *Store) store(run func(row func([][]byte) error, steps ...step) error, group []*pending) (last *pending, err error) {
	var steps []step
	if group[0].impatient {
		steps = append(steps, step{impatient, s.params()})
	}
	if locked := jobsOf(group, func(g guard) bool { return g == anyJob }); len(locked) > 0 {
		steps = append(steps, step{lockSQL, s.params().texts(locked)})
	}
	one := group[0]
	single := len(group) == 1 && len(one.events) <= 2
	if single {
		over := 0
		if one.index.State == store.Ended {
			over = 1
		}
		steps = append(steps, step{alone[one.guard][len(one.events)][over], one.params(s.params())})
	} else {
		steps = append(steps, step{together[shapeOf(group)], groupParams(s.params(), group)})
	}
	err = run(func(c [][]byte) error {
		if c[0] == nil {
			return nil // refused
		}
		last = one
		if !single {
			last, c = group[int4Of(c[0])-1], c[1:]
		}
		last.nowMS = int8Of(c[0])
		return nil
	}, steps...)
	if err != nil {
		for _, p := range group {
			p.nowMS = 0
		}
		return nil, err
	}
	return last, nil
}

func jobsOf(group []*pending, choose func(guard) bool) (jobs []string) {
	for _, p := range group {
		if choose(p.guard) {
			jobs = append(jobs, p.job)
		}
	}
	return jobs
}

func (p *pending) last() *store.Event { return &p.events[len(p.events)-1] }

// params are those of a statement in alone.
func (p *pending) params(a *params) *params {
	i := &p.index
	a.text(p.job).int4(p.after.Events).int8(tagOf(p.after.Last)).int8(tagOf(p.last().EventID))
	a.text(i.State.String()).text(i.Worker).text(i.Target).text(i.Reason).int8(sinceMS(i.Since)).int8(waitMS(i.Wait))
	for k := range p.events {
		e := &p.events[k]
		a.text(e.EventID).int4(e.Attempt).text(e.Type).text(e.ActionID).text(e.PayloadDigest).int8(e.EmittedAtMS).bytes(e.Detail).int8(p.sums[k])
	}
	return a
}

func shapeOf(group []*pending) (s shape) {
	for _, p := range group {
		if s |= 1 << p.guard; p.index.State != store.Ended {
			s |= goesOn
		}
	}
	return s
}

// groupParams returns the parameters of groupSQL. $1 to $13 have an element for each
// append, and $16 to $24 one for each event. $14 are the jobs that may have a row in
// open_jobs, and $15 the subscripts of those that may have none.
func groupParams(a *params, group []*pending) *params {
	type row struct {
		*store.Event
		sum int64
	}
	rows := make([]row, 0, 2*len(group))
	var first, last, rowless []int32
	for k, p := range group {
		first = append(first, int32(len(rows)+1))
		for i := range p.events {
			rows = append(rows, row{&p.events[i], p.sums[i]})
		}
		last = append(last, int32(len(rows)))
		if p.guard != openJob {
			rowless = append(rowless, int32(k+1))
		}
	}
	texts(a, group, func(p *pending) string { return p.job })
	int4s(a, group, func(p *pending) int32 { return p.after.Events })
	int8s(a, group, func(p *pending) int64 { return tagOf(p.after.Last) })
	a.int4s(first).int4s(last)
	int4s(a, group, func(p *pending) int32 { return p.last().Step })
	int8s(a, group, func(p *pending) int64 { return tagOf(p.last().EventID) })
	indexParams(a, group)
	a.texts(jobsOf(group, func(g guard) bool { return g != newJob })).int4s(rowless)
	int4s(a, rows, func(r row) int32 { return r.Step })
	texts(a, rows, func(r row) string { return r.EventID })
	int4s(a, rows, func(r row) int32 { return r.Attempt })
	texts(a, rows, func(r row) string { return r.Type })
	texts(a, rows, func(r row) string { return r.ActionID })
	texts(a, rows, func(r row) string { return r.PayloadDigest })
	int8s(a, rows, func(r row) int64 { return r.EmittedAtMS })
	int8s(a, rows, func(r row) int64 { return r.sum })
	byteas(a, rows, func(r row) string { return r.Detail }) // last, so that pgx copies it once
	return a
}

func indexParams(a *params, group []*pending) {
	texts(a, group, func(p *pending) string { return p.index.State.String() })
	texts(a, group, func(p *pending) string { return p.index.Worker })
	texts(a, group, func(p *pending) string { return p.index.Target })
	texts(a, group, func(p *pending) string { return p.index.Reason })
	int8s(a, group, func(p *pending) int64 { return sinceMS(p.index.Since) })
	int8s(a, group, func(p *pending) int64 { return waitMS(p.index.Wait) })
}
