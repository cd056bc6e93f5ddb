package sqlitestore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"modernc.org/libc"
	"modernc.org/libc/sys/types"
	_ "modernc.org/sqlite" // sets the library up for this process
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

// This file wraps the part of SQLite's C interface that the store needs. database/sql
// is three times slower, because it copies, boxes and converts each column.

// conn is a SQLite connection. It is not safe for concurrent use. Errors are sticky, as
// in a bufio.Writer: later calls do nothing and return zero values, until takeErr.
type conn struct {
	tls      *libc.TLS
	db       uintptr
	prepared map[string]*rows // by their SQL
	reading  *rows            // see [conn.begin]
	err      error
}

// sqliteError is an error of SQLite.
type sqliteError struct {
	code int32 // extended result code
	msg  string
}

func (e *sqliteError) Error() string { return fmt.Sprintf("sqlite: %s (%d)", e.msg, e.code) }

// Is maps SQLite's result codes to the errors of package store.
func (e *sqliteError) Is(target error) bool {
	switch e.code & 0xff {
	case sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_ERROR:
		// The statements are constant, so a generic error means that the file is
		// damaged.
		return target == store.ErrCorrupt
	case sqlite3.SQLITE_NOTADB:
		return target == store.ErrForeign
	}
	return false
}

// hasCode reports whether err is a SQLite error with one of the codes, or with any code
// if none is given.
func hasCode(err error, codes ...int32) bool {
	e, ok := errors.AsType[*sqliteError](err)
	return ok && (len(codes) == 0 || slices.Contains(codes, e.code&0xff))
}

// fatal reports whether SQLite may have rolled back the transaction because of err.
func fatal(err error) bool { return hasCode(err) && !errors.Is(err, store.ErrCorrupt) }

// busyTimeoutMS bounds the wait for a lock that another program's SQLite holds.
const busyTimeoutMS = 5000

// openConn opens an existing file. name is an absolute path, or a file: URI if flags
// has SQLITE_OPEN_URI.
func openConn(name string, flags int32) (*conn, error) {
	c := &conn{tls: libc.NewTLS(), prepared: map[string]*rows{}}
	c.db = c.pointer(name, func(zName, out uintptr) int32 {
		flags |= sqlite3.SQLITE_OPEN_NOMUTEX | sqlite3.SQLITE_OPEN_NOFOLLOW | sqlite3.SQLITE_OPEN_EXRESCODE
		return sqlite3.Xsqlite3_open_v2(c.tls, zName, out, flags, 0)
	})
	if c.err != nil {
		c.close()
		return nil, c.err
	}
	sqlite3.Xsqlite3_busy_timeout(c.tls, c.db, busyTimeoutMS)
	return c, nil
}

// pointer calls a SQLite function that takes a string and returns a pointer.
func (c *conn) pointer(text string, call func(z, out uintptr) int32) uintptr {
	z, err := libc.CString(text)
	if err != nil {
		c.fail(err)
		return 0
	}
	defer libc.Xfree(c.tls, z)
	out := libc.Xcalloc(c.tls, 1, 8) // zeroed, for 32-bit pointers
	defer libc.Xfree(c.tls, out)
	rc := call(z, out)
	p := uintptr(binary.NativeEndian.Uint64(libc.GoBytes(out, 8)))
	if c.db == 0 {
		c.db = p // check needs it for the message
	}
	c.check(rc)
	return p
}

// close closes the connection and rolls back an open transaction.
func (c *conn) close() error {
	for _, r := range c.prepared {
		sqlite3.Xsqlite3_finalize(c.tls, r.p)
		libc.Xfree(c.tls, r.texts)
	}
	rc := sqlite3.Xsqlite3_close_v2(c.tls, c.db)
	c.tls.Close()
	if rc != sqlite3.SQLITE_OK {
		return &sqliteError{code: rc, msg: "close"}
	}
	return nil
}

// keepWAL makes close leave the write-ahead log as it is.
func (c *conn) keepWAL() {
	args := libc.Xcalloc(c.tls, 2, 8)
	defer libc.Xfree(c.tls, args)
	sqlite3.Xsqlite3_db_config(c.tls, c.db, sqlite3.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE,
		libc.VaList(args, int32(1), uintptr(0)))
}

// written returns how many pages the connection wrote since the last call.
func (c *conn) written() int {
	out := libc.Xcalloc(c.tls, 2, 4)
	defer libc.Xfree(c.tls, out)
	sqlite3.Xsqlite3_db_status(c.tls, c.db, sqlite3.SQLITE_DBSTATUS_CACHE_WRITE, out, out+4, 1)
	return int(binary.NativeEndian.Uint32(libc.GoBytes(out, 4)))
}

// changes returns how many rows the connection has changed since it was opened.
func (c *conn) changes() int32 { return sqlite3.Xsqlite3_total_changes(c.tls, c.db) }

