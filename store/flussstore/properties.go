package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/store"
)

// checkProperties returns [ErrUnfit] if the log, or a side table that the log depends on, could
// lose events. Any other error means that a side table couldn't be checked.
func (s *Store) checkProperties(ctx context.Context, log *fluss.TableInfo) error {
	if err := checkLog(log, s.retention, s.readsRemote); err != nil {
		return err
	}

	// Until the log has a TTL, the side tables can be rebuilt from it. Afterward they hold the only
	// copy of the oldest open jobs, so they must not expire too early themselves.
	if ttl, _ := parseDuration(log.Properties[propTTL]); ttl == 0 {
		return nil
	}
	return errors.Join(s.checkpoints.checkTTL(ctx, s.retention), s.ended.checkTTL(ctx, 0))
}

// watchProperties checks the tables once a minute until the store is closed, because ALTER TABLE
// can change them at any time. Fluss 1.0 even lets an operator set a TTL, which then removes the
// events of open jobs like any others.
func (s *Store) watchProperties() {
	for backoff.Sleep(s.background, s.watchEvery) == nil {
		s.recheckProperties(s.background)
	}
}

func (s *Store) recheckProperties(ctx context.Context) {
	log, err := s.client.OpenTable(ctx, s.log.Info().Path)
	if err == nil {
		err = s.checkProperties(ctx, log.Info())
	}

	// If the check itself failed, its previous result stands.
	isChecked := err == nil || errors.Is(err, ErrUnfit)
	if isChecked {
		s.failures.properties.Succeeded(ctx, "")
	} else if ctx.Err() == nil {
		s.failures.properties.Failed(ctx, "", "error", err)
	}

	s.mu.Lock()
	if isChecked {
		s.altered = err
	}
	altered := s.altered
	s.mu.Unlock()
	if altered == nil || ctx.Err() != nil {
		return
	}

	s.logger.ErrorContext(ctx, "table was altered and may lose events; refusing new jobs",
		"error", altered, "hint", "undo the change with ALTER TABLE")

	// The open jobs are still in memory. A checkpoint keeps them even if their events are removed.
	_ = s.eachBucket(func(b *bucket) error {
		if err := s.saveFinal(ctx, b); err != nil && ctx.Err() == nil {
			s.failures.checkpoints.FailedBadly(ctx, b.name(), "error", err)
		}
		return nil
	})
}

// requireFitTables returns an error if the store must refuse new jobs because a table was altered.
// Open jobs continue, since the sooner they end, the less there is to lose.
func (s *Store) requireFitTables() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.altered != nil {
		return fmt.Errorf("%w for new jobs until an ALTER TABLE is undone: %w", store.ErrReadOnly, s.altered)
	}
	return nil
}

// checkTTL returns [ErrUnfit] if the table's TTL is too short for a retention. A retention of zero
// allows no TTL at all. A table that doesn't exist yet is fine.
func (s *sideTable) checkTTL(ctx context.Context, retention time.Duration) error {
	t, err := s.client.OpenTable(ctx, s.path())
	if errors.Is(err, fluss.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	ttl := cmp.Or(t.Info().Properties[propTTL], defaultTTL)
	if !ttlSuffices(ttl, retention) {
		return unfit(t.Info(), propTTL, ttl, enoughTTL(retention))
	}
	return nil
}
