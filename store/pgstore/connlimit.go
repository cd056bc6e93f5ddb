package pgstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/internal/backoff"
)

// The pools connect lazily, so at a connection limit the first to ask gets the last slot, and keeps
// it even while idle. If that left none for appends or reads, a call couldn't record its response,
// and would need a review. So when the server refuses any connection for that reason, the store
// closes its connections for checks, and runs the checks on the readers for a while.

const (
	// shortageTime is how long the checks use the readers after a refusal.
	shortageTime = time.Minute
	// A refused connection is tried again for about a second, because the server takes a moment to
	// free the slot of a closed one.
	refusalRetries = 6
	refusalBackoff = 20 * time.Millisecond

	limitAdvice = "the role, database or server has reached its connection limit: raise its CONNECTION LIMIT or max_connections, " +
		"or lower pool_max_conns; each process uses 2 connections for appends, 2 for the checks before a request, and pool_max_conns for reads"
)

// shortage remembers that the server has refused a connection.
type shortage struct {
	mu    sync.Mutex
	until time.Time
}

func (sh *shortage) lasts() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return time.Now().Before(sh.until)
}

// begin starts a shortage, and reports whether it is a new one.
func (sh *shortage) begin() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	if time.Now().Before(sh.until) {
		return false
	}
	sh.until = time.Now().Add(shortageTime)
	return true
}

// acquireWithinLimit gets a connection from pool, and makes room for it if the server has none.
func (s *Store) acquireWithinLimit(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	for tries := 0; ; tries++ {
		if pool == s.checks && s.shortage.lasts() {
			pool = s.readers
		}
		c, err := pool.Acquire(ctx)
		if !isAtLimit(err) {
			return c, err
		}

		err = explainLimit(err)
		if s.shortage.begin() {
			s.opts.Logger.Warn("log is short of connections, so long reads can delay requests", "schema", s.opts.Schema, "error", err)
		}
		s.checks.Reset()

		if tries == refusalRetries {
			return nil, err
		}
		if cause := backoff.Sleep(ctx, refusalBackoff<<tries); cause != nil {
			return nil, fmt.Errorf("%w: %w", cause, err)
		}
	}
}

// isAtLimit reports whether the server has refused a connection because it has too many.
func isAtLimit(err error) bool {
	return hasCode(err, "53300")
}

// explainLimit adds advice to the error for too many connections.
func explainLimit(err error) error {
	if !isAtLimit(err) {
		return err
	}
	return fmt.Errorf("%s: %w", limitAdvice, err)
}