// fail records err unless there is an earlier error.
func (c *conn) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// check records a result code other than SQLITE_OK as an error.
func (c *conn) check(rc int32) {
	if rc != sqlite3.SQLITE_OK && c.err == nil {
		c.err = &sqliteError{code: rc, msg: libc.GoString(sqlite3.Xsqlite3_errmsg(c.tls, c.db))}
	}
}

// takeErr returns and clears the connection's error. If there is none, it returns err.
func (c *conn) takeErr(err error) error {
	if c.err != nil {
		err, c.err = c.err, nil
	}
	return err
}

// withContext runs fn, and interrupts its statements when ctx ends.
func (c *conn) withContext(ctx context.Context, fn func() error) error {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		tls := libc.NewTLS()
		defer tls.Close()
		sqlite3.Xsqlite3_interrupt(tls, c.db)
	})
	err := fn()
	if !stop() {
		<-interrupted // the caller may close c afterward
	}
	if hasCode(err, sqlite3.SQLITE_INTERRUPT) {
		return ctx.Err()
	}
	return err
}

// rows is a prepared statement and its current row:
//
//	for r := c.query("SELECT ...", job); r.next(); {
//		...
//	}
//	return c.takeErr(nil)
//
// A loop that ends early must call reset.
type rows struct {
	c     *conn
	p     uintptr
	texts uintptr // memory for its text parameters
	size  int
}

// query prepares a statement, once for each connection, and binds its parameters:
// int64, string or nil. The same statement cannot run twice at the same time.
func (c *conn) query(sql string, args ...any) *rows {
	r := c.prepared[sql]
	if r == nil && c.err == nil {
		r = &rows{c: c}
		r.p = c.pointer(sql, func(z, out uintptr) int32 {
			return sqlite3.Xsqlite3_prepare_v3(c.tls, c.db, z, -1, sqlite3.SQLITE_PREPARE_PERSISTENT, out, 0)
		})
		if c.err == nil {
			c.prepared[sql] = r
		}
	}
	if c.err == nil {
		r.bind(args)
	}
	return r
}

// run runs a statement to its end.
func (c *conn) run(sql string, args ...any) {
	for r := c.query(sql, args...); r.next(); {
	}
}

// int returns the first column of the first row, or 0.
func (c *conn) int(sql string, args ...any) (n int64) {
	if r := c.query(sql, args...); r.next() {
		n = r.int(0)
		r.reset()
	}
	return n
}

func (r *rows) bind(args []any) {
	c, size := r.c, 1
	for _, a := range args {
		if s, ok := a.(string); ok {
			size += len(s)
		}
	}
	if size > r.size {
		libc.Xfree(c.tls, r.texts)
		r.size = 2 * size
		if r.texts = libc.Xmalloc(c.tls, types.Size_t(r.size)); r.texts == 0 {
			r.size = 0
			c.check(sqlite3.SQLITE_NOMEM)
			return
		}
	}
	at := r.texts
	for i, a := range args {
		n := int32(i + 1)
		switch a := a.(type) {
		case nil:
			c.check(sqlite3.Xsqlite3_bind_null(c.tls, r.p, n))
		case int64:
			c.check(sqlite3.Xsqlite3_bind_int64(c.tls, r.p, n, a))
		case string: // SQLite reads it in place until the next bind
			copy(libc.GoBytes(at, len(a)), a)
			c.check(sqlite3.Xsqlite3_bind_text(c.tls, r.p, n, at, int32(len(a)), sqlite3.SQLITE_STATIC))
			at += uintptr(len(a))
		}
	}
}

// next moves to the next row. At the end, or after an error, it returns false, and
// the statement is reset.
func (r *rows) next() bool {
	if r == nil || r.c.err != nil {
		r.reset()
		return false
	}
	rc := sqlite3.Xsqlite3_step(r.c.tls, r.p)
	if rc == sqlite3.SQLITE_ROW {
		return true
	}
	if rc != sqlite3.SQLITE_DONE {
		r.c.check(rc)
	}
	r.reset()
	return false
}

func (r *rows) reset() {
	if r != nil {
		sqlite3.Xsqlite3_reset(r.c.tls, r.p)
	}
}

// int returns column i, from 0.
func (r *rows) int(i int) int64 { return sqlite3.Xsqlite3_column_int64(r.c.tls, r.p, int32(i)) }

// is reports whether column i has a type such as SQLITE_NULL.
func (r *rows) is(i int, typ int32) bool {
	return sqlite3.Xsqlite3_column_type(r.c.tls, r.p, int32(i)) == typ
}

// text returns column i. It reads a blob, so that SQLite makes no NUL-terminated copy.
func (r *rows) text(i int) string {
	p := sqlite3.Xsqlite3_column_blob(r.c.tls, r.p, int32(i))
	if p == 0 {
		return ""
	}
	return string(libc.GoBytes(p, int(sqlite3.Xsqlite3_column_bytes(r.c.tls, r.p, int32(i)))))
}
