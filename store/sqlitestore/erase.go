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
)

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
