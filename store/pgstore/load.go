package pgstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// stateSQL packs the current time, the time of the latest deletion, and the job's row in open_jobs
// (if any) into one bytea column. It is selected along with the events, so that all come from the
// same snapshot. [reader.add] unpacks it.
const stateSQL = `int8send({now}) || int8send((SELECT deleted_ms FROM {schema}.log)) || coalesce((
  SELECT int4send(step) || int8send(tag) || textsend(job_id) FROM {schema}.open_jobs WHERE job_id = %s), '')`

var (
	loadSQL = historySQL("{barrier}")
	viewSQL = historySQL("NULL")

	// scanSQL also returns open jobs that have lost all their events, so that they are reported.
	scanSQL = `SELECT {server}, ` + fmt.Sprintf(stateSQL, "o.job_id") + `, e.* FROM {schema}.open_jobs o
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = o.job_id ORDER BY step OFFSET 0) e ON true
ORDER BY o.job_id, e.step`
	scanAllSQL = `SELECT {server}, CASE WHEN step = 1 THEN ` + fmt.Sprintf(stateSQL, "e.job_id") + ` END, {event}
FROM {schema}.job_events e ORDER BY job_id, step`
)

const viewHeadSQL = `SELECT {server}, {now}, coalesce(e.step, 0), coalesce(e.event_id, '') FROM (SELECT) one
LEFT JOIN LATERAL (SELECT step, event_id FROM {schema}.job_events WHERE job_id = $1 ORDER BY step DESC LIMIT 1) e ON true`

func historySQL(barrier string) string {
	return `SELECT {server}, h.state, e.* FROM (SELECT ` + fmt.Sprintf(stateSQL, "$1") + ` AS state, ` + barrier + ` OFFSET 0) h
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = $1 ORDER BY step) e ON true`
}

// Load implements [store.Store].
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	// The check for pauses needs the barrier too. While commits hang, as they do without their
	// synchronous standby, it keeps a call from storing a claim that it can neither use nor give back.
	pool := s.readers
	if storeadmin.IsPauseCheck(ctx) {
		pool = s.checks
	}

	h, err := s.load(ctx, pool, job, loadSQL)
	if n := len(h.Records); n > 0 {
		s.marks.seen(&h.Records[n-1])
	}
	return h, err
}

// View implements [store.WorkerStore]. Its result is stale only on the old primary of a split
// brain.
func (s *Store) View(ctx context.Context, job string) (store.History, error) {
	return s.load(ctx, s.readers, job, viewSQL)
}

func (s *Store) load(ctx context.Context, pool *pgxpool.Pool, job, sql string) (store.History, error) {
	var r reader
	err := s.run(ctx, pool, func(row row) error {
		e, err := scanEvent(row)
		return cmp.Or(err, r.add(&e))
	}, step{sql, []any{job}})
	if err == nil {
		r.h.Job = job
		err = r.finish()
	}
	if err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return r.h, nil
}

// viewHead is the ViewHead of [storeadmin.Extras].
func (s *Store) viewHead(ctx context.Context, job string) (store.Head, time.Time, error) {
	var end store.Head
	var nowMS int64
	err := s.run(ctx, s.readers, func(r row) error { return r.scan(&nowMS, &end.Events, &end.Last) }, step{viewHeadSQL, []any{job}})
	return end, time.UnixMilli(nowMS), err
}

// eventRow is a row with the columns state and {event}.
type eventRow struct {
	state []byte // see stateSQL
	store.Record
	checksum int64
}

// scanEvent reads a row that ends with the columns state and {event}. Any columns before those are
// scanned into first. The event is zero if the job has no events.
func scanEvent(r row, first ...any) (e eventRow, err error) {
	dest := append(first, &e.state, &e.JobID, &e.Step, &e.EventID, &e.Attempt, &e.Type, &e.ActionID, &e.PayloadDigest,
		&e.EmittedAtMS, (*byteaText)(&e.Detail), &e.checksum, &e.CommitMS)
	if event := len(first) + 1; r.rows.RawValues()[1+event] == nil {
		clear(dest[event:])
	}
	return e, r.scan(dest...)
}

// byteaText is a string that pgx scans from a bytea.
type byteaText string

// ScanBytes implements pgtype.BytesScanner.
func (t *byteaText) ScanBytes(b []byte) error {
	*t = byteaText(b)
	return nil
}

// check compares the event with its checksum.
func (e *eventRow) check() error {
	if sqlstore.Checksum(&e.Event) != e.checksum {
		return fmt.Errorf("job %q: %w: step %d doesn't match its checksum", e.JobID, store.ErrCorrupt, e.Step)
	}
	return nil
}

// reader assembles a history from its rows.
type reader struct {
	h    store.History
	open store.Head // the job's end according to open_jobs, where tag replaces the ID
	tag  int64
}

// add takes the next row of the history.
func (r *reader) add(e *eventRow) error {
	if len(r.h.Records) == 0 {
		if e.state == nil {
			return fmt.Errorf("job %q: %w: the first event is missing", e.JobID, store.ErrCorrupt)
		}

		r.h.Now = time.UnixMilli(int64(binary.BigEndian.Uint64(e.state)))
		if ms := int64(binary.BigEndian.Uint64(e.state[8:])); ms > 0 && e.JobID == "" {
			r.h.Deleted = time.UnixMilli(ms)
		}
		if open := e.state[16:]; len(open) > 0 {
			r.open.Events = int32(binary.BigEndian.Uint32(open))
			r.tag = int64(binary.BigEndian.Uint64(open[4:]))
			r.h.Job = string(open[12:])
		}
	}

	if e.JobID == "" {
		return nil // no events
	}
	r.h.Records = append(r.h.Records, e.Record)
	return e.check()
}

// finish completes the history and validates it. For an open job, it also compares the end with the
// row in open_jobs, which reveals lost events.
func (r *reader) finish() error {
	err := r.checkEvents()
	if r.open.Events > 0 && (r.open.Events != r.h.Events || r.tag != tagOf(r.h.Last)) {
		err = r.lost()
	}
	return err
}

func (r *reader) checkEvents() error {
	if n := len(r.h.Records); n > 0 {
		r.h.Head = store.Head{Events: int32(n), Last: r.h.Records[n-1].EventID}
	}
	return r.h.CheckComplete()
}

func (r *reader) lost() error {
	return fmt.Errorf("job %q: %w: it ends at step %d, but open_jobs expects step %d", r.h.Job, store.ErrCorrupt, r.h.Events, r.open.Events)
}
