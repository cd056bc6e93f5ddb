package flussstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

const (
	unusedAfter = time.Minute      // without a call for one of its jobs, a bucket is unused
	busyRecords = 1000             // so many new records show that another worker uses a bucket
	retryLost   = 10 * time.Second // how long Due skips a bucket that it couldn't reach
)

// usedBuckets returns the buckets for the store's heartbeat. A worker that doesn't recover jobs
// names none, so that the others do.
func (s *Store) usedBuckets() (buckets []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.followers {
		if time.Since(p.used) <= unusedAfter && time.Since(s.lastDue) < s.lease/2 {
			buckets = append(buckets, p.bucket)
		}
	}
	return buckets
}

// leftToOthers reports whether another worker uses a bucket and this one doesn't.
func (s *Store) leftToOthers(ctx context.Context, p *follower) bool {
	s.mu.Lock()
	next, unused := p.next, p.synced && time.Since(p.used) > unusedAfter
	named, alive := !p.named.IsZero(), time.Since(p.named) < s.lease
	s.mu.Unlock()
	if !unused || named {
		return unused && alive
	}
	// A worker may have begun to use the bucket since its last heartbeat.
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	end, err := s.t.end(ctx, p.bucket)
	return err == nil && end > next+busyRecords
}

// pollForDue reads the new records of a bucket, unless it is unreachable or left to others.
func (s *Store) pollForDue(ctx context.Context, p *follower, lease time.Duration) (left bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	s.mu.Lock()
	before, polled, lost, cause := p.next, p.polled, p.lost, p.cause
	s.mu.Unlock()
	if cause != nil && time.Since(lost) < retryLost {
		return false, cause
	}
	if time.Since(polled) < lease && s.leftToOthers(ctx, p) {
		return true, nil
	}
	err = s.poll(ctx, p)
	if unreadable(err) { // Due doesn't fail for it
		s.log.ErrorContext(ctx, "bucket not read", "bucket", p.bucket, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil && ctx.Err() == nil:
		p.polled, p.cause = time.Now(), nil
	case err != nil && p.next == before:
		p.lost, p.cause = time.Now(), err
	}
	return false, err
}

// Due implements [store.Store]. Leases are local to the process. An unreachable bucket doesn't
// block the others. A bucket that only other workers use is read once in each lease, and Due
// returns its jobs only then: in between, most of them have ended.
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) ([]store.Entry, error) {
	left := make([]bool, len(s.followers))
	lost := s.each(func(p *follower) (err error) {
		left[p.bucket], err = s.pollForDue(ctx, p, lease)
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		return errors.Join(err, s.reindex(ctx, p))
	})
	if err := s.check(ctx); err != nil {
		return nil, fmt.Errorf("due: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.followers, func(p *follower) bool { return p.synced }) {
		return nil, fmt.Errorf("due: %w", lost)
	}
	s.lease, s.lastDue = lease, time.Now()
	now := s.clock.now()
	var all []store.Entry
	for _, e := range s.firstLocked(limit, byDue, func(e *store.Entry) bool {
		if e.Due.IsZero() || e.Due.After(now) || slices.Contains(skip, e.Target) {
			return false
		}
		p := s.follower(e.Job)
		return p.synced && !left[p.bucket]
	}) {
		e.Due = due(now, lease)
		all = append(all, *e)
	}
	return all, nil
}

// Postpone implements [store.Store]. The new time is local to the process.
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	if err := s.check(ctx); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.follower(job).open[job]; j != nil && j.entry.Events == events && j.Events == events {
		j.entry.Wait, j.entry.Due = wait, due(s.clock.now(), wait)
	}
	return nil
}

// due returns the end of a wait, or zero for store.Never.
func due(now time.Time, wait time.Duration) time.Time {
	if wait == store.Never {
		return time.Time{}
	}
	return now.Add(wait)
}

// now estimates the time of a bucket. Other buckets may have leaders with other clocks.
func (s *Store) now(p *follower) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.clock.now()
}

// clock is a lower bound of the log's clock, which showed ms at or before the local time at.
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
