package sqlitestore_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// hooks are statements that a program might run on each connection to its own database. A hook can't
// be removed, so each applies only to files with its name.
var hooks = map[string]string{
	"hook-synchronous.db":  "PRAGMA synchronous = NORMAL",
	"hook-journal_mode.db": "PRAGMA journal_mode = DELETE",
	"hook-locking_mode.db": "PRAGMA locking_mode = EXCLUSIVE",
	"hook-query_only.db":   "PRAGMA query_only = ON",
	"hook-own_table.db":    "DELETE FROM sessions",
}

func init() {
	sqlite.MustRegisterCollationUtf8("backward", func(a, b string) int { return strings.Compare(b, a) })
	sqlite.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, dataSource string) error {
		for name, statement := range hooks {
			if strings.Contains(dataSource, "/"+name) {
				_, err := conn.ExecContext(context.Background(), statement, nil)
				return err
			}
		}
		return nil
	})
}

// Package diskfault checks that the syncs really happen.
func TestOpenIgnoresHooks(t *testing.T) {
	for name := range hooks {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), name)
			var settings string
			st := open(t, path, &sqlitestore.Options{OnOutcome: func(ctx context.Context, tx *sql.Tx, _ store.Outcome) error {
				const query = `SELECT concat_ws(' ', synchronous, journal_mode, locking_mode) FROM pragma_synchronous, pragma_journal_mode, pragma_locking_mode`
				return tx.QueryRowContext(ctx, query).Scan(&settings) // tx is on the connection that appends
			}})
			sqltest.Confirm(t, st, "order")
			require.NoError(t, st.Backup(t.Context(), path+".backup"))
			require.NoError(t, st.Close())
			require.Equal(t, "2 wal normal", settings)
		})
	}
}

// Backup verifies its copy through Open, whose connections lack what the program has registered.
func TestBackupWithProgramsCollation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "shop.db")
	st, db := openShared(t, path, nil)
	_, err := db.Exec(`CREATE TABLE orders (id TEXT COLLATE backward PRIMARY KEY, paid CHECK (paid OR block())) WITHOUT ROWID;
		INSERT INTO orders VALUES ('a', true), ('b', true)`)
	require.NoError(t, err)

	add(t, st, "job", 1)
	require.NoError(t, st.Backup(t.Context(), path+".backup"))
	require.Len(t, load(t, open(t, path+".backup", nil), "job"), 1)
}
