package pgstore

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/store"
)

const (
	lastMigration = 3      // that this package needs
	oldestServer  = 140000 // as server_version_num has it
)

// Store is an open log. It is safe for concurrent use, and many processes may share one log.
type Store struct {
	opts        Options
	idleTimeout time.Duration // for a response; longer than the server's own timeout
	settings    string        // see settingsSQL
	writer      *pgxpool.Pool // of two connections: see queue
	readers     *pgxpool.Pool
	aside       *pgxpool.Pool // for jobs in locked, and for Options.OnOutcome
	locked      sync.Map      // jobs that a transaction of the program's keeps locked, by ID
	identity    atomic.Pointer[identity]
	marks       marks
	expired     atomic.Pointer[cursor]
	queue       queue
	paramPool   sync.Pool      // for the parameters of a statement, as *params
	texts       sync.Map       // of statements, by *statement
	busy        sync.WaitGroup // appends
	closed      atomic.Bool
}

var _ store.Store = (*Store)(nil)

// Open opens the log in a database, given a URL or key=value pairs as for libpq. One
// connection writes, or two under load. pool_max_conns sets the number that read, which
// defaults to the number of processors, and at least 4. Appends that call
// [Options.OnOutcome] or wait for a locked job use another pool of that size.
//
// Open never changes the schema. It returns [store.ErrNotFound] if there is no log,
// [store.ErrVersion] if the log needs [Migrate], and [store.ErrReadOnly] for a standby.
// It returns [store.ErrNotDurableEnough] if the server doesn't sync commits or doesn't
// meet [Options.Require].
func Open(ctx context.Context, url string, opts *Options) (*Store, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return start(ctx, config, opts)
}

// New is like [Open], with the configuration of an existing pool: its BeforeConnect and
// AfterConnect hooks, its dialer and its TLS settings. The log opens its own
// connections, because they need special settings. The pool's tracer sees these
// connections and the queries of [Options.OnOutcome], but not the log's own statements.
func New(pool *pgxpool.Pool, opts *Options) (*Store, error) {
	config := pool.Config()
	config.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) { return true, nil }
	config.AfterRelease, config.BeforeClose = nil, nil
	config.MinConns, config.MinIdleConns = 0, 0
	config.MaxConns = min(config.MaxConns, int32(max(4, runtime.NumCPU())))
	return start(context.Background(), config, opts)
}

func start(ctx context.Context, config *pgxpool.Config, opts *Options) (*Store, error) {
	s := &Store{}
	s.expired.Store(&cursor{})
	s.paramPool.New = func() any { return &params{buf: make([]byte, 0, 2048)} }
	var err error
	if s.opts, err = opts.orDefaults(); err == nil {
		err = s.connect(ctx, config)
	}
	if err != nil {
		return nil, fmt.Errorf("open log %s: %w", s.opts.Schema, err)
	}
	return s, nil
}

// configure applies the store's settings to a connection.
func (s *Store) configure(conn *pgx.ConnConfig) {
	conn.OnNotice = onNotice
	conn.DefaultQueryExecMode = pgx.QueryExecModeExec
	conn.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		// pgx asks the socket for 8 KB, and after that often for a rest of a few bytes.
		return pgproto3.NewFrontend(bufio.NewReaderSize(r, 64<<10), w)
	}
	if conn.ConnectTimeout == 0 || conn.ConnectTimeout > s.opts.Timeout {
		conn.ConnectTimeout = s.opts.Timeout
	}
	if !s.opts.PgBouncer { // an undeclared pooler refuses these
		maps.Copy(conn.RuntimeParams, settings)
		conn.RuntimeParams["default_transaction_isolation"] = "read committed"
	}
}

func (s *Store) connect(ctx context.Context, config *pgxpool.Config) (err error) {
	config.PingTimeout = s.opts.Timeout
	s.idleTimeout = s.opts.Timeout + s.opts.Timeout/8
	s.settings = settingsSQL(strconv.FormatInt(s.opts.Timeout.Milliseconds(), 10), s.opts.PgBouncer)
	before, after := config.BeforeConnect, config.AfterConnect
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
	if s.readers, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return err
	}
	if s.aside, err = pgxpool.NewWithConfig(ctx, config.Copy()); err != nil {
		s.readers.Close()
		return err
	}
	config = config.Copy()
	config.MaxConns, config.MinConns, config.MinIdleConns = 2, 0, 0
	if s.writer, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		s.readers.Close()
		s.aside.Close()
		return err
	}
	c, err := s.writer.Acquire(ctx)
	if err != nil {
		s.closePools()
		return err
	}
	c.Release()
	if d := s.Durability(); d.Standbys == 0 {
		s.opts.Logger.Warn("log is on one server", "schema", s.opts.Schema, "durability", d.String())
	}
	return nil
}

// Durability returns what the server promised when the log was opened.
func (s *Store) Durability() Durability { return s.identity.Load().durability }

// params returns an empty buffer for the parameters of a step.
func (s *Store) params() *params {
	p := s.paramPool.Get().(*params)
	p.buf, p.ends, p.oids = p.buf[:0], p.ends[:0], p.oids[:0]
	return p
}

// Close implements [store.Store]. It waits for appends in progress.
func (s *Store) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	s.queue.mu.Lock()
	s.queue.mu.Unlock() //lint:ignore SA2001 a caller that saw an open store has begun by now
	s.busy.Wait()
	s.closePools()
	return nil
}

func (s *Store) closePools() {
	for _, pool := range []*pgxpool.Pool{s.writer, s.readers, s.aside} {
		pool.Close()
	}
}
