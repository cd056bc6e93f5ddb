package sqlitestore

import (
	"database/sql"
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

// copyLog copies the files with the given suffixes, of a log that may be open.
func copyLog(t *testing.T, from, to string, suffixes ...string) {
	for _, suffix := range suffixes {
		data, err := os.ReadFile(from + suffix)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(to+suffix, data, 0o600))
	}
}

// The original is never closed, so all of its requests are still in the write-ahead log, and the
// main file looks unused.
func TestCopyWithoutOtherFiles(t *testing.T) {
	t.Parallel()
	var desk helpDesk
	original := filepath.Join(t.TempDir(), "log.db")
	log, err := Open(t.Context(), original, nil)
	require.NoError(t, err)
	defer log.Close()
	require.NoError(t, desk.fileOrdersIn(t, log))

	copied := filepath.Join(t.TempDir(), "log.db")
	copyLog(t, original, copied, "")
	for _, opts := range []*Options{nil, {MustExist: true}, {ReadOnly: true}, nil} {
		err := desk.fileOrders(t, copied, opts)
		require.EqualValues(t, 10, desk.tickets.Load())
		if opts != nil && opts.ReadOnly {
			require.ErrorIs(t, err, store.ErrReadOnly)
			continue
		}
		require.ErrorIs(t, err, store.ErrLogRegressed)
		require.ErrorContains(t, err, "copy all of log.db* again")
	}

	copyLog(t, original, copied, ackedSuffix)
	require.ErrorIs(t, desk.fileOrders(t, copied, nil), store.ErrLogRegressed, "only the file that the error names")

	copyLog(t, original, copied, "", "-wal", "-shm", ackedSuffix)
	require.NoError(t, desk.fileOrders(t, copied, nil))
	require.EqualValues(t, 10, desk.tickets.Load())
}

func TestCopyOfMainFileAccepted(t *testing.T) {
	t.Parallel()
	var desk helpDesk
	fixture := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, desk.fileOrders(t, fixture, nil))
	newCopy := func() string {
		path := filepath.Join(t.TempDir(), "log.db")
		copyLog(t, fixture, path, "")
		return path
	}

	require.NoError(t, desk.fileOrders(t, newCopy(), &Options{UnsafeLocation: true}))

	db, err := sql.Open("sqlite", "file:"+newCopy()+"?_pragma=busy_timeout(5000)&_pragma=synchronous(FULL)")
	require.NoError(t, err)
	defer db.Close()
	log, err := New(t.Context(), db, nil)
	require.NoError(t, err)
	defer log.Close()
	require.NoError(t, desk.fileOrdersIn(t, log))
	require.EqualValues(t, 10, desk.tickets.Load())
}

// The process that created the log was killed before it could open it.
func TestOpenAfterInterruptedCreation(t *testing.T) {
	t.Parallel()
	var desk helpDesk
	path := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, createFile(t.Context(), path))
	require.NoError(t, desk.fileOrders(t, path, nil))
	require.EqualValues(t, 10, desk.tickets.Load())
}
