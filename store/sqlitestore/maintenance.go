package sqlitestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog/store"
)

// Verify checks the whole log for damage: altered events, incomplete histories, missing jobs, and
// SQLite indexes that disagree with their tables. If it finds any, it returns an error that wraps
// [store.ErrCorrupt] and names what is damaged. The command intentctl verify calls it.
func (s *Store) Verify(ctx context.Context) (err error) {
	defer wrap(&err, "verify log %s", s.path)
	errs := []error{s.Scan(ctx, true, func(store.History) error { return nil }), s.read(ctx, checkCount, lostEventsSQL)}
	for _, table := range []string{"intentlog_job_events", "intentlog_open_jobs", "intentlog_undelivered_outcomes"} {
		err := s.read(ctx, func(r row) error {
			var finding string
			if err := r.scan(&finding); err != nil || finding == "ok" {
				return err
			}
			return fmt.Errorf("%w: %s", store.ErrCorrupt, finding)
		}, `PRAGMA integrity_check(`+table+`)`)
		wrap(&err, "table %s", table)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

const lostEventsSQL = `SELECT events, (SELECT count(*) FROM intentlog_job_events) FROM intentlog_log`

// checkCount checks the row of lostEventsSQL.
func checkCount(r row) error {
	var want, got int64
	if err := r.scan(&want, &got); err != nil || got == want {
		return err
	}
	return fmt.Errorf("%w: the log has %d events, want %d", store.ErrCorrupt, got, want)
}

// reindex is the Reindex of [storeadmin.Extras]. It first rebuilds SQLite's own indexes, which
// blocks all appends for a few seconds per million events, and then the index of open jobs.
//
// Damaged jobs are left unchanged and named in the returned error. If no job is visibly damaged but
// the log's total shows that events are missing, reindex reports that once and then accepts the
// loss. It can't determine which jobs are affected; they will look new or shorter, and may repeat a
// request.
func (s *Store) reindex(ctx context.Context, derive func(store.History) (store.Index, error)) (err error) {
	defer wrap(&err, "reindex log %s", s.path)
	if err := s.checkWritable(); err != nil {
		return err
	}

	err = s.writer.transact(ctx, func(t *transaction) error {
		return t.exec(ctx, `REINDEX intentlog_job_events; REINDEX intentlog_open_jobs; REINDEX intentlog_undelivered_outcomes`)
	})
	if err != nil {
		return err
	}

	entries, damaged, err := s.deriveEntries(ctx, derive)
	if err != nil {
		return err
	}

	for chunk := range slices.Chunk(entries, deleteStep) {
		err := s.write(ctx, func(ctx context.Context, t *transaction) error { return writeEntries(ctx, t, chunk) })
		if err != nil {
			return err
		}
	}

	if err := s.findEventless(ctx, &damaged); err != nil || len(damaged) > 0 {
		return cmp.Or(err, errors.Join(damaged...))
	}

	// No job is visibly damaged. If the total is still wrong, report that and correct it.
	lost := s.read(ctx, checkCount, lostEventsSQL)
	if !errors.Is(lost, store.ErrCorrupt) {
		return lost
	}
	return errors.Join(lost, s.writer.transact(ctx, func(t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_log SET events = (SELECT count(*) FROM intentlog_job_events)`)
	}))
}

// derivedEntry is the index entry that a job should have if its history still ends at end.
type derivedEntry struct {
	job   string
	end   jobEnd
	index store.Index
}

// deriveEntries reads every job, and returns the index entries that reindex has to write.
func (s *Store) deriveEntries(ctx context.Context, derive func(store.History) (store.Index, error)) (entries []derivedEntry, damaged damagedJobs, err error) {
	err = s.eachJob(ctx, func(j *jobReader) error {
		var index store.Index
		h, err := j.history()
		if err == nil && j.end.openStep > h.Events {
			err = j.end.check() // the old entry is the only evidence that events were lost
		}
		if err == nil {
			index, err = derive(h)
		}
		if err != nil {
			damaged.add(j.Job, err)
			return nil
		}

		markedEnded := j.end.ends && j.end.openStep == 0
		if !markedEnded || index.State != store.Ended {
			entries = append(entries, derivedEntry{j.Job, j.end, index})
		}
		return nil
	}, scanAllSQL)
	return entries, damaged, err
}

// writeEntries writes index entries. It skips a job that has grown since it was read, because that
// append has already written a newer entry.
func writeEntries(ctx context.Context, t *transaction, entries []derivedEntry) error {
	for _, e := range entries {
		var now jobEnd
		if err := eachRow(ctx, t, now.scan, headSQL, e.job); err != nil {
			return err
		}
		if now.Head != e.end.Head {
			continue
		}

		if err := t.exec(ctx, `UPDATE intentlog_job_events SET ends = ?2 WHERE rowid = `+lastEventSQL, e.job, e.index.State == store.Ended); err != nil {
			return err
		}
		if err := setIndex(ctx, t, e.job, now.Events, now.commitMS, e.index); err != nil {
			return err
		}
	}
	return nil
}
