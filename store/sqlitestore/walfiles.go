package sqlitestore

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"reflect"

	"github.com/intentlog/intentlog/store"
)

// walSuffixes are the suffixes of SQLite's write-ahead log and of its index in shared memory.
var walSuffixes = [...]string{"-wal", "-shm"}

// fileID identifies a file, whatever its name. It is zero if there is no such file.
type fileID struct {
	device, inode uint64
	exists        bool
}

// walFiles identifies the files named by walSuffixes.
type walFiles [len(walSuffixes)]fileID

// walWatch detects that the -wal or -shm file was deleted or replaced while SQLite has it open,
// for example by a script that cleans up "temporary" files. SQLite doesn't notice. It keeps using
// the old file while the next process creates a new one, and the two then lose or overwrite each
// other's commits.
//
// Remembering the files that existed at startup isn't enough. SQLite itself deletes them when the
// last connection closes, as happens when the caller's pool is idle, and creates new ones later.
// But it never does so during the life of a connection, so walWatch remembers the files that each
// connection was using.
type walWatch struct {
	path   string           // of the database
	byConn map[any]walFiles // by the driver's connection
	latest walFiles         // at the last successful check
}

// check returns an error unless the files that conn is using are still in place. conn must have
// read from the database.
func (w *walWatch) check(conn *sql.Conn) error {
	id := connID(conn)
	before, known := w.byConn[id]

	var now walFiles
	for i, suffix := range walSuffixes {
		file, err := identify(w.path + suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		now[i] = file

		// With locking_mode=EXCLUSIVE, there never is a -shm file.
		deleted := !file.exists && w.latest[i].exists
		replaced := known && before[i].exists && before[i] != file
		if deleted || replaced {
			return fmt.Errorf("%w: %s was deleted or replaced while in use: stop every process that has the log open before you start one again",
				store.ErrLogRegressed, w.path+suffix)
		}
	}
	w.latest = now

	if known || id == nil {
		return nil
	}

	// The pool doesn't say when it closes a connection, so the map is emptied from time to time.
	const maxConns = 64
	if w.byConn == nil || len(w.byConn) == maxConns {
		w.byConn = map[any]walFiles{}
	}
	w.byConn[id] = now
	return nil
}

// connID returns a map key that identifies the driver's connection, or nil if there is none.
func connID(conn *sql.Conn) (id any) {
	_ = conn.Raw(func(driverConn any) error { // fails only if conn is closed
		if reflect.ValueOf(driverConn).Comparable() {
			id = driverConn
		}
		return nil
	})
	return id
}
