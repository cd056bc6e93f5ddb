package sqlitestore

import "os"

const openNoFollow = 0

// ownerOf reports the current user and one link. On Windows, access control is left to
// the file's ACL.
func ownerOf(os.FileInfo) (uid, links int) { return os.Geteuid(), 1 }

// identifyByLstat reports no file, so that none is watched. Windows doesn't let anyone delete or
// replace a file that SQLite has open.
func identifyByLstat(string) (fileID, error) { return fileID{}, nil }

// syncDir does nothing on Windows.
func syncDir(string) error { return nil }
