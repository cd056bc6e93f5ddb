package flussstore

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// adminOffer is an alias so that the embedded field is unexported.
type adminOffer = storeadmin.Offer

// Store is a log in a Fluss table. It is safe for concurrent use, and many processes can share one
// table.
type Store struct {
	adminOffer

	client      client
	log         table
	checkpoints *sideTable
	ended       *sideTable
	heartbeats  heartbeats
	sql         *sqlWriter // nil without Options.SQLTables
	durability  durabilityCheck

	logger      *slog.Logger
	failures    *failureLogs
	timeout     time.Duration
	readsRemote bool          // Options.ReadRemote is set
	retention   time.Duration // how long ended jobs are kept; zero keeps all
	seed        maphash.Seed  // see dueOrder

	noticedLoss atomic.Bool // a bucket has lacked a record that the store had seen

	lastWitness atomic.Pointer[bucket] // the one that answered the last reading of the pauses

	closed         atomic.Bool
	background     context.Context // canceled by Close, which ends the background tasks
	stopBackground context.CancelFunc
	tasks          sync.WaitGroup

	// mu guards the fields below, and the buckets. It is never held during a request.
	mu              sync.Mutex
	buckets         []*bucket
	indexer         func(*store.History) (store.Index, error)
	checkpointEvery int64         // the minimum number of records between checkpoints
	watchEvery      time.Duration // how often watchProperties checks the tables
	runSize         int           // the number of jobs in a run
	isWriter        bool          // see becomeWriterLocked
	mustHaveBegun   bool          // the table has propBegun
	protected       chan struct{} // closed when protect returns; nil if it wasn't started
	ignoresLoss     bool          // see ignoreLoss
	altered         error         // why the tables have become unfit since Open; nil if they are fit
	clock           clock         // the most advanced of the buckets' clocks
	lease           time.Duration
	lastDue         time.Time // when Due was last called; lease is its argument
}

var (
	_ store.WorkerStore      = (*Store)(nil)
	_ store.Purger           = (*Store)(nil)
	_ store.RetentionChecker = (*Store)(nil)
)

// Open opens a log. bootstrap is a comma-separated list of host:port addresses of the cluster. Open
// returns as soon as one bucket has a leader. While the cluster fails over to another server, Open
// waits for about twice Options.Timeout, unless ctx ends first. With Fluss's default settings, a
// failover takes about as long, so Open may give up just before it ends. opts may be nil.
//
// Create the log once, with "intentctl create" or Options.Create. Without Create, Open returns
// store.ErrNotFound if the table doesn't exist, and with it, fs.ErrExist if it does. It returns
// [ErrUnfit] if the table could lose or hide events, store.ErrCorrupt if its first events are gone
// and no checkpoint covers them, store.ErrNotDurableEnough if the cluster doesn't meet
// Options.Require, and [ErrNoLeader] if the table will never get a leader.
//
// If the table has a single replica, killing its server loses the latest events, and workers send
// their requests again. Open warns of that. To accept the risk without a warning, set
// Options.Require.Replicas to 1. With several replicas, Open warns if the servers' settings make
// every append slow.
//
// If a bucket loses events that this store has written or read, all later calls for that bucket
// return store.ErrLogRegressed. A store that has written also records the loss in the bucket, and
// every process then refuses that bucket, even after a restart. They also refuse a bucket that has
// been emptied, as when the servers have lost their disks. To continue, follow the [runbook].
//
// A store that is only used for View, List and Count never writes to the cluster.
//
// [runbook]: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentloglogregressed
func Open(ctx context.Context, bootstrap string, opts *Options) (*Store, error) {
	o := opts.withDefaults()
	if err := checkNames(o); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	if err := errors.Join(checkBootstrap(bootstrap), o.check()); err != nil {
		return nil, fmt.Errorf("open log %s.%s: %w", o.Database, o.Table, err)
	}

	s, err := open(ctx, newClient(bootstrap, o), o)
	if err != nil {
		return nil, err
	}
	s.warnOfSingleReplica(ctx, o.Require)
	s.warnOfSlowReplication(ctx, o.Create)
	return s, nil
}

// open is like Open, but uses the given client. The store closes the client.
func open(ctx context.Context, c client, o Options) (*Store, error) {
	s := &Store{
		client: c, logger: o.Logger, failures: newFailureLogs(o.Logger), timeout: o.Timeout, readsRemote: o.ReadRemote != nil, seed: maphash.MakeSeed(),
		indexer: history.IndexOf, checkpointEvery: 10_000, watchEvery: recheckInterval, runSize: maxRunSize, clock: clock{at: time.Now()},
	}
	s.background, s.stopBackground = context.WithCancel(context.Background())
	if err := s.openTables(ctx, o); err != nil {
		return nil, errors.Join(fmt.Errorf("open log %s.%s: %w", o.Database, o.Table, err), s.Close())
	}
	return s, nil
}

