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

	// retention is how long ended jobs are kept. Zero keeps all.
	retention time.Duration

	archive    archive            // if nil, there are no checkpoints
	blocks     blockStore         // if nil, all summaries stay in memory
	runSize    int                // see runSize
	every      int64              // see checkpointEvery
	jobsWriter *jobsWriter        // nil without Options.Jobs
	background context.Context    // of the tasks
	end        context.CancelFunc // cancels background
	tasks      sync.WaitGroup

	// mu guards the fields below and the followers. It is never held during a request.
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
		s.followers = append(s.followers, &follower{
			bucket: b, jobs: newJobs(), clock: s.clock, pending: map[string]*pending{}, indexing: make(chan struct{}, 1), jitter: rand.Float64(),
		})
	}
	return s
}

// Durability returns the cluster's durability. With Options.Require, the store updates it
// about once a minute.
func (s *Store) Durability() Durability {
	d, _ := s.durabilityCheck.now()
	return d
}

// BucketFor returns the bucket of a job in a log with the given number of buckets. Partition a
// queue by it, so that each worker follows only a few buckets.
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

// each calls fn for all buckets concurrently, and joins the errors.
func (s *Store) each(fn func(*follower) error) error {
	errs := make([]error, len(s.followers))
	var wg sync.WaitGroup
	for i, p := range s.followers {
		wg.Go(func() { errs[i] = fn(p) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// check returns an error if the store is closed or ctx has ended.
func (s *Store) check(ctx context.Context) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	return ctx.Err()
}

// Close implements [store.Store]. The outcome of appends in flight is unknown.
func (s *Store) Close() error {
	s.mu.Lock() // no task starts after this
	closed := s.closed.Swap(true)
	s.mu.Unlock()
	if closed {
		return store.ErrClosed
	}
	s.end()
	s.tasks.Wait()
	return s.t.close()
}
