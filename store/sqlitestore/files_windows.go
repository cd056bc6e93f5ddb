package sqlitestore

import "os"

const openNoFollow = 0

// ownerOf reports the current user and one link. On Windows, access control is left to
// the file's ACL.
func ownerOf(os.FileInfo) (uid, links int) { return os.Geteuid(), 1 }

// syncDir does nothing on Windows.
func syncDir(string) error { return nil }