func (s *Store) openTables(ctx context.Context, o Options) error {
	log, isNew, err := openLog(ctx, s.client, o)
	if err != nil {
		return err
	}
	if err := s.attach(ctx, log, o); err != nil {
		return explainUnfinished(err, isNew)
	}
	if isNew {
		if err := s.outlastFailover(ctx, s.begin); err != nil {
			return explainUnfinished(err, isNew)
		}
	}

	if _, tooWeak := s.durability.current(); tooWeak != nil {
		return tooWeak
	}
	if o.Require != (Durability{}) {
		s.tasks.Go(func() { s.durability.watch(s.background) })
	}

	if err := s.openSideTables(ctx, o); err != nil {
		return err
	}
	if o.Create && !isNew {
		return existsError{}
	}
	return s.eachBucket(func(b *bucket) error {
		return s.outlastFailover(ctx, func(ctx context.Context) error { return s.checkStart(ctx, b) })
	})
}

// attach makes log the store's table, and checks that appends to it can succeed and will last.
func (s *Store) attach(ctx context.Context, log table, o Options) (err error) {
	info := log.Info()
	s.retention, err = retentionOf(info, o.Retention)
	if err != nil {
		return err
	}

	s.log = lossRecorder{log, s}
	s.mustHaveBegun = hasBegun(info)
	for id := range info.Buckets {
		s.buckets = append(s.buckets, newBucket(id, s.retention))
	}
	s.checkpoints = newSideTable(s.client, info, "checkpoints", checkpointsDescriptor(info, s.retention))
	s.ended = newSideTable(s.client, info, "ended", endedDescriptor(info))
	s.heartbeats.table = newSideTable(s.client, info, "heartbeats", heartbeatsDescriptor(info))
	s.heartbeats.table.repair = repairHeartbeats
	s.adminOffer = storeadmin.NewOffer(storeadmin.Extras{
		ViewEach: s.viewEach, ViewHead: s.viewHead, Workers: s.listWorkers, Ping: s.ping, KeepsSchedule: s.keepsSchedule, Retention: s.retention,
		Loss: s.loss, IgnoreLoss: s.ignoreLoss, AcceptLoss: s.acceptLoss, LastSurvivor: s.lastSurvivor,
	})

	// A side table that can't be described right now is checked again by watchProperties.
	if err := s.checkProperties(ctx, info); errors.Is(err, ErrUnfit) {
		return err
	}
	if err := s.outlastFailover(ctx, s.log.AwaitLeader); err != nil {
		return storeError(err)
	}

	s.durability.table = s.log
	s.durability.want = o.Require
	s.durability.check(ctx)
	if d := s.Durability(); d.Replicas > 0 && d.Replicas < d.MinISR {
		return unfit(info, propReplicas, strconv.Itoa(d.Replicas), fmt.Sprintf("at least %d, the servers' minimum of in-sync replicas", d.MinISR))
	}
	return nil
}

func (s *Store) openSideTables(ctx context.Context, o Options) (err error) {
	if o.Create {
		// Create every table now, so that workers never need the right to create one.
		for _, t := range []*sideTable{s.heartbeats.table, s.checkpoints, s.ended} {
			if err := t.createIfMissing(ctx); err != nil {
				return err
			}
		}
	}

	if info := s.log.Info(); o.SQLTables || info.Custom[propSQLTables] == "true" {
		s.sql, err = openSQLWriter(ctx, s.client, info, o)
		if err != nil {
			return err
		}
		s.tasks.Go(func() { s.sql.run(s.background) })
	}
	return nil
}

