package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// pool is a database with its prepared statements.
type pool struct {
	db       *sql.DB
	prepared map[string]*sql.Stmt // by their SQL
}

// prepare prepares frequently used statements. Preparing them lazily could deadlock, because it
// takes a connection, and the current transaction may be holding the only one.
func (p *pool) prepare(ctx context.Context, queries ...string) error {
	p.prepared = map[string]*sql.Stmt{}
	for _, query := range queries {
		stmt, err := p.db.PrepareContext(ctx, query)
		if err != nil {
			return err
		}
		p.prepared[query] = stmt
	}
	return nil
}

// closeStatements closes the prepared statements, and leaves the database open.
func (p *pool) closeStatements() {
	for _, stmt := range p.prepared {
		_ = stmt.Close()
	}
}

// querier runs a query. It is a [pool], a [connection] or a [transaction].
type querier interface {
	query(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// query needs no transaction, because a single statement always reads a consistent snapshot.
func (p *pool) query(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if stmt := p.prepared[query]; stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return p.db.QueryContext(ctx, query, args...)
}

// connection is one connection of a pool.
type connection struct{ conn *sql.Conn }

func (c connection) query(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return c.conn.QueryContext(ctx, query, args...)
}

// eachRow calls fn for each row of a query, until it returns an error.
func eachRow(ctx context.Context, q querier, fn func(row) error, query string, args ...any) error {
	rows, err := q.query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := fn(row{rows}); err != nil {
			return err
		}
	}
	return rows.Err()
}

// into returns a function for [eachRow] that scans a row. Without a row, dest is unchanged.
func into(dest ...any) func(row) error {
	return func(r row) error { return r.scan(dest...) }
}

// row is the current row of a query.
type row struct{ rows *sql.Rows }

// scan returns [store.ErrCorrupt] if a column's type isn't the one that the store writes.
func (r row) scan(dest ...any) error {
	err := r.rows.Scan(dest...)
	if err != nil && r.rows.Err() == nil {
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	return err
}
