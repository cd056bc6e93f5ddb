-- +goose Up
-- The first column of both indexes is the job's queue: 0 for enqueued jobs, 1 for retries and 2 for polls.
-- Their conditions on a length are always true, and keep other queries off them.
DROP INDEX intentlog.open_jobs_due, intentlog.open_jobs_pending, intentlog.open_jobs_target;
CREATE INDEX open_jobs_due ON intentlog.open_jobs (
  (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), due_ms, job_id
) WHERE due_ms IS NOT NULL AND length(job_id) >= 0;
-- Finds the due jobs of each target, without reading the backlog of a target that has no room.
CREATE INDEX open_jobs_target ON intentlog.open_jobs (
  (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), target, due_ms
) WHERE due_ms IS NOT NULL AND length(target) >= 0;

-- A job that waits for a retry keeps the reason of its last hold in open_jobs, but not in this view.
CREATE OR REPLACE VIEW intentlog.jobs AS
SELECT e.job_id,
  coalesce(o.state, 'ended') AS state,
  coalesce(o.worker, '') AS worker,
  coalesce(o.target, '') AS target,
  CASE WHEN o.state = 'held' THEN o.reason ELSE '' END AS reason,
  to_timestamp(coalesce(o.since_ms, l.commit_ms) / 1000.0) AS since,
  to_timestamp(o.due_ms / 1000.0) AS due,
  l.step AS events
FROM intentlog.job_events e LEFT JOIN intentlog.open_jobs o ON o.job_id = e.job_id
CROSS JOIN LATERAL (
  SELECT step, commit_ms FROM intentlog.job_events WHERE job_id = e.job_id ORDER BY step DESC LIMIT 1
) l
WHERE e.step = 1;

UPDATE intentlog.log SET version = 4;
