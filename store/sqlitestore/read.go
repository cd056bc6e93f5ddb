package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

const (
	idleReaders = 8   // size of the connection pool, and jobs that are read at once
	maxDamaged  = 100 // limit for the jobs that one error names
)

// view runs fn on a snapshot that has every event acknowledged before the call.
func (s *Store) view(ctx context.Context, fn func(*conn) error) (err error) {
	if err := s.usable(ctx); err != nil {
		return err
	}
	_, acked := s.lock.acked()
	var c *conn
	select {
	case c = <-s.readers:
	default:
		if c, err = s.connectReader(); err != nil {
			return err
		}
	}
	err = c.withContext(ctx, func() error {
		c.run("BEGIN")
		if last := c.int(`SELECT max(seq) FROM job_events`); last < acked {
			if end := c.state().seq; end < acked { // the events were lost, not deleted
				c.fail(fmt.Errorf("%w: the log ends at %d, but %d was acknowledged", store.ErrLogRegressed, end, acked))
			}
		}
		var err error
		if c.err == nil {
			err = fn(c)
		}
		err = c.takeErr(err)
		c.run("COMMIT")
		return c.takeErr(err)
	})
	if err != nil || s.poisoned.Load() != nil { // a writer may need exclusive access
		c.close()
		return err
	}
	select {
	case s.readers <- c:
	default:
		c.close()
	}
	s.dropReaders()
	return nil
}

// dropReaders closes the idle connections, unless the store may keep them. A read-only
// store keeps them only while it reads jobs, so that it doesn't block a writer.
func (s *Store) dropReaders() {
	if s.closed.Load() || s.opts.ReadOnly && len(s.viewing) == 0 {
		s.closeReaders()
	}
}

// usable returns an error if the store is closed or ctx has ended.
func (s *Store) usable(ctx context.Context) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	return ctx.Err()
}

func (s *Store) closeReaders() {
	for {
		select {
		case c := <-s.readers:
			c.close()
		default:
			return
		}
	}
}

// Load implements [store.Store]. It first waits for canceled appends that are still
// being committed, so none of them is stored after it returns.
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	if err := s.drain(ctx); err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return s.View(ctx, job)
}

// View implements [store.Store].
func (s *Store) View(ctx context.Context, job string) (h store.History, err error) {
	defer wrap(&err, "load job %q", job)
	err = s.viewJobs(ctx, func(c *conn) error {
		e := s.find(c, job, active, idle, ended)
		h, err = c.history(&e)
		return err
	})
	return h, err
}

// viewJobs is like view, but waits for a connection of the pool.
func (s *Store) viewJobs(ctx context.Context, fn func(*conn) error) error {
	select { // opening another connection takes ten times as long as reading a job
	case s.viewing <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() {
		<-s.viewing
		s.dropReaders()
	}()
	return s.view(ctx, fn)
}

// find returns the row of a job, from the tables or the [tail].
func (s *Store) find(c *conn, job string, kinds ...kind) entry {
	e := c.find(job, kinds...)
	if e.last == 0 {
		if pending := c.tail().pending; indexOf(pending, job) >= 0 {
			return *pending[indexOf(pending, job)]
		}
	}
	return s.unlessLost(c, e)
}

var errRowsLost = fmt.Errorf("%w: the index has lost jobs: run intentctl reindex", store.ErrCorrupt)

// unlessLost returns e. If the log has lost rows, a job that wasn't found is an error.
func (s *Store) unlessLost(c *conn, e entry) entry {
	if e.last == 0 && s.rowsLost.Load() {
		c.fail(errRowsLost)
	}
	return e
}

// history reads all events of a job.
func (c *conn) history(e *entry) (store.History, error) {
	h := store.History{Job: e.Job, Now: time.Now()}
	if e.last == 0 {
		if ms := c.state().deletedMS; ms != 0 {
			h.Deleted = time.UnixMilli(ms)
		}
		return h, c.takeErr(nil)
	}
	for _, ev := range slices.Backward(c.events(e.Job, e.last)) {
		h.Records = append(h.Records, ev.Record)
	}
	if err := c.takeErr(nil); err != nil {
		return h, err
	}
	last := &h.Records[len(h.Records)-1]
	if h.Head = (store.Head{Events: last.Step, Last: last.EventID}); e.kind != ended && e.Events != last.Step {
		return h, fmt.Errorf("%w: open_jobs counts %d events, but the history has %d", store.ErrCorrupt, e.Events, last.Step)
	}
	return h, h.CheckWhole()
}

// Scan implements [store.Store]. It skips damaged jobs, and returns an error that names
// them after it has visited all others. The write-ahead log grows while Scan runs.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	if err := s.drain(ctx); err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	return s.view(ctx, func(c *conn) error { return s.scan(ctx, c, all, fn) })
}

func (s *Store) scan(ctx context.Context, c *conn, all bool, fn func(store.History) error) error {
	var damaged []error
	visit := func(e *entry) error {
		if err := s.usable(ctx); err != nil {
			return err
		}
		h, err := c.history(e)
		if err == nil {
			return fn(h)
		}
		if len(damaged) < maxDamaged {
			damaged = append(damaged, fmt.Errorf("job %q: %w", e.Job, err))
		}
		return nil
	}
	for i, sql := range []string{`SELECT * FROM open_jobs`, `SELECT * FROM ended_jobs`} {
		k := idle + kind(i)
		if k == ended && !all {
			continue
		}
		r := c.query(sql)
		defer r.reset()
		for r.next() {
			if err := visit(new(r.entry(k))); err != nil {
				return err
			}
		}
	}
	for _, e := range c.tail().pending {
		if e.kind != ended || all {
			if err := visit(e); err != nil {
				return err
			}
		}
	}
	return errors.Join(append(damaged, c.takeErr(nil))...)
}
