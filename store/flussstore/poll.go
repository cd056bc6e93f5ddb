package flussstore

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/store"
)

// pollTimeout limits how long a call waits for a bucket when it can proceed without that bucket.
const pollTimeout = time.Second

// poll reads a bucket to its current end without writing anything. After the first successful poll,
// an unreachable bucket is no longer an error, so the bucket's state may be out of date.
func (s *Store) poll(ctx context.Context, b *bucket) error {
	_, err := s.tryPoll(ctx, b)
	return err
}

// tryPoll is like poll, and also reports whether it has reached the bucket.
func (s *Store) tryPoll(ctx context.Context, b *bucket) (isCurrent bool, err error) {
	s.mu.Lock()
	caughtUp := b.caughtUp
	s.mu.Unlock()
	if !caughtUp {
		err := s.pollStrictly(ctx, b)
		s.note(ctx, &s.failures.polls, b, err)
		return err == nil, err
	}

	err = s.pollWithin(ctx, b, pollTimeout)
	s.note(ctx, &s.failures.polls, b, err)
	if needsOperator(err) || errors.Is(err, store.ErrClosed) {
		return false, err
	}
	return err == nil, ctx.Err()
}

// pollToAnswer brings a bucket up to date for View, List or Count, and reports whether it did.
//
// Only a store that calls Due may answer from memory instead, because only that one was following
// the log until the bucket became unreachable. A console in another process has what it read for
// its last page, which may be days old. Such a store also begins with the brief poll, whose timeout
// makes the client look for the successor of a frozen leader.
func (s *Store) pollToAnswer(ctx context.Context, b *bucket) (isCurrent bool, err error) {
	isCurrent, err = s.tryPoll(ctx, b)
	if isCurrent || err != nil || s.keepsSchedule() {
		return isCurrent, err
	}
	err = s.pollWithin(ctx, b, s.timeout)
	return err == nil, err
}

// pollStrictly is like poll, but always fails if the bucket is unreachable. It also reads the
// leader's clock, because the records of an idle log only show what time it was when they were
// written.
func (s *Store) pollStrictly(ctx context.Context, b *bucket) error {
	if err := s.pollWithin(ctx, b, s.timeout); err != nil {
		return err
	}

	nowMS, _ := s.log.Time(ctx, b.id) // after an error, the estimate is just less precise
	s.mu.Lock()
	defer s.mu.Unlock()
	b.caughtUp = true
	b.clock.observe(nowMS)
	s.clock.observe(nowMS)
	return ctx.Err()
}

// pollWithin is like followToEnd, but also fails if the store must refuse the bucket.
func (s *Store) pollWithin(ctx context.Context, b *bucket, timeout time.Duration) error {
	if err := s.followToEnd(ctx, b, timeout); err != nil {
		return err
	}
	return s.requireNoLoss(ctx, b)
}

// followToEnd applies a bucket's records up to its current end. timeout limits asking for that end.
func (s *Store) followToEnd(ctx context.Context, b *bucket, timeout time.Duration) error {
	end, err := s.endOf(ctx, b, timeout)
	if err != nil {
		return err
	}
	return s.follow(ctx, b, end)
}

func (s *Store) endOf(ctx context.Context, b *bucket, timeout time.Duration) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	end, err := s.log.End(ctx, b.id)
	return end, storeError(err)
}

// needsOperator reports whether an error may keep a bucket from being read until an operator acts.
func needsOperator(err error) bool {
	return isAny(err, store.ErrCorrupt, store.ErrVersion, store.ErrLogRegressed, ErrRemote)
}
