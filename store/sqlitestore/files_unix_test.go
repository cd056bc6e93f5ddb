//go:build unix

package sqlitestore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOpenHardLink(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 1)
	other := filepath.Join(t.TempDir(), "other.db")
	require.NoError(t, os.Link(path, other))
	_, err := sqlitestore.Open(t.Context(), other, nil)
	require.ErrorIs(t, err, store.ErrWrongLog, "it would have a write-ahead log of its own")
	require.NoError(t, next(st, "job", 1, active))
	require.NoError(t, os.Remove(other))
	require.NoError(t, st.Close())
	open(t, path, nil)
}

func TestAppendFileReplaced(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 1)
	require.NoError(t, os.Rename(path, path+"-moved"))
	require.ErrorIs(t, next(st, "job", 1, active), store.ErrLogRegressed)
	require.NoError(t, os.Rename(path+"-moved", path))
	require.Len(t, load(t, st, "job"), 2, "it was stored, and not acknowledged")
	require.NoError(t, next(st, "job", 2, active))
}

func TestOpenOtherUsersFile(t *testing.T) {
	t.Parallel()
	testenv.Feature(t, testenv.Root, func() error {
		if os.Geteuid() != 0 {
			return fmt.Errorf("user %d is not root", os.Geteuid())
		}
		return nil
	})
	for _, ext := range []string{"", "-acked", "-wal"} {
		t.Run("db"+ext, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log.db")
			st := open(t, path, nil)
			add(t, st, "job", 1)
			require.NoError(t, st.Close())
			if ext == "-wal" {
				require.NoError(t, os.WriteFile(path+ext, nil, 0o600))
			}
			require.NoError(t, os.Chown(path+ext, 12345, 12345))
			_, err := sqlitestore.Open(t.Context(), path, nil)
			require.ErrorIs(t, err, store.ErrWrongLog)
			open(t, path, &sqlitestore.Options{ReadOnly: true}) // root may read it
		})
	}
}

func TestOpenNamedPipe(t *testing.T) {
	t.Parallel()
	for _, ext := range []string{"", "-acked", "-wal", "-shm", "-journal"} {
		for _, readOnly := range []bool{false, true} {
			t.Run(fmt.Sprintf("db%s/read-only=%t", ext, readOnly), func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "log.db")
				require.NoError(t, open(t, path, nil).Close())
				os.Remove(path + ext)
				require.NoError(t, syscall.Mkfifo(path+ext, 0o600))
				opened := make(chan error, 1)
				go func() {
					_, err := sqlitestore.Open(context.Background(), path, &sqlitestore.Options{ReadOnly: readOnly})
					opened <- err
				}()
				select {
				case err := <-opened:
					require.ErrorIs(t, err, store.ErrWrongLog)
				case <-time.After(20 * time.Second):
					t.Fatal("Open waits for a writer of the pipe")
				}
			})
		}
	}
}

func TestBackupDuringAppends(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "it's.db")
	st := open(t, path, nil)
	for i := range 30 {
		end(t, st, fmt.Sprint("job-", i), 3)
	}
	add(t, st, "open", 2)
	require.NoError(t, st.Delete(t.Context(), "job-1", "job-2"))
	to := filepath.Join(t.TempDir(), "a 'copy'.db")
	stop := make(chan struct{})
	stopped := make(chan struct{})
	go func() { // appends continue
		defer close(stopped)
		for n := 2; ; n++ {
			select {
			case <-stop:
				return
			default:
			}
			if err := next(st, "open", n, active); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	err := st.Backup(t.Context(), to)
	close(stop)
	<-stopped
	require.NoError(t, err)
	info, err := os.Stat(to)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o600), info.Mode())
	left, err := filepath.Glob(filepath.Join(filepath.Dir(to), "*"))
	require.NoError(t, err)
	require.Equal(t, []string{to}, left)

	require.ErrorIs(t, st.Backup(t.Context(), to), fs.ErrExist)
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, st.Backup(gone, to+"2"), context.Canceled)
	require.NoFileExists(t, to+"2")

	copied := open(t, to, nil)
	require.NoError(t, copied.Verify(t.Context()))
	require.Len(t, load(t, copied, "job-7"), 3)
	require.Empty(t, load(t, copied, "job-2"))
	n := len(load(t, copied, "open"))
	require.GreaterOrEqual(t, n, 2)
	require.ErrorIs(t, next(copied, "open", n, active), store.ErrLogRegressed)
}

func TestNewChecksFiles(t *testing.T) {
	t.Parallel()
	for want, accident := range map[string]func(path string) error{
		"has 2 hard links":  func(path string) error { return os.Link(path, path+".link") },
		"is world-writable": func(path string) error { return os.Chmod(filepath.Dir(path), 0o777) },
		"is a symbolic link": func(path string) error {
			return errors.Join(os.Remove(path+"-acked"), os.Symlink("elsewhere", path+"-acked"))
		},
	} {
		path := filepath.Join(t.TempDir(), "log.db")
		require.NoError(t, open(t, path, nil).Close())
		require.NoError(t, accident(path))

		_, err := sqlitestore.Open(t.Context(), path, nil)
		require.ErrorContains(t, err, want)

		db := openShop(path)
		_, err = sqlitestore.New(t.Context(), db, nil)
		require.ErrorContains(t, err, want)
		require.NoError(t, db.Close())
	}
}

