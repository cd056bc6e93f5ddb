package flussstore

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
)

// pingTimeout is how long the cluster may take to answer before it counts as unreachable. It must
// stay below five seconds, a common timeout for scrapes. A scrape that times out loses all metrics,
// including the one that reports the outage.
const pingTimeout = 4 * time.Second

// ping is the Ping of [storeadmin.Extras]. One bucket that answers is enough.
func (s *Store) ping(ctx context.Context) error {
	if err := s.usable(ctx); err != nil {
		return fmt.Errorf("ping: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()

	var answered atomic.Bool
	noteAnswer := func(err error) error {
		if err == nil {
			answered.Store(true)
			cancel()
		}
		return storeError(err)
	}

	// The first try goes straight to the last known leaders, and may take all of the time. On a
	// slow cluster every poll times out, which makes other requests look up the leaders again, and
	// that alone can take too long.
	var firstTry sync.WaitGroup
	firstTry.Go(func() {
		_ = s.eachBucket(func(b *bucket) error { return noteAnswer(s.log.Ping(ctx, b.id)) }) // The second try gives the cause.
	})

	// Those leaders may have been replaced, so ask once more. If one is frozen, the client finds
	// its successor only after the poll of the concurrent Count has timed out.
	err := backoff.Sleep(ctx, pollTimeout*3/2)
	if err == nil {
		err = s.eachBucket(func(b *bucket) error {
			_, err := s.log.End(ctx, b.id)
			return noteAnswer(err)
		})
	}
	cancel()
	firstTry.Wait()

	if answered.Load() {
		return nil
	}
	return fmt.Errorf("no bucket can be read: %w", err)
}
