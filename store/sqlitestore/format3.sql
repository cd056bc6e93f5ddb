-- Turns a log of format 2, as schema.sql creates it, into one of format 3.

-- Finds the decisions of operators, including what they have canceled, reported or given up. Quotes
-- in a stored response are escaped, so ordinary events don't match.
DROP INDEX IF EXISTS intentlog_job_events_resolved;
CREATE INDEX intentlog_job_events_resolved ON intentlog_job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED' OR (event_type <> 'ACTION_REQUESTED' AND instr(detail, '"by"') > 0);

-- A waiting job's since_ms is the time of its last event.
UPDATE intentlog_open_jobs AS o SET since_ms = coalesce((SELECT commit_ms FROM intentlog_job_events WHERE job_id = o.job_id AND step = o.step), since_ms)
WHERE state = 'waiting';

-- erased_head is how the request would begin if it were erased. Dropping the view drops its trigger.
DROP VIEW IF EXISTS intentlog_enqueue;
CREATE VIEW intentlog_enqueue (job_id, action_id, target, call, now_ms, digest, request, head, started_sum, request_sum, erased_head) AS
SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL WHERE 0;

CREATE TRIGGER intentlog_enqueue_request INSTEAD OF INSERT ON intentlog_enqueue
BEGIN
  -- If the action is already recorded, ignore an identical request and refuse a different one. Only
  -- the head and the body are compared, since the other lines may change between calls.
  SELECT CASE
    WHEN payload_digest = NEW.digest AND substr(detail, 1, length(NEW.head)) = NEW.head
      AND (substr(detail, length(NEW.head) + 1, 1) IN (char(10), '~') OR substr(detail, length(NEW.head) + 1, 10) = 'intentlog-')
    THEN RAISE(IGNORE)
    WHEN payload_digest = NEW.digest AND substr(detail, 1, length(NEW.erased_head)) = NEW.erased_head
    THEN RAISE(IGNORE)
    ELSE RAISE(ABORT, 'intentlog: the action is already recorded with a different request: do not repeat it unless it was rejected')
  END FROM (
    SELECT payload_digest, detail FROM intentlog_job_events
    WHERE job_id = NEW.job_id AND step = 2 AND action_id = NEW.action_id AND event_type = 'ACTION_REQUESTED'
    UNION ALL SELECT payload_digest, detail FROM intentlog_job_events
    WHERE action_id = NEW.action_id AND event_type = 'ACTION_REQUESTED' AND step > 2);

  -- Refuse a job that has lost its latest events, because appending would hide the loss.
  SELECT RAISE(ABORT, 'intentlog: the job is damaged: run intentctl verify')
  WHERE (SELECT step FROM intentlog_open_jobs WHERE job_id = NEW.job_id)
    IS NOT (SELECT CASE WHEN NOT ends THEN step END FROM intentlog_job_events WHERE job_id = NEW.job_id ORDER BY step DESC LIMIT 1);

  -- A damaged entry of the index can hide the job's events. The search then ends next to that entry.
  SELECT RAISE(ABORT, 'intentlog: the index of events is damaged near this job: run intentctl reindex') FROM (
    SELECT * FROM (SELECT rowid AS id, job_id, step, +job_id < NEW.job_id AS ordered FROM intentlog_job_events WHERE job_id < NEW.job_id ORDER BY job_id DESC, step DESC LIMIT 1)
    UNION ALL SELECT * FROM (SELECT rowid, job_id, step, +job_id > NEW.job_id FROM intentlog_job_events WHERE job_id > NEW.job_id ORDER BY job_id, step LIMIT 1)) i
  LEFT JOIN intentlog_job_events e ON e.rowid = i.id
  WHERE (i.ordered AND e.job_id = i.job_id AND e.step = i.step) IS NOT 1;

  INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail)
  SELECT NEW.job_id, NEW.job_id || '/1.' || NEW.call || '/1', 1, 1, 'STARTED', '', '',
    NEW.now_ms, NEW.now_ms, 0, NEW.started_sum + 1 + 1 + NEW.now_ms + NEW.now_ms, '{}'
  WHERE NOT EXISTS (SELECT 1 FROM intentlog_job_events WHERE job_id = NEW.job_id);
  UPDATE intentlog_log SET events = events + changes() + 1;

  INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail)
  SELECT NEW.job_id, NEW.job_id || '/' || attempt || '.' || NEW.call || '/' || step, attempt, step, 'ACTION_REQUESTED', NEW.action_id, NEW.digest,
    NEW.now_ms, ms, 0, NEW.request_sum + attempt + step + NEW.now_ms + ms, NEW.request
  FROM (SELECT attempt, step + 1 AS step, max(commit_ms, NEW.now_ms) AS ms FROM intentlog_job_events WHERE job_id = NEW.job_id ORDER BY intentlog_job_events.step DESC LIMIT 1);

  -- Make the job due for the new action, unless an earlier action is still open.
  DELETE FROM intentlog_open_jobs WHERE job_id = NEW.job_id AND state = 'waiting';
  INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms)
  SELECT job_id, step, 'active', '', NEW.target, '', commit_ms, NEW.now_ms FROM intentlog_job_events WHERE job_id = NEW.job_id ORDER BY step DESC LIMIT 1
  ON CONFLICT (job_id) DO UPDATE SET step = excluded.step, due_ms = CASE reason WHEN 'duplicate_effect' THEN excluded.due_ms ELSE due_ms END;
END;

UPDATE intentlog_log SET version = 3;
