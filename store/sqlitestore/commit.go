package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

// Group commit: writes are queued, and one goroutine commits all waiting writes in one
// transaction. The next group forms while that transaction syncs. A single write is not
// delayed, and no timer is needed.
//
// Callers don't commit in their own goroutines. They could not return when their
// context ends, and each would have to grow the large stack that SQLite needs.

const (
	groupBytes     = 8 << 20 // approximate limit for the events of one transaction
	groupWrites    = 1024
	reopenInterval = time.Second
)

// write is one caller's part of a transaction.
type write struct {
	ctx  context.Context
	size int // of its events, in bytes

	// do runs on the write connection, and runs again if its group fails. Its error
	// aborts the transaction only if it comes from SQLite or do has changed rows.
	do func(*conn) error

	done chan struct{} // closed when err is set
	err  error
}

// write queues do and waits until it is committed or ctx ends.
func (s *Store) write(ctx context.Context, size int, do func(*conn) error) error {
	w := &write{ctx: ctx, size: size, do: do, done: make(chan struct{})}
	if err := s.enqueue(w); err != nil {
		return err
	}
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		s.canceled.Add(1)
		return ctx.Err()
	}
}

func (s *Store) enqueue(w *write) error {
	if s.opts.ReadOnly {
		return store.ErrReadOnly
	}
	s.sending.RLock()
	defer s.sending.RUnlock()
	if err := s.usable(w.ctx); err != nil {
		return err
	}
	select {
	case s.queue <- w:
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// drain waits for writes whose callers have returned early, and reopens a poisoned
// store. A read after that sees the final outcome of those writes.
func (s *Store) drain(ctx context.Context) error {
	canceled := s.canceled.Load()
	if canceled == s.drained.Load() && s.poisoned.Load() == nil {
		return nil
	}
	err := s.write(ctx, 0, func(*conn) error { return nil })
	if err == nil {
		s.drained.Store(canceled)
	}
	return err
}

func (s *Store) commitLoop() {
	group := make([]*write, 0, groupWrites)
	for w := range s.queue {
		group = append(group[:0], w)
		for size := w.size; len(s.queue) > 0 && len(group) < groupWrites && size < groupBytes; size += w.size {
			w = <-s.queue
			group = append(group, w)
		}
		s.commit(group)
		clear(group)
	}
}

// commit runs a group as one transaction. If that fails, it runs each write alone, so
// that one bad write doesn't fail the others.
func (s *Store) commit(group []*write) {
	err := s.reopen()
	if err == nil {
		if s.pages > sparePages && s.pages+sparePages > s.reserved {
			s.reserved = reserve(s.files.wal, s.pages)
		}
		err = s.transact(group)
		if err != nil && len(group) > 1 && !hasCode(err, sqlite3.SQLITE_BUSY) && s.poisoned.Load() == nil {
			for i := range group {
				s.commit(group[i : i+1])
			}
			return
		}
	}
	for _, w := range group {
		if err != nil {
			w.err = err
		}
		close(w.done)
	}
	if err != nil {
		return
	}
	if s.pages += s.writer.written(); s.pages >= checkpointPages {
		s.pages = 0
		s.poison(s.writer.checkpoint())
	}
}

func (s *Store) transact(group []*write) error {
	c, state, tail := s.writer, s.state, s.tail
	clear(s.changes)
	s.changes = s.changes[:0]
	err := c.begin()
	for i := 0; i < len(group) && err == nil; i++ {
		w := group[i]
		if w.err = w.ctx.Err(); w.err == nil {
			changes := c.changes()
			if w.err = c.takeErr(w.do(c)); hasCode(w.err) || w.err != nil && c.changes() != changes {
				err = w.err
			}
		}
	}
	if err == nil {
		c.run("COMMIT")
		err = c.takeErr(nil)
		s.poison(err)
	}
	if err != nil {
		c.endRead() // SQLite recovers from an I/O error once it holds no lock
		s.state, s.tail = state, tail
		for _, change := range slices.Backward(s.changes) {
			s.set(change.job, change.position)
		}
		if sqlite3.Xsqlite3_get_autocommit(c.tls, c.db) == 0 { // otherwise SQLite has rolled back
			c.run("ROLLBACK")
			s.poison(c.takeErr(nil))
		}
		return err
	}
	if err := s.checkSameFile(); err != nil {
		s.poison(err)
		return err
	}
	if err := s.lock.ack(&s.state); err != nil {
		s.opts.Logger.Warn("lock file update failed", "file", s.files.lock, "error", err)
	}
	return nil
}

// checkSameFile returns an error if the file was deleted or replaced. The next process would
// not see what is written to it.
func (s *Store) checkSameFile() error {
	if now, err := os.Stat(s.files.db); err != nil || !os.SameFile(s.file, now) {
		return errors.Join(fmt.Errorf("%w: %s was deleted or replaced", store.ErrLogRegressed, s.files.db), err)
	}
	return nil
}

// poison poisons the store if err leaves the contents of the file in doubt. A full
// disk doesn't, because SQLite detects it before the sync. Neither does a lock that
// another program holds.
func (s *Store) poison(err error) {
	if err == nil || hasCode(err, sqlite3.SQLITE_FULL, sqlite3.SQLITE_BUSY) {
		return
	}
	s.opts.Logger.Error("log in doubt", "file", s.files.db, "error", err)
	s.poisoned.Store(new(err))
}

// reopen reopens a poisoned store with exclusive access: see [Store.connectWriter]. It
// tries at most once per reopenInterval.
func (s *Store) reopen() error {
	cause := s.poisoned.Load()
	if cause == nil {
		return nil
	}
	if time.Since(s.reopened) < reopenInterval {
		return fmt.Errorf("%w: %w", store.ErrPoisoned, *cause)
	}
	s.reopened = time.Now()
	s.closeReaders()
	s.closeWriter(false)
	err := errors.Join(s.lock.checkHeld(), s.checkSameFile())
	if err == nil {
		err = s.connectWriter(true)
	}
	if err != nil {
		return fmt.Errorf("%w: %w; reopen: %w", store.ErrPoisoned, *cause, err)
	}
	s.opts.Logger.Info("log reopened", "file", s.files.db)
	s.poisoned.Store(nil)
	return nil
}
