package sqlitestore_test

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A test's cleanup has emptied every table.
func TestOpenEmptiedLog(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	running, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer running.Close()
	require.NoError(t, shell(path, "DELETE FROM intentlog_log; DELETE FROM intentlog_job_events; DELETE FROM intentlog_open_jobs"))

	event := store.Event{JobID: "order", EventID: "order/1", Attempt: 1, Step: 1, Type: store.Started}
	_, appendErr := running.Append(t.Context(), "order", store.Head{}, []store.Event{event}, store.Index{})
	_, loadErr := running.Load(t.Context(), "order")
	scanErr := running.Scan(t.Context(), false, func(store.History) error { return nil })
	for _, err := range []error{appendErr, loadErr, scanErr} {
		require.ErrorIs(t, err, store.ErrWrongLog)
		require.ErrorContains(t, err, "table intentlog_log is empty")
	}
	require.NoError(t, running.Close())

	_, err = sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.ErrorContains(t, err, "table intentlog_log is empty")
	require.ErrorContains(t, err, "stop all workers, restore the rows of all the log's tables in one transaction, and run intentctl restored")
	require.ErrorContains(t, err, "delete it and its -wal, -shm and -acked files")

	for _, suffix := range []string{"", "-wal", "-shm", "-acked"} {
		require.NoError(t, os.RemoveAll(path+suffix))
	}
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	require.NoError(t, log.Close())
}

func TestOpenCreate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		there func(path string) error
		want  error
	}{
		{"an empty file", func(p string) error { return os.WriteFile(p, nil, 0o600) }, store.ErrWrongLog},
		{"another file", func(p string) error { return os.WriteFile(p, bytes.Repeat([]byte("hello "), 999), 0o600) }, store.ErrWrongLog},
		{"a directory", func(p string) error { return os.Mkdir(p, 0o700) }, store.ErrWrongLog},
		{"a symbolic link", func(p string) error { return os.Symlink(filepath.Join(filepath.Dir(p), "elsewhere"), p) }, store.ErrWrongLog},
		{"a write-ahead log alone", func(p string) error { return os.WriteFile(p+"-wal", []byte("x"), 0o600) }, store.ErrNotFound},
		{"foreign bytes in the file of its position", func(p string) error { return os.WriteFile(p+"-acked", []byte("x"), 0o600) }, store.ErrNotFound},
		{"another database", func(p string) error { return shell(p, "CREATE TABLE t (x); INSERT INTO t VALUES (1)") }, store.ErrWrongLog},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name == "a symbolic link" {
				testenv.SkipOnWindows(t, "creating a symbolic link takes a special privilege")
			}
			path := filepath.Join(t.TempDir(), "log.db")
			require.NoError(t, c.there(path))
			for _, opts := range []*sqlitestore.Options{nil, {MustExist: true}, {ReadOnly: true}} {
				_, err := sqlitestore.Open(t.Context(), path, opts)
				require.ErrorIs(t, err, c.want)
			}
			_, err := os.Stat(filepath.Join(filepath.Dir(path), "elsewhere"))
			require.ErrorIs(t, err, fs.ErrNotExist)
		})
	}
	t.Run("MustExist", func(t *testing.T) {
		dir := t.TempDir()
		for _, opts := range []*sqlitestore.Options{{MustExist: true}, {ReadOnly: true}} {
			_, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), opts)
			require.ErrorIs(t, err, store.ErrNotFound)
		}
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left)
	})
	t.Run("leftovers of a deleted log", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "log.db")
		require.NoError(t, open(t, path, nil).Close())
		require.NoError(t, os.Remove(path))
		_, err := sqlitestore.Open(t.Context(), path, nil)
		require.ErrorIs(t, err, store.ErrNotFound)
	})
	t.Run("interrupted creation", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "log.db")
		require.NoError(t, os.WriteFile(path+"-new", []byte("half"), 0o600))
		add(t, open(t, path, nil), "job", 1)
	})
	t.Run("world-writable directory", func(t *testing.T) {
		testenv.SkipOnWindows(t, "access is controlled by ACLs, not by file modes")
		dir := t.TempDir()
		require.NoError(t, os.Chmod(dir, 0o777))
		_, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), nil)
		require.ErrorContains(t, err, "is world-writable: use a subdirectory with mode 0700")

		require.NoError(t, os.Mkdir(filepath.Join(dir, "intentlog"), 0o700))
		add(t, open(t, filepath.Join(dir, "intentlog", "log.db"), nil), "job", 1)
	})
}

// Open refuses names that SQLite treats as an in-memory database or a URI.
func TestOpenInvalidPath(t *testing.T) {
	dir := t.TempDir()
	work := filepath.Join(dir, "work")
	require.NoError(t, os.MkdirAll(filepath.Join(work, "logs"), 0o700))
	t.Chdir(work)
	for _, path := range []string{"", ".", "..", "logs", "logs/", ":memory:", "file:x.db", "file:x.db?mode=memory"} {
		for _, opts := range []*sqlitestore.Options{nil, {MustExist: true}, {ReadOnly: true}} {
			_, err := sqlitestore.Open(t.Context(), path, opts)
			require.Error(t, err, "%q", path)
		}
	}
	var left []string
	require.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		left = append(left, path)
		return err
	}))
	require.Equal(t, []string{dir, work, filepath.Join(work, "logs")}, left)
}

