package sqlitestore

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// A row's checksum is the hash of its text columns plus the sum of its numeric columns. This split
// exists for Enqueue: the numbers are assigned by a trigger, and SQLite has no hash function, so Go
// hashes the texts and the trigger adds the numbers.

// textSum hashes an event's text columns, using call in place of the event ID, which contains
// numbers. The hash has only 62 bits, so that adding the numbers can't overflow in SQL.
func textSum(e store.Event, call string) int64 {
	e.EventID = call
	e.Attempt = 0
	e.Step = 0
	e.EmittedAtMS = 0
	return sqlstore.Checksum(&e) >> 2
}

// eventSum returns the checksum of an event's row, except that the commit time isn't added yet.
func eventSum(e *store.Event) int64 {
	call := strings.TrimPrefix(e.EventID, e.JobID+"/"+strconv.Itoa(int(e.Attempt))+".")
	call = strings.TrimSuffix(call, "/"+strconv.Itoa(int(e.Step)))
	return textSum(*e, call) + int64(e.Attempt) + int64(e.Step) + e.EmittedAtMS
}

// eventRow is a row of selectEventsSQL.
type eventRow struct {
	store.Record
	ends     bool
	openStep int32
	err      error // set if the row is damaged
}

func scanEvent(r row) (e eventRow) {
	var checksum int64
	e.err = r.scan(&e.JobID, &e.EventID, &e.Attempt, &e.Step, &e.Type, &e.ActionID, &e.PayloadDigest, &e.EmittedAtMS,
		&e.CommitMS, &e.ends, &checksum, &e.Detail, &e.openStep)
	if e.err == nil && checksum != eventSum(&e.Event)+e.CommitMS {
		e.err = fmt.Errorf("%w: step %d doesn't match its checksum", store.ErrCorrupt, e.Step)
	}
	return e
}

// jobEnd describes where a job ends, according to both its last event and its index entry.
type jobEnd struct {
	store.Head
	commitMS int64
	ends     bool  // also true if the job has no events
	openStep int32 // the last step according to the index; 0 if the job isn't in it
}

// scan reads the row of headSQL.
func (e *jobEnd) scan(r row) error {
	return r.scan(&e.Events, &e.Last, &e.commitMS, &e.ends, &e.openStep)
}

// check returns [store.ErrCorrupt] if the last event and the index entry disagree, which means that
// a write to one of them was lost.
func (e *jobEnd) check() error {
	switch {
	case e.openStep != 0 && (e.ends || e.openStep != e.Events):
		return fmt.Errorf("%w: the job has %d events, but the index lists it as open with %d", store.ErrCorrupt, e.Events, e.openStep)
	case e.openStep == 0 && !e.ends:
		return fmt.Errorf("%w: the job is open after %d events, but is missing from the index", store.ErrCorrupt, e.Events)
	}
	return nil
}

// checkAt is like check, and returns [store.ErrConflict] unless the history ends at after.
func (e *jobEnd) checkAt(after store.Head) error {
	if err := e.check(); err != nil {
		return err
	}
	if e.Head != after {
		return fmt.Errorf("%w: it has %d events, the last is %q", store.ErrConflict, e.Events, e.Last)
	}
	return nil
}

// jobReader assembles the history of a job from its rows.
type jobReader struct {
	store.History
	end jobEnd
	err error // of the first damaged row
}

func (j *jobReader) add(e eventRow) {
	j.Records = append(j.Records, e.Record)
	j.err = cmp.Or(j.err, e.err)
	j.end = jobEnd{store.Head{Events: e.Step, Last: e.EventID}, e.CommitMS, e.ends, e.openStep}
}

// history returns the history if its events are intact and have no gaps.
func (j *jobReader) history() (store.History, error) {
	j.Head = j.end.Head
	j.Now = time.Now()
	if err := cmp.Or(j.err, j.CheckComplete()); err != nil {
		return store.History{}, err
	}
	return j.History, nil
}

// finish is like history, and also checks that no events are missing at the end.
func (j *jobReader) finish() (store.History, error) {
	if err := cmp.Or(j.err, j.end.check()); err != nil {
		return store.History{}, err
	}
	return j.history()
}

// neighborsSQL reads the entries of the index on (job_id, step) that come just before and just
// after those of a job. It returns whether either is out of order, or disagrees with its row in
// the table. The trigger intentlog_enqueue_request has the same condition.
const neighborsSQL = `SELECT EXISTS (SELECT 1 FROM (
  SELECT * FROM (SELECT rowid AS id, job_id, step, +job_id < ?1 AS ordered FROM intentlog_job_events WHERE job_id < ?1 ORDER BY job_id DESC, step DESC LIMIT 1)
  UNION ALL SELECT * FROM (SELECT rowid, job_id, step, +job_id > ?1 FROM intentlog_job_events WHERE job_id > ?1 ORDER BY job_id, step LIMIT 1)) i
LEFT JOIN intentlog_job_events e ON e.rowid = i.id
WHERE (i.ordered AND e.job_id = i.job_id AND e.step = i.step) IS NOT 1)`

var errIndexDamaged = fmt.Errorf("%w: the index of events is damaged near this job, and may hide some of its events: run intentctl reindex", store.ErrCorrupt)

// checkNeighbors reads the row of neighborsSQL. It must succeed before a job counts as new, or as
// ended with its last visible event.
//
// SQLite has no checksums for its pages. If an entry of the index is damaged, a search for that
// job, and sometimes for others on its page, finds nothing and reports no error. An order that is
// paid would then be paid again. Such a search ends next to the entry that misled it, so checking
// the two neighbors detects nearly all such damage. An open job needs no check, because its row in
// intentlog_open_jobs says how many events it has.
func checkNeighbors(r row) error {
	var damaged bool
	if err := r.scan(&damaged); err != nil {
		return err
	}
	if damaged {
		return errIndexDamaged
	}
	return nil
}
