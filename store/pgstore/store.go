package pgstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

const (
	// requiredMigration is the oldest version of the schema that [Open] accepts. Raise it only if
	// this package can't work without a later migration, because every user must then migrate
	// before deploying.
	requiredMigration = 7

	oldestServer = 140000 // in the format of server_version_num
)

// newestMigration is the version of the schema that [Migrate] creates.
var newestMigration = len(Migrations(DefaultSchema))

// Store is an open log. It is safe for concurrent use, and many processes may share one log.
type Store struct {
	adminOffer

	opts        Options
	idleTimeout time.Duration // limits the wait for a response; longer than the server's own timeout
	settings    string        // see settingsSQL
	writer      *pgxpool.Pool // two connections for group commits; see queue
	checks      *pgxpool.Pool // two connections for confirmations and the check for pauses; see rounds
	readers     *pgxpool.Pool
	lockedPool  *pgxpool.Pool // for appends to the jobs in locked
	locked      sync.Map      // IDs of jobs that were found locked by a user's transaction
	identity    atomic.Pointer[identity]
	marks       marks
	lastServer  lastServer
	expired     atomic.Pointer[cursor]
	queue       queue
	rounds      rounds
	shortage    shortage
	texts       sync.Map       // caches the results of [Store.text]
	busy        sync.WaitGroup // counts the commits in progress
	closing     sync.Once
	closed      atomic.Bool
	disconnect  context.CancelFunc // cuts all connections

	// Both are nil without Options.OnOutcome.
	callbacks  *pgxpool.Pool // for OnOutcome; uses the caller's settings instead of the log's
	dispatcher *sqlstore.Dispatcher
}

// adminOffer keeps what only the console and intentctl need out of the exported API.
type adminOffer = storeadmin.Offer

var (
	_ store.WorkerStore       = (*Store)(nil)
	_ store.Purger            = (*Store)(nil)
	_ store.UndeliveredLister = (*Store)(nil)
)

// Open connects to the log in a PostgreSQL database. url is a URL or a list of key=value pairs, as
// accepted by [pgxpool.ParseConfig]. Some of libpq's parameters, such as keepalives, gssencmode and
// hostaddr, make it fail. opts may be nil.
//
// Open never changes the schema, so call [Migrate] first. Its errors include:
//
//   - [store.ErrNotFound] if the database contains no log, if its tables have been emptied, or if
//     another log's rows have been copied into them.
//   - [store.ErrVersion] if the log needs a migration, or a newer version of this package.
//   - [store.ErrReadOnly] if the server is a standby.
//   - [store.ErrNotDurableEnough] if the server doesn't sync commits, or doesn't meet
//     [Options.Require].
//   - [store.ErrLogRegressed] if a process has found that the log lost events.
//
// Open also refuses a session_replication_role of replica, with which outcomes would never reach
// [Options.OnOutcome]. Your own transactions may set it, and still use [Enqueue]. If a reload sets
// it for the whole server, an open store stops until that is undone. OnOutcome can then miss the
// outcomes that were being recorded at that moment, so look for them in the actions view.
//
// The store uses up to two connections for writing, two for the checks before a request, and a pool
// for reading whose size is set by pool_max_conns in the URL (by default the number of CPUs, but at
// least 4). Appends to a job that your own transaction has locked use a second pool of that size,
// and [Options.OnOutcome] uses up to 4 more connections.
func Open(ctx context.Context, url string, opts *Options) (*Store, error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return start(ctx, config, opts)
}

// New is like [Open], but copies the configuration of an existing pool, including its dialer, TLS
// settings, and BeforeConnect and AfterConnect hooks. It doesn't use the pool's connections,
// because the log needs special session settings.
//
// The connections for [Options.OnOutcome] get all of the pool's hooks and settings. They are the
// only ones that the pool's tracer sees.
//
// New returns an error for a pool from [pgxpool.New2], whose configuration can't be copied.
func New(ctx context.Context, pool *pgxpool.Pool, opts *Options) (*Store, error) {
	config := pool.Config()
	if config.New2Options != nil {
		return nil, errors.New("open log: the settings of a pool from pgxpool.New2 can't be copied: pass its URL to pgstore.Open instead")
	}

	config.MinConns = 0
	config.MinIdleConns = 0
	config.MaxConns = min(config.MaxConns, int32(max(4, runtime.NumCPU())))
	return start(ctx, config, opts)
}

