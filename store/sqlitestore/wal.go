package sqlitestore

import (
	"bytes"
	"crypto/rand"
	"os"

	sqlite3 "modernc.org/sqlite/lib"
)

const (
	checkpointPages = 2000          // size of the write-ahead log that triggers a checkpoint
	frameSize       = 24 + pageSize // of one page in the write-ahead log
	reservePages    = 128           // the most that reserve adds at a time
	sparePages      = 8             // enough for the commit of a usual append
)

// begin starts a write transaction. It leaves a query unfinished, so that the connection keeps
// its read lock after the commit. That saves four of the six calls of fcntl in each transaction.
func (c *conn) begin() error {
	c.run("BEGIN IMMEDIATE")
	if c.reading != nil && hasCode(c.err, sqlite3.SQLITE_BUSY) {
		// Another program has written, or is writing. SQLite waits only if it holds no lock.
		c.err = nil
		c.endRead()
		c.run("BEGIN IMMEDIATE")
	}
	if c.reading == nil {
		c.reading = c.query("SELECT 1 FROM sqlite_schema")
		c.reading.next()
	}
	return c.takeErr(nil)
}

// endRead releases the read lock that [conn.begin] has kept.
func (c *conn) endRead() {
	c.reading.reset()
	c.reading = nil
}

// reserve extends a write-ahead log if few pages follow those in use, and returns
// how many pages fit. A commit that extends the file takes about twice as long to sync as one
// that overwrites it, and the file is new after each start.
//
// SQLite ignores what follows the last valid frame, and appending overwrites nothing. Errors
// only cost time: the next commit extends the file itself, or reports why it can't.
func reserve(path string, used int) (pages int) {
	step := min(used, reservePages)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|openNoFollow, 0) // SQLite holds no locks on this file
	if err != nil {
		return used + step
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return used + step
	}
	if pages = int(info.Size() / frameSize); pages >= used+sparePages {
		return pages
	}
	// Not zeros: they could complete a page that a full disk has cut off, and the failed commit
	// would be valid after a crash.
	_, _ = f.Write(bytes.Repeat([]byte(rand.Text()[:8]), step*frameSize/8))
	return max(pages, used) + step
}

// checkpoint copies the write-ahead log to the main file, as far as readers allow.
func (c *conn) checkpoint() error {
	c.endRead()
	c.run("PRAGMA wal_checkpoint(PASSIVE)")
	return c.takeErr(nil)
}
