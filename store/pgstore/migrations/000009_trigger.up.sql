-- +goose Up
-- PostgreSQL parses a trigger's WHEN for each INSERT, but a function only once in a session. So the
-- test of commit_ms moves from the trigger queue_outcome into its function.
--
-- Replacing the trigger waits for transactions that have written to job_events, as by calling
-- enqueue. Appends wait from then until the migration commits. No event is read or rewritten.
-- +goose StatementBegin
DO $plpgsql$
DECLARE
  enabled "char";
BEGIN
  -- Only the body is replaced, which keeps what the owner has set, such as a search_path.
  EXECUTE (SELECT replace(pg_catalog.pg_get_functiondef(oid), prosrc, $body$
BEGIN
  -- A restore of the data alone inserts old events, whose outcomes were delivered long ago or are
  -- in the restored queue. An append's commit_ms is never older than its statement. This must round
  -- as appends do, or it would skip new outcomes.
  IF NEW.commit_ms < (pg_catalog.date_part('epoch', pg_catalog.statement_timestamp()) * 1000::float8)::bigint THEN
    RETURN NULL;
  END IF;
  IF (SELECT on_outcome FROM intentlog.log) THEN
    INSERT INTO intentlog.undelivered_outcomes (job_id, step, action, since_ms)
    VALUES (NEW.job_id, NEW.step, substr(NEW.action_id, length(NEW.job_id) + 2), NEW.commit_ms);
  END IF;
  RETURN NULL;
END
$body$) FROM pg_catalog.pg_proc WHERE oid = $name$intentlog.queue_outcome()$name$::regprocedure::oid);

  -- Replacing a trigger also resets when it fires, so that is set again afterward.
  SELECT tgenabled INTO enabled FROM pg_catalog.pg_trigger
  WHERE tgrelid = $name$intentlog.job_events$name$::regclass::oid AND tgname = 'queue_outcome';

  CREATE OR REPLACE TRIGGER queue_outcome AFTER INSERT ON intentlog.job_events FOR EACH ROW
  WHEN (NEW.event_type IN ('ACTION_CONFIRMED', 'ACTION_REJECTED', 'HOLD_RESOLVED'))
  EXECUTE FUNCTION intentlog.queue_outcome();

  IF enabled = 'D' THEN
    ALTER TABLE intentlog.job_events DISABLE TRIGGER queue_outcome;
  ELSIF enabled = 'A' THEN
    ALTER TABLE intentlog.job_events ENABLE ALWAYS TRIGGER queue_outcome;
  ELSIF enabled = 'R' THEN
    ALTER TABLE intentlog.job_events ENABLE REPLICA TRIGGER queue_outcome;
  END IF;
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 9;