func start(ctx context.Context, config *pgxpool.Config, opts *Options) (*Store, error) {
	s := &Store{}
	s.adminOffer = storeadmin.NewOffer(storeadmin.Extras{
		ViewAll: s.viewAll, ViewHead: s.viewHead, ScanResolved: s.scanResolved, Workers: s.listWorkers,
		Reindex: s.reindex, Loss: s.readLoss, AcceptLoss: s.acceptLoss,
		Erase: s.erase, JobsBetween: s.jobsBetween,
	})
	s.expired.Store(&cursor{})

	connected, disconnect := context.WithCancel(context.Background())
	s.disconnect = disconnect
	config.ConnConfig.DialFunc = dialUntil(connected, config.ConnConfig.DialFunc)

	var err error
	s.opts, err = opts.orDefaults()
	if err == nil {
		err = s.connect(ctx, config.Copy())
	}
	if err == nil && s.opts.OnOutcome != nil {
		err = s.startDispatcher(ctx, config)
	}
	if err != nil {
		s.closePools()
		disconnect()
		return nil, fmt.Errorf("open log %s: %w", ids.Hide(s.opts.Schema), err)
	}

	// One server is a normal setup, which loses nothing when it is killed. So a program without a
	// Logger hears nothing.
	if d := s.Durability(); d.Standbys == 0 && opts != nil && opts.Logger != nil {
		s.opts.Logger.Warn("log is on one server", "schema", s.opts.Schema, "durability", d.String())
	}
	return s, nil
}

// configure applies the store's settings to a connection.
func (s *Store) configure(conn *pgx.ConnConfig) {
	conn.OnNotice = onNotice
	conn.Tracer = nil // it would see the payloads
	conn.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement
	conn.StatementCacheCapacity = 512
	conn.DescriptionCacheCapacity = 512
	if s.opts.PgBouncer {
		conn.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if conn.ConnectTimeout == 0 || conn.ConnectTimeout > s.opts.Timeout {
		conn.ConnectTimeout = s.opts.Timeout
	}

	if !s.opts.PgBouncer { // PgBouncer rejects these, which reveals that the option is missing
		maps.Copy(conn.RuntimeParams, settings)
		conn.RuntimeParams["default_transaction_isolation"] = "read committed"
	}
}

// connect creates the store's pools, and checks the server. After an error, the caller must close
// them.
func (s *Store) connect(ctx context.Context, config *pgxpool.Config) (err error) {
	config.PingTimeout = s.opts.Timeout
	config.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) { return true, nil }
	config.AfterRelease = nil
	config.BeforeClose = nil
	s.idleTimeout = s.opts.Timeout + s.opts.Timeout/8
	s.settings = settingsSQL(strconv.FormatInt(s.opts.Timeout.Milliseconds(), 10), s.opts.PgBouncer)
	before := config.BeforeConnect
	after := config.AfterConnect
	config.BeforeConnect = func(ctx context.Context, conn *pgx.ConnConfig) error {
		if before != nil {
			if err := before(ctx, conn); err != nil {
				return err
			}
		}
		s.configure(conn)
		return nil
	}

	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if after != nil {
			if err := after(ctx, c); err != nil {
				return err
			}
		}
		return s.checkServer(ctx, c)
	}

	s.readers, err = pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}

	s.lockedPool, err = pgxpool.NewWithConfig(ctx, config.Copy())
	if err != nil {
		return err
	}

	config = config.Copy()
	config.MaxConns = 2
	config.MinConns = 0
	config.MinIdleConns = 0
	s.writer, err = pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}

	config = config.Copy()
	config.MaxConns = maxRounds
	s.checks, err = pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}

	// The pools connect lazily. Connecting now runs checkServer, so that Open reports its errors.
	c, err := s.writer.Acquire(ctx)
	if err != nil && !s.opts.PgBouncer && strings.Contains(err.Error(), "unsupported startup parameter") {
		return fmt.Errorf("%w: behind a pooler, use session or transaction mode and set Options.PgBouncer", err)
	}
	if err != nil {
		return explainLimit(err)
	}

	c.Release()
	return nil
}

// Durability returns the durability that the server was configured for when the log was opened.
func (s *Store) Durability() Durability { return s.identity.Load().durability }

// Close implements [store.Store]. It waits for appends in progress, and delivers the outcomes that
// are due. After 5 seconds it cuts its connections. The result of any append still in progress is
// then unknown, and the remaining outcomes stay in the log for the next process to deliver.
func (s *Store) Close() error {
	s.closing.Do(func() {
		timer := time.AfterFunc(closeTimeout, s.disconnect)
		defer timer.Stop()

		s.dispatcher.Close()

		// An append checks closed and registers with busy under this lock, so Wait can't miss one.
		s.queue.mu.Lock()
		s.closed.Store(true)
		s.queue.mu.Unlock()

		s.busy.Wait()
		s.closePools()
	})
	return nil
}

// resetPools drops all connections. One that is in use is dropped when it is released.
func (s *Store) resetPools() {
	for _, pool := range []*pgxpool.Pool{s.writer, s.checks, s.readers, s.lockedPool, s.callbacks} {
		if pool != nil {
			pool.Reset()
		}
	}
}

func (s *Store) closePools() {
	for _, pool := range []*pgxpool.Pool{s.writer, s.checks, s.readers, s.lockedPool, s.callbacks} {
		if pool != nil {
			pool.Close()
		}
	}
}