// newInPool opens a log with New. The test closes the store and the pool.
func newInPool(t *testing.T, path string) (*sqlitestore.Store, *sql.DB) {
	t.Helper()
	db := openShop(path)
	t.Cleanup(func() { db.Close() })

	st, err := sqlitestore.New(t.Context(), db, nil)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	return st, db
}

func TestAppendWALFileRemoved(t *testing.T) {
	t.Parallel()
	constructors := map[string]func(t *testing.T, path string) *sqlitestore.Store{
		"Open": func(t *testing.T, path string) *sqlitestore.Store { return open(t, path, nil) },
		"New": func(t *testing.T, path string) *sqlitestore.Store {
			st, _ := newInPool(t, path)
			return st
		},
	}
	accidents := map[string]func(name string) error{
		"deleted":  os.Remove,
		"replaced": func(name string) error { return errors.Join(os.Remove(name), os.WriteFile(name, nil, 0o600)) },
	}

	for constructor, start := range constructors {
		for accident, happen := range accidents {
			for _, suffix := range []string{"-shm", "-wal"} {
				t.Run(constructor+"/"+accident+suffix, func(t *testing.T) {
					path := filepath.Join(t.TempDir(), "log.db")
					st := start(t, path)
					require.NoError(t, happen(path+suffix))

					for range 2 {
						err := next(st, "job", 0, active)
						require.ErrorIs(t, err, store.ErrLogRegressed)
						require.ErrorContains(t, err, suffix+" was deleted or replaced")
					}
					require.Empty(t, load(t, st, "job"), "nothing is written through a stale file")
				})
			}
		}
	}
}

// Before it sends a request that was recorded a while ago, a worker only checks that the job is
// unchanged.
func TestNothingIsSentAfterLoss(t *testing.T) {
	t.Parallel()
	for name, accident := range map[string]func(path string) error{
		"file_deleted": os.Remove,
		"wal_deleted":  func(path string) error { return os.Remove(path + "-wal") },
		"restored":     func(path string) error { return shell(path, "UPDATE intentlog_log SET commits = commits - 2") },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log.db")
			st := open(t, path, nil)
			unaware := open(t, path, nil)
			add(t, st, "job", 3)
			h, err := st.Load(t.Context(), "job")
			require.NoError(t, err)

			require.NoError(t, accident(path))
			require.ErrorIs(t, next(st, "new", 0, active), store.ErrLogRegressed)
			for n := range 3 { // After a restore, this brings the number of commits back up.
				_ = next(unaware, "other", n, active)
			}

			_, err = st.Append(t.Context(), "job", h.Head, nil, store.Index{})
			require.ErrorIs(t, err, store.ErrLogRegressed)
			require.ErrorIs(t, next(st, "newer", 0, active), store.ErrLogRegressed)
		})
	}
}

// SQLite deletes the -wal and -shm files when the last connection closes. That is no accident.
func TestAppendAfterPoolWasEmpty(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st, db := newInPool(t, path)
	db.SetMaxIdleConns(0)

	for n := range 3 {
		require.NoFileExists(t, path+"-shm")
		// Use up the freed inode numbers, so that the new files get other ones.
		for i := range 2 {
			require.NoError(t, os.WriteFile(fmt.Sprint(path, ".", n, i), nil, 0o600))
		}
		require.NoError(t, next(st, "job", n, active))
		require.NoError(t, st.Scan(t.Context(), false, func(store.History) error { return nil }))
	}
}

// The process only runs the recovery loop, and has nothing to write.
func TestRecoverNoticesLoss(t *testing.T) {
	t.Parallel()
	replace := func(name string) error { return errors.Join(os.Remove(name), os.WriteFile(name, nil, 0o600)) }
	for name, accident := range map[string]func(path string) error{
		"file_deleted":  os.Remove,
		"file_replaced": replace,
		"wal_deleted":   func(path string) error { return os.Remove(path + "-wal") },
		"wal_replaced":  func(path string) error { return replace(path + "-wal") },
		"shm_deleted":   func(path string) error { return os.Remove(path + "-shm") },
		"restored":      func(path string) error { return shell(path, "UPDATE intentlog_log SET commits = commits - 1") },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log.db")
			end(t, open(t, path, nil), "job", 2)
			inPool, _ := newInPool(t, path)
			loops := []*sqlitestore.Store{open(t, path, nil), inPool}
			for _, st := range loops {
				_, err := recovery.Recover(t.Context(), st, nil, nil)
				require.NoError(t, err)
			}

			require.NoError(t, accident(path))
			for _, st := range loops {
				_, err := recovery.Recover(t.Context(), st, nil, nil)
				require.ErrorIs(t, err, store.ErrLogRegressed)
			}
		})
	}
}

// The checks of the files must not make Recover wait for the program's own transactions.
func TestRecoverDuringTransaction(t *testing.T) {
	t.Parallel()
	st, db := newInPool(t, filepath.Join(t.TempDir(), "log.db"))
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("CREATE TABLE unfinished (id)")
	require.NoError(t, err)

	_, err = recovery.Recover(t.Context(), st, nil, nil)
	require.NoError(t, err)
}
