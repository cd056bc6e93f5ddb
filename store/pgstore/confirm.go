package pgstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/intentlog/intentlog/store"
)

// A confirmation is an append without events. It proves that a job hasn't changed, and is the last
// step before many requests, as well as the usual check for pauses.
//
// On a slow network nearly every call needs one. With a round trip for each, a crowd of callers
// would queue until their calls fail, although their claims are stored. So the confirmations that
// wait together form a round, which is one statement with one barrier.
//
// Rounds have their own connections. The readers can all be busy with long scans. And the writer
// may still be connected to the old primary of a split brain, where it would confirm its own claims.

// maxRounds is the number of rounds that can run at once, and the size of their pool.
const maxRounds = 2

// confirmSQL returns the end of each job in $1. The barrier is in a subquery, so that it runs once.
const confirmSQL = `SELECT {server}, {now}, (SELECT {barrier}), j.n, coalesce(e.step, 0), coalesce(e.event_id, '')
FROM pg_catalog.unnest($1::text[]) WITH ORDINALITY AS j(job, n)
LEFT JOIN LATERAL (SELECT step, event_id FROM {schema}.job_events WHERE job_id = j.job ORDER BY step DESC LIMIT 1) e ON true`

// confirmation is a request for the end of a job.
type confirmation struct {
	job      string
	round    *round // nil while it waits; guarded by the mutex of the rounds
	mayRetry bool   // likewise

	done  chan struct{} // closed when the fields below are set
	end   store.Head
	nowMS int64
	err   error
}

// round is the state that the confirmations of one statement share.
type round struct {
	callers int // those that still want the result
	cancel  context.CancelFunc
}

// rounds holds the confirmations that are waiting for a round.
type rounds struct {
	mu      sync.Mutex
	waiting []*confirmation
	running int // goroutines in [Store.runRounds]
}

// checkEnd returns the server's time, or [store.ErrConflict] if the job doesn't end at after.
func (s *Store) checkEnd(ctx context.Context, job string, after store.Head) (nowMS int64, err error) {
	c := &confirmation{job: strings.Clone(job), mayRetry: true, done: make(chan struct{})} // The caller may return early.
	if isPlain(job) {
		err = s.joinRound(ctx, c)
	} else {
		record, query := confirmStep([]*confirmation{c})
		err = s.run(ctx, s.checks, record, query)
	}
	if err != nil {
		return 0, err
	}

	if c.end != after {
		return 0, fmt.Errorf("%w: it ends at step %d, and the caller expected %d", store.ErrConflict, c.end.Events, after.Events)
	}
	return c.nowMS, nil
}

// isPlain reports whether a job ID is valid text in every encoding. If the server refused one ID,
// it would fail the whole statement, so any other ID is confirmed alone.
func isPlain(job string) bool {
	return !strings.ContainsFunc(job, func(r rune) bool { return r == 0 || r >= utf8.RuneSelf })
}

// confirmStep returns the statement for a group, and the function that records its rows.
func confirmStep(group []*confirmation) (record func(row) error, query step) {
	record = func(r row) error {
		var nowMS, subscript int64
		var end store.Head
		if err := r.scan(&nowMS, nil, &subscript, &end.Events, &end.Last); err != nil {
			return err
		}

		c := group[subscript-1]
		c.end = end
		c.nowMS = nowMS
		return nil
	}
	return record, step{confirmSQL, []any{column(group, func(c *confirmation) string { return c.job })}}
}

// joinRound waits for the result of the next round. A round that has already begun won't do,
// because its snapshot could miss a takeover or a pause that was stored before this call.
func (s *Store) joinRound(ctx context.Context, c *confirmation) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	q := &s.rounds
	q.mu.Lock()
	q.waiting = append(q.waiting, c)
	if q.running < maxRounds {
		q.running++
		go s.runRounds()
	}
	q.mu.Unlock()

	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		q.leave(c)
		return ctx.Err()
	}
}

// runRounds runs rounds until no confirmation is waiting.
func (s *Store) runRounds() {
	for more := true; more; {
		group, err := s.runRound()
		more = s.rounds.finish(group, err)
	}
}

// runRound runs the statement for the waiting confirmations, and returns them with its error. It
// gets its connection first, which can take several round trips, so that callers can still join, or
// be served by the other connection.
func (s *Store) runRound() ([]*confirmation, error) {
	limited, stop := context.WithTimeout(context.Background(), s.idleTimeout)
	defer stop()
	conn, err := s.acquire(limited, s.checks)
	if err == nil {
		defer conn.Release()
	}

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	group := s.rounds.begin(cancel)
	if err != nil || len(group) == 0 {
		return group, err
	}

	record, query := confirmStep(group)
	return group, s.runOn(ctx, conn, record, query)
}

// begin moves the waiting confirmations into a new round, which cancel interrupts.
func (q *rounds) begin(cancel context.CancelFunc) []*confirmation {
	q.mu.Lock()
	defer q.mu.Unlock()

	group := q.waiting
	q.waiting = nil
	r := &round{callers: len(group), cancel: cancel}
	for _, c := range group {
		c.round = r
	}
	return group
}

// finish gives a round's result to its callers. If the connection turned out to be dead, each gets
// one more round instead. finish reports whether the goroutine must run another round.
func (q *rounds) finish(group []*confirmation, err error) (more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for _, c := range group {
		if isLostConnection(err) && c.mayRetry {
			c.mayRetry = false
			c.round = nil
			q.waiting = append(q.waiting, c)
			continue
		}
		c.err = err
		close(c.done)
	}

	if len(q.waiting) == 0 {
		q.running--
	}
	return len(q.waiting) > 0
}

// leave withdraws the confirmation of a caller that has given up. Only the last caller to leave a
// round interrupts it, which frees a connection that may be hanging.
func (q *rounds) leave(c *confirmation) {
	q.mu.Lock()
	defer q.mu.Unlock()

	c.mayRetry = false
	if c.round == nil {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *confirmation) bool { return other == c })
		return
	}

	c.round.callers--
	if c.round.callers == 0 {
		c.round.cancel()
	}
}
