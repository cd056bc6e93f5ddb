-- A single row that identifies the log and holds its totals.
CREATE TABLE intentlog_log (
  id INTEGER PRIMARY KEY CHECK (id = 1),
  log_id TEXT NOT NULL DEFAULT (lower(hex(randomblob(16)))),
  version INTEGER NOT NULL,
  commits INTEGER NOT NULL DEFAULT 0,     -- number of the store's transactions; reveals an older copy
  events INTEGER NOT NULL DEFAULT 0,      -- expected number of rows in intentlog_job_events
  deleted_ms INTEGER NOT NULL DEFAULT 0,  -- commit time of the latest event that was deleted
  on_outcome INTEGER NOT NULL DEFAULT 0   -- 1 once a program has opened the log with OnOutcome
);
INSERT INTO intentlog_log (id, version) VALUES (1, 2);

CREATE TABLE intentlog_job_events (
  job_id TEXT NOT NULL,
  event_id TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step INTEGER NOT NULL,                  -- 1, 2, 3 and so on in each job
  event_type TEXT NOT NULL,
  action_id TEXT NOT NULL,
  payload_digest TEXT NOT NULL,
  emitted_at_ms INTEGER NOT NULL,
  commit_ms INTEGER NOT NULL,             -- never decreases within a job
  ends INTEGER NOT NULL,                  -- 1 if this event ended the job
  checksum INTEGER NOT NULL,              -- covers all other columns except ends
  detail TEXT NOT NULL,
  UNIQUE (job_id, step)
);
CREATE INDEX intentlog_job_events_ends ON intentlog_job_events (commit_ms) WHERE ends;
CREATE INDEX intentlog_job_events_resolved ON intentlog_job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED';
-- Finds an action's request. Most requests are at step 2, where the unique key finds them instead.
CREATE INDEX intentlog_job_events_action ON intentlog_job_events (action_id) WHERE event_type = 'ACTION_REQUESTED' AND step > 2;

-- The index of open jobs. A job has a row here unless its last event ended it, so losing either the
-- row or the event is detected.
CREATE TABLE intentlog_open_jobs (
  job_id TEXT PRIMARY KEY,
  step INTEGER NOT NULL,                  -- of the last event
  state TEXT NOT NULL,                    -- active, held, waiting or pending
  worker TEXT NOT NULL,
  target TEXT NOT NULL,
  reason TEXT NOT NULL,
  since_ms INTEGER NOT NULL,              -- commit time of the open action's request
  due_ms INTEGER                          -- when a worker should next process the job; NULL for never
) WITHOUT ROWID;
-- Every call adds and removes an active job, and each index costs its commits a page. So active
-- jobs are left out of the indexes for listing, and queries sort them.
-- The first column of the next three is the job's queue: 0 for enqueued jobs, 1 for retries and 2 for polls.
CREATE INDEX intentlog_open_jobs_active ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, due_ms, target) WHERE state = 'active';
CREATE INDEX intentlog_open_jobs_due ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, due_ms, target) WHERE state <> 'active';
-- Finds the due jobs of each target, without reading the backlog of a target that has no room.
CREATE INDEX intentlog_open_jobs_target ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, target, due_ms) WHERE due_ms IS NOT NULL;
-- Covering indexes for listing and counting.
CREATE INDEX intentlog_open_jobs_since ON intentlog_open_jobs (since_ms, job_id, step, state, worker, target, reason, due_ms) WHERE state <> 'active';
CREATE INDEX intentlog_open_jobs_groups ON intentlog_open_jobs (state, target, reason, due_ms IS NULL, since_ms, due_ms) WHERE state <> 'active';

-- One row for each run of a worker that isn't known to have stopped.
CREATE TABLE intentlog_workers (
  incarnation TEXT PRIMARY KEY,
  worker TEXT NOT NULL,
  seen_ms INTEGER NOT NULL,               -- the last heartbeat
  note TEXT NOT NULL                      -- a message to the other workers
) WITHOUT ROWID;

-- The queue of outcomes for which OnOutcome has not yet succeeded.
CREATE TABLE intentlog_undelivered_outcomes (
  job_id TEXT NOT NULL,
  step INTEGER NOT NULL,
  action TEXT NOT NULL,
  since_ms INTEGER NOT NULL,              -- commit time of the event
  due_ms INTEGER NOT NULL DEFAULT 0,      -- when to call OnOutcome again
  failures INTEGER NOT NULL DEFAULT 0,
  last_error TEXT NOT NULL DEFAULT '',
  PRIMARY KEY (job_id, step)
) WITHOUT ROWID;
CREATE INDEX intentlog_undelivered_outcomes_due ON intentlog_undelivered_outcomes (failures, due_ms, since_ms);

-- SQLite has no stored procedures, so Enqueue inserts its arguments into this view, and the trigger
-- below does the work.
CREATE VIEW intentlog_enqueue (job_id, action_id, target, call, now_ms, digest, request, head, started_sum, request_sum) AS
SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL WHERE 0;

CREATE TRIGGER intentlog_enqueue_request INSTEAD OF INSERT ON intentlog_enqueue
BEGIN
  -- If the action is already recorded, ignore an identical request and refuse a different one. Only
  -- the head and the body are compared, since the other lines may change between calls.
  SELECT CASE
    WHEN payload_digest = NEW.digest AND substr(detail, 1, length(NEW.head)) = NEW.head
      AND (substr(detail, length(NEW.head) + 1, 1) IN (char(10), '~') OR substr(detail, length(NEW.head) + 1, 10) = 'intentlog-')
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
