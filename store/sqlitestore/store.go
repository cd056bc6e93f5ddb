package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Options configures [Open]. The zero value selects the defaults.
type Options struct {
	// MustExist makes Open return [store.ErrNotFound] instead of creating a log.
	MustExist bool

	// Wait makes Open wait until the current writer closes the log or ctx ends. Use it
	// if a new process starts while the old one shuts down. Defaults to returning
	// [store.ErrLocked] immediately.
	Wait bool

	// ReadOnly opens an existing log for reading, even while another process writes to
	// it. Methods that write return [store.ErrReadOnly].
	ReadOnly bool

	// CacheSize is the size of the writer's page cache, in bytes. Defaults to 8 MiB.
	CacheSize int

	// Logger receives warnings and errors that no call returns. If nil, they are
	// discarded.
	Logger *slog.Logger
}

// Store is an open log. All methods are safe for concurrent use.
type Store struct {
	opts  Options
	files files
	lock  *lock // nil for a reader if there is no lock file

	// Owned by Open, then by commitLoop.
	writer   *conn       // nil for a reader
	file     os.FileInfo // the file that writer has open
	state    state       // after the last append
	tail     tail
	jobs     map[string]position // the active jobs
	highest  string              // no other job has a higher ID
	changes  []change            // undo list of the open transaction
	pages    int                 // written since the last checkpoint
	reserved int                 // pages that the write-ahead log is known to have room for
	reopened time.Time           // time of the last attempt to reopen

	queue   chan *write    // nil for a reader
	sending sync.RWMutex   // read-locked to send on queue, locked to close it
	running sync.WaitGroup // commitLoop

	counting sync.WaitGroup     // countJobs
	stop     context.CancelFunc // stops countJobs

	closed            atomic.Bool
	canceled, drained atomic.Int64 // canceled writes, and how many of them have finished
	rowsLost          atomic.Bool  // rows of open_jobs or ended_jobs are damaged or lost
	expired           atomic.Int64 // Expire continues after this seq

	poisoned atomic.Pointer[error] // the error that poisoned the store
	readers  chan *conn            // idle connections
	viewing  chan struct{}         // has a value for each job that is being read

	mu    sync.Mutex
	alive map[string]heartbeat // by incarnation ID
}

var _ store.Store = (*Store)(nil)

// Open opens the log at path. It creates the log if neither the file nor leftovers of
// an earlier log exist. It never repairs or replaces a log. A nil opts selects the
// defaults. ctx limits only [Options.Wait].
//
// Open returns [store.ErrLocked] if the log is already open for writing, and
// [store.ErrNotFound] if there is no log and it may not create one. It returns
// [store.ErrForeign], [store.ErrVersion], [store.ErrCorrupt] or [store.ErrLogRegressed]
// if the existing file can't be used.
func Open(ctx context.Context, path string, opts *Options) (st *Store, err error) {
	defer wrap(&err, "open log %s", path)
	s := &Store{alive: map[string]heartbeat{}, readers: make(chan *conn, idleReaders), viewing: make(chan struct{}, idleReaders)}
	if opts != nil {
		s.opts = *opts
	}
	if s.opts.Logger == nil {
		s.opts.Logger = slog.New(slog.DiscardHandler)
	}
	if s.files, err = locate(path); err == nil {
		if s.opts.ReadOnly {
			err = s.openReader()
		} else {
			err = s.openWriter(ctx)
		}
	}
	if err != nil {
		s.release(false)
		return nil, err
	}
	ctx, s.stop = context.WithCancel(context.Background())
	s.counting.Go(func() { s.countJobs(ctx) })
	if !s.opts.ReadOnly {
		s.queue = make(chan *write, groupWrites)
		s.running.Go(s.commitLoop)
	}
	return s, nil
}

// wrap prefixes a non-nil error with the operation that failed.
func wrap(err *error, format string, args ...any) {
	if *err != nil {
		*err = fmt.Errorf(format+": %w", append(args, *err)...)
	}
}

// Path returns the path of the log's file, without symbolic links.
func (s *Store) Path() string { return s.files.db }

// Close implements [store.Store]. It waits for pending appends, but not for reads. A
// running Scan returns [store.ErrClosed].
func (s *Store) Close() error {
	if s.closed.Swap(true) {
		return store.ErrClosed
	}
	s.stop()
	if s.queue != nil {
		s.sending.Lock()
		close(s.queue)
		s.sending.Unlock()
	}
	s.running.Wait()
	s.counting.Wait()
	if s.writer != nil && s.poisoned.Load() == nil && s.tail.events > 0 {
		// After a failure, the next Open finds the rows in the tail.
		_ = s.transact([]*write{{ctx: context.Background(), do: func(c *conn) error { s.flush(c); return nil }}})
	}
	return s.release(s.writer != nil && s.poisoned.Load() == nil)
}

// release closes the connections and then the lock. If clean is true, it first moves
// all events to the main file. Otherwise it leaves the files unchanged.
func (s *Store) release(clean bool) (err error) {
	s.closeReaders()
	if clean {
		err = s.writer.checkpoint()
	}
	return errors.Join(err, s.closeWriter(clean), s.lock.close())
}

// closeWriter closes the write connection. Unless clean is true, it keeps the
// write-ahead log.
func (s *Store) closeWriter(clean bool) error {
	if s.writer == nil {
		return nil
	}
	if !clean {
		s.writer.keepWAL()
	}
	err := s.writer.close()
	s.writer, s.pages, s.reserved = nil, 0, 0
	return err
}

// heartbeat is the latest heartbeat of an incarnation.
type heartbeat struct {
	store.Incarnation
	at time.Time
}

// Heartbeat implements [store.Store]. Heartbeats are kept in memory, because only one
// process writes to the log.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) (others []store.Incarnation, err error) {
	defer wrap(&err, "heartbeat")
	if err := s.usable(ctx); err != nil {
		return nil, err
	}
	if s.opts.ReadOnly {
		return nil, store.ErrReadOnly
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.alive, me.ID)
	for _, h := range s.alive {
		h.Silent = time.Since(h.at)
		others = append(others, h.Incarnation)
	}
	if !me.Closed {
		s.alive[me.ID] = heartbeat{me, time.Now()}
	}
	return others, nil
}
