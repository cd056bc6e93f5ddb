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
}

func TestOpenMountedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bindMount(t, t.TempDir(), dir)

	st, err := Open(t.Context(), filepath.Join(dir, "log.db"), nil)
	require.NoError(t, err)
	require.NoError(t, st.Close())
}

// lastingDir returns a directory that doesn't count as temporary.
func lastingDir(t *testing.T) string {
	dir := resolve(t.TempDir())
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("GOTMPDIR", "")
	return dir
}

// mountTmpfs mounts a new tmpfs at dir until the test ends.
func mountTmpfs(t *testing.T, dir string) {
	t.Helper()
	testenv.Feature(t, testenv.Root, func() error { return unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=700") })
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

// mountDisk returns the root of a new file system that passes for a disk, wherever parts of it are
// mounted. The test's own directory won't do, because it may be on an overlay or a tmpfs.
func mountDisk(t *testing.T) string {
	dir := lastingDir(t)
	mountTmpfs(t, dir)

	read := readMounts
	t.Cleanup(func() { readMounts = read })
	disk := read().holding(dir)
	readMounts = func() mounts {
		all := read()
		for _, m := range all {
			if m.Major == disk.Major && m.Minor == disk.Minor {
				m.FSType = "ext4"
			}
		}
		return all
	}
	return dir
}

// startContainer returns the root of a new container's file system.
func startContainer(t *testing.T, image string) string {
	// An overlay can't keep its changes on another overlay, as when the test itself runs in a container.
	layers := t.TempDir()
	mountTmpfs(t, layers)
	for _, dir := range []string{"/upper", "/work"} {
		require.NoError(t, os.Mkdir(layers+dir, 0o700))
	}

	root := resolve(t.TempDir())
	options := "lowerdir=" + image + ",upperdir=" + layers + "/upper,workdir=" + layers + "/work"
	testenv.Feature(t, testenv.Root, func() error { return unix.Mount("overlay", root, "overlay", 0, options) })
	t.Cleanup(func() { require.NoError(t, unix.Unmount(root, unix.MNT_DETACH)) })
	return root
}

func TestOpenInContainer(t *testing.T) {
	var desk helpDesk
	image := lastingDir(t)
	require.NoError(t, os.Mkdir(image+"/data", 0o700))
	path := startContainer(t, image) + "/data/log.db"

	err := desk.fileOrders(t, path, nil)
	require.ErrorIs(t, err, store.ErrNotDurableEnough)
	require.ErrorContains(t, err, "container's own file system (overlay), which is lost with the container: mount a persistent volume there")
	require.NoFileExists(t, path)
	require.Zero(t, desk.tickets.Load())

	// An earlier release has used that place. Follow the advice.
	require.NoError(t, desk.fileOrders(t, path, &Options{UnsafeLocation: true}))
	advice := "first stop the program and move " + path + "* elsewhere"
	require.ErrorContains(t, desk.fileOrders(t, path, nil), advice)
	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(5000)&_pragma=synchronous(FULL)")
	require.NoError(t, err)
	_, err = New(t.Context(), db, nil)
	require.ErrorContains(t, err, advice)
	require.NoError(t, db.Close())
	require.NoError(t, desk.fileOrders(t, path, &Options{MustExist: true}), "as intentctl opens it")

	volume := mountDisk(t)
	require.NoError(t, os.CopyFS(volume, os.DirFS(filepath.Dir(path))))
	next := startContainer(t, image)
	bindMount(t, volume, next+"/data")
	require.NoError(t, desk.fileOrders(t, next+"/data/log.db", nil))

	// Each new container would start with the image's old copy.
	t.Chdir(startContainer(t, volume))
	require.ErrorIs(t, desk.fileOrders(t, "log.db", nil), store.ErrNotDurableEnough)
	require.EqualValues(t, 10, desk.tickets.Load())
}

func TestOpenTemporaryInContainer(t *testing.T) {
	for _, variable := range []string{"TMPDIR", "GOTMPDIR"} {
		t.Run(variable, func(t *testing.T) {
			root := startContainer(t, lastingDir(t))
			t.Setenv(variable, root)
			require.NoError(t, new(helpDesk).fileOrders(t, root+"/log.db", nil))
		})
	}
}

func TestOpenOnVolumeThatIsLost(t *testing.T) {
	// mountVolume does what the kubelet does for a pod's volume.
	mountVolume := func(t *testing.T, name, dir string) {
		onNode := mountDisk(t) + "/var/lib/kubelet/pods/0b9bb3d4/volumes/" + name
		require.NoError(t, os.MkdirAll(onNode, 0o700))
		bindMount(t, onNode, dir)
	}

	for name, c := range map[string]struct {
		mount   func(t *testing.T, dir string)
		problem string
	}{
		"tmpfs":    {mountTmpfs, "is in memory (tmpfs)"},
		"emptyDir": {func(t *testing.T, dir string) { mountVolume(t, "kubernetes.io~empty-dir/data", dir) }, "is on an emptyDir"},
		"subPath":  {func(t *testing.T, dir string) { mountVolume(t, "kubernetes.io~empty-dir/data/log", dir) }, "is on an emptyDir"},
	} {
		t.Run(name, func(t *testing.T) {
			var desk helpDesk
			dir := lastingDir(t)
			path := dir + "/log.db"
			for range 2 { // Each new pod gets an empty volume.
				c.mount(t, dir)
				err := desk.fileOrders(t, path, nil)
				require.Zero(t, desk.tickets.Load())
				require.ErrorIs(t, err, store.ErrNotDurableEnough)
				require.ErrorContains(t, err, c.problem)
			}

			require.NoError(t, desk.fileOrders(t, path, &Options{UnsafeLocation: true}))
			require.NoError(t, desk.fileOrders(t, path, &Options{MustExist: true}))
			t.Run("temporary", func(t *testing.T) {
				t.Setenv("TMPDIR", dir)
				require.NoError(t, desk.fileOrders(t, path, nil))
			})

			require.ErrorContains(t, desk.fileOrders(t, path, nil), "move "+path+"* elsewhere, then mount a persistent volume there")
			elsewhere := t.TempDir()
			require.NoError(t, os.CopyFS(elsewhere, os.DirFS(dir)))
			mountVolume(t, "kubernetes.io~csi/empty-dir/mount", dir)
			require.NoError(t, os.CopyFS(dir, os.DirFS(elsewhere)))
			require.NoError(t, desk.fileOrders(t, path, nil))
			require.EqualValues(t, 10, desk.tickets.Load())
		})
	}
}

func TestOpenOnUnmountedDisk(t *testing.T) {
	var desk helpDesk
	root := mountDisk(t)
	for _, dir := range []string{"/my disk/shop", "/my disk2", "/device/shop"} {
		require.NoError(t, os.MkdirAll(root+dir, 0o700))
	}

	defer func(path string) { fstab = path }(fstab)
	fstab = root + "/fstab"
	table := "UUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw\n #UUID=3 " + root + "/my\\040disk2 ext4\n\nLABEL=data\t" + root + "/my\\040disk/ ext4 nofail 0 2\r\n"
	require.NoError(t, os.WriteFile(fstab, []byte(table), 0o600))

	path := root + "/my disk/shop/log.db"
	err := desk.fileOrders(t, path, nil)
	require.ErrorIs(t, err, store.ErrNotDurableEnough)
	require.ErrorContains(t, err, "lists a disk for "+root+"/my disk, but it isn't mounted: mount that disk")
	require.Zero(t, desk.tickets.Load())
	require.NoError(t, new(helpDesk).fileOrders(t, root+"/my disk2/log.db", nil))

	require.NoError(t, desk.fileOrders(t, root+"/device/shop/log.db", nil))
	bindMount(t, root+"/device", root+"/my disk")
	require.NoError(t, desk.fileOrders(t, path, nil))
	require.EqualValues(t, 10, desk.tickets.Load())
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
