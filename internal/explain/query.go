package explain

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Query selects open jobs. The zero Query selects all holds.
type Query struct {
	States         []store.State // defaults to held
	Target, Reason string
	Auto           *bool       // whether the hold may resolve automatically; nil selects both
	Job            string      // a part of the job ID
	Before         time.Time   // if set, only requests recorded up to then
	After          store.Entry // the last entry of the previous page
}

func (q Query) filter() store.Filter {
	f := store.Filter{States: q.States, Target: q.Target, Reason: q.Reason, Contains: q.Job, Until: q.Before, After: q.After}
	f.Manual = q.Auto != nil && !*q.Auto && automatic(q.Reason, false)
	if f.States == nil {
		f.States = []store.State{store.Held}
	}
	return f
}

// automatic reports whether a worker may resolve a hold without an operator.
func automatic(reason string, manual bool) bool {
	return wordsOf(receipt.Reason(reason), manual).who == Worker
}

// Entries returns at most limit entries that match the query, the oldest request first.
func (q Query) Entries(ctx context.Context, log store.Store, limit int) (all []store.Entry, err error) {
	f := q.filter()
	for f.Limit = limit; ; f.Limit = 1000 {
		page, err := log.List(ctx, f)
		if err != nil {
			return nil, err
		}
		for _, e := range page {
			if q.Auto == nil || *q.Auto == automatic(e.Reason, e.Due.IsZero()) {
				all = append(all, e)
			}
		}
		if len(all) >= limit || len(page) < f.Limit {
			return all[:min(limit, len(all))], nil
		}
		f.After = page[len(page)-1]
	}
}

// Page is like [Query.Entries] for holds. A store can't filter by Auto, so Page lists each
// reason in o separately. Otherwise a few matches among many holds would take long to find.
func (q Query) Page(ctx context.Context, log store.Store, o *Overview, limit int) (all []store.Entry, err error) {
	if q.Auto == nil {
		return q.Entries(ctx, log, limit)
	}
	reasons := map[string]bool{}
	for _, g := range q.Groups(o) {
		reasons[string(g.Reason)] = true
	}
	for q.Reason = range reasons {
		some, err := q.Entries(ctx, log, limit)
		if err != nil || q.Reason == "" { // the empty reason selects all
			return some, err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b store.Entry) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Job, b.Job)) })
	return all[:min(limit, len(all))], nil
}

// Count returns how many jobs match the query, on all pages.
func (q Query) Count(ctx context.Context, log store.Store) (n int, err error) {
	q.After = store.Entry{}
	groups, err := log.Count(ctx, q.filter())
	for _, g := range groups {
		if q.Auto == nil || *q.Auto == automatic(g.Reason, g.Manual) {
			n += g.Jobs
		}
	}
	return n, err
}

// Groups returns the groups whose holds may match the query.
func (q Query) Groups(o *Overview) []*Group {
	return slices.DeleteFunc(slices.Concat(o.Need, o.Auto), func(g *Group) bool {
		return q.Target != "" && q.Target != g.Target || q.Reason != "" && q.Reason != string(g.Reason) || q.Auto != nil && *q.Auto != (g.Who == Worker)
	})
}

// Each calls fn for every job that matches the query, the oldest request first.
func (q Query) Each(ctx context.Context, log store.Store, fn func(*Timeline) error) error {
	return q.each(ctx, log, func(*store.History) bool { return true }, fn)
}

// each is like Each, but skips the histories that are not wanted. It reads ahead while fn runs.
func (q Query) each(ctx context.Context, log store.Store, wanted func(*store.History) bool, fn func(*Timeline) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	var ahead []chan []viewed
	for more := true; more || len(ahead) > 0; ahead = ahead[1:] {
		for more && len(ahead) < 2 {
			entries, err := q.Entries(ctx, log, batch)
			if err != nil {
				return err
			}
			if more = len(entries) == batch; more {
				q.After = entries[batch-1]
			}
			read := make(chan []viewed, 1)
			wg.Go(func() { read <- viewAll(ctx, log, JobsOf(entries)) })
			ahead = append(ahead, read)
		}
		for _, v := range <-ahead[0] {
			if v.err == nil && (v.Events == 0 || !wanted(&v.History)) { // without events, it was deleted since
				continue
			}
			s := v.tell()
			if s.unread {
				return s.Err
			}
			if err := fn(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// Largest returns the n matching requests with the largest amounts. The index has no amounts,
// so it reads every match. It calls progress with the number of jobs that it has read.
func (q Query) Largest(ctx context.Context, log store.Store, n int, progress func(int)) (top []*Timeline, err error) {
	var amounts []float64
	read := 0
	q.After = store.Entry{}
	err = q.each(ctx, log, func(h *store.History) bool {
		if read++; read%progressEvery == 0 {
			progress(read)
		}
		return len(top) < n || slices.ContainsFunc(h.Records, func(r store.Record) bool {
			return r.Type == store.ActionRequested && amountOf(r.ActionID, r.Detail) > amounts[n-1]
		})
	}, func(s *Timeline) error {
		amount := 0.0
		if a := s.Last(); a != nil {
			amount = amountOf(a.ID, a.Detail)
		}
		at, keep := sort.Search(len(top), func(i int) bool { return amounts[i] < amount }), min(len(top)+1, n)
		top, amounts = slices.Insert(top, at, s)[:keep], slices.Insert(amounts, at, amount)[:keep]
		return nil
	})
	return top, err
}

// amountOf returns the absolute amount of a recorded request, so that refunds sort
// by size too.
func amountOf(action, request string) float64 {
	req, _ := detail.ParseRequest(action, request) // a damaged request has no amount
	amount, _, _ := Amount(Fields(req.Intent))
	return math.Abs(amount)
}
