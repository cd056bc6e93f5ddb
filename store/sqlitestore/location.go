package sqlitestore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/intentlog/intentlog/store"
)

// fstab is the file that lists the disks that should be mounted. Tests replace it.
var fstab = "/etc/fstab"

// mounts is the process's table of mounts. It is empty if the operating system doesn't provide one.
//
// Comparing device numbers would not find a mount. They are equal for a bind mount within one file
// system, and can differ for an ordinary file on overlayfs.
type mounts []*mountinfo.Info

// readMounts returns the table. Tests replace it.
var readMounts = func() mounts {
	all, _ := mountinfo.GetMounts(nil) // The checks are a safeguard, and a chroot may have no /proc.
	return all
}

// holding returns the mount that holds path, which must be absolute and free of symbolic links. It
// returns an empty one if that isn't known.
func (all mounts) holding(path string) (found mountinfo.Info) {
	for _, m := range all { // A later mount hides an earlier one at the same point.
		if isBelow(path, m.Mountpoint) && len(m.Mountpoint) >= len(found.Mountpoint) {
			found = *m
		}
	}
	return found
}

// isBelow reports whether path is dir, or inside it.
func isBelow(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// checkLocation returns an error if the log's files are in a place where they can be lost, and then
// be replaced by an empty log. exists says whether there is a log already.
func (s *Store) checkLocation(all mounts, exists bool) error {
	if s.opts.ReadOnly {
		return nil
	}

	// With docker run -v ./log.db:/data/log.db, the latest commits are in the write-ahead log next
	// to that file. They would disappear with the container, along with the file that could reveal
	// the loss.
	for _, suffix := range logSuffixes {
		if name := s.path + suffix; all.holding(name).Mountpoint == name {
			return fmt.Errorf("%w: %s is a mount point, so the log's other files would be lost with the container: mount its directory instead",
				store.ErrNotDurableEnough, name)
		}
	}

	dir := filepath.Dir(s.path)
	if !s.mayCreate() || s.opts.UnsafeLocation || isTemporary(dir) {
		return nil
	}

	var problem, remedy string
	mount := all.holding(dir)
	switch disk := unmountedDisk(dir, mount.Mountpoint); {
	case disk != "":
		problem = fmt.Sprintf("%s lists a disk for %s, but it isn't mounted", fstab, disk)
		remedy = "mount that disk"
	case slices.Contains([]string{"overlay", "fuse.fuse-overlayfs", "aufs"}, mount.FSType):
		problem = fmt.Sprintf("%s is on a container's own file system (%s), which is lost with the container", dir, mount.FSType)
		remedy = "mount a persistent volume there"
	case strings.Contains(mount.Root, "/kubernetes.io~empty-dir/"): // the kubelet's directory on the node
		problem = dir + " is on an emptyDir, which is lost with the pod"
		remedy = "mount a persistent volume there instead"
	case mount.FSType == "tmpfs", mount.FSType == "ramfs":
		problem = fmt.Sprintf("%s is in memory (%s), which is lost with the container or at the next boot", dir, mount.FSType)
		remedy = "mount a persistent volume there or choose a directory on a disk"
	default:
		return nil
	}

	if exists {
		remedy = fmt.Sprintf("a mount would hide the log that is already there, so first stop the program and move %s* elsewhere, then %s, "+
			"and move the files onto it, unless it has a log of its own", s.path, remedy)
	}
	return fmt.Errorf("%w: %s: %s; if this place does last, set Options.UnsafeLocation", store.ErrNotDurableEnough, problem, remedy)
}

// isTemporary reports whether dir is where tests keep their files. Nobody expects a log to last
// there, and tests often run in containers.
func isTemporary(dir string) bool {
	return isBelow(dir, resolve(os.TempDir())) || isBelow(dir, resolve(os.Getenv("GOTMPDIR")))
}

// unmountedDisk returns a mount point that fstab lists for dir, and that should therefore hold it
// instead of the one that does. It returns "" if there is none.
func unmountedDisk(dir, mounted string) string {
	if mounted == "" {
		return ""
	}

	table, _ := os.ReadFile(fstab) // Many systems have none.
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`)
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if point := resolve(unescape.Replace(fields[1])); isBelow(dir, point) && len(point) > len(mounted) {
			return point
		}
	}
	return ""
}

// resolve returns path without symbolic links, or unchanged if it doesn't exist.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}
