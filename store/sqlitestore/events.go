package sqlitestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

const (
	eventColumns = `job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail`

	// selectEventsSQL selects events, each with its job's last step according to the index.
	selectEventsSQL = `SELECT e.job_id, event_id, attempt, e.step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail,
  coalesce(o.step, 0) FROM `
	allEventsSQL  = selectEventsSQL + `intentlog_job_events e LEFT JOIN intentlog_open_jobs o ON o.job_id = e.job_id`
	historySQL    = allEventsSQL + ` WHERE e.job_id = ? ORDER BY e.step`
	historiesSQL  = allEventsSQL + ` WHERE e.job_id IN (SELECT value FROM json_each(?)) ORDER BY e.job_id, e.step`
	scanAllSQL    = allEventsSQL + ` ORDER BY e.job_id, e.step`
	scanOpenSQL   = selectEventsSQL + `intentlog_open_jobs o CROSS JOIN intentlog_job_events e ON e.job_id = o.job_id ORDER BY o.job_id, e.step`
	eventlessSQL  = `SELECT job_id FROM intentlog_open_jobs o WHERE NOT EXISTS (SELECT 1 FROM intentlog_job_events WHERE job_id = o.job_id)`
	absentSQL     = `SELECT deleted_ms, EXISTS (` + eventlessSQL + ` AND job_id = ?), true FROM intentlog_log`
	lastEventSQL  = `(SELECT rowid FROM intentlog_job_events WHERE job_id = ?1 ORDER BY step DESC LIMIT 1)`
	deleteOpenSQL = `DELETE FROM intentlog_open_jobs WHERE job_id = ?`

	// resolvedSQL repeats the condition of the index intentlog_job_events_resolved.
	resolvedSQL = allEventsSQL + ` WHERE (event_type = 'HOLD_RESOLVED' OR (event_type <> 'ACTION_REQUESTED' AND instr(detail, '"by"') > 0))
AND commit_ms >= ? ORDER BY commit_ms DESC`

	headSQL = `SELECT coalesce(e.step, 0), coalesce(event_id, ''), coalesce(commit_ms, 0), coalesce(ends, 1), coalesce(o.step, 0) FROM (SELECT 1)
LEFT JOIN intentlog_job_events e ON e.rowid = ` + lastEventSQL + ` LEFT JOIN intentlog_open_jobs o ON o.job_id = ?1`

	insertEventSQL  = `INSERT INTO intentlog_job_events (` + eventColumns + `) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	queueOutcomeSQL = `INSERT INTO intentlog_undelivered_outcomes (job_id, step, action, since_ms) VALUES (?, ?, ?, ?)`
	setOpenSQL      = `REPLACE INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`
)

// Append implements [store.Store].
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (_ time.Time, err error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return time.Time{}, err
	}
	defer wrap(&err, "append to job %q", job)

	if len(events) == 0 {
		return s.checkHead(ctx, job, after)
	}

	events = slices.Clone(events) // the write can outlive the call

	// Hash the events here, to keep that work out of the shared transaction.
	sums := make([]int64, len(events))
	for i := range events {
		sums[i] = eventSum(&events[i])
	}

	var commitMS int64
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		var end jobEnd
		if err := eachRow(ctx, t, end.scan, headSQL, job); err != nil {
			return err
		}
		if err := end.checkAt(after); err != nil {
			return err
		}

		if end.ends {
			if err := eachRow(ctx, t, checkNeighbors, neighborsSQL, job); err != nil {
				return err
			}
		}

		commitMS = max(time.Now().UnixMilli(), end.commitMS)
		for i, e := range events {
			ends := index.State == store.Ended && i == len(events)-1
			err := insertEvent(ctx, t, &e, commitMS, ends, sums[i])
			if err == nil && t.onOutcome && sqlstore.MayEndAction(e.Type) {
				action, _ := ids.Name(job, e.ActionID)
				err = t.exec(ctx, queueOutcomeSQL, job, int64(e.Step), action, commitMS)
			}
			if err != nil {
				return err
			}
		}

		t.added += int64(len(events))
		return setIndex(ctx, t, job, events[len(events)-1].Step, commitMS, index)
	})
	if err != nil {
		return time.Time{}, err
	}

	s.dispatcher.Appended(events)
	return time.UnixMilli(commitMS), nil
}

// insertEvent inserts the row of an event. sum is the result of [eventSum].
func insertEvent(ctx context.Context, t *transaction, e *store.Event, commitMS int64, ends bool, sum int64) error {
	return t.exec(ctx, insertEventSQL, e.JobID, e.EventID, int64(e.Attempt), int64(e.Step), e.Type, e.ActionID, e.PayloadDigest,
		e.EmittedAtMS, commitMS, ends, sum+commitMS, e.Detail)
}

// checkHead is Append without events: it checks that the job's history still ends at after.
func (s *Store) checkHead(ctx context.Context, job string, after store.Head) (time.Time, error) {
	if err := s.settle(ctx); err != nil {
		return time.Time{}, err
	}
	if s.writer != nil { // This may be the last check before a request is sent.
		if err := s.writer.checkIntact(); err != nil {
			return time.Time{}, err
		}
	}

	var end jobEnd
	if err := s.read(ctx, end.scan, headSQL, job); err != nil {
		return time.Time{}, err
	}
	if end.ends {
		if err := s.read(ctx, checkNeighbors, neighborsSQL, job); err != nil {
			return time.Time{}, err
		}
	}
	return time.Now(), end.checkAt(after)
}

// setIndex writes or deletes a job's index entry. step and commitMS describe its last event.
func setIndex(ctx context.Context, t *transaction, job string, step int32, commitMS int64, x store.Index) error {
	if x.State == store.Ended {
		return t.exec(ctx, deleteOpenSQL, job)
	}
	sinceMS := commitMS
	if !x.Since.IsZero() {
		sinceMS = x.Since.UnixMilli()
	}
	return t.exec(ctx, setOpenSQL, job, int64(step), x.State.String(), x.Worker, x.Target, x.Reason, sinceMS, dueMS(x.Wait))
}

// dueMS returns the value of the column due_ms for a wait.
func dueMS(wait time.Duration) any {
	if wait == store.Never {
		return nil
	}
	return time.Now().Add(wait).UnixMilli()
}

// Load implements [store.Store].
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	if err := s.settle(ctx); err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return s.View(ctx, job)
}

// View implements [store.WorkerStore].
func (s *Store) View(ctx context.Context, job string) (_ store.History, err error) {
	defer wrap(&err, "load job %q", job)
	j := jobReader{Job: job}
	err = s.read(ctx, func(r row) error {
		j.add(scanEvent(r))
		return nil
	}, historySQL, job)
	if err != nil {
		return store.History{}, err
	}

	if j.end.openStep == 0 {
		if err := s.read(ctx, checkNeighbors, neighborsSQL, job); err != nil {
			return store.History{}, err
		}
	}

	if len(j.Records) > 0 {
		return j.finish()
	}
	var deletedMS int64
	var isOpen, hasLog bool
	if err := s.read(ctx, into(&deletedMS, &isOpen, &hasLog), absentSQL, job); err != nil {
		return store.History{}, err
	}
	if !hasLog {
		return store.History{}, emptiedError(store.ErrWrongLog)
	}
	if isOpen {
		return store.History{}, errNoEvents
	}

	h := store.History{Job: job, Now: time.Now()}
	if deletedMS != 0 {
		h.Deleted = time.UnixMilli(deletedMS)
	}
	return h, nil
}

// viewHead is the ViewHead of [storeadmin.Extras].
func (s *Store) viewHead(ctx context.Context, job string) (store.Head, time.Time, error) {
	var end jobEnd
	err := s.read(ctx, end.scan, headSQL, job)
	return end.Head, time.Now(), err
}

var errNoEvents = fmt.Errorf("%w: the index lists the job as open, but it has no events", store.ErrCorrupt)

// viewAll is the ViewAll of [storeadmin.Extras].
func (s *Store) viewAll(ctx context.Context, jobs []string) (all []store.History, err error) {
	defer wrap(&err, "load %d jobs", len(jobs))
	found := map[string]store.History{}
	err = s.eachJob(ctx, func(j *jobReader) (err error) {
		found[j.Job], err = j.finish()
		return err
	}, historiesSQL, jsonList(jobs))
	if err != nil {
		return nil, err
	}

	for _, job := range jobs {
		h, ok := found[job]
		if !ok { // View can distinguish an unknown job from a damaged one
			h, err = s.View(ctx, job)
			if err != nil {
				return nil, err
			}
		}
		all = append(all, h)
	}
	return all, nil
}

// jsonList encodes a list for json_each.
func jsonList(list []string) string {
	text, _ := json.Marshal(append([]string{}, list...)) // strings always encode
	return string(text)
}

// eachJob runs a query for events, which must be ordered by job and step, and calls fn per job.
func (s *Store) eachJob(ctx context.Context, fn func(*jobReader) error, query string, args ...any) error {
	var j *jobReader
	err := s.readLong(ctx, func(r row) error {
		e := scanEvent(r)
		if j != nil && j.Job != e.JobID {
			if err := fn(j); err != nil {
				return err
			}
			j = nil
		}

		if j == nil {
			j = &jobReader{Job: e.JobID}
		}
		j.add(e)
		return nil
	}, query, args...)
	if err != nil || j == nil {
		return err
	}
	return fn(j)
}

// Scan implements [store.Store]. It skips damaged jobs, and returns an error that names
// them after it has visited all others. The write-ahead log grows while Scan runs.
//
// Unless the store is read-only, Scan returns [store.ErrLogRegressed] if the log's files have been
// deleted or replaced, as Append does.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) (err error) {
	query := scanOpenSQL
	if all {
		query = scanAllSQL
	}

	var damaged damagedJobs
	var fnErr error
	err = s.settle(ctx)
	if err == nil && s.checkWritable() == nil {
		err = s.writer.checkWhileIdle(ctx)
	}
	if err == nil {
		err = s.eachJob(ctx, func(j *jobReader) error {
			if h, err := j.finish(); err != nil {
				damaged.add(j.Job, err)
			} else {
				fnErr = fn(h)
			}
			return fnErr
		}, query)
	}
	if fnErr != nil {
		return fnErr
	}
	defer wrap(&err, "scan")

	if err == nil {
		err = s.findEventless(ctx, &damaged)
	}
	return cmp.Or(err, errors.Join(damaged...))
}

// findEventless adds to damaged the open jobs that have lost all their events.
func (s *Store) findEventless(ctx context.Context, damaged *damagedJobs) error {
	return s.read(ctx, func(r row) error {
		var job string
		err := r.scan(&job)
		damaged.add(job, errNoEvents)
		return err
	}, eventlessSQL)
}

// damagedJobs collects an error for each of the first hundred damaged jobs.
type damagedJobs []error

func (d *damagedJobs) add(job string, err error) {
	if len(*d) < 100 {
		*d = append(*d, fmt.Errorf("job %q: %w", job, err))
	}
}

// scanResolved is the ScanResolved of [storeadmin.Extras].
func (s *Store) scanResolved(ctx context.Context, since time.Time, fn func(store.Record) error) error {
	return s.readLong(ctx, func(r row) error {
		e := scanEvent(r)
		if e.err != nil {
			return e.err
		}
		return fn(e.Record)
	}, resolvedSQL, since.UnixMilli())
}
