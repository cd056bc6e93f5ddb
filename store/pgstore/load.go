package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

// stateSQL adds the job's state to the first row of its history, so that both come from
// one snapshot: the time, the latest deletion, and the row in open_jobs, if any.
const stateSQL = `int8send({now}) || int8send((SELECT deleted_ms FROM {schema}.log)) || coalesce((
  SELECT int4send(step) || int8send(tag) || textsend(job_id) FROM {schema}.open_jobs WHERE job_id = %s), '')`

var (
	loadSQL = &statement{"load", historySQL("{barrier}")}
	viewSQL = &statement{"view", historySQL("NULL")}

	// The first of these lists open jobs that have lost all their events too.
	scanSQL = &statement{"scan", `SELECT {server}, ` + fmt.Sprintf(stateSQL, "o.job_id") + `, e.* FROM {schema}.open_jobs o
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = o.job_id ORDER BY step OFFSET 0) e ON true
ORDER BY o.job_id, e.step`}
	scanAllSQL = &statement{"scan_all", `SELECT {server}, CASE WHEN step = 1 THEN ` + fmt.Sprintf(stateSQL, "e.job_id") + ` END, {event}
FROM {schema}.job_events e ORDER BY job_id, step`}

	headSQL = &statement{"head", `SELECT {server}, {now}, {barrier}, e.step, e.event_id FROM (SELECT) one
LEFT JOIN LATERAL (SELECT step, event_id FROM {schema}.job_events WHERE job_id = $1 ORDER BY step DESC LIMIT 1) e ON true`}
)

func historySQL(barrier string) string {
	return `SELECT {server}, h.state, e.* FROM (SELECT ` + fmt.Sprintf(stateSQL, "$1") + ` AS state, ` + barrier + ` OFFSET 0) h
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = $1 ORDER BY step) e ON true`
}

// Load implements [store.Store].
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.load(ctx, job, loadSQL)
	if n := len(h.Records); n > 0 {
		s.marks.seen(&h.Records[n-1])
	}
	return h, err
}

// View implements [store.Store]. Its result is stale only on the old primary of a split
// brain.
func (s *Store) View(ctx context.Context, job string) (store.History, error) {
	return s.load(ctx, job, viewSQL)
}

func (s *Store) load(ctx context.Context, job string, st *statement) (store.History, error) {
	var r reader
	err := s.run(ctx, s.readers, r.row, step{st, s.params().text(job)})
	if err == nil {
		r.h.Job = job
		err = r.finish()
	}
	if err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return r.h, nil
}

// checkEnd returns the time, or a conflict if a job does not end there.
func (s *Store) checkEnd(ctx context.Context, job string, after store.Head) (nowMS int64, err error) {
	var end store.Head
	err = s.run(ctx, s.readers, func(c [][]byte) error {
		if nowMS = int8Of(c[0]); c[2] != nil {
			end = store.Head{Events: int4Of(c[2]), Last: string(c[3])}
		}
		return nil
	}, step{headSQL, s.params().text(job)})
	if err == nil && end != after {
		err = fmt.Errorf("%w: it ends at step %d, and not at %d", store.ErrConflict, end.Events, after.Events)
	}
	return nowMS, err
}

// reader assembles histories from rows with the columns state and {event}.
type reader struct {
	h    store.History
	open store.Head // as open_jobs has it, with the tag for the ID
	tag  int64
	room []byte
}

// row takes a row of the history that is being read.
func (r *reader) row(c [][]byte) error {
	if len(r.h.Records) == 0 {
		if c[0] == nil {
			return fmt.Errorf("job %q: %w: the first event is missing", c[1], store.ErrCorrupt)
		}
		r.h.Now = time.UnixMilli(int8Of(c[0]))
		if ms := int8Of(c[0][8:]); ms > 0 && c[1] == nil {
			r.h.Deleted = time.UnixMilli(ms)
		}
		if open := c[0][16:]; len(open) > 0 {
			r.open.Events, r.tag, r.h.Job = int4Of(open), int8Of(open[4:]), string(open[12:])
		}
	}
	if c[1] == nil {
		return nil // no events
	}
	rec, err := r.record(c[1:])
	r.h.Records = append(r.h.Records, rec)
	return err
}

// record decodes the columns {event}, and checks them against their checksum.
func (r *reader) record(c [][]byte) (store.Record, error) {
	texts := [...]int{0, 2, 4, 5, 6, 8}
	r.room = r.room[:0]
	for _, i := range texts {
		r.room = append(r.room, c[i]...)
	}
	rec := store.Record{CommitMS: int8Of(c[10])}
	e, text := &rec.Event, string(r.room) // one allocation for all columns
	for k, field := range [...]*string{&e.JobID, &e.EventID, &e.Type, &e.ActionID, &e.PayloadDigest, &e.Detail} {
		n := len(c[texts[k]])
		*field, text = text[:n], text[n:]
	}
	e.Step, e.Attempt, e.EmittedAtMS = int4Of(c[1]), int4Of(c[3]), int8Of(c[7])
	if e.Checksum() != int8Of(c[9]) {
		return rec, fmt.Errorf("job %q: %w: step %d has another checksum", e.JobID, store.ErrCorrupt, e.Step)
	}
	return rec, nil
}

// finish completes a history and checks it. An open job's row of open_jobs tells
// where the history must end.
func (r *reader) finish() error {
	err := r.whole()
	if r.open.Events > 0 && (r.open.Events != r.h.Events || r.tag != tagOf(r.h.Last)) {
		err = r.lost()
	}
	return err
}

func (r *reader) whole() error {
	if n := len(r.h.Records); n > 0 {
		r.h.Head = store.Head{Events: int32(n), Last: r.h.Records[n-1].EventID}
	}
	return r.h.CheckWhole()
}

func (r *reader) lost() error {
	return fmt.Errorf("job %q: %w: it ends at step %d, and at step %d by open_jobs", r.h.Job, store.ErrCorrupt, r.h.Events, r.open.Events)
}
