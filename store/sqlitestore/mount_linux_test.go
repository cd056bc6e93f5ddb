package sqlitestore

import (
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

// bindMount mounts from at to until the test ends, as docker run -v does. It skips the test
// if the process may not mount.
func bindMount(t *testing.T, from, to string) {
	t.Helper()
	testenv.Feature(t, testenv.Root, func() error { return unix.Mount(from, to, "", unix.MS_BIND, "") })
	t.Cleanup(func() { require.NoError(t, unix.Unmount(to, unix.MNT_DETACH)) })
}

func TestOpenMountedFile(t *testing.T) {
	t.Parallel()
	onHost := filepath.Join(t.TempDir(), "log.db")
	st, err := Open(t.Context(), onHost, nil)
	require.NoError(t, err)
	require.NoError(t, st.Close())

	// Both files are on one file system, so their device numbers don't reveal the mount.
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	inContainer := filepath.Join(dir, "my log.db")
	require.NoError(t, os.WriteFile(inContainer, nil, 0o600))
	bindMount(t, onHost, inContainer)

	_, err = Open(t.Context(), inContainer, nil)
	require.ErrorIs(t, err, store.ErrNotDurableEnough)
	require.ErrorContains(t, err, "mount its directory instead")

	db, err := sql.Open("sqlite", "file:"+inContainer+"?_pragma=busy_timeout(5000)&_pragma=synchronous(FULL)")
	require.NoError(t, err)
	defer db.Close()
	_, err = New(t.Context(), db, nil)
	require.ErrorContains(t, err, "mount its directory instead")

	st, err = Open(t.Context(), inContainer, &Options{ReadOnly: true})
	require.NoError(t, err)
	require.NoError(t, st.Close())

	require.True(t, isInMountInfo(inContainer), "the fallback for older kernels")
	require.False(t, isInMountInfo(onHost))
}

func TestOpenMountedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bindMount(t, t.TempDir(), dir)

	st, err := Open(t.Context(), filepath.Join(dir, "log.db"), nil)
	require.NoError(t, err)
	require.NoError(t, st.Close())
}

// In a container with a read-only root file system, SQLite has no place for temporary files.
func TestCountReadOnlyRoot(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	const volumeVariable, jobs = "SQLITESTORE_TEST_VOLUME", 30_000
	volume := os.Getenv(volumeVariable)
	if volume == "" { // run this test again, in a process with its own mounts
		volume = t.TempDir()
		bindMount(t, volume, volume)
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestCountReadOnlyRoot$")
		cmd.Env = append(os.Environ(), volumeVariable+"="+volume)
		cmd.SysProcAttr = &unix.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}

	readOnly := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	writable := &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}
	require.NoError(t, unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, readOnly))
	defer unix.MountSetattr(unix.AT_FDCWD, "/", 0, writable) // go test -cover writes files at exit
	require.NoError(t, unix.MountSetattr(unix.AT_FDCWD, volume, 0, writable))

	st, err := Open(t.Context(), filepath.Join(volume, "log.db"), nil)
	require.NoError(t, err)
	defer st.Close()
	_, err = st.writer.db.Exec(`WITH RECURSIVE s (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM s WHERE n < ?)
		INSERT INTO intentlog_open_jobs SELECT 'order-' || n, 1, 'active', '', 'payments-of-the-european-shop', '', n, n FROM s`, jobs)
	require.NoError(t, err)

	groups, err := st.Count(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.EqualValues(t, jobs, groups[0].Jobs)
}
