//go:build intentlog_nosqlitedriver

// Package glebarez tests the driver behind github.com/glebarez/sqlite. It registers the same name
// as ours, so without the build tag these tests would panic before they start.
package glebarez

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/glebarez/sqlite"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/store/storetest"
	"github.com/intentlog/intentlog/worker"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

func TestNew(t *testing.T) { sqlitetest.Run(t, "sqlite", sqlitetest.Settings) }

func TestOpen(t *testing.T) {
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		path := filepath.Join(t.TempDir(), "my log.db")
		open := func() (store.Store, error) { return sqlitestore.Open(t.Context(), path, nil) }
		st, err := open()
		require.NoError(t, err)
		return storetest.Harness{Store: st, Reopen: open, Another: open}
	})
}

// OnOutcome runs on the connection that appends, so it can see that connection's settings.
func TestOpenSettings(t *testing.T) {
	want := map[string]string{
		"journal_mode": "wal", "synchronous": "2", "busy_timeout": "10", "secure_delete": "1", "trusted_schema": "0", "temp_store": "2",
	}
	got := map[string]string{}
	st, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), &sqlitestore.Options{
		OnOutcome: func(ctx context.Context, tx *sql.Tx, _ store.Outcome) error {
			for name := range want {
				var value string
				assert.NoError(t, tx.QueryRowContext(ctx, "PRAGMA "+name).Scan(&value))
				got[name] = value
			}
			return nil
		},
	})
	require.NoError(t, err)
	sqltest.Confirm(t, st, "order")
	require.NoError(t, st.Close())
	require.Equal(t, want, got)
}

func TestOpenErrorCode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.txt")
	require.NoError(t, os.WriteFile(path, []byte(strings.Repeat("not a database\n", 1000)), 0o600))
	_, err := sqlitestore.Open(t.Context(), path, nil)
	require.ErrorIs(t, err, store.ErrWrongLog)
}

func TestBackup(t *testing.T) {
	dir := t.TempDir()
	st, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), nil)
	require.NoError(t, err)
	defer st.Close()
	w, err := worker.Open(t.Context(), st, nil)
	require.NoError(t, err)
	defer w.Close()
	require.NoError(t, w.Enqueue(t.Context(), "order", "charge", intent.POST("payments", "/charges", 1799)))
	require.NoError(t, st.Backup(t.Context(), filepath.Join(dir, "backup.db")))

	backup, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "backup.db"), &sqlitestore.Options{ReadOnly: true})
	require.NoError(t, err)
	defer backup.Close()

	want, err := st.Load(t.Context(), "order")
	require.NoError(t, err)
	got, err := backup.Load(t.Context(), "order")
	require.NoError(t, err)
	require.NotEmpty(t, got.Records)
	require.Equal(t, want.Records, got.Records)
}
