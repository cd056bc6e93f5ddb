-- +goose Up
-- Finds what operators have canceled, reported or given up; job_events_resolved finds their other
-- decisions. Quotes in a stored body are escaped, so ordinary events don't match.
--
-- Appends wait while the index is built. To avoid that in a large log, first run the same statement
-- with CREATE INDEX CONCURRENTLY. If that fails, it leaves an invalid index, which is replaced here.
-- +goose StatementBegin
DO $plpgsql$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = pg_catalog.to_regclass($name$intentlog.job_events_by$name$)::oid AND indisvalid) THEN
    DROP INDEX IF EXISTS intentlog.job_events_by;
    CREATE INDEX job_events_by ON intentlog.job_events (commit_ms)
    WHERE event_type IN ('ACTION_REJECTED', 'ACTION_CONFIRMED', 'ACTION_PENDING', 'HOLD_UNKNOWN', 'COMPLETED') AND position('"by"'::bytea IN detail) > 0;
  END IF;
END
$plpgsql$;
-- +goose StatementEnd

-- A waiting job's since_ms is the time of its last event. A row that is locked is about to change.
UPDATE intentlog.open_jobs SET since_ms = commit_ms
WHERE job_id IN (SELECT job_id FROM intentlog.open_jobs WHERE state = 'waiting' FOR UPDATE SKIP LOCKED);

-- enqueue_request recognizes the repeat of an erased request. Migration 3 has its other comments.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.enqueue_request(job text, action text, target text, digest text, request bytea)
RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $plpgsql$
#variable_conflict use_variable
DECLARE
  id text := job || '/' || action;
  call uuid := gen_random_uuid();
  now_ms bigint := (extract(epoch FROM clock_timestamp()) * 1000)::bigint;
  first boolean := false; -- the job has ended, and has no row of open_jobs
  triggers_off boolean := current_setting('session_replication_role') = 'replica'; -- as in an import
  last record;
  entry record;
  known record;
BEGIN
  IF job || target !~ '^[A-Za-z0-9._:/-]*$' OR action !~ '^[A-Za-z0-9._:-]*$'
    OR greatest(length(job), length(target), 2 * length(action)) > 200 OR '' IN (job, target, action) OR target = '-' THEN
    RAISE 'invalid job %, action % or target %: use letters, digits and . _ : - (and / except in an action), at most 100 for an action and 200 otherwise; derive any other job ID as intent.ID does, and do not replace its characters, which can merge two jobs',
      left(job, 200), left(action, 100), left(target, 200) USING ERRCODE = 'invalid_parameter_value';
  ELSIF octet_length(request) > 1572864 THEN
    RAISE 'action %: the request has % bytes, and the limit is 1572864', id, octet_length(request) USING ERRCODE = 'program_limit_exceeded';
  END IF;
  LOOP
    SELECT e.tag, e.state INTO entry FROM intentlog.open_jobs e WHERE e.job_id = job FOR UPDATE;
    IF FOUND THEN -- the job is locked until this transaction ends
      SELECT e.step, e.attempt, e.commit_ms INTO STRICT last FROM intentlog.job_events e WHERE e.job_id = job ORDER BY e.step DESC LIMIT 1;
      EXIT;
    END IF;
    IF NOT EXISTS (SELECT FROM intentlog.job_events e WHERE e.job_id = job AND e.step = 1) THEN
      CONTINUE WHEN NOT intentlog.add_event(job, call, 1, 1, 'STARTED', '', '', '{}'::bytea, now_ms);
      PERFORM intentlog.add_event(job, call, 1, 2, 'ACTION_REQUESTED', id, digest, request, now_ms);
      INSERT INTO intentlog.open_jobs (job_id, step, tag, commit_ms, since_ms, due_ms, state, worker, target, reason)
      VALUES (job, 2, 0, now_ms, now_ms, now_ms, 'active', '', target, '');
      IF triggers_off THEN
        PERFORM intentlog.fill_in_last_event(job);
      END IF;
      RETURN true;
    END IF;
    -- The job has ended. This lock keeps others from deleting it, or adding to it.
    PERFORM pg_advisory_xact_lock(hashtextextended(job, 5811));
    SELECT e.step, e.attempt, e.commit_ms INTO last FROM intentlog.lock_last_event(job) e;
    CONTINUE WHEN NOT FOUND;
    first := NOT EXISTS (SELECT FROM intentlog.open_jobs e WHERE e.job_id = job);
    EXIT WHEN first;
  END LOOP;

  SELECT e.payload_digest, e.detail INTO known FROM intentlog.job_events e WHERE e.job_id = job AND e.step = 2 AND e.action_id = id AND e.event_type = 'ACTION_REQUESTED';
  IF NOT FOUND THEN
    SELECT e.payload_digest, e.detail INTO known FROM intentlog.job_events e WHERE e.action_id = id AND e.event_type = 'ACTION_REQUESTED' AND e.step > 2;
  END IF;
  IF FOUND AND known.payload_digest = digest AND intentlog.request_head(known.detail) = intentlog.request_head(request) THEN
    RETURN false;
  ELSIF FOUND AND known.payload_digest = digest AND substr(known.detail, 1, 12) = convert_to('intent' || 'log/2 ', 'UTF8') THEN
    -- The request is erased, and has only the hash of its head.
    IF position(convert_to(E'\nintent' || 'log-head: ' || (
      SELECT encode(sha256(string_agg(line, decode('0a', 'hex') ORDER BY line)), 'hex')
      FROM unnest(intentlog.request_head(request)) escaped, decode(escaped, 'escape') line), 'UTF8') IN known.detail) > 0 THEN
      RETURN false;
    END IF;
  END IF;
  IF FOUND THEN
    RAISE 'action % is already recorded with a different request: do not repeat it unless it was rejected', id USING ERRCODE = 'unique_violation';
  END IF;

  now_ms := greatest(now_ms, last.commit_ms);
  IF NOT intentlog.add_event(job, call, last.attempt, last.step + 1, 'ACTION_REQUESTED', id, digest, request, now_ms) THEN
    RAISE 'job % has changed since this transaction began: retry the transaction', job USING ERRCODE = 'serialization_failure';
  END IF;
  IF first THEN
    INSERT INTO intentlog.open_jobs (job_id, step, tag, commit_ms, since_ms, due_ms, state, worker, target, reason)
    VALUES (job, last.step + 1, 0, now_ms, now_ms, now_ms, 'active', '', target, '');
  ELSIF entry.state = 'waiting' THEN
    UPDATE intentlog.open_jobs e SET tag = 0, since_ms = now_ms, due_ms = now_ms, state = 'active', worker = '', target = target WHERE e.job_id = job;
  ELSIF entry.tag <> 0 THEN -- an earlier action is still open, and keeps its schedule
    UPDATE intentlog.open_jobs e SET tag = 0, due_ms = CASE e.reason WHEN 'duplicate_effect' THEN now_ms ELSE e.due_ms END WHERE e.job_id = job;
  END IF;
  IF triggers_off THEN
    PERFORM intentlog.fill_in_last_event(job);
  END IF;
  RETURN true;
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 6;
