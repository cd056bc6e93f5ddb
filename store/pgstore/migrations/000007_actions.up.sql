-- +goose Up
-- One row for each action. Its outcome is requested, held or pending while it is open, and then
-- confirmed, rejected or abandoned. A confirmation is final. A rejection that the service has
-- contradicted is held again, with the reason 'contradicted', until an operator decides.
--
-- The view reads each job's events once. It starts from the job's first event so that a join on
-- job_id, which PostgreSQL can't push into DISTINCT ON, reads only the jobs that match.
--
-- Replacing a view keeps its grants, but not an option that its owner has set, such as security_invoker.
-- +goose StatementBegin
DO $plpgsql$
DECLARE
  options text := (SELECT array_to_string(reloptions, ', ') FROM pg_catalog.pg_class WHERE oid = $name$intentlog.actions$name$::regclass);
BEGIN
  CREATE OR REPLACE VIEW intentlog.actions AS
  SELECT j.job_id,
    substr(l.action_id, length(j.job_id) + 2) AS action,
    l.request_step AS step, -- a job's actions are performed in this order
    CASE
      WHEN l.event_type = 'ACTION_CONFIRMED' THEN 'confirmed'
      WHEN l.event_type = 'ACTION_REJECTED' THEN 'rejected'
      WHEN l.event_type = 'ACTION_PENDING' THEN 'pending'
      WHEN l.event_type = 'HOLD_UNKNOWN' THEN 'held'
      WHEN starts_with(d.detail, '{"decision":"confirm"') THEN 'confirmed'
      WHEN starts_with(d.detail, '{"decision":"reject"') THEN 'rejected'
      WHEN starts_with(d.detail, '{"decision":"give_up"') THEN 'abandoned'
      ELSE 'requested'
    END AS outcome,
    -- Of a hold, or of a rejection: rejected, expired or canceled.
    coalesce(substring(d.detail FROM '^[{]"reason":"([a-z_]+)"'), CASE WHEN starts_with(d.detail, '{"decision":"reject"') THEN 'rejected' END) AS reason,
    -- The receipt, rejection, hold or resolution. jsonb refuses an escaped NUL, so that becomes U+FFFD.
    -- Escaped backslashes are set aside meanwhile, as a character that JSON never contains.
    CASE WHEN strpos(d.detail, E'\\u0000') = 0 THEN d.detail
      ELSE replace(replace(replace(d.detail, E'\\\\', chr(1)), E'\\u0000', E'\\ufffd'), chr(1), E'\\\\')
    END AS detail
  FROM intentlog.job_events j CROSS JOIN LATERAL (
    SELECT DISTINCT ON (action_id) action_id, event_type, detail, min(step) OVER (PARTITION BY action_id) AS request_step
    FROM intentlog.job_events
    WHERE job_id = j.job_id AND action_id <> ''
    ORDER BY action_id, event_type = 'ACTION_CONFIRMED' DESC,
      CASE WHEN event_type = 'HOLD_RESOLVED' THEN starts_with(convert_from(detail, 'UTF8'), '{"decision":"confirm"') ELSE false END DESC,
      step DESC
  ) l CROSS JOIN LATERAL (
    SELECT CASE WHEN l.event_type <> 'ACTION_REQUESTED' THEN convert_from(l.detail, 'UTF8') END AS detail
  ) d
  WHERE j.step = 1;

  IF options IS NOT NULL THEN
    EXECUTE format('ALTER VIEW %s SET (%s)', $name$intentlog.actions$name$::regclass, options);
  END IF;
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 7;
