package flussstore

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/bucket"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Store is a log in a Fluss table. Many processes may use one table.
type Store struct {
	t               table
	log             *slog.Logger
	timeout         time.Duration
	durabilityCheck durabilityCheck
	beats           *heartbeats
	closed          atomic.Bool
	followers       []*follower // by bucket
	indexer         func(*store.History) (store.Index, error)
	id              int64 // of the log's table

	// retention is how long jobs are kept that have ended; zero: for ever.
	retention time.Duration

	archive    archive            // nil: there are no checkpoints
	blocks     blockStore         // if nil, all summaries stay in memory
	runSize    int                // see runSize
	every      int64              // see checkpointEvery
	jobsWriter *jobsWriter        // nil: nobody wants the table of jobs
	background context.Context    // of what goes on in the background
	end        context.CancelFunc // ends it
	tasks      sync.WaitGroup

	// mu guards what is known of the log. It is never held during a request.
	mu      sync.Mutex
	lease   time.Duration // of the last call of Due
	lastDue time.Time
	clock   clock
}

var _ store.Store = (*Store)(nil)

func newStore(t table, buckets int, o Options) *Store {
	s := &Store{
		t: t, log: o.Logger, timeout: o.Timeout, runSize: runSize,
		clock: clock{at: time.Now()}, indexer: history.IndexOf, every: checkpointEvery,
	}
	s.background, s.end = context.WithCancel(context.Background())
	for b := range buckets {
		s.followers = append(s.followers, &follower{bucket: b, jobs: newJobs(), pending: map[string]*pending{}, indexing: make(chan struct{}, 1), jitter: rand.Float64()})
	}
	return s
}

// Durability returns what the cluster promises. With Options.Require, the store looks
// again about once a minute.
func (s *Store) Durability() Durability {
	d, _ := s.durabilityCheck.now()
	return d
}

// BucketFor returns the bucket of a log to which a job belongs. A queue that is
// partitioned by it lets each worker read few buckets. Where a store was not asked about
// jobs for a minute and another worker is busy, it looks once in the worker's
// TakeoverAfter.
func BucketFor(job string, buckets int) int { return bucket.OfString(job, buckets) }

func (s *Store) follower(job string) *follower { return s.followers[BucketFor(job, len(s.followers))] }

// use records that the worker has jobs in a bucket, and restores the bucket the first time.
func (s *Store) use(ctx context.Context, p *follower) error {
	s.mu.Lock()
	p.used = time.Now()
	begun := p.begun
	s.mu.Unlock()
	if begun {
		return nil
	}
	return s.follow(ctx, p, 0)
}

// each calls fn for all buckets at the same time, and returns their errors.
func (s *Store) each(fn func(*follower) error) error {
	errs := make([]error, len(s.followers))
	var wg sync.WaitGroup
	for i, p := range s.followers {
		wg.Go(func() { errs[i] = fn(p) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// check reports a store that was closed, or a call that ended before it began.
func (s *Store) check(ctx context.Context) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	return ctx.Err()
}

// Close implements [store.Store]. Appends that are on their way are then in doubt.
func (s *Store) Close() error {
	s.mu.Lock() // it keeps tasks from beginning
	closed := s.closed.Swap(true)
	s.mu.Unlock()
	if closed {
		return store.ErrClosed
	}
	s.end()
	s.tasks.Wait()
	return s.t.close()
}
