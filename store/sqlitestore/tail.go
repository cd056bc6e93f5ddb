package sqlitestore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// The tail is the events after log.seq. Most jobs begin and end within it, and their rows in
// open_jobs and ended_jobs would double the pages that their commits write. So the row of a new
// job is pending: it is part of the job's last event, until the tail is full and all pending
// rows move to the tables.
//
// A job has either a pending row or one in a table, never both. The tail is short, because a
// reader must verify all of it to know that a job doesn't exist.
const (
	tailEvents = 32
	tailBytes  = 32 << 10
)

// tail is the writer's copy of the tail.
type tail struct {
	pending      []*entry
	events, size int
	damaged      bool // only Reindex may flush it; until then, each Open finds the damage
}

// indexOf returns the index of a job's row, or -1.
func indexOf(rows []*entry, job string) int {
	return slices.IndexFunc(rows, func(e *entry) bool { return e.Job == job })
}

// with returns rows with e as the row of its job. It doesn't modify rows, which a rollback needs.
func with(rows []*entry, e *entry) []*entry {
	all := make([]*entry, 0, len(rows)+1)
	for _, other := range rows {
		if other.Job != e.Job {
			all = append(all, other)
		}
	}
	return append(all, e)
}

// flush moves the pending rows to the tables, in the open transaction. Every write must call it
// before it changes the row of a job that may be pending, or deletes events.
func (s *Store) flush(c *conn) {
	if s.tail.events > 0 && !s.tail.damaged {
		for _, e := range s.tail.pending {
			c.put(e)
		}
		c.putState(&s.state)
		s.tail = tail{}
	}
}

// encode returns the row as job_events.pending has it, or "" if it belongs in a table at once.
func (e *entry) encode() string {
	switch {
	case e.kind == ended:
		return "ended"
	case e.kind == idle || e.Due.IsZero() || e.Reason != "" || strings.Contains(e.Worker, " "):
		return ""
	}
	return strconv.FormatInt(e.Since.UnixMilli(), 10) + " " + strconv.FormatInt(e.Due.UnixMilli(), 10) + " " + e.Worker + " " + e.Target
}

// entry is the inverse of [entry.encode], for an event whose checksum was verified.
func (ev *event) entry() *entry {
	e := &entry{position{ev.seq, ended, store.Head{Events: ev.Step, Last: ev.EventID}, ev.CommitMS}, store.Entry{Job: ev.JobID, Events: ev.Step}}
	if fields := strings.SplitN(ev.pending, " ", 4); len(fields) == 4 {
		since, _ := strconv.ParseInt(fields[0], 10, 64)
		due, _ := strconv.ParseInt(fields[1], 10, 64)
		e.kind, e.Since, e.Due, e.Worker, e.Target = active, time.UnixMilli(since), time.UnixMilli(due), fields[2], fields[3]
		e.Wait = time.Until(e.Due)
	}
	return e
}

// tail reads the tail. If an event is missing or damaged, it fails and returns no rows, because
// that event may have replaced any of them.
func (c *conn) tail() (t tail) {
	from := c.flushed().seq
	for r := c.query(`SELECT * FROM job_events WHERE seq > ? ORDER BY seq`, from); r.next(); {
		e := r.event()
		t.events, t.size = t.events+1, t.size+len(e.Detail)
		if want := from + int64(t.events); e.seq != want {
			c.fail(fmt.Errorf("%w: no event at seq %d", store.ErrCorrupt, want))
		}
		if e.pending != "" {
			t.pending = with(t.pending, e.entry())
		}
	}
	if last := c.int(`SELECT max(seq) FROM job_events`); last > from+int64(t.events) {
		c.fail(fmt.Errorf("%w: events are missing before seq %d", store.ErrCorrupt, last))
	}
	if c.err != nil {
		return tail{damaged: true}
	}
	return t
}

// pendingOpen returns the open jobs with a pending row that match a filter.
func (c *conn) pendingOpen(f *store.Filter) []*entry {
	return slices.DeleteFunc(c.tail().pending, func(e *entry) bool { return e.kind == ended || !f.Match(&e.Entry) })
}
