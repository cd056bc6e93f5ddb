package sqlitestore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/store"
)

const (
	groupWrites  = 256             // maximum number of writes in one transaction
	lockTimeout  = 5 * time.Second // limits the wait for a connection and SQLite's write lock
	closeTimeout = 2 * lockTimeout // limits the wait for the last transaction, which may itself wait for the lock
	stopTime     = time.Second     // wait before the next transaction after a commit in doubt
)

// writer runs all write transactions of one store.
//
// It implements group commit: callers queue their writes, and one goroutine commits everything in
// the queue with a single transaction and fsync. The next group collects while that commit is
// running, so a lone write never waits for company.
type writer struct {
	pool
	borrowed bool // the pool was passed to New
	path     string
	file     os.FileInfo // identifies the database file that was opened
	acked    *os.File    // see [position]
	sharing  *sharing
	logger   *slog.Logger

	queue   chan *write
	sending sync.RWMutex // read-locked to send on queue, locked to close it
	closed  bool
	running sync.WaitGroup
	giveUp  context.CancelFunc // fails the writes that are still waiting for txLock

	ackFailures faillog.Log // of writes to acked

	doubt atomic.Pointer[failedCommit] // nil unless the last commit is in doubt
	loss  atomic.Pointer[error]        // see [writer.keepLoss]

	// txLock is a mutex that can be awaited with a context. It is held for the duration of a
	// transaction, and guards the fields below.
	txLock    chan struct{}
	position  position // after the last commit
	wal       walWatch
	lastEnd   time.Time     // of the last transaction
	yieldLeft time.Duration // see [writer.yieldLock]
}

// failedCommit is a commit that may or may not have reached the disk, typically because its fsync
// failed.
//
// SQLite treats such a commit as rolled back, but could still find it in the write-ahead log after
// a crash. Until then, reporting that an event is absent might turn out to be wrong. The next
// successful commit removes the doubt, because it overwrites and syncs the same part of the
// write-ahead log.
type failedCommit struct {
	err error
	at  time.Time
}

// write is one caller's part of a transaction.
type write struct {
	ctx context.Context
	// do may run twice, because a group is retried one write at a time if any write in it fails. It
	// may return [store.ErrConflict] only before it has changed a row; any other error rolls its
	// changes back.
	do   func(context.Context, *transaction) error
	err  error
	done chan struct{} // closed when err is set
}

// start launches the goroutine that commits queued writes.
func (w *writer) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.giveUp = cancel
	w.queue = make(chan *write, groupWrites)
	w.txLock = make(chan struct{}, 1)

	w.running.Go(func() {
		for first := range w.queue {
			group := []*write{first}
			for len(w.queue) > 0 && len(group) < groupWrites {
				group = append(group, <-w.queue)
			}
			w.commitGroup(ctx, group)
		}
	})
}

// checkByReading makes the checks with which a transaction begins, but doesn't take SQLite's write
// lock. Its first call, before any write, notes which -wal and -shm files are in use. After that,
// the caller must hold txLock.
func (w *writer) checkByReading(ctx context.Context) error {
	conn, err := w.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	// This comes first, because a connection opens the files when it first reads.
	var at position
	err = conn.QueryRowContext(ctx, `SELECT log_id, commits FROM intentlog_log`).Scan(&at.logID, &at.commits)
	if err != nil && !errors.Is(err, sql.ErrNoRows) { // checkReached reports the missing row
		return err
	}
	return w.keepLoss(cmp.Or(w.wal.check(conn), at.checkReached(w.position)))
}

// checkWhileIdle returns an error if the log's files have been deleted, replaced or set back. A
// process that only runs a recovery loop may never write, and would otherwise keep reading the old
// files, without seeing what other processes enqueue.
func (w *writer) checkWhileIdle(ctx context.Context) error {
	select {
	case w.txLock <- struct{}{}:
		defer func() { <-w.txLock }()
	default:
		return w.checkIntact() // A transaction is making the other checks.
	}

	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	// checkIntact reports a loss. An error such as a busy pool only means that the check has to
	// wait until the next call.
	if err := w.checkByReading(ctx); errors.Is(err, store.ErrWrongLog) {
		return err
	}
	return w.checkIntact()
}

