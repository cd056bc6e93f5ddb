package sqlitestore

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/intentlog/intentlog/store"
)

// The writer holds an exclusive lock on the lock file. It can't lock the log itself:
// closing any descriptor of that file would drop SQLite's POSIX locks in this process.
//
// The lock file also records the highest acknowledged seq. The record is written after
// the log's sync and before the acknowledgement, and is not synced. So it is never too
// high. It is exact after a crash, and may be too low after a power cut.
//
//	0  36  log ID
//	36  8  highest acknowledged seq
//	44  8  checksum of both: see [sum]
//
// The integers are little-endian. The record fits in one sector, so it is never torn.
const (
	idLength = 36
	ackSize  = idLength + 16
)

// lock is an open lock file.
type lock struct {
	f    *os.File
	info os.FileInfo
}

// openLock opens the lock file. If write is true, it also acquires the lock.
func openLock(path string, write bool) (_ *lock, err error) {
	flag := os.O_RDONLY
	if write {
		flag = os.O_RDWR | os.O_CREATE
	}
	l := &lock{}
	if l.f, err = os.OpenFile(path, flag|openNoFollow, 0o600); err != nil {
		return nil, err
	}
	if l.info, err = l.f.Stat(); err == nil {
		err = checkFile(path, l.info, !write)
	}
	if err == nil && write {
		err = lockFile(l.f)
	}
	if err == nil && write {
		err = l.checkHeld()
	}
	if err != nil {
		l.f.Close()
		return nil, err
	}
	return l, nil
}

// checkHeld returns an error if the lock file was deleted or replaced. The lock then no
// longer excludes other writers.
func (l *lock) checkHeld() error {
	if now, err := os.Lstat(l.f.Name()); err != nil || !os.SameFile(l.info, now) {
		return fmt.Errorf("%w: %s was replaced", store.ErrLocked, l.f.Name())
	}
	return nil
}

// acked returns the recorded log ID and seq. It returns zero values if the record is
// missing or damaged, which is no reason to refuse the log.
func (l *lock) acked() (logID string, seq int64) {
	b := make([]byte, ackSize)
	if l == nil {
		return "", 0
	}
	if _, err := l.f.ReadAt(b, 0); err != nil {
		return "", 0
	}
	logID, seq = string(b[:idLength]), int64(binary.LittleEndian.Uint64(b[idLength:]))
	if sum(logID, seq) != int64(binary.LittleEndian.Uint64(b[idLength+8:])) {
		return "", 0
	}
	return logID, seq
}

// ack records the highest acknowledged seq.
func (l *lock) ack(s *state) error {
	b := append(make([]byte, 0, ackSize), s.logID...)
	b = binary.LittleEndian.AppendUint64(b, uint64(s.seq))
	_, err := l.f.WriteAt(binary.LittleEndian.AppendUint64(b, uint64(sum(s.logID, s.seq))), 0)
	return err
}

// check compares the log that was found with what was acknowledged before.
func (l *lock) check(found *state, logID string, seq int64) error {
	switch {
	case logID != "" && logID != found.logID:
		return fmt.Errorf("%w: %s belongs to log %q, the log is %q", store.ErrForeign, l.f.Name(), logID, found.logID)
	case seq > found.seq:
		return fmt.Errorf("%w: the log ends at %d, but %s records %d as acknowledged", store.ErrLogRegressed, found.seq, l.f.Name(), seq)
	}
	return nil
}

// close releases the lock.
func (l *lock) close() error {
	if l == nil {
		return nil
	}
	return l.f.Close()
}
