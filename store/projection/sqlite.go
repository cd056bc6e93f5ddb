package projection

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/intentlog/intentlog/internal/sqlitedriver"
	"github.com/intentlog/intentlog/store"
)

// The format of the file.
const (
	sqliteID      = 0x694C7072 // "iLpr": application_id in the file's header
	sqliteVersion = 1          // user_version

	sqliteTables = `CREATE TABLE events_by_id (
  job_id TEXT NOT NULL,
  event_id TEXT NOT NULL PRIMARY KEY,
  attempt INTEGER NOT NULL,
  step INTEGER NOT NULL,
  event_type TEXT NOT NULL,
  action_id TEXT NOT NULL,
  payload_digest TEXT NOT NULL,
  emitted_at_ms INTEGER NOT NULL,
  detail TEXT NOT NULL
) WITHOUT ROWID;`
)

// SQLite is a [Sink] in a separate SQLite file. Other programs can read it during an import.
type SQLite struct{ db *sql.DB }

var _ Sink = (*SQLite)(nil)

// OpenSQLite opens the projection at path, or creates it with mode 0600. A power
// failure may lose the last rows, which the next import writes again.
//
// If the file isn't a projection, or has an unknown version, the error matches [store.ErrWrongLog].
func OpenSQLite(path string) (*SQLite, error) {
	s, err := openSQLite(path)
	if err != nil {
		return nil, fmt.Errorf("open projection %s: %w", path, err)
	}
	return s, nil
}

func openSQLite(path string) (*SQLite, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}

	f, err := os.OpenFile(abs, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, err
	}

	name := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(abs), "/")}
	name.RawQuery = "_pragma=busy_timeout(5000)&_pragma=synchronous(NORMAL)&_pragma=temp_store(MEMORY)&_txlock=immediate"
	db, err := sqlitedriver.Open(name.String())
	if err != nil {
		return nil, err
	}

	db.SetMaxOpenConns(1)
	if err := prepareSQLite(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &SQLite{db: db}, nil
}

// prepareSQLite creates the tables in an empty file, and refuses any other file.
func prepareSQLite(db *sql.DB) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	var id, version, objects int64
	if err := tx.QueryRow(`SELECT (SELECT application_id FROM pragma_application_id), (SELECT user_version FROM pragma_user_version),
		(SELECT COUNT(*) FROM sqlite_schema)`).Scan(&id, &version, &objects); err != nil {
		return err
	}

	switch {
	case id == sqliteID && version == sqliteVersion:
		return nil
	case id != 0 || version != 0 || objects != 0:
		return fmt.Errorf("%w: the file isn't a projection of a known version (application_id %#x, user_version %d): choose a path that doesn't exist yet",
			store.ErrWrongLog, id, version)
	}
	if _, err := tx.Exec(sqliteTables + fmt.Sprintf("PRAGMA application_id=%d; PRAGMA user_version=%d;", sqliteID, sqliteVersion)); err != nil {
		return err
	}

	if err := tx.Commit(); err != nil {
		return err
	}
	_, err = db.Exec("PRAGMA journal_mode=WAL")
	return err
}

// Get implements [Sink].
func (s *SQLite) Get(ctx context.Context, ids []string) ([]store.Event, error) {
	list, err := json.Marshal(ids)
	if err != nil {
		return nil, err
	}

	// CROSS JOIN fixes the join order, so that SQLite looks up each ID instead of scanning.
	rows, err := s.db.QueryContext(ctx, "SELECT e.* FROM json_each(?) CROSS JOIN events_by_id e ON event_id = value", string(list))
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var events []store.Event
	for rows.Next() {
		var e store.Event
		if err := rows.Scan(&e.JobID, &e.EventID, &e.Attempt, &e.Step, &e.Type,
			&e.ActionID, &e.PayloadDigest, &e.EmittedAtMS, &e.Detail); err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, rows.Err()
}

// Put implements [Sink].
func (s *SQLite) Put(ctx context.Context, rows []store.Event) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	insert, err := tx.PrepareContext(ctx, "INSERT INTO events_by_id VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING")
	if err != nil {
		return err
	}

	for i := range rows {
		e := &rows[i]
		if _, err := insert.ExecContext(ctx, e.JobID, e.EventID, e.Attempt, e.Step, e.Type,
			e.ActionID, e.PayloadDigest, e.EmittedAtMS, e.Detail); err != nil {
			return fmt.Errorf("row %q: %w", e.EventID, err)
		}
	}
	return tx.Commit()
}

// Close closes the file.
func (s *SQLite) Close() error { return s.db.Close() }
