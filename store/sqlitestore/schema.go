package sqlitestore

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/intentlog/intentlog/store"
)

// A new log is created in format 2 and then upgraded, so that it can't differ from an old one.
var (
	//go:embed schema.sql
	format2 string
	//go:embed format3.sql
	format3 string

	schema = format2 + format3
)

// formatVersion is the version that schema writes to intentlog_log.
const formatVersion = 3

// schemaObject matches a statement of schema that creates something, with its type and its name.
var schemaObject = regexp.MustCompile(`(?ms)^CREATE (TRIGGER) (\w+).*?^END;$|^CREATE (\w+) (\w+).*?;$`)

// object is a table, index, view or trigger of the log.
type object struct{ typ, name, sql string }

// objects returns what schema creates, in order, without the definitions that it replaces. The
// pattern is too slow to match in every Open.
var objects = sync.OnceValue(func() (all []object) {
	for _, m := range schemaObject.FindAllStringSubmatch(schema, -1) {
		o := object{typ: strings.ToLower(m[1] + m[3]), name: m[2] + m[4], sql: m[0]}
		all = slices.DeleteFunc(all, func(earlier object) bool { return earlier.name == o.name })
		all = append(all, o)
	}
	return all
})

var errNoTables = fmt.Errorf("%w: the database has no table intentlog_log: check the path, or use sqlitestore.New to add a log to an existing database", store.ErrWrongLog)

// emptiedError returns the error for a log that has lost the row that identifies it, and probably
// its events too. kind is [store.ErrWrongLog] if the store is already open, because ErrCorrupt
// would then be taken for the damage of one job.
func emptiedError(kind error) error {
	return fmt.Errorf("%w: table intentlog_log is empty, perhaps after a DELETE or a dump without data: "+
		"stop all workers, restore the rows of all the log's tables in one transaction, and run intentctl restored; "+
		"or, if the database is disposable, delete it and its -wal, -shm and -acked files, which starts a log that doesn't know what was sent", kind)
}

// changeSchema calls change in a transaction that holds the write lock from its start.
func changeSchema(ctx context.Context, db *sql.DB, change func(context.Context, *sql.Conn) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx = context.WithoutCancel(ctx) // the connection must not return to its pool in a transaction
	if _, err := conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}

	err = change(ctx, conn)
	if err == nil {
		_, err = conn.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		_, _ = conn.ExecContext(ctx, "ROLLBACK")
	}
	return err
}

// createTables creates the log's tables, unless another process has just done so.
func createTables(ctx context.Context, db *sql.DB) error {
	return changeSchema(ctx, db, func(ctx context.Context, conn *sql.Conn) error {
		var needed bool
		err := conn.QueryRowContext(ctx, `SELECT count(*) = 0 FROM sqlite_schema WHERE name = 'intentlog_log'`).Scan(&needed)
		if err != nil || !needed {
			return err
		}
		_, err = conn.ExecContext(ctx, schema)
		return err
	})
}

// openLog verifies that the database contains a log that hasn't lost any acknowledged commit,
// upgrades it if necessary, and prepares to read it. It returns the log's position.
func (s *Store) openLog(ctx context.Context) (at position, err error) {
	// Read the count before the log. In the other order, a commit by another process in between
	// would look like a loss.
	acked := readAcked(s.path)

	types, err := readTypes(ctx, &s.reader)
	if err != nil {
		return at, err
	}
	if types["intentlog_log"] == "" {
		return at, s.noTablesError(ctx)
	}

	var version int
	err = eachRow(ctx, &s.reader, into(&at.logID, &at.commits, &version), `SELECT log_id, commits, version FROM intentlog_log`)
	switch {
	case err != nil:
		return at, err
	case at.logID == "":
		return at, emptiedError(store.ErrCorrupt)
	case version > formatVersion:
		return at, fmt.Errorf("%w: the log was written by a newer version (format %d, and this program reads %d): upgrade intentlog", store.ErrVersion, version, formatVersion)
	}
	if err := at.checkReached(acked); err != nil {
		return at, fmt.Errorf("%w, according to %s", err, s.path+ackedSuffix)
	}

	if types["intentlog_backup"] == "" {
		if err := s.checkCopiedWhole(ctx); err != nil {
			return at, err
		}
	}

	if version < formatVersion {
		if err := s.upgrade(ctx, version); err != nil {
			return at, err
		}
	}
	if err := s.checkObjects(ctx); err != nil {
		return at, err
	}

	err = s.readLoss(ctx)
	if err != nil && !errors.Is(err, errBackup) {
		return at, err
	}
	s.isBackup.Store(err != nil)
	return at, s.reader.prepare(ctx, historySQL, absentSQL, headSQL, neighborsSQL, anyDueSQL, dueTargetsSQL, anyUndeliveredSQL)
}

// readTypes returns the types of the log's tables, indexes, views and triggers, by name.
func readTypes(ctx context.Context, q querier) (map[string]string, error) {
	types := map[string]string{}
	return types, eachRow(ctx, q, func(r row) error {
		var name, typ string
		err := r.scan(&name, &typ)
		types[name] = typ
		return err
	}, `SELECT name, type FROM sqlite_schema WHERE tbl_name LIKE 'intentlog\_%' ESCAPE '\'`)
}

// checkObjects returns an error if a part of the schema is missing, or a trigger has been added.
func (s *Store) checkObjects(ctx context.Context) error {
	types, err := readTypes(ctx, &s.reader)
	if err != nil {
		return err
	}

	for _, o := range objects() {
		if types[o.name] != o.typ {
			return fmt.Errorf("%w: %s %s is missing", store.ErrCorrupt, o.typ, o.name)
		}
		delete(types, o.name)
	}

	for name, typ := range types {
		if typ == "trigger" { // extra indexes are harmless
			return fmt.Errorf("%w: trigger %s is not the log's own, and could change what is recorded: drop it", store.ErrWrongLog, name)
		}
	}
	return nil
}
