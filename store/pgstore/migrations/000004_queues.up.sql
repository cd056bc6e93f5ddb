-- +goose Up
-- Logs of version 3 differ: some already have the views below, and some lack the primary key of
-- the table log, without which the UPDATE at the end fails in a publication.
-- +goose StatementBegin
DO $plpgsql$
BEGIN
  IF pg_catalog.to_regclass($name$intentlog.open_jobs_target$name$) IS NULL
    OR pg_catalog.strpos(pg_catalog.pg_get_viewdef(pg_catalog.to_regclass($name$intentlog.actions$name$)::oid), 'HOLD_RESOLVED') = 0 THEN
    RAISE 'the log is too old to upgrade, because it was written by a version from before 2026-12-27: finish its jobs with that version, and start a new log in another schema once they can no longer be redelivered'
      USING ERRCODE = 'IL001';
  END IF;

  IF NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = $name$intentlog.log$name$::regclass::oid AND indisprimary) THEN
    ALTER TABLE intentlog.log ADD PRIMARY KEY (log_id);
  END IF;
END
$plpgsql$;
-- +goose StatementEnd

-- One row for each job, for joining with your own tables. Lookups by job_id are fast; to list only
-- the open jobs, query open_jobs instead.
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

-- One row for each action. Its outcome is requested, held or pending while it is open, and then
-- confirmed, rejected or abandoned. A confirmation is final. A rejection that the service has
-- contradicted is held again, with the reason 'contradicted', until an operator decides.
CREATE OR REPLACE VIEW intentlog.actions AS
SELECT r.job_id,
  substr(r.action_id, length(r.job_id) + 2) AS action,
  r.step, -- of the request; a job's actions are performed in this order
  CASE
    WHEN l.event_type = 'ACTION_CONFIRMED' THEN 'confirmed'
    WHEN l.event_type = 'ACTION_REJECTED' THEN 'rejected'
    WHEN l.event_type = 'ACTION_PENDING' THEN 'pending'
    WHEN l.event_type = 'HOLD_UNKNOWN' THEN 'held'
    WHEN starts_with(l.detail, '{"decision":"confirm"') THEN 'confirmed'
    WHEN starts_with(l.detail, '{"decision":"reject"') THEN 'rejected'
    WHEN starts_with(l.detail, '{"decision":"give_up"') THEN 'abandoned'
    ELSE 'requested'
  END AS outcome,
  -- Of a hold, or of a rejection: rejected, expired or canceled. A cast to json would fail on \u0000.
  coalesce(substring(l.detail FROM '^[{]"reason":"([a-z_]+)"'), CASE WHEN starts_with(l.detail, '{"decision":"reject"') THEN 'rejected' END) AS reason,
  l.detail -- the receipt, rejection, hold or resolution
FROM intentlog.job_events r LEFT JOIN LATERAL (
  SELECT event_type, convert_from(detail, 'UTF8') AS detail FROM intentlog.job_events
  WHERE job_id = r.job_id AND step > r.step AND action_id = r.action_id
  ORDER BY event_type = 'ACTION_CONFIRMED' DESC,
    CASE WHEN event_type = 'HOLD_RESOLVED' THEN starts_with(convert_from(detail, 'UTF8'), '{"decision":"confirm"') ELSE false END DESC,
    step DESC
  LIMIT 1
) l ON true
WHERE r.event_type = 'ACTION_REQUESTED';

UPDATE intentlog.log SET version = 4;
