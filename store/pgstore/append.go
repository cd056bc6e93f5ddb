package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// pending is a queued append.
type pending struct {
	job    string
	after  store.Head
	events []store.Event // the caller's slice, until the queue takes a copy
	sums   []int64       // checksums of the events
	index  store.Index
	guard  guard
	size   int
	done   chan struct{} // closed when nowMS and err are set

	failFast bool // use a minimal lock timeout

	nowMS int64 // commit time; 0 with a nil err means that the guard refused the append
	err   error
}

// Append implements [store.Store].
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	nowMS, err := s.append(ctx, job, after, events, index)
	if err != nil {
		return time.Time{}, fmt.Errorf("append to job %q: %w", job, err)
	}
	s.dispatcher.Appended(events)
	s.dispatcher.Throttle(ctx, events)
	return time.UnixMilli(nowMS), nil
}

func (s *Store) append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (int64, error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return 0, err
	}
	if len(events) == 0 {
		return s.checkEnd(ctx, job, after)
	}

	p := pending{job: job, after: after, events: events, sums: make([]int64, len(events)), index: index, guard: guardOf(after, events)}
	for i := range events {
		e := &events[i]
		p.sums[i] = sqlstore.Checksum(e)
		p.size += 256 + len(e.EventID) + len(e.ActionID) + len(e.Detail) // about a row
	}

	// A refusal by the guard doesn't prove a conflict, so read the job's head to find out. If the
	// head does match, the job's row in open_jobs changed between two statements, and the append is
	// tried again.
	for range 3 {
		try := p
		nowMS, err := s.do(ctx, &try)
		switch {
		case nowMS != 0 || err != nil:
			return nowMS, err
		case after.Events == 0:
			return 0, fmt.Errorf("%w: the job already exists", store.ErrConflict)
		}
		if _, err := s.checkEnd(ctx, job, after); err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("%w: the index entry doesn't match the job's last event: run intentctl reindex", store.ErrCorrupt)
}
