package sqlitestore

import (
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// The format. Each row has a checksum: see [sum].
const (
	applicationID = 0x694C6F67 // "iLog", in the file's header
	formatVersion = 1          // user_version, in the file's header
	pageSize      = 4096       // small, because one append touches several pages

	// Events are only appended. An index on job_id would halve the write rate, so a job
	// is read backward from its last event, along the column before.
	createEvents = `CREATE TABLE job_events (
  seq INTEGER PRIMARY KEY,
  before INTEGER NOT NULL, -- seq of the job's event before this one, or 0
  commit_ms INTEGER NOT NULL,
  open INTEGER NOT NULL, -- how many jobs were open then,
  ended INTEGER NOT NULL, -- and how many had ended: a lost row would make its job look new
  checksum INTEGER NOT NULL,
  job_id TEXT NOT NULL,
  event_id TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step INTEGER NOT NULL,
  event_type TEXT NOT NULL,
  action_id TEXT NOT NULL,
  payload_digest TEXT NOT NULL,
  emitted_at_ms INTEGER NOT NULL,
  detail TEXT NOT NULL,
  pending TEXT NOT NULL -- the job's row, until log.seq reaches this event; or empty
)`
	// Each job has a row in one of these two tables, which points to its last event. For
	// the newest jobs, see [tail].
	createEnded = `CREATE TABLE ended_jobs (
  job_id TEXT PRIMARY KEY,
  last INTEGER NOT NULL, -- seq of its last event
  checksum INTEGER NOT NULL
) WITHOUT ROWID`
	createOpen = `CREATE TABLE open_jobs (
  idle INTEGER NOT NULL, -- 0: its state is active
  job_id TEXT NOT NULL,
  last INTEGER NOT NULL,
  events INTEGER NOT NULL,
  state INTEGER NOT NULL,
  worker TEXT NOT NULL,
  target TEXT NOT NULL,
  reason TEXT NOT NULL,
  since_ms INTEGER NOT NULL,
  due_ms INTEGER, -- NULL: never
  checksum INTEGER NOT NULL,
  PRIMARY KEY (idle, job_id)
) WITHOUT ROWID`
	// Active jobs are few and short-lived, so they are adjacent in the table and left
	// out of the indexes. The indexes cover every filter: scanning 100,000 rows of the
	// table takes thirty times as long.
	indexSince = `CREATE INDEX open_jobs_since ON open_jobs (since_ms, job_id, state, target, reason, worker, due_ms) WHERE idle = 1`
	indexDue   = `CREATE INDEX open_jobs_due ON open_jobs (due_ms, target) WHERE idle = 1`

	// Only holds and their resolutions have entries in these.
	indexHeld     = `CREATE INDEX open_jobs_held ON open_jobs (state, target, reason, due_ms IS NULL, since_ms, due_ms) WHERE state = 1`
	indexResolved = `CREATE INDEX job_events_resolved ON job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED'`

	createLog = `CREATE TABLE log (
  log_id TEXT NOT NULL,
  seq INTEGER NOT NULL, -- the highest that there had been, and
  open INTEGER NOT NULL, -- the numbers of rows,
  ended INTEGER NOT NULL, -- when the tables last had the rows of all jobs
  deleted_ms INTEGER NOT NULL, -- no deleted job has a later event
  checksum INTEGER NOT NULL
)`
)

// sum returns the checksum of a row: FNV-1a with one round for each number and each
// byte of text. It detects any change to a single number or byte.
func sum(text string, numbers ...int64) int64 {
	const prime = 1099511628211
	h := uint64(14695981039346656037)
	for _, n := range numbers {
		h = (h ^ uint64(n)) * prime
	}
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * prime
	}
	return int64(h)
}

// event is a row of job_events.
type event struct {
	seq, before int64
	rows        rowCounts
	pending     string
	store.Record
}

// rowCounts is the number of open and ended jobs.
type rowCounts struct{ open, ended int64 }

