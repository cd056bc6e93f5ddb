package memstore

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// due returns the end of a wait that starts now, or the zero time for [store.Never].
func due(now time.Time, wait time.Duration) time.Time {
	if wait == store.Never {
		return time.Time{}
	}
	return now.Add(wait)
}

// entries returns the matching entries of the index, sorted by order.
func (l *log) entries(choose func(*store.Entry) bool, order func(a, b store.Entry) int) (chosen []store.Entry) {
	var e store.Entry // escapes, so allocate it once
	for _, e = range l.open {
		if choose(&e) {
			chosen = append(chosen, e)
		}
	}
	slices.SortFunc(chosen, order)
	return chosen
}

func bySince(a, b store.Entry) int {
	return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
}

func byDue(a, b store.Entry) int {
	return cmp.Or(a.Due.Compare(b.Due), strings.Compare(a.Job, b.Job))
}

// Due implements [store.WorkerStore].
func (s *Store) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	return do(ctx, s, "Due", "", nil, func(l *log, now time.Time) (leased []store.Entry, err error) {
		taken := map[string]int{} // by target
		hasRoom := func(target string) bool {
			most, isLimited := room[target]
			return !isLimited || taken[target] < most
		}

		ready := l.entries(func(e *store.Entry) bool {
			return e.Queue() == queue && !e.Due.IsZero() && !e.Due.After(now) && hasRoom(e.Target)
		}, byDue)
		for _, e := range ready {
			if len(leased) >= limit || !hasRoom(e.Target) {
				continue
			}

			taken[e.Target]++
			e.Wait = lease
			e.Due = due(now, lease)
			l.open[e.Job] = e
			leased = append(leased, e)
		}
		return leased, nil
	})
}

// Postpone implements [store.WorkerStore].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	_, err := do(ctx, s, "Postpone", job, nil, func(l *log, now time.Time) (none struct{}, err error) {
		if e, open := l.open[job]; open && e.Events == events {
			e.Wait = wait
			e.Due = due(now, wait)
			l.open[job] = e
		}
		return none, nil
	})
	return err
}

// List implements [store.WorkerStore].
func (s *Store) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	return do(ctx, s, "List", "", nil, func(l *log, now time.Time) ([]store.Entry, error) {
		page := l.entries(f.Match, bySince)
		for i, e := range page {
			if !e.Due.IsZero() {
				page[i].Wait = max(e.Due.Sub(now), 0)
			}
		}
		return page[:min(len(page), cmp.Or(max(f.Limit, 0), 100))], nil
	})
}

// Count implements [store.WorkerStore]. The group with the oldest job comes first.
func (s *Store) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	return do(ctx, s, "Count", "", nil, func(l *log, _ time.Time) (groups []store.Group, err error) {
		positions := map[store.Group]int{} // in groups
		for _, e := range l.entries(f.Match, bySince) {
			g := store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()}
			i, known := positions[g]
			if !known {
				i = len(groups)
				positions[g] = len(groups)
				g.Oldest = e.Since
				groups = append(groups, g)
			}
			groups[i].Jobs++
		}
		return groups, nil
	})
}
