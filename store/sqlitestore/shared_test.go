package sqlitestore

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// startGuest does what Open does first in a virtual machine that has mounted the log's directory.
func startGuest(t *testing.T, path, fsType string) *Store {
	guest := newStore(nil)
	guest.path = path
	require.NoError(t, guest.startSharing(t.Context(), mounts{{Mountpoint: filepath.Dir(path), FSType: fsType}}))
	return guest
}

func TestSharedWithVirtualMachine(t *testing.T) {
	t.Parallel()
	for _, fsType := range []string{"virtiofs", "9p", "fuse", "fuse.grpcfuse"} {
		var desk helpDesk
		path := filepath.Join(resolve(t.TempDir()), "log.db")
		early, err := Open(t.Context(), path, nil)
		require.NoError(t, err)

		first := startGuest(t, path, fsType)
		second := startGuest(t, path, fsType)
		require.NoError(t, first.Close())

		err = desk.fileOrders(t, path, &Options{MustExist: true})
		require.ErrorIs(t, err, store.ErrNotDurableEnough)
		require.ErrorContains(t, err, path+"-guest shows that the log is open in a virtual machine")
		require.ErrorIs(t, desk.fileOrdersIn(t, early), store.ErrNotDurableEnough, "a host that was there first")
		require.Zero(t, desk.tickets.Load())

		require.NoError(t, desk.fileOrders(t, path, &Options{UnsafeLocation: true}))
		require.NoError(t, second.Close())
		require.NoFileExists(t, path+guestSuffix)
		require.ErrorIs(t, desk.fileOrdersIn(t, early), store.ErrReadOnly)
		require.NoError(t, early.Close())
		require.NoError(t, desk.fileOrders(t, path, nil))
		require.EqualValues(t, 10, desk.tickets.Load())
	}
}