// outlastFailover calls fn again each time that it runs out of time, for up to twice the store's
// timeout. It is for the steps of startup, which nobody else retries.
//
// When a server dies or freezes, Fluss replaces it only once its ZooKeeper session has expired. By
// default that takes a minute, which is twice the longest timeout of a single request.
func (s *Store) outlastFailover(ctx context.Context, fn func(context.Context) error) error {
	giveUpAt := time.Now().Add(2 * s.timeout)
	for {
		err := fn(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !time.Now().Before(giveUpAt) {
			return err
		}
		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// checkStart returns an error if the first events of a bucket are gone and no checkpoint replaces
// them. It doesn't wait for a bucket without a leader, which is checked when it is first used.
func (s *Store) checkStart(ctx context.Context, b *bucket) error {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	switch start, err := s.log.Start(limited, b.id); {
	case err != nil || start == 0:
		return nil
	case s.retention == 0:
		// Even if a checkpoint covers the gap, only a log with a retention keeps renewing it.
		return fmt.Errorf("%w: bucket %d has lost its events before offset %d; if a TTL removed them, give the log a retention as docs/fluss.md describes",
			store.ErrCorrupt, b.id, start)
	}
	return s.follow(ctx, b, 0)
}

// closeTimeout limits the final checkpoint. With a run, Close may take twice as long.
const closeTimeout = 10 * time.Second

// Close implements [store.Store]. The outcome of appends in flight is unknown.
//
// A store that has written first checks that its buckets still contain the events that it has seen,
// and waits at most two seconds for their servers. If it discovers a loss, it records that for the
// other processes, and returns store.ErrLogRegressed. An unreachable bucket isn't an error.
//
// If the log has a retention and the store has written to it, Close also writes a checkpoint if
// one is due, as it is after an eighth of the retention, and returns an error if that fails. It
// then finishes its background work, and so can take about 20 seconds, or 30 with
// Options.SQLTables. A Worker or recovery.Recover must still run again within twice the retention.
func (s *Store) Close() (err error) {
	if s.closed.Swap(true) {
		return store.ErrClosed
	}
	s.mu.Lock()
	mayExpire := s.isWriter && (s.retention > 0 || s.altered != nil)
	s.mu.Unlock()
	s.awaitProtection()

	wasNoticed := s.noticedLoss.Load()
	s.checkUsedBuckets()
	if mayExpire {
		err = s.eachBucket(s.closeBucket)
	}
	err = errors.Join(err, s.eachBucket(func(b *bucket) error { return s.recordFinalLoss(b, wasNoticed) }))

	s.mu.Lock() // no task starts after this
	s.stopBackground()
	s.mu.Unlock()
	s.tasks.Wait()
	return errors.Join(err, s.client.Close())
}

// closeBucket does the background work that is due, because a short process, such as a cron job,
// never lives long enough for it.
func (s *Store) closeBucket(b *bucket) error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(s.background, closeTimeout)
	defer cancel()

	_ = s.reindex(ctx, b) // Until then, the jobs that other processes have ended count as open.
	if err := s.saveFinal(ctx, b); err != nil {
		return err
	}

	// The rest only saves later processes time and memory, so a failure is merely logged. A run
	// takes many appends, and may need longer than closeTimeout.
	ctx, cancel = context.WithDeadline(s.background, begun.Add(2*closeTimeout))
	defer cancel()
	err := s.spillIfFull(ctx, b)

	s.mu.Lock()
	hasUnsavedRun := b.writtenRuns > b.savedRuns
	s.mu.Unlock()
	if err == nil && hasUnsavedRun { // Otherwise the next process might write that run again.
		_ = s.poll(ctx, b) // This checkpoint supersedes any that others have written during the run.
		err = s.save(ctx, b)
	}
	if err != nil {
		s.failures.spills.Failed(ctx, b.name(), "error", err)
	}
	return nil
}

// startLocked runs a task in the background and reports whether it was started. No task is started
// once the store is closed.
func (s *Store) startLocked(task func()) bool {
	if s.background.Err() != nil {
		return false
	}
	s.tasks.Go(task)
	return true
}

// becomeWriterLocked starts the background work of a store that writes: checkpoints, deleting
// expired jobs, and checking the tables. A store doesn't do this until a caller makes it write,
// because its user may only have the right to read.
func (s *Store) becomeWriterLocked() {
	if s.isWriter {
		return
	}
	s.isWriter = true
	s.startLocked(s.watchProperties)
	s.startProtectionLocked()
	if s.retention > 0 {
		s.startLocked(s.maintain)
	}
}

// usable returns an error if the store is closed or ctx has ended.
func (s *Store) usable(ctx context.Context) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	return ctx.Err()
}

// BucketFor returns the bucket of a job in a log with the given number of buckets. Partition a
// queue by it, so that each worker follows only a few buckets.
func BucketFor(job string, buckets int) int { return record.BucketOf(job, buckets) }

func (s *Store) bucketOf(job string) *bucket { return s.buckets[BucketFor(job, len(s.buckets))] }

// eachBucket calls fn for all buckets concurrently, and joins the errors.
func (s *Store) eachBucket(fn func(*bucket) error) error {
	errs := make([]error, len(s.buckets))
	var wg sync.WaitGroup
	for i, b := range s.buckets {
		wg.Go(func() { errs[i] = fn(b) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// mutex is a lock whose callers can stop waiting when their context ends.
type mutex chan struct{}

func (m mutex) lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m mutex) unlock() { <-m }
