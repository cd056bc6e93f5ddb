//go:build unix

package sqlitestore

import (
	"os"
	"syscall"
)

// openNoFollow refuses symbolic links, and does not block on a named pipe.
const openNoFollow = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// ownerOf returns the owner of a file and its number of hard links.
func ownerOf(info os.FileInfo) (uid, links int) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return os.Geteuid(), 1
	}
	return int(st.Uid), int(st.Nlink)
}

// identifyByLstat is [identify] for any Unix.
func identifyByLstat(path string) (fileID, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return fileID{}, err
	}
	st, _ := info.Sys().(*syscall.Stat_t)
	return fileID{device: uint64(st.Dev), inode: st.Ino, exists: true}, nil //nolint:unconvert // The type of Dev depends on the system.
}

// syncDir makes the entries of a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
