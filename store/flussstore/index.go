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

// SetIndexer sets the function that derives the index entry of a job to which another store
// has appended. A wrapper that encrypts events needs it. The function must be pure and safe
// for concurrent use. Call SetIndexer before any other method.
func (s *Store) SetIndexer(index func(*store.History) (store.Index, error)) {
	s.mu.Lock() // for the tasks in the background
	defer s.mu.Unlock()
	s.indexer = index
}

// pollTimeout limits how long poll waits for the end of a bucket.
const pollTimeout = time.Second

// poll reads a bucket to its current end. Only the first call appends a barrier. Later calls
// return nil for an unreachable bucket, whose state may then be out of date.
func (s *Store) poll(ctx context.Context, p *follower) error {
	s.mu.Lock()
	synced := p.synced
	s.mu.Unlock()
	if !synced {
		_, err := s.barrier(ctx, p)
		return err
	}
	short, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	end, err := s.t.end(short, p.bucket)
	if err == nil {
		err = s.follow(ctx, p, end)
	}
	if unreadable(err) || fatal(err) {
		return err
	}
	return ctx.Err()
}

// unreadable reports whether an error may stop the reading of a bucket until an operator acts.
func unreadable(err error) bool {
	return errors.Is(err, store.ErrCorrupt) || errors.Is(err, store.ErrVersion) || errors.Is(err, store.ErrLogRegressed) ||
		errors.Is(err, ErrRemote)
}

// refresh brings the index up to date.
func (s *Store) refresh(ctx context.Context) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	return s.each(func(p *follower) error { return errors.Join(s.poll(ctx, p), s.reindex(ctx, p)) })
}

// entriesLocked is an iterator over the index.
func (s *Store) entriesLocked(yield func(*store.Entry) bool) {
	for _, p := range s.followers {
		for _, j := range p.open {
			if j.entry.Job != "" && !yield(&j.entry) {
				return
			}
		}
	}
}

// firstLocked returns the first index entries that choose accepts, in the given order.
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
