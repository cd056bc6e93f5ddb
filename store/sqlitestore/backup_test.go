package sqlitestore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

func TestBackupPutInPlace(t *testing.T) {
	t.Parallel()
	var desk helpDesk
	dir := t.TempDir()
	copied := filepath.Join(t.TempDir(), "log.db")
	log, err := Open(t.Context(), filepath.Join(dir, "log.db"), nil)
	require.NoError(t, err)
	require.NoError(t, log.Backup(t.Context(), copied))
	require.NoError(t, desk.fileOrdersIn(t, log))
	require.NoError(t, log.Close())

	for range 2 { // A restart doesn't help.
		err := desk.fileOrders(t, copied, &Options{UnsafeLocation: true})
		require.ErrorIs(t, err, store.ErrLogRegressed)
		require.ErrorContains(t, err, "copy its directory")
	}

	moved := filepath.Join(t.TempDir(), "moved")
	require.NoError(t, os.CopyFS(moved, os.DirFS(dir)))
	require.NoError(t, desk.fileOrders(t, filepath.Join(moved, "log.db"), nil))
	require.EqualValues(t, 10, desk.tickets.Load())
}

// The operator has more to do after intentctl restored, so a program that was started too early
// must not begin to send by itself.
func TestBackupStaysRefusedUntilReopened(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	open := func(path string) *Store {
		log, err := Open(ctx, path, nil)
		require.NoError(t, err)
		t.Cleanup(func() { _ = log.Close() })
		return log
	}
	copied := filepath.Join(t.TempDir(), "copy.db")
	require.NoError(t, open(filepath.Join(t.TempDir(), "log.db")).Backup(ctx, copied))

	early := open(copied)
	tool := open(copied)
	tool.ignoreLoss()
	require.NoError(t, tool.acceptLoss(ctx))

	var desk helpDesk
	require.ErrorIs(t, desk.fileOrdersIn(t, early), store.ErrLogRegressed)
	require.Zero(t, desk.tickets.Load())
	require.NoError(t, desk.fileOrdersIn(t, open(copied)))
}
