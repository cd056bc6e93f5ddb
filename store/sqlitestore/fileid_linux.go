package sqlitestore

import "golang.org/x/sys/unix"

// identify returns the identity of a file, without following a symbolic link.
//
// It doesn't ask for the file's times. Once those have been read, Linux 6.13 and later make the next
// write change them, so the fsync of each commit would have to write the inode too.
func identify(path string) (fileID, error) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO, &st)
	if err != nil || st.Mask&unix.STATX_INO == 0 { // Old kernels and some sandboxes have no statx.
		return identifyByLstat(path)
	}
	return fileID{device: unix.Mkdev(st.Dev_major, st.Dev_minor), inode: st.Ino, exists: true}, nil
}