func TestOpenFileModes(t *testing.T) {
	testenv.SkipOnWindows(t, "access is controlled by ACLs, not by file modes")
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 1)
	_, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "1"})
	require.NoError(t, err)
	files, err := filepath.Glob(path + "*")
	require.NoError(t, err)
	require.Len(t, files, 5, "log, wal, shm, acked and the worker's")
	for _, f := range files {
		info, err := os.Lstat(f)
		require.NoError(t, err)
		require.Equal(t, fs.FileMode(0o600), info.Mode(), f)
	}
}

// Workers and a cron job may start at the same moment, when there is no log yet.
func TestOpenConcurrently(t *testing.T) {
	t.Parallel()
	for range 5 {
		path := filepath.Join(t.TempDir(), "log.db")
		var wg sync.WaitGroup
		for i := range 6 {
			wg.Go(func() {
				st, err := sqlitestore.Open(t.Context(), path, nil)
				if assert.NoError(t, err) {
					assert.NoError(t, errors.Join(next(st, fmt.Sprint("job-", i), 0, active), st.Close()))
				}
			})
		}
		wg.Wait()
		require.Equal(t, "6", query(t, path, "SELECT count(*) FROM intentlog_job_events"))
	}
}

func TestOpenAfterMaintenance(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	for n, statement := range []string{
		"ANALYZE", "PRAGMA optimize", "VACUUM", "REINDEX", "CREATE TABLE notes (text)", "CREATE INDEX mine ON intentlog_job_events (action_id)", "SELECT 1",
	} {
		st := open(t, path, nil)
		require.NoError(t, next(st, "job", n, active))
		require.NoError(t, st.Verify(t.Context()))
		require.NoError(t, st.Close())
		require.NoError(t, shell(path, statement))
	}
}

func TestOpenForeignFormat(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 2)
	require.NoError(t, st.Close())
	for _, c := range []struct {
		damage string
		want   error
	}{
		{"UPDATE intentlog_log SET version = 0", store.ErrVersion},
		{"UPDATE intentlog_log SET version = 4", store.ErrVersion},
		{"UPDATE intentlog_log SET version = 3; CREATE TRIGGER t AFTER INSERT ON intentlog_job_events BEGIN DELETE FROM intentlog_job_events; END", store.ErrWrongLog},
		{"DROP TRIGGER t; DROP TABLE intentlog_workers", store.ErrCorrupt},
		{"DELETE FROM intentlog_log", store.ErrCorrupt},
		{"DROP TABLE intentlog_log", store.ErrWrongLog},
	} {
		require.NoError(t, shell(path, c.damage))
		for _, readOnly := range []bool{false, true} {
			_, err := sqlitestore.Open(t.Context(), path, &sqlitestore.Options{ReadOnly: readOnly})
			require.ErrorIs(t, err, c.want, c.damage)
		}
	}
	other := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, open(t, other, nil).Close())
	require.NoError(t, os.Rename(other, path))
	_, err := sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrWrongLog, "x.db-acked belongs to another log")
}

func TestOpenOlderCopy(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 10)
	require.NoError(t, st.Close())
	old, err := os.ReadFile(path)
	require.NoError(t, err)
	st = open(t, path, nil)
	add(t, st, "other", 1)
	require.NoError(t, st.Close())
	require.NoError(t, os.WriteFile(path, old, 0o600))
	for _, readOnly := range []bool{false, true} {
		_, err = sqlitestore.Open(t.Context(), path, &sqlitestore.Options{ReadOnly: readOnly})
		require.ErrorIs(t, err, store.ErrLogRegressed)
	}
	require.NoError(t, os.Remove(path+"-acked"))
	_, err = sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrLogRegressed, "deleting the evidence isn't enough")
	require.Len(t, load(t, open(t, path, &sqlitestore.Options{ReadOnly: true}), "job"), 10)
}

// shell runs SQL on a file as any SQLite shell would.
func shell(path, text string, args ...any) error {
	db, err := sql.Open("sqlite", path)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec(text, args...)
	return err
}

// query returns the columns of one row, separated by spaces.
func query(t *testing.T, path, text string) string {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	rows, err := db.Query(text)
	require.NoError(t, err)
	defer rows.Close()
	names, err := rows.Columns()
	require.NoError(t, err)
	require.True(t, rows.Next(), "no row")
	texts := make([]string, len(names))
	into := make([]any, len(names))
	for i := range into {
		into[i] = &texts[i]
	}
	require.NoError(t, rows.Scan(into...))
	return strings.Join(texts, " ")
}
