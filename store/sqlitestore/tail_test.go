package sqlitestore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// killed returns a copy of an open log, as a killed process would leave it.
func killed(t *testing.T, st *sqlitestore.Store) (path string) {
	path = filepath.Join(t.TempDir(), "log.db")
	for _, ext := range []string{"", "-wal", "-lock"} {
		b, err := os.ReadFile(st.Path() + ext)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path+ext, b, 0o600))
	}
	return path
}

// The jobs fill the tail more than once.
func TestOpenPendingRows(t *testing.T) {
	t.Parallel()
	writer := open(t, filepath.Join(t.TempDir(), "log.db"), nil)
	for n := 1; n <= 9; n++ {
		ended := fmt.Sprint("ended-", n)
		end(t, writer, ended, 3)
		add(t, writer, fmt.Sprint("active-", n), 2)
		path := killed(t, writer)
		var st *sqlitestore.Store
		for _, readOnly := range []bool{true, false} {
			st = open(t, path, &sqlitestore.Options{ReadOnly: readOnly})
			require.NoError(t, st.Verify(t.Context()))
			require.Len(t, load(t, st, ended), 3)
			page, err := st.List(t.Context(), store.Filter{Worker: active.Worker, Target: active.Target})
			require.NoError(t, err)
			require.Len(t, page, n)
			groups, err := st.Count(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Equal(t, []store.Group{{Target: active.Target, Jobs: n, Oldest: page[0].Since}}, groups)
		}
		require.ErrorIs(t, next(st, ended, 0, active), store.ErrConflict)
		due, err := st.Due(t.Context(), 100, time.Hour, nil)
		require.NoError(t, err)
		require.Len(t, due, n)
		require.ErrorIs(t, next(st, ended, 0, active), store.ErrConflict)
	}
}

// The job must look neither new nor shorter, also after the log was closed.
func TestOpenDamagedTail(t *testing.T) {
	t.Parallel()
	for damage, want := range map[string]error{
		"DELETE FROM job_events WHERE seq = 2":             store.ErrCorrupt,
		"DELETE FROM job_events WHERE seq <= 2":            store.ErrCorrupt,
		"DELETE FROM job_events WHERE seq >= 2":            store.ErrLogRegressed,
		"DELETE FROM job_events":                           store.ErrLogRegressed,
		"UPDATE job_events SET pending = '' WHERE seq = 2": store.ErrCorrupt,
		"UPDATE job_events SET job_id = 'x' WHERE seq = 2": store.ErrCorrupt,
		"UPDATE log SET seq = 2":                           store.ErrCorrupt,
	} {
		t.Run(damage, func(t *testing.T) {
			st := open(t, filepath.Join(t.TempDir(), "log.db"), nil)
			require.NoError(t, next(st, "job", 0, active))
			require.NoError(t, next(st, "job", 1, over))
			require.NoError(t, next(st, "other", 0, over))
			path := killed(t, st)
			require.NoError(t, shell(path, damage))
			for range 2 {
				st, err := sqlitestore.Open(t.Context(), path, nil)
				if err == nil {
					require.ErrorIs(t, next(st, "job", 0, active), want)
					_, err = st.Load(t.Context(), "job")
					require.NoError(t, st.Close())
				}
				require.ErrorIs(t, err, want)
			}
		})
	}
}

// A backup has no lock file that would show the loss.
func TestBackupLosesLastEvent(t *testing.T) {
	t.Parallel()
	st := open(t, filepath.Join(t.TempDir(), "log.db"), nil)
	add(t, st, "job", 2)
	path := st.Path() + "-copy"
	require.NoError(t, sqlitestore.Backup(t.Context(), st.Path(), path))
	require.NoError(t, shell(path, "DELETE FROM job_events WHERE seq = 2"))
	_, err := open(t, path, nil).Load(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrCorrupt)
}

// Reindex removes the evidence of the loss, so it must report it.
func TestReindexLostEvent(t *testing.T) {
	t.Parallel()
	st := open(t, filepath.Join(t.TempDir(), "log.db"), nil)
	add(t, st, "job", 2)
	add(t, st, "other", 1)
	inTail := killed(t, st)
	require.NoError(t, st.Close())
	for _, path := range []string{inTail, st.Path()} {
		require.NoError(t, shell(path, "DELETE FROM job_events WHERE seq = 2"))
		err := sqlitestore.Reindex(t.Context(), path, func(store.History) (store.Index, error) { return active, nil })
		require.ErrorContains(t, err, "no event at seq 2")
		st := open(t, path, nil)
		require.NoError(t, next(st, "new", 0, active))
		if path != inTail { // its row shows which job has lost the event
			_, err := st.Load(t.Context(), "job")
			require.ErrorIs(t, err, store.ErrCorrupt)
		}
	}
}
