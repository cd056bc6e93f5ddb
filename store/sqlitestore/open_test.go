package sqlitestore_test

import (
	"bytes"
	"context"
	"database/sql"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOpenCreate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		there func(path string) error
		want  error
	}{
		{"an empty file", func(p string) error { return os.WriteFile(p, nil, 0o600) }, store.ErrForeign},
		{"another file", func(p string) error { return os.WriteFile(p, bytes.Repeat([]byte("hello "), 999), 0o600) }, store.ErrForeign},
		{"a directory", func(p string) error { return os.Mkdir(p, 0o700) }, store.ErrForeign},
		{"a symbolic link", func(p string) error { return os.Symlink(filepath.Join(filepath.Dir(p), "elsewhere"), p) }, store.ErrForeign},
		{"a write-ahead log alone", func(p string) error { return os.WriteFile(p+"-wal", []byte("x"), 0o600) }, store.ErrNotFound},
		{"foreign bytes in the lock file", func(p string) error { return os.WriteFile(p+"-lock", []byte("x"), 0o600) }, store.ErrNotFound},
		{"another database", func(p string) error { return shell(p, "CREATE TABLE t (x); INSERT INTO t VALUES (1)") }, store.ErrForeign},
	} {
		t.Run(c.name, func(t *testing.T) {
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
		dir := t.TempDir()
		require.NoError(t, os.Chmod(dir, 0o777))
		_, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), nil)
		require.ErrorContains(t, err, "is world-writable")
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
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	add(t, open(t, path, nil), "job", 1)
	files, err := filepath.Glob(path + "*")
	require.NoError(t, err)
	require.Len(t, files, 4, "log, wal, shm and lock")
	for _, f := range files {
		info, err := os.Lstat(f)
		require.NoError(t, err)
		require.Equal(t, fs.FileMode(0o600), info.Mode(), f)
	}
}

func TestOpenLocked(t *testing.T) {
	if other := os.Getenv("SQLITESTORE_TEST_OPEN"); other != "" {
		_, err := sqlitestore.Open(t.Context(), other, nil)
		require.ErrorIs(t, err, store.ErrLocked)
		return
	}
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	_, err := sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrLocked, "in this process")

	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(exe, "-test.run=^TestOpenLocked$")
	cmd.Env = append(os.Environ(), "SQLITESTORE_TEST_OPEN="+path)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "in another process: %s", out)

	add(t, st, "job", 1)
	require.NoError(t, st.Close())
	open(t, path, nil)
}

func TestOpenWait(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	wait := &sqlitestore.Options{Wait: true}

	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := sqlitestore.Open(short, path, wait)
	require.ErrorIs(t, err, store.ErrLocked)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	opened := make(chan *sqlitestore.Store)
	go func() {
		next, err := sqlitestore.Open(t.Context(), path, wait)
		if err != nil {
			t.Error(err)
		}
		opened <- next
	}()
	add(t, st, "job", 20)
	select {
	case <-opened:
		t.Fatal("two writers")
	default:
	}
	require.NoError(t, st.Close())
	next := <-opened
	defer next.Close()
	require.Len(t, load(t, next, "job"), 20)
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
		{"PRAGMA user_version=2", store.ErrVersion},
		{"PRAGMA user_version=1; PRAGMA application_id=7", store.ErrForeign},
		{"PRAGMA application_id=1766616935; CREATE TRIGGER t AFTER INSERT ON job_events BEGIN DELETE FROM job_events; END", store.ErrForeign},
		{"DROP TRIGGER t; UPDATE log SET deleted_ms = 1", store.ErrCorrupt},
		{"DELETE FROM log", store.ErrCorrupt},
		{"DROP TABLE log", store.ErrForeign},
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
	require.ErrorIs(t, err, store.ErrForeign, "the lock file belongs to another log")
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
	require.NoError(t, os.Remove(path+"-lock"))
	require.Len(t, load(t, open(t, path, nil), "job"), 10, "a deliberate restore works")
}

// shell runs SQL on a file as any SQLite shell would.
func shell(path, text string) error {
	db, err := sql.Open("sqlite", path)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec(text)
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
	texts, into := make([]string, len(names)), make([]any, len(names))
	for i := range into {
		into[i] = &texts[i]
	}
	require.NoError(t, rows.Scan(into...))
	return strings.Join(texts, " ")
}
