package sqlitestore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

func TestRelativePath(t *testing.T) {
	var desk helpDesk
	release := resolve(t.TempDir())
	require.NoError(t, desk.fileOrders(t, filepath.Join(release, "intents.db"), nil))

	next := resolve(t.TempDir())
	t.Chdir(next)
	for _, path := range []string{"intents.db", "./intents.db", "data/intents.db"} {
		err := desk.fileOrders(t, path, &Options{UnsafeLocation: true})
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, filepath.Join(next, path))
		require.ErrorContains(t, err, "use the absolute path of that one")
	}
	left, err := os.ReadDir(next)
	require.NoError(t, err)
	require.Empty(t, left)

	t.Chdir(release)
	require.NoError(t, desk.fileOrders(t, "intents.db", nil))
	require.EqualValues(t, 10, desk.tickets.Load())
}

func TestConnectionsFlushTheDrive(t *testing.T) {
	t.Parallel()
	log, err := Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	for _, db := range log.owned {
		var on bool
		require.NoError(t, db.QueryRow("PRAGMA fullfsync").Scan(&on))
		require.True(t, on)
	}
}
