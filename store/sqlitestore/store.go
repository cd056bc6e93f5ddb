package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Options configures [Open] and [New]. The zero value selects the defaults.
type Options struct {
	// MustExist makes Open and New return [store.ErrNotFound] instead of creating a log.
	MustExist bool

	// ReadOnly opens an existing log for reading only. Methods that would write return
	// [store.ErrReadOnly].
	ReadOnly bool

	// UnsafeLocation accepts a log on a container's own file system, an emptyDir or a tmpfs, or
	// below a mount point of /etc/fstab that isn't mounted. It also accepts a log that was copied
	// without its -acked file, such as a test's fixture, and lets this process write while the log
	// is open in a virtual machine. If the log is lost, incomplete or damaged, requests are sent
	// again, so set it only if you know that the place lasts and that its file locks work.
	UnsafeLocation bool

	// OnOutcome, if set, is called when an action is confirmed, rejected or abandoned. Use it to
	// keep your own tables in step with the log. Here, the column job holds the ID under which the
	// order was sent, such as intent.ID(orderID), which can differ from the order's own ID:
	//
	//	OnOutcome: func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	//		if o.Name != "charge" || o.State != store.OutcomeConfirmed {
	//			return nil
	//		}
	//		_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = true WHERE job = ?", o.Job)
	//		return err
	//	},
	//
	// The store itself calls OnOutcome, so it works with or without a Worker. It runs in the
	// background, just after the outcome is recorded, so Claim.Send or Worker.Do may return
	// first. It can be called more than once for an outcome, but its writes through tx are
	// committed only once, because the same transaction marks the outcome as delivered. A job's
	// outcomes arrive in order. An action has a second outcome only if it is confirmed after it was
	// rejected or abandoned.
	//
	// Outcomes of several jobs may share tx, each under its own savepoint. Don't commit tx or roll
	// it back; return an error to undo your writes.
	//
	// A call fails if it returns an error, panics, or takes more than 2 seconds. It is retried with
	// a backoff of up to 5 minutes, while other jobs' outcomes are still delivered. Failures are
	// logged, as errors if they persist, and intentctl list then shows them. Only [Store.Purge]
	// deletes a job that has an undelivered outcome.
	//
	// SQLite allows one writer at a time, so appends wait while OnOutcome runs. Use only tx, and
	// don't call other services. After 2 seconds, ctx is canceled and tx is rolled back, even if
	// the function hasn't returned. Pass ctx to your statements: without it they can't be
	// interrupted, and block all writes to the database until they finish.
	//
	// Once a log has been opened with OnOutcome, it queues the outcomes recorded by every process,
	// including intentctl. Any process that sets OnOutcome may deliver them. Outcomes recorded
	// before the log was first opened with OnOutcome are never delivered.
	OnOutcome func(ctx context.Context, tx *sql.Tx, o store.Outcome) error

	// Logger receives warnings and errors from background work. If nil, they go to [slog.Default].
	// To silence them, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
}

// Store is an open log. It is safe for concurrent use, and the processes of one host may
// share a log.
type Store struct {
	adminOffer

	opts       Options
	path       string // of the database
	reader     pool
	scans      *semaphore.Weighted // limits the long reads; nil if the pool is the user's
	writer     *writer             // nil if the store is read-only
	owned      []*sql.DB           // pools that the store opened itself, and must close
	locks      workerLocks
	sharing    sharing
	isBackup   atomic.Bool          // the log had the mark of [Store.Backup] when it was opened
	dispatcher *sqlstore.Dispatcher // nil without OnOutcome
	nextBatch  time.Time            // when the dispatcher may take the write lock again; only its goroutine uses this

	damagedJobs faillog.Log

	closing sync.Once
	closed  atomic.Bool
}

// adminOffer keeps what only the console and intentctl need out of the exported API.
type adminOffer = storeadmin.Offer

var (
	_ store.WorkerStore       = (*Store)(nil)
	_ store.Purger            = (*Store)(nil)
	_ store.UndeliveredLister = (*Store)(nil)
)

// Close implements [store.Store]. It waits for appends in progress, and delivers the outcomes that
// are due. If OnOutcome needs more than 5 seconds for them, the rest stay in the log for the next
// process to deliver.
func (s *Store) Close() error {
	err := store.ErrClosed
	s.closing.Do(func() {
		s.dispatcher.Close()
		s.closed.Store(true)
		err = s.release()
	})
	return err
}

// release waits for queued writes, and then closes whatever has been opened so far.
func (s *Store) release() error {
	if s.writer != nil && !s.writer.stop() {
		// A statement of OnOutcome is still running, and closing its connection would block.
		go func() { _ = s.closeAll() }()
		return errors.New("close log: a transaction is still running: pass OnOutcome's context to its statements")
	}
	return s.closeAll()
}

func (s *Store) closeAll() (err error) {
	if w := s.writer; w != nil {
		w.closeStatements()
		if w.acked != nil {
			err = w.acked.Close()
		}
	}

	s.locks.release(func(string) bool { return true })
	s.reader.closeStatements()
	for _, db := range s.owned {
		err = errors.Join(err, db.Close())
	}
	s.sharing.release()
	return err
}

// read calls fn for each row of a query.
func (s *Store) read(ctx context.Context, fn func(row) error, query string, args ...any) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	err := eachRow(ctx, &s.reader, fn, query, args...)
	if err != nil && s.closed.Load() {
		return store.ErrClosed
	}
	return err
}

// readLong is read for a query that may keep its connection for long.
func (s *Store) readLong(ctx context.Context, fn func(row) error, query string, args ...any) error {
	if s.scans != nil {
		if err := s.scans.Acquire(ctx, 1); err != nil {
			return err
		}
		defer s.scans.Release(1)
	}
	return s.read(ctx, fn, query, args...)
}

// write runs do in a transaction: see [writer.write].
func (s *Store) write(ctx context.Context, do func(context.Context, *transaction) error) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.writer.write(ctx, do)
}

func (s *Store) checkWritable() error {
	switch {
	case s.closed.Load():
		return store.ErrClosed
	case s.writer == nil:
		return store.ErrReadOnly
	case s.isBackup.Load():
		return errBackup
	}
	return nil
}

// settle makes sure that no commit is in doubt. Call it before any read whose result may be used as
// proof that an event is absent. See [failedCommit].
func (s *Store) settle(ctx context.Context) error {
	if s.writer == nil {
		return nil
	}
	return s.writer.settle(ctx)
}
