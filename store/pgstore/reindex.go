package pgstore

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// reindexSQL updates open_jobs for the jobs that haven't changed since they were read. It is safe
// against concurrent appends. An append to an open job deletes the row first, so the update finds
// nothing, and an append to a job without a row waits for the lock of lockSQL.
var reindexSQL = `WITH ` + declare(headTypes+indexTypes) + `k AS MATERIALIZED (
  SELECT m.*, last_event.commit_ms, coalesce(nullif(m.since, 0), last_event.commit_ms) AS since_ms, {now} + nullif(m.wait, -1) AS due_ms
  FROM unnest($1, $2, $3, $4, $5, $6, $7, $8, $9) AS m(job_id, step, tag, state, worker, target, reason, since, wait),
    LATERAL (SELECT step, event_id, commit_ms FROM {schema}.job_events WHERE job_id = m.job_id ORDER BY step DESC LIMIT 1) last_event
  WHERE last_event.step = m.step AND ` + tagSQL + ` = m.tag),
u AS (UPDATE {schema}.open_jobs o SET ({entry}) = (SELECT {entry} FROM k WHERE k.job_id = o.job_id)
  WHERE job_id = ANY(ARRAY(SELECT job_id FROM k WHERE state <> 'ended'))),
d AS (DELETE FROM {schema}.open_jobs WHERE job_id = ANY(ARRAY(SELECT job_id FROM k WHERE state = 'ended')))
INSERT INTO {schema}.open_jobs ({entry}) SELECT {entry} FROM k
WHERE state <> 'ended' AND (SELECT true FROM {schema}.open_jobs o WHERE o.job_id = k.job_id) IS NULL
RETURNING {server}`

// reindexStep is the number of jobs updated in one transaction.
const reindexStep = 200

// reindex is the Reindex of [storeadmin.Extras]. It reads all events, and may run concurrently with
// appends. If a job has fewer events than its index entry says, reindex returns [store.ErrCorrupt]
// and keeps the entry, so that a later append can't hide the loss.
func (s *Store) reindex(ctx context.Context, index func(store.History) (store.Index, error)) error {
	var group []*pending
	err := s.scan(ctx, true, func(r *reader) error {
		err := r.checkEvents()
		if err == nil && r.open.Events > r.h.Events {
			err = r.lost()
		}
		if err != nil {
			return err
		}

		i, err := index(r.h)
		if err != nil {
			return fmt.Errorf("index of job %q: %w", r.h.Job, err)
		}
		if i.State == store.Ended && r.open.Events == 0 {
			return nil
		}

		group = append(group, &pending{job: r.h.Job, after: r.h.Head, index: i})
		if len(group) == reindexStep {
			err = s.writeEntries(ctx, group)
			group = group[:0]
		}
		return err
	})
	if err == nil && len(group) > 0 {
		err = s.writeEntries(ctx, group)
	}
	if err != nil {
		return fmt.Errorf("reindex: %w", err)
	}
	return nil
}

func (s *Store) writeEntries(ctx context.Context, group []*pending) error {
	args := append(headParams(group), indexParams(group)...)
	return s.run(ctx, s.writer, ignore, step{lockSQL, args[:1]}, step{reindexSQL, args})
}
