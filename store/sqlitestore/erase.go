package sqlitestore

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

const (
	hasUndeliveredSQL = `SELECT EXISTS (SELECT 1 FROM intentlog_undelivered_outcomes WHERE job_id = ?)`
	replaceDataSQL    = `UPDATE intentlog_job_events SET payload_digest = ?, detail = ?, checksum = ? + commit_ms WHERE job_id = ? AND step = ?`
	jobsBetweenSQL    = `SELECT DISTINCT job_id FROM intentlog_job_events WHERE job_id >= ? AND job_id < ? ORDER BY job_id`
)

// jobsBetween is the JobsBetween of [storeadmin.Extras].
func (s *Store) jobsBetween(ctx context.Context, from, to string) (jobs []string, err error) {
	defer wrap(&err, "list jobs from %q", from)
	if err := s.settle(ctx); err != nil {
		return nil, err
	}

	err = s.read(ctx, func(r row) error {
		jobs = append(jobs, "")
		return r.scan(&jobs[len(jobs)-1])
	}, jobsBetweenSQL, from, to)
	if err != nil {
		return nil, err
	}

	// A damaged entry of the index could make the search start too late. One that ends it too early
	// is next to the last job, and is noticed when that job is read.
	if err := s.read(ctx, checkNeighbors, neighborsSQL, from); err != nil {
		return nil, err
	}
	return jobs, nil
}

// erase is the Erase of [storeadmin.Extras].
func (s *Store) erase(ctx context.Context, after store.Head, replaced []store.Event, last store.Event) (err error) {
	job := last.JobID
	defer wrap(&err, "erase job %q", job)

	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		var end jobEnd
		if err := eachRow(ctx, t, end.scan, headSQL, job); err != nil {
			return err
		}
		if err := end.checkAt(after); err != nil {
			return err
		}

		var undelivered bool
		if err := eachRow(ctx, t, into(&undelivered), hasUndeliveredSQL, job); err != nil {
			return err
		}
		if undelivered {
			return storeadmin.ErrUndelivered
		}

		for _, e := range replaced {
			if err := t.exec(ctx, replaceDataSQL, e.PayloadDigest, e.Detail, eventSum(&e), job, int64(e.Step)); err != nil {
				return err
			}
		}

		commitMS := max(time.Now().UnixMilli(), end.commitMS)
		t.added++
		return insertEvent(ctx, t, &last, commitMS, true, eventSum(&last))
	})
}