// add counts rows of a kind.
func (t *rowCounts) add(k kind, n int64) {
	if k == ended {
		t.ended += n
	} else {
		t.open += n
	}
}

// sum returns the checksum of the row, given its [store.Event.Checksum].
func (e *event) sum(checksum int64) int64 {
	return sum(e.pending, e.seq, e.before, e.CommitMS, e.rows.open, e.rows.ended, checksum)
}

// insert adds an event with the given [store.Event.Checksum].
func (c *conn) insert(e *event, checksum int64) {
	c.run(`INSERT INTO job_events VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		e.seq, e.before, e.CommitMS, e.rows.open, e.rows.ended, e.sum(checksum), e.JobID, e.EventID, int64(e.Attempt), int64(e.Step),
		e.Type, e.ActionID, e.PayloadDigest, e.EmittedAtMS, e.Detail, e.pending)
}

// event reads the event at seq. A missing or altered event is an error.
func (c *conn) event(seq int64) (e event) {
	r := c.query(`SELECT * FROM job_events WHERE seq = ?`, seq)
	if !r.next() {
		c.fail(fmt.Errorf("%w: no event at seq %d", store.ErrCorrupt, seq))
		return e
	}
	defer r.reset()
	return r.event()
}

// event decodes and verifies the current row of job_events.
func (r *rows) event() event {
	e := event{r.int(0), r.int(1), rowCounts{r.int(3), r.int(4)}, r.text(15), store.Record{CommitMS: r.int(2), Event: store.Event{
		JobID: r.text(6), EventID: r.text(7), Attempt: int32(r.int(8)), Step: int32(r.int(9)), Type: r.text(10),
		ActionID: r.text(11), PayloadDigest: r.text(12), EmittedAtMS: r.int(13), Detail: r.text(14),
	}}}
	if r.int(5) != e.sum(e.Checksum()) {
		r.c.fail(fmt.Errorf("%w: checksum mismatch in the event at seq %d", store.ErrCorrupt, e.seq))
	}
	return e
}

// events returns the events of a job from its last one back to the first.
func (c *conn) events(job string, last int64) (events []event) {
	for seq := last; seq != 0; {
		e := c.event(seq)
		if n := len(events); c.err == nil && (e.JobID != job || e.before >= seq || n > 0 && e.Step != events[n-1].Step-1) {
			c.fail(fmt.Errorf("%w: %q does not belong at seq %d", store.ErrCorrupt, e.EventID, seq))
		}
		if c.err != nil {
			return nil
		}
		events, seq = append(events, e), e.before
	}
	return events
}

// state is the row of table log, updated with the counters of the last event.
type state struct {
	logID          string
	seq, deletedMS int64
	rows           rowCounts
}

func (s *state) sum() int64 { return sum(s.logID, s.seq, s.rows.open, s.rows.ended, s.deletedMS) }

func (c *conn) state() state {
	s := c.flushed()
	if last := c.int(`SELECT max(seq) FROM job_events`); last > s.seq {
		s.seq, s.rows = last, c.event(last).rows
	}
	return s
}

// flushed returns the state before the [tail].
func (c *conn) flushed() (s state) {
	r := c.query(`SELECT * FROM log`)
	if r.next() {
		s = state{r.text(0), r.int(1), r.int(4), rowCounts{r.int(2), r.int(3)}}
		if r.int(5) != s.sum() {
			c.fail(fmt.Errorf("%w: checksum mismatch in table log", store.ErrCorrupt))
		}
		r.reset()
	}
	if s.logID == "" {
		c.fail(fmt.Errorf("%w: table log is empty", store.ErrCorrupt))
	}
	return s
}

func (c *conn) putState(s *state) {
	c.run(`UPDATE log SET (log_id, seq, open, ended, deleted_ms, checksum) = (?, ?, ?, ?, ?, ?)`,
		s.logID, s.seq, s.rows.open, s.rows.ended, s.deletedMS, s.sum())
}
