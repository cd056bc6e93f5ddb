package pgstore

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// OnOutcome doesn't get its caller's context, so a pool hook that takes the tenant from there sets
// none. Under row-level security, an UPDATE then succeeds without matching a row, and the outcome
// would count as delivered. This file detects that.

// updateWatch holds what is known about the statements of one call of OnOutcome.
type updateWatch struct {
	sql       string   // the statement that is running
	unchecked []string // UPDATEs that have matched no row
	err       error    // set once the call has failed
}

const updateWatchKey = "intentlog updates"

// watchUpdates calls fn, which uses conn. It returns the error of fn or, if there is none, an error
// about an UPDATE whose table was hidden.
func watchUpdates(conn *pgx.Conn, fn func() error) error {
	watch := &updateWatch{}
	data := conn.PgConn().CustomData()
	data[updateWatchKey] = watch
	defer delete(data, updateWatchKey)

	if err := fn(); err != nil {
		return err
	}
	return watch.err
}

// updateTracer feeds the updateWatch of a connection, if it has one. Unlike a wrapper of the
// transaction, a tracer also sees nested transactions and Tx.Conn. It checks right after each
// statement, because the callback may reset its tenant before it returns.
type updateTracer struct{}

func watchOf(conn *pgx.Conn) *updateWatch {
	watch, _ := conn.PgConn().CustomData()[updateWatchKey].(*updateWatch)
	return watch
}

func (updateTracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if watch := watchOf(conn); watch != nil {
		watch.sql = data.SQL
	}
	return ctx
}

func (updateTracer) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	if watch := watchOf(conn); watch != nil {
		watch.note(watch.sql, data.CommandTag)
		watch.check(ctx, conn.PgConn())
	}
}

func (updateTracer) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (updateTracer) TraceBatchQuery(_ context.Context, conn *pgx.Conn, data pgx.TraceBatchQueryData) {
	if watch := watchOf(conn); watch != nil {
		watch.note(data.SQL, data.CommandTag)
	}
}

func (updateTracer) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchEndData) {
	if watch := watchOf(conn); watch != nil {
		watch.check(ctx, conn.PgConn())
	}
}

// note records the result of a statement.
func (w *updateWatch) note(sql string, tag pgconn.CommandTag) {
	switch {
	case tag.Update() && tag.RowsAffected() == 0:
		w.unchecked = append(w.unchecked, sql)
	case !tag.Update() && !tag.Insert() && !tag.Delete():
		// A batch can only be checked at its end, and this statement may have changed the tenant.
		w.unchecked = nil
	}
}

// check fails the call if row-level security hides a table of the UPDATEs that matched no row.
func (w *updateWatch) check(ctx context.Context, conn *pgconn.PgConn) {
	for _, sql := range w.unchecked {
		if w.err == nil {
			w.err = checkUpdate(ctx, conn, sql)
		}
	}
	w.unchecked = nil
}

const (
	preparedSQL = `SELECT statement FROM pg_catalog.pg_prepared_statements WHERE name = $1`

	// Without the right to select, nothing can be learned about a table.
	securedSQL = `SELECT t::text FROM pg_catalog.to_regclass($1) t
WHERE pg_catalog.row_security_active(t::oid) AND pg_catalog.has_any_column_privilege(t::oid, 'SELECT')`
)

// checkUpdate returns an error if sql updates a table that row-level security hides completely.
func checkUpdate(ctx context.Context, conn *pgconn.PgConn, sql string) error {
	names := updatedTables(sql)
	if len(names) == 0 { // pgx also accepts the name of a prepared statement
		prepared, err := queryText(ctx, conn, preparedSQL, []byte(sql))
		if err != nil {
			return err
		}
		names = updatedTables(prepared)
	}

	for _, name := range names {
		table, err := queryText(ctx, conn, securedSQL, []byte(name))
		if err != nil {
			return err
		}
		if table == "" {
			continue
		}

		visible, err := queryText(ctx, conn, "SELECT 1 FROM "+table+" LIMIT 1")
		if err != nil {
			return err
		}
		if visible == "" {
			return fmt.Errorf("an UPDATE of %s matched no row, and row-level security hides that whole table: set the tenant in OnOutcome's transaction; "+
				"if a tenant may have no rows there, select first, and update only what you find", table)
		}
	}
	return nil
}

// queryText returns the first value of a query, or "" if it has no rows. It bypasses the
// program's tracer and the connection's statement cache.
func queryText(ctx context.Context, conn *pgconn.PgConn, sql string, params ...[]byte) (string, error) {
	result := conn.ExecParams(ctx, sql, params, nil, nil, nil).Read()
	if result.Err != nil {
		return "", fmt.Errorf("check why an UPDATE matched no row: %w", result.Err)
	}
	if len(result.Rows) == 0 {
		return "", nil
	}
	return string(result.Rows[0][0]), nil
}

const identifier = `(?:"(?:[^"]|"")+"|[\pL\pN_$]+)`

var (
	// ignoredSQL matches comments and strings, and also quoted names so that their contents aren't
	// taken for those.
	ignoredSQL = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|'[^']*'|"[^"]*"`)

	updateClause = regexp.MustCompile(`(?i)\bUPDATE\b\s*(?:ONLY\b[\s(]*)?(` + identifier + `(?:\s*\.\s*` + identifier + `){0,2})[\s*)]*(?:AS\b\s*)?(?:` + identifier + `\s*)?\bSET\b`)
)

// updatedTables returns the names of the tables that sql updates, as they are written there.
func updatedTables(sql string) (names []string) {
	sql = ignoredSQL.ReplaceAllStringFunc(sql, func(token string) string {
		if strings.HasPrefix(token, `"`) {
			return token
		}
		return " "
	})
	for _, match := range updateClause.FindAllStringSubmatch(sql, -1) {
		names = append(names, match[1])
	}
	return names
}
