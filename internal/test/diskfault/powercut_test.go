//go:build linux && amd64

package diskfault

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// disk is an ext4 image that is mounted at a fixture's log directory.
type disk struct{ image, copied, after string }

func newDisk(t *testing.T, s *fixture) *disk {
	t.Helper()
	base := filepath.Dir(s.dir)
	d := &disk{filepath.Join(base, "image"), filepath.Join(base, "copied"), filepath.Join(base, "after")}
	require.NoError(t, os.Mkdir(d.after, 0o700))
	require.NoError(t, os.WriteFile(d.image, nil, 0o600))
	require.NoError(t, os.Truncate(d.image, 8<<20))
	require.NoError(t, sh("mkfs.ext4", "-q", "-F", d.image))
	require.NoError(t, mountImage(d.image, s.dir))
	t.Cleanup(func() { unmount(t, s.dir) })
	return d
}

// cut simulates a power cut. It copies the mounted image while the writer is stopped,
// so the copy lacks the kernel's cache. It then mounts the copy, which replays the
// journal, and verifies the log.
func (d *disk) cut(r report) error {
	if err := sh("cp", "--sparse=always", d.image, d.copied); err != nil {
		return err
	}
	if err := mountImage(d.copied, d.after); err != nil {
		return err
	}
	err := r.verify(filepath.Join(d.after, "log.db"))
	if again := unix.Unmount(d.after, 0); again != nil {
		err = errors.Join(err, again, unix.Unmount(d.after, unix.MNT_DETACH))
	}
	return err
}

// The power is cut before each operation of a writer, or before every third in short
// runs. No acknowledged append is lost.
func TestPowerCut(t *testing.T) {
	testenv.Feature(t, testenv.Ptrace, traceable)
	testenv.Feature(t, testenv.Root, mountable)
	s := newFixture(t)
	d := newDisk(t, s)
	cuts := 0
	acked := 0
	step := 1
	if !testenv.Unhurried(t) {
		step = 3
	}
	s.runWriter(t, 0, 4, func(op Op) Fault {
		r, err := readReport(s.report)
		if err == nil && op.N%step == 0 {
			err = d.cut(r)
		}
		if err != nil {
			t.Errorf("power cut before operation %d (%s of %s): %v", op.N, op.Call, filepath.Base(op.Path), err)
			return Fault{Kill: true}
		}
		acked = len(r.stored)
		if op.N%step == 0 {
			cuts++
		}
		return Fault{}
	})
	require.Equal(t, 4, acked)
	t.Log("power cuts:", cuts)
}

// The simulated power cut detects missing syncs, so TestPowerCut can fail.
func TestPowerCutWithoutSync(t *testing.T) {
	testenv.Long(t)
	testenv.Feature(t, testenv.Ptrace, traceable)
	testenv.Feature(t, testenv.Root, mountable)
	s := newFixture(t)
	d := newDisk(t, s)
	s.runWriter(t, 0, 1, nil)
	var seen error
	s.runWriter(t, 1, 3, func(op Op) Fault {
		r, err := readReport(s.report)
		if err == nil && seen == nil {
			seen = d.cut(r)
		}
		return Fault{Lie: op.Call == "fsync"}
	})
	require.Error(t, seen)
	t.Log(seen)
}

// File systems of several sizes fill up and get space again. No acknowledged append is
// lost.
func TestDiskFull(t *testing.T) {
	testenv.Feature(t, testenv.Root, mountable)
	full := 0
	for size := 16 << 10; size <= 640<<10; size += 32 << 10 {
		t.Run(fmt.Sprintf("size=%dKiB", size>>10), func(t *testing.T) {
			s := newFixture(t)
			mountTmpfs(t, s.dir, size)
			s.runWriter(t, 0, 25, nil)
			r, err := readReport(s.report)
			require.NoError(t, err)
			require.Less(t, len(r.stored), 25, "the disk was full")
			if text, _ := os.ReadFile(s.report); len(r.stored) > 0 {
				require.Contains(t, string(text), "disk is full", "the error names the cause")
			}
			s.runWriter(t, 100, 2, nil) // still full: Open or Append may fail
			require.NoError(t, unix.Mount("", s.dir, "", unix.MS_REMOUNT, "size=8m"))
			r, err = readReport(s.report)
			require.NoError(t, err)
			require.NoError(t, r.verify(s.path))
			full++
		})
	}
	t.Log("full disks:", full)
}
