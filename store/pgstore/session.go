package pgstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/store"
)

// session is the store's state for a connection.
type session struct {
	server  string         // the value of {server} when the connection was last checked
	warning *pgconn.Notice // the latest warning from the server
}

func sessionOf(c *pgconn.PgConn) *session {
	const key = "intentlog"
	ses, ok := c.CustomData()[key].(*session)
	if !ok {
		ses = &session{}
		c.CustomData()[key] = ses
	}
	return ses
}

// onNotice records warnings. If the wait for a standby is canceled, PostgreSQL reports
// a successful commit, with only a warning.
func onNotice(c *pgconn.PgConn, n *pgconn.Notice) {
	if n.SeverityUnlocalized == "WARNING" {
		sessionOf(c).warning = n
	}
}

var (
	// errBroken reports that the connection ended before the response was complete.
	errBroken = errors.New("the connection broke")
	// errMoved reports that the first line of {server} has changed since the connection was
	// checked. The next connection finds out whether events were lost.
	errMoved = errors.New("the server has restarted or changed, or the log was restored or has lost events")
)

// step is a statement with its parameters.
type step struct {
	sql  string
	args []any
}

// row is a row of a result, whose first column is {server}, or NULL if any server will do.
type row struct{ rows pgx.Rows }

// scan reads the columns after {server}. A nil dest skips its column.
func (r row) scan(dest ...any) error { return r.rows.Scan(append([]any{nil}, dest...)...) }

// ignore discards a row.
func ignore(row) error { return nil }

// run executes steps as one transaction in a single round trip, and calls fn for each row of the
// last step. On the pools for reads and checks it retries once if the connection turns out to be
// dead, so those statements must be safe to repeat.
func (s *Store) run(ctx context.Context, pool *pgxpool.Pool, fn func(row) error, steps ...step) error {
	rows := 0
	count := func(r row) error {
		rows++
		return fn(r)
	}

	for again := pool == s.readers || pool == s.checks; ; again = false {
		c, err := s.acquire(ctx, pool)
		if err != nil {
			return err
		}

		err = s.runOn(ctx, c, count, steps...)
		c.Release()
		mayRepeat := again && rows == 0 && ctx.Err() == nil
		if !mayRepeat || !isLostConnection(err) {
			return err
		}
	}
}

// isLostConnection reports whether a statement failed for a reason that a new connection may cure.
func isLostConnection(err error) bool {
	return errors.Is(err, errBroken) || errors.Is(err, errMoved)
}

// ping checks {server} on a reading connection. If the server has moved, ping replaces all
// connections, and returns the error of checkServer, if any.
func (s *Store) ping(ctx context.Context) error {
	return s.run(ctx, s.readers, ignore, step{sql: `SELECT {server}`})
}

func (s *Store) acquire(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	if s.closed.Load() {
		return nil, store.ErrClosed
	}
	c, err := s.acquireWithinLimit(ctx, pool)
	if errors.Is(err, store.ErrLogRegressed) {
		s.resetPools() // Other connections may still lead to the old primary, which doesn't show the loss.
	}
	if err != nil && s.closed.Load() {
		err = store.ErrClosed
	}
	return c, err
}

// runOn is like run, but uses the given connection and never retries.
func (s *Store) runOn(ctx context.Context, c *pgxpool.Conn, fn func(row) error, steps ...step) error {
	pg := c.Conn().PgConn()
	ses := sessionOf(pg)
	ses.warning = nil

	// The timeout applies to the gaps between rows, so that a long scan can finish.
	limited, cancel := context.WithCancel(ctx)
	defer cancel()

	idle := time.AfterFunc(s.idleTimeout, cancel)
	defer idle.Stop()
	var rowErr error
	err := s.exec(limited, c, steps, func(rows pgx.Rows) bool {
		idle.Stop() // fn may take its time
		rowErr = s.recheckServer(ses, rows.RawValues()[0])
		if rowErr == nil {
			rowErr = fn(row{rows})
		}
		idle.Reset(s.idleTimeout)

		if rowErr != nil {
			cancel() // close the connection instead of draining the response
		}
		return rowErr == nil
	})

	switch {
	case errors.Is(rowErr, errMoved), errors.Is(rowErr, store.ErrNotDurableEnough):
		_ = pg.Close(ctx)
		s.resetPools() // Otherwise each pooled connection would fail one more call.
		return rowErr
	case rowErr != nil:
		return rowErr
	case err != nil && pg.IsClosed():
		discard(pg.Conn())
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}

		// The server may be down, and then each pooled connection would fail one more call.
		s.resetPools()
		return fmt.Errorf("%w: %w", errBroken, err)
	case isReadOnly(err):
		s.resetPools()
		return err
	case err != nil:
		return denied(err)
	case ses.warning != nil:
		return fmt.Errorf("the server warned: %s (SQLSTATE %s)", ses.warning.Message, ses.warning.Code)
	}
	return nil
}

// isReadOnly reports whether the server refuses writes, as a former primary does after a failover
// or a switchover. Its connections stay healthy, so a pool would keep them long after the
// database's name has moved to the new primary.
func isReadOnly(err error) bool {
	return hasCode(err, "25006")
}

// exec calls take for each row of the last step, until it returns false. Only the end
// of the response proves that the transaction committed.
func (s *Store) exec(ctx context.Context, c *pgxpool.Conn, steps []step, take func(pgx.Rows) bool) error {
	var batch pgx.Batch
	if s.opts.PgBouncer {
		batch.Queue(s.settings)
	}

	var last *pgx.QueuedQuery
	for _, st := range steps {
		last = batch.Queue(s.text(st.sql), st.args...)
	}

	last.Query(func(rows pgx.Rows) error {
		for rows.Next() && take(rows) {
		}
		return nil // pgx reports the error of rows
	})
	return c.SendBatch(ctx, &batch).Close()
}

// discard drops a dead connection's unsent data. Otherwise the kernel would keep
// retransmitting it, and an append could arrive after [store.MaxAppendDelay].
func discard(c net.Conn) {
	for { // Unwrap TLS and boundConn.
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = wrapper.NetConn()
	}
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
}

// shouldSplit reports whether a group was certainly rolled back, for a reason that may lie with
// just one of its appends. It is then safe and useful to retry them separately.
//
// That is true for most errors of severity ERROR. The exceptions are class 08, which may come from
// a pooler; 40003, which means that the outcome is unknown; and 57014, a timeout that each append
// would hit again. A FATAL error may arrive after the commit.
func shouldSplit(err error) bool {
	const connectionException, completionUnknown, queryCanceled = "08", "40003", "57014"
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || e.SeverityUnlocalized != "ERROR" {
		return false
	}
	return !strings.HasPrefix(e.Code, connectionException) && e.Code != completionUnknown && e.Code != queryCanceled
}
