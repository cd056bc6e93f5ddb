package pgstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/store"
)

// session is the store's state for a connection.
type session struct {
	server   string         // which log on which timeline, as {here} returns it
	warning  *pgconn.Notice // the last one
	prepared map[*statement]*pgconn.StatementDescription
}

func sessionOf(c *pgconn.PgConn) *session {
	const key = "intentlog"
	ses, ok := c.CustomData()[key].(*session)
	if !ok {
		ses = &session{prepared: map[*statement]*pgconn.StatementDescription{}}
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
	// errMoved reports that a pooler has switched servers, or that the tables were
	// replaced. The next connection checks for lost events.
	errMoved = errors.New("server has changed, or its tables were restored")
)

// step is a statement with its parameters, which belong to the step.
type step struct {
	*statement
	params *params
}

// run runs steps as one transaction in one round trip, and calls row for each row of
// the last one, without its first column {server}. The columns are valid during the
// call. Statements for the readers must be safe to repeat, because run retries them on
// a dead connection.
func (s *Store) run(ctx context.Context, pool *pgxpool.Pool, row func(columns [][]byte) error, steps ...step) error {
	defer func() {
		for _, st := range steps {
			s.paramPool.Put(st.params)
		}
	}()
	rows := 0
	count := func(columns [][]byte) error {
		rows++
		return row(columns)
	}
	for again := pool == s.readers; ; again = false {
		c, err := s.acquire(ctx, pool)
		if err != nil {
			return err
		}
		err = s.runOn(ctx, c, count, steps...)
		c.Release()
		if !again || rows > 0 || ctx.Err() != nil || !errors.Is(err, errBroken) && !errors.Is(err, errMoved) {
			return err
		}
	}
}

func (s *Store) acquire(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	if s.closed.Load() {
		return nil, store.ErrClosed
	}
	c, err := pool.Acquire(ctx)
	if err != nil && s.closed.Load() {
		err = store.ErrClosed
	}
	return c, err
}

func (s *Store) runOn(ctx context.Context, c *pgxpool.Conn, row func(columns [][]byte) error, steps ...step) error {
	pg := c.Conn().PgConn()
	ses := sessionOf(pg)
	ses.warning = nil
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(s.idleTimeout, cancel)
	defer idle.Stop()
	var rowErr error
	err := s.exec(limited, pg, ses, steps, func(columns [][]byte) bool {
		idle.Stop() // row may take its time
		if rowErr = errMoved; string(columns[0]) == ses.server {
			rowErr = row(columns[1:])
		}
		if idle.Reset(s.idleTimeout); rowErr != nil {
			cancel() // close the connection instead of draining the response
		}
		return rowErr == nil
	})
	switch {
	case errors.Is(rowErr, errMoved):
		_ = pg.Close(ctx)
		return rowErr
	case rowErr != nil:
		return rowErr
	case err != nil && pg.IsClosed():
		discard(pg.Conn())
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		// The server may be down, and then each pooled connection would fail one more call.
		s.readers.Reset()
		s.writer.Reset()
		return fmt.Errorf("%w: %w", errBroken, err)
	case err != nil:
		return denied(err)
	case ses.warning != nil:
		return fmt.Errorf("the server warned: %s (SQLSTATE %s)", ses.warning.Message, ses.warning.Code)
	}
	return nil
}

// inBinary is the format of all parameters and all results.
var inBinary = []int16{pgtype.BinaryFormatCode}

// prepare prepares the statements that the connection does not know yet.
func (s *Store) prepare(ctx context.Context, pg *pgconn.PgConn, ses *session, steps []step) error {
	if s.opts.PgBouncer {
		return nil
	}
	for _, st := range steps {
		if ses.prepared[st.statement] == nil {
			d, err := pg.Prepare(ctx, st.name, s.text(st.statement), st.params.oids)
			if err != nil {
				return err
			}
			ses.prepared[st.statement] = d
		}
	}
	return nil
}

// exec calls take for each row of the last step, until it returns false. Only the end
// of the response proves that the transaction committed.
func (s *Store) exec(ctx context.Context, pg *pgconn.PgConn, ses *session, steps []step, take func(columns [][]byte) bool) error {
	if err := s.prepare(ctx, pg, ses, steps); err != nil {
		return err
	}
	var batch pgconn.Batch
	left := len(steps)
	if s.opts.PgBouncer {
		batch.ExecParams(s.settings, nil, nil, nil, inBinary)
		left++
	}
	for _, st := range steps {
		if s.opts.PgBouncer {
			batch.ExecParams(s.text(st.statement), st.params.values(), st.params.oids, inBinary, inBinary)
		} else {
			batch.ExecStatement(ses.prepared[st.statement], st.params.values(), inBinary, inBinary)
		}
	}
	results := pg.ExecBatch(ctx, &batch)
	for results.NextResult() {
		rows := results.ResultReader()
		for left--; left == 0 && rows.NextRow() && take(rows.Values()); {
		}
		_, _ = rows.Close() // its errors are those of results too
	}
	return results.Close()
}

// discard drops a dead connection's unsent data. Otherwise the kernel would keep
// retransmitting it, and an append could arrive after [store.Landing].
func discard(c net.Conn) {
	if t, ok := c.(interface{ NetConn() net.Conn }); ok { // TLS
		c = t.NetConn()
	}
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
}

// faultOfOne reports whether one append of a group may have caused the error, and the
// group was certainly rolled back. That holds for a server's ERROR, with exceptions:
// class 08 may come from a pooler, 40003 means an unknown outcome, and 57014 is a
// timeout that each append would hit again. A FATAL may follow the commit.
func faultOfOne(err error) bool {
	e := (*pgconn.PgError)(nil)
	return errors.As(err, &e) && e.SeverityUnlocalized == "ERROR" && !strings.HasPrefix(e.Code, "08") && e.Code != "40003" && e.Code != "57014"
}
