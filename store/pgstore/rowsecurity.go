package pgstore

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// OnOutcome doesn't get its caller's context, so a pool hook that takes the tenant from there sets
// none. Under row-level security, an UPDATE then succeeds without matching a row, and the outcome
// would count as delivered. This file detects that. A table also looks hidden to a tenant that has
// no rows in it, so an UPDATE that matches a row of any secured table shows that the tenant is set.

// updateWatch holds what is known about the statements of one call of OnOutcome.
type updateWatch struct {
	sql       string   // the statement that is running
	unmatched []string // unchecked UPDATEs that have matched no row
	matched   []string // unchecked UPDATEs that have matched a row
	hidden    string   // a table that was hidden from an UPDATE
	hasTenant bool     // an UPDATE has matched a row of a secured table
	err       error    // set if a check has failed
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
	if watch.err != nil || watch.hidden == "" || watch.hasTenant {
		return watch.err
	}
	return fmt.Errorf("an UPDATE of %s matched no row, and row-level security hides that whole table: set the tenant in OnOutcome's transaction; "+
		"if it is set, also update a row that the tenant always has, such as the order, in a statement of its own", watch.hidden)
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
		w.unmatched = append(w.unmatched, sql)
	case tag.Update():
		if !slices.Contains(w.matched, sql) {
			w.matched = append(w.matched, sql)
		}
	case !tag.Insert() && !tag.Delete():
		// A batch can only be checked at its end, and this statement may have changed the tenant.
		w.unmatched = nil
	}
}

// check examines the UPDATEs that were noted. Those that matched a row only matter once a table has
// turned out to be hidden, so they cost the ordinary call no query.
func (w *updateWatch) check(ctx context.Context, conn *pgconn.PgConn) {
	for _, sql := range w.unmatched {
		if w.err == nil && w.hidden == "" {
			w.hidden, w.err = hiddenTable(ctx, conn, sql)
		}
	}
	w.unmatched = nil
	if w.hidden == "" {
		return
	}

	for _, sql := range w.matched {
		if w.err == nil && !w.hasTenant {
			w.hasTenant, w.err = updatesSecuredTable(ctx, conn, sql)
		}
	}
	w.matched = nil
}

const (
	preparedSQL = `SELECT statement FROM pg_catalog.pg_prepared_statements WHERE name = $1`

	// Without the right to select, nothing can be learned about a table.
	securedSQL = `SELECT t::text FROM pg_catalog.to_regclass($1) t
WHERE pg_catalog.row_security_active(t::oid) AND pg_catalog.has_any_column_privilege(t::oid, 'SELECT')`
)

// hiddenTable returns a table that sql updates and that row-level security hides completely, or ""
// if there is none.
func hiddenTable(ctx context.Context, conn *pgconn.PgConn, sql string) (string, error) {
	tables, err := securedTables(ctx, conn, sql)
	if err != nil {
		return "", err
	}

	for _, table := range tables {
		if table == "" {
			continue
		}
		if visible, err := queryText(ctx, conn, "SELECT 1 FROM "+table+" LIMIT 1"); err != nil || visible == "" {
			return table, err
		}
	}
	return "", nil
}

// updatesSecuredTable reports whether the rows that the server has counted for sql are in a table
// with row-level security. They are those of its last UPDATE: earlier ones are inside WITH, or are
// statements of their own.
func updatesSecuredTable(ctx context.Context, conn *pgconn.PgConn, sql string) (bool, error) {
	tables, err := securedTables(ctx, conn, sql)
	return len(tables) > 0 && tables[len(tables)-1] != "", err
}

// securedTables returns the table of each UPDATE in sql, or "" for one without row-level security.
func securedTables(ctx context.Context, conn *pgconn.PgConn, sql string) (tables []string, _ error) {
	names := updatedTables(sql)
	if len(names) == 0 { // pgx also accepts the name of a prepared statement
		prepared, err := queryText(ctx, conn, preparedSQL, []byte(sql))
		if err != nil {
			return nil, err
		}
		names = updatedTables(prepared)
	}

	for _, name := range names {
		table, err := queryText(ctx, conn, securedSQL, []byte(name))
		if err != nil {
			return nil, err
		}
		tables = append(tables, table)
	}
	return tables, nil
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
