package flussstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/store"
)

// propRetention is the custom property of the log's table that has Options.Retention.
const propRetention = "intentlog.retention"

// customProperties are the properties of the log's table that Fluss does not interpret.
func customProperties(o Options) map[string]string {
	if o.Retention <= 0 {
		return nil
	}
	return map[string]string{propRetention: o.Retention.String()}
}

// retentionOf returns the retention of a log, which must be want unless that is zero.
func retentionOf(info *fluss.TableInfo, want time.Duration) (time.Duration, error) {
	text := info.Custom[propRetention]
	have, _ := time.ParseDuration(text)
	unfit := &UnfitError{Table: info.Path.String(), What: propRetention, Have: text}
	switch {
	case want > 0 && have != want:
		unfit.Want = want.String()
	case text != "" && have <= 0:
		unfit.Want = "a duration, such as 720h"
	default:
		return have, nil
	}
	return 0, unfit
}

// CheckRetention returns an [UnfitError] unless d is zero or the retention of the log.
// intentlog.Open calls it with the worker's Retention.
func (s *Store) CheckRetention(d time.Duration) error {
	if _, err := retentionOf(s.beats.log, d); err != nil {
		return fmt.Errorf("%w: the worker's Retention must be zero or that of flussstore.Options", err)
	}
	return nil
}

// isOld reports whether the last event of a job is older than the retention.
func (s *Store) isOld(j *job, now time.Time) bool {
	return s.retention > 0 && j.Events > 0 && j.lastMS < now.Add(-s.retention).UnixMilli()
}

// mayHaveExpired is like hasExpired, but makes no request.
func (s *Store) mayHaveExpired(p *follower, j *job) bool {
	return (j.stale || j.hasEnded()) && s.isOld(j, s.now(p))
}

// hasExpired reports whether a job ended more than the retention before now.
func (s *Store) hasExpired(ctx context.Context, name string, j *job, now time.Time) (bool, error) {
	if old := s.isOld(j, now); !old || !j.stale {
		return old && j.hasEnded(), nil
	}
	h, err := s.history(ctx, name, j)
	return err == nil && s.indexOf(ctx, &h).State == store.Ended, err
}

// maintain calls preserve until the store is closed. The first call comes soon: most
// processes live much shorter than the retention.
func (s *Store) maintain() {
	for pause := 10 * time.Second; ; {
		select {
		case <-s.background.Done():
			return
		case <-time.After(min(pause, s.retention/4)):
		}
		pause = s.retention / 4
		if err := s.preserve(s.background); err != nil && s.background.Err() == nil {
			s.log.WarnContext(s.background, "log not maintained", "error", err)
			pause = time.Minute
		}
	}
}

// preserve keeps the table's TTL from damaging jobs. It writes a checkpoint of each
// bucket whose last one is old, and deletes the jobs that have expired.
func (s *Store) preserve(ctx context.Context) error {
	unsaved := s.each(func(p *follower) error {
		now, err := s.barrier(ctx, p) // the checkpoint names this barrier, which expires last
		if err != nil {
			return err
		}
		s.mu.Lock()
		age := now.Sub(time.UnixMilli(p.savedMS))
		s.mu.Unlock()
		if age.Abs() < s.retention/8 { // the clock may have been set back
			return nil
		}
		return s.save(ctx, p)
	})
	for {
		if n, err := s.Expire(ctx, s.retention); n == 0 {
			return errors.Join(unsaved, err)
		}
	}
}
