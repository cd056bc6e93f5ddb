package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Indexer derives what the index says of a job. It is pure, and does not call the
// store.
type Indexer = func(*store.History) (store.Index, error)

// SetIndexer replaces the function that derives the index of jobs to which others
// have appended. A store that encrypts the details of events needs one. Call it
// before any other method.
func (s *Store) SetIndexer(index Indexer) {
	s.mu.Lock() // for the tasks in the background
	defer s.mu.Unlock()
	s.indexer = index
}

// patience is how long a look at the index waits for a bucket that it knows already.
const patience = time.Second

// glance follows a bucket to its present end, without a barrier if it was followed
// before. Such a bucket may lag while it cannot be reached.
func (s *Store) glance(ctx context.Context, p *part) error {
	s.mu.Lock()
	whole := p.whole
	s.mu.Unlock()
	if !whole {
		_, err := s.look(ctx, p)
		return err
	}
	short, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	end, err := s.t.end(short, p.bucket)
	if err == nil {
		err = s.follow(ctx, p, end)
	}
	if fatal(err) {
		return err
	}
	return ctx.Err()
}

// refresh brings the index up to date.
func (s *Store) refresh(ctx context.Context) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	return errors.Join(s.each(func(p *part) error { return s.glance(ctx, p) }), s.settle(ctx))
}

// entriesLocked is an iterator over the index.
func (s *Store) entriesLocked(yield func(*store.Entry) bool) {
	for _, p := range s.parts {
		for _, j := range p.open {
			if j.entry.Job != "" && !yield(&j.entry) {
				return
			}
		}
	}
}

// firstLocked returns the first entries of the index that are chosen, in an order.
func (s *Store) firstLocked(limit int, order func(a, b *store.Entry) int, choose func(*store.Entry) bool) (page []*store.Entry) {
	for e := range s.entriesLocked {
		if choose(e) {
			if i, _ := slices.BinarySearchFunc(page, e, order); i < limit {
				page = slices.Insert(page, i, e)
				page = page[:min(len(page), limit)]
			}
		}
	}
	return page
}

func bySince(a, b *store.Entry) int {
	return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
}

func byDue(a, b *store.Entry) int { return a.Due.Compare(b.Due) }

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	if err := s.refresh(ctx); err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var page []store.Entry
	for _, e := range s.firstLocked(cmp.Or(f.Limit, 100), bySince, f.Match) {
		page = append(page, *e)
	}
	return page, nil
}

// Count implements [store.Store].
func (s *Store) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	if err := s.refresh(ctx); err != nil {
		return nil, fmt.Errorf("count: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := map[store.Group]*store.Group{}
	for e := range s.entriesLocked {
		if !f.Match(e) {
			continue
		}
		key := store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()}
		g := groups[key]
		if g == nil {
			alike := key
			g = &alike
			g.Oldest, groups[key] = e.Since, g
		}
		if g.Jobs++; e.Since.Before(g.Oldest) {
			g.Oldest = e.Since
		}
	}
	var all []store.Group
	for _, g := range groups {
		all = append(all, *g)
	}
	slices.SortFunc(all, func(a, b store.Group) int { return a.Oldest.Compare(b.Oldest) })
	return all, nil
}

// How Due treats a bucket whose jobs no call has named for a minute. If many records
// are new there, another worker is at work, and Due looks once in a lease.
const (
	unused    = time.Minute
	busy      = 1000
	retryLost = 10 * time.Second // a bucket that cannot be reached is left alone for so long
)

// elsewhere reports whether another worker is busy in a bucket that this one does not
// use.
func (s *Store) elsewhere(ctx context.Context, p *part) bool {
	s.mu.Lock()
	next, idle := p.next, p.whole && time.Since(p.used) > unused
	s.mu.Unlock()
	if !idle {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	end, err := s.t.end(ctx, p.bucket)
	return err == nil && end > next+busy
}

// renew brings the index up to date as far as Due needs it.
func (s *Store) renew(ctx context.Context, lease time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return errors.Join(s.each(func(p *part) error {
		s.mu.Lock()
		before, last := p.next, time.Since(p.looked)
		lost := p.why
		if time.Since(p.lost) >= retryLost {
			lost = nil
		}
		s.mu.Unlock()
		if lost != nil {
			return lost
		}
		if last < lease && s.elsewhere(ctx, p) {
			return nil
		}
		err := s.glance(ctx, p)
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case err == nil && ctx.Err() == nil:
			p.looked, p.why = time.Now(), nil
		case err != nil && p.next == before:
			p.lost, p.why = time.Now(), err
		}
		return err
	}), s.settle(ctx))
}

// Due implements [store.Store]. A lease is known in this process only. A bucket that
// cannot be reached keeps no other waiting. Other workers' buckets are looked at less
// often: see [BucketFor].
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) ([]store.Entry, error) {
	lost := s.renew(ctx, lease)
	if err := s.check(ctx); err != nil {
		return nil, fmt.Errorf("due: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.parts, func(p *part) bool { return p.whole }) {
		return nil, fmt.Errorf("due: %w", lost)
	}
	now := s.clock.now()
	var all []store.Entry
	for _, e := range s.firstLocked(limit, byDue, func(e *store.Entry) bool {
		return !e.Due.IsZero() && !e.Due.After(now) && !slices.Contains(skip, e.Target) && s.part(e.Job).whole
	}) {
		e.Due = due(now, lease)
		all = append(all, *e)
	}
	return all, nil
}

// Postpone implements [store.Store]. As a lease, it is known in this process only.
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	if err := s.check(ctx); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.part(job).open[job]; j != nil && j.entry.Events == events && j.Events == events {
		j.entry.Wait, j.entry.Due = wait, due(s.clock.now(), wait)
	}
	return nil
}

// due returns when a wait is over; zero: never.
func due(now time.Time, wait time.Duration) time.Time {
	if wait == store.Never {
		return time.Time{}
	}
	return now.Add(wait)
}

// clock tells what the log's clock shows at least: it has shown ms before at.
type clock struct {
	ms int64
	at time.Time
}

func (c *clock) now() time.Time {
	return time.UnixMilli(c.ms).Add(time.Since(c.at).Truncate(time.Millisecond))
}

func (c *clock) hear(ms int64) {
	if ms > c.now().UnixMilli() {
		c.ms, c.at = ms, time.Now()
	}
}