// stop waits for the queued writes and for the current transaction. It reports whether they have
// ended: an abandoned call of OnOutcome can keep its transaction open indefinitely.
func (w *writer) stop() (idle bool) {
	select {
	case w.txLock <- struct{}{}:
		<-w.txLock
		idle = true
	case <-time.After(closeTimeout):
		w.giveUp()
	}

	w.sending.Lock()
	w.closed = true
	close(w.queue)
	w.sending.Unlock()

	w.running.Wait()
	w.giveUp()
	return idle
}

// write queues do, and waits until it is committed or ctx ends. After an error do may still be
// running, so the caller must not read its results.
func (w *writer) write(ctx context.Context, do func(context.Context, *transaction) error) error {
	// The timeout drops a write that is stuck in the queue, so that it can't be stored later than
	// [store.MaxAppendDelay] allows.
	ctx, cancel := context.WithTimeout(ctx, store.MaxAppendDelay/2)
	defer cancel()

	wr := &write{ctx: ctx, do: do, done: make(chan struct{})}
	if err := w.send(wr); err != nil {
		return err
	}

	select {
	case <-wr.done:
		return wr.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *writer) send(wr *write) error {
	w.sending.RLock()
	defer w.sending.RUnlock()
	if w.closed {
		return store.ErrClosed
	}

	select {
	case w.queue <- wr:
		return nil
	case <-wr.ctx.Done():
		return wr.ctx.Err()
	}
}

// settle resolves a commit in doubt, if there is one, by committing an empty transaction.
func (w *writer) settle(ctx context.Context) error {
	if w.doubt.Load() == nil {
		return nil
	}
	return w.write(ctx, func(context.Context, *transaction) error { return nil })
}

// commitGroup commits a group of writes in one transaction, and notifies their callers. If a write
// fails, it retries each write separately, so that one bad write doesn't fail the others. waiting
// limits only the wait for the write lock.
func (w *writer) commitGroup(waiting context.Context, group []*write) {
	t, err := w.begin(waiting)
	if err != nil {
		finish(group, err)
		return
	}

	if runWrites(t, group) {
		err := t.commit()
		t.end()
		finish(group, err)
		return
	}

	t.end()
	if len(group) == 1 {
		finish(group, nil)
		return
	}
	for _, wr := range group {
		w.commitGroup(waiting, []*write{wr})
	}
}

// runWrites runs each write whose caller is still waiting, and sets its err. It stops and reports
// false if a write fails in a way that requires a rollback.
func runWrites(t *transaction, group []*write) bool {
	for _, wr := range group {
		wr.err = wr.ctx.Err()
		if wr.err != nil {
			continue
		}

		// The caller's context isn't used, because interrupting a statement would roll back the
		// whole group.
		wr.err = wr.do(context.Background(), t)
		if wr.err != nil && !errors.Is(wr.err, store.ErrConflict) {
			return false
		}
	}
	return true
}

// finish wakes the callers of a group. An error of the transaction replaces their own results.
func finish(group []*write, txErr error) {
	for _, wr := range group {
		if txErr != nil {
			wr.err = txErr
		}
		close(wr.done)
	}
}

// transact runs do in a separate transaction, without the time limit of [writer.write].
func (w *writer) transact(ctx context.Context, do func(*transaction) error) error {
	t, err := w.begin(ctx)
	if err != nil {
		return err
	}
	defer t.end()

	if err := do(t); err != nil {
		return err
	}
	return t.commit()
}

// lockSQL is the first statement of every transaction, and takes the write lock. BEGIN IMMEDIATE
// would do that too, but database/sql leaves the kind of BEGIN to the driver's settings.
const lockSQL = `UPDATE intentlog_log SET commits = commits + 1`

// positionSQL runs right after lockSQL. Merging the two with RETURNING is three times slower.
const positionSQL = `SELECT log_id, commits - 1, on_outcome FROM intentlog_log`

// begin starts a transaction and takes the write lock. The caller must call [transaction.end].
func (w *writer) begin(ctx context.Context) (_ *transaction, err error) {
	select {
	case w.txLock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	t := &transaction{w: w, statements: map[string]*sql.Stmt{}}
	defer func() {
		if err != nil {
			t.end()
		}
	}()
	if doubt := w.doubt.Load(); doubt != nil && time.Since(doubt.at) < stopTime {
		return nil, fmt.Errorf("%w: %w", store.ErrPoisoned, doubt.err)
	}
	if err := w.sharing.checkBeforeWrite(); err != nil {
		return nil, err
	}
	w.yieldLock()

	waiting, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	t.conn, err = w.db.Conn(waiting)
	if err != nil {
		if waiting.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("all connections of the sql.DB were in use for %v: don't call intentlog inside a transaction, or raise SetMaxOpenConns", lockTimeout)
		}
		return nil, err
	}

	err = t.lock()
	for codeOf(err) == codeBusy {
		t.rollback()
		if backoff.Sleep(waiting, time.Millisecond) != nil {
			return nil, fmt.Errorf("another transaction kept the database locked for %v (keep transactions short, and don't call intentlog inside one): %w", lockTimeout, err)
		}
		err = t.lock()
	}
	if err != nil {
		return nil, err
	}
	t.locked = time.Now()

	// Check before writing, too: a commit through a stale -shm file can damage the log.
	return t, w.keepLoss(cmp.Or(w.wal.check(t.conn), t.position.checkReached(w.position)))
}

// keepLoss returns the first [store.ErrLogRegressed] that it was ever given, and otherwise err. A
// later check could pass although the log is still unsound: other processes raise the count of
// commits again, and new connections share this process's mapping of a deleted -shm file.
func (w *writer) keepLoss(err error) error {
	if errors.Is(err, store.ErrLogRegressed) {
		w.loss.CompareAndSwap(nil, new(err))
	}
	if loss := w.loss.Load(); loss != nil {
		return *loss
	}
	return err
}

// checkIntact returns an error if a loss has been found, or if the database file is no longer in
// place. SQLite commits to a deleted file without complaint, but the next process wouldn't see
// that.
func (w *writer) checkIntact() error {
	if now, err := os.Stat(w.path); err != nil || !os.SameFile(w.file, now) {
		return errors.Join(fmt.Errorf("%w: %s was deleted or replaced", store.ErrLogRegressed, w.path), err)
	}
	return w.keepLoss(nil)
}

// yieldLock keeps the write lock free for a sixth of the time, no matter how many writes are
// queued. SQLite doesn't queue writers: they poll for the lock, up to 100 ms apart, and would
// almost never get it from a busy process that doesn't yield it.
func (w *writer) yieldLock() {
	w.yieldLeft = max(0, w.yieldLeft-time.Since(w.lastEnd))
	if w.yieldLeft >= 2*time.Millisecond { // a shorter sleep would overshoot
		time.Sleep(w.yieldLeft)
		w.yieldLeft = 0
	}
}

// transaction is a write transaction.
type transaction struct {
	w          *writer
	conn       *sql.Conn
	tx         *sql.Tx
	statements map[string]*sql.Stmt // the writer's prepared statements, bound to tx
	position   position             // before this transaction
	onOutcome  bool                 // whether outcomes must be queued for OnOutcome
	locked     time.Time            // when the write lock was acquired
	added      int64                // number of events inserted
	committed  bool
	endOnce    sync.Once
}

// lock tries to begin the transaction.
func (t *transaction) lock() (err error) {
	ctx := context.Background()
	t.tx, err = t.conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := t.exec(ctx, lockSQL); err != nil {
		return err
	}
	if t.w.borrowed { // the caller's pool may hand out connections with different settings
		if err := checkDurable(ctx, t); err != nil {
			return err
		}
	}
	return eachRow(ctx, t, into(&t.position.logID, &t.position.commits, &t.onOutcome), positionSQL)
}

const durableSQL = `SELECT synchronous, journal_mode FROM pragma_synchronous, pragma_journal_mode`

// checkDurable returns an error unless a connection syncs each commit to a write-ahead log.
func checkDurable(ctx context.Context, q querier) error {
	const full = 2
	var synchronous int
	var journal string
	switch err := eachRow(ctx, q, into(&synchronous, &journal), durableSQL); {
	case err != nil:
		return err
	case journal != "wal":
		return fmt.Errorf("%w: journal_mode is %s: set it to WAL %s", store.ErrNotDurableEnough, journal, inDataSource)
	case synchronous < full:
		return fmt.Errorf("%w: synchronous is %d: set it to FULL %s", store.ErrNotDurableEnough, synchronous, inDataSource)
	}
	return nil
}

// statement returns the prepared form of a query, or nil.
func (t *transaction) statement(ctx context.Context, query string) *sql.Stmt {
	if t.statements[query] == nil && t.w.prepared[query] != nil {
		t.statements[query] = t.tx.StmtContext(ctx, t.w.prepared[query])
	}
	return t.statements[query]
}

func (t *transaction) query(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if stmt := t.statement(ctx, query); stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return t.tx.QueryContext(ctx, query, args...)
}

func (t *transaction) exec(ctx context.Context, query string, args ...any) (err error) {
	if stmt := t.statement(ctx, query); stmt != nil {
		_, err = stmt.ExecContext(ctx, args...)
	} else {
		_, err = t.tx.ExecContext(ctx, query, args...)
	}
	return err
}

const countEventsSQL = `UPDATE intentlog_log SET events = events + ?`

// commit commits the transaction. It returns nil only if the next process will see the changes.
func (t *transaction) commit() error {
	w := t.w
	if t.added != 0 {
		if err := t.exec(context.Background(), countEventsSQL, t.added); err != nil {
			return err
		}
	}
	if err := t.tx.Commit(); err != nil {
		// These errors occur before the commit record is written, so the transaction has
		// certainly failed. After any other error it may be on the disk.
		unwritten := slices.Contains([]int{codeError, codeBusy, codeFull, codeConstraint}, codeOf(err))
		if unwritten || errors.Is(err, sql.ErrTxDone) {
			return err
		}

		earlier := w.doubt.Swap(&failedCommit{err, time.Now()})
		if earlier == nil {
			w.logger.Error("log in doubt", "file", w.path, "error", err)
		}
		return err
	}
	t.committed = true

	if err := cmp.Or(w.checkIntact(), w.keepLoss(w.wal.check(t.conn))); err != nil {
		return err
	}

	earlier := w.doubt.Swap(nil)
	if earlier != nil {
		w.logger.Info("log no longer in doubt", "file", w.path)
	}

	w.position = position{t.position.logID, t.position.commits + 1}
	if _, err := w.acked.WriteAt(w.position.encode(), 0); err != nil {
		w.ackFailures.Failed(context.Background(), "", "error", err)
	} else {
		w.ackFailures.Succeeded(context.Background(), "")
	}
	return nil
}

// rollback ends the transaction unless it is committed.
func (t *transaction) rollback() {
	if t.tx == nil || t.committed {
		return
	}
	if t.tx.Rollback() != nil {
		// After a failed commit, database/sql no longer calls the driver. SQLite may
		// still be in the transaction.
		_, _ = t.conn.ExecContext(context.Background(), "ROLLBACK")
	}
	clear(t.statements)
}

// end rolls back unless the transaction is committed, and lets the next one begin.
func (t *transaction) end() {
	t.endOnce.Do(func() {
		t.rollback()
		if t.conn != nil {
			_ = t.conn.Close()
		}

		t.w.lastEnd = time.Now()
		if !t.locked.IsZero() {
			t.w.yieldLeft += min(time.Since(t.locked), time.Second) / 5
		}
		<-t.w.txLock
	})
}
