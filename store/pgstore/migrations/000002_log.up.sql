-- +goose Up
-- One row: which log this is, and what a program must know to use it.
CREATE TABLE intentlog.log (
  log_id uuid NOT NULL DEFAULT gen_random_uuid(),
  version int NOT NULL,                 -- the last migration that was applied
  min_version int NOT NULL,             -- a program written for an earlier one cannot use the log
  deleted_ms bigint NOT NULL DEFAULT 0  -- the latest event of any deleted job
);
INSERT INTO intentlog.log (version, min_version) VALUES (2, 2);

-- The events. Texts compare by their bytes: an index in the order of a language can lose
-- rows when the operating system changes that order, and a row that is not found would be
-- an effect that happens twice.
CREATE TABLE intentlog.job_events (
  job_id text COLLATE "C" NOT NULL,
  event_id text COLLATE "C" NOT NULL,
  attempt int NOT NULL,
  step int NOT NULL,                    -- 1, 2, 3 and so on in each job
  event_type text COLLATE "C" NOT NULL,
  action_id text COLLATE "C" NOT NULL,
  payload_digest text COLLATE "C" NOT NULL,
  emitted_at_ms bigint NOT NULL,        -- the writer's clock
  commit_ms bigint NOT NULL,            -- the server's clock; never decreases within a job
  checksum bigint NOT NULL,             -- of the other columns but commit_ms
  detail bytea NOT NULL,                -- text, but text refuses a NUL
  PRIMARY KEY (job_id, step)
);
CREATE INDEX job_events_age ON intentlog.job_events (commit_ms, job_id) WHERE step = 1;
CREATE INDEX job_events_resolved ON intentlog.job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED';

-- The open jobs. An append deletes or replaces the row,
-- only if it still names the last event that the writer has seen.
CREATE TABLE intentlog.open_jobs (
  job_id text COLLATE "C" PRIMARY KEY,
  step int NOT NULL,                    -- of the last event
  tag bigint NOT NULL,                  -- the first 8 bytes of the SHA-256 of its event_id
  commit_ms bigint NOT NULL,            -- of the last event
  since_ms bigint NOT NULL,             -- commit time of the open action's request
  due_ms bigint,                        -- when a worker should look at the job; NULL: never
  state text COLLATE "C" NOT NULL,      -- active, held or waiting
  worker text COLLATE "C" NOT NULL,
  target text COLLATE "C" NOT NULL,
  reason text COLLATE "C" NOT NULL
) WITH (fillfactor = 70);
CREATE INDEX open_jobs_due ON intentlog.open_jobs (due_ms, job_id) WHERE due_ms IS NOT NULL;
-- The condition is always true. It keeps searches by job_id off this index: a plan made while
-- no job is open would read all of it for each append.
CREATE INDEX open_jobs_since ON intentlog.open_jobs (since_ms, job_id) WHERE since_ms IS NOT NULL;

-- The incarnations of workers that were not closed.
CREATE TABLE intentlog.workers (
  incarnation text COLLATE "C" PRIMARY KEY,
  worker text COLLATE "C" NOT NULL,
  seen_ms bigint NOT NULL,              -- the last heartbeat
  note text NOT NULL                    -- what the worker tells the others
) WITH (fillfactor = 50);

-- One row for each job, to be joined with tables of others. It has an index for job_id;
-- for the open jobs alone read open_jobs.
CREATE VIEW intentlog.jobs AS
SELECT e.job_id,
  coalesce(o.state, 'ended') AS state,
  coalesce(o.worker, '') AS worker,
  coalesce(o.target, '') AS target,
  coalesce(o.reason, '') AS reason,
  to_timestamp(coalesce(o.since_ms, l.commit_ms) / 1000.0) AS since,
  to_timestamp(o.due_ms / 1000.0) AS due,
  l.step AS events
FROM intentlog.job_events e LEFT JOIN intentlog.open_jobs o ON o.job_id = e.job_id
CROSS JOIN LATERAL (
  SELECT step, commit_ms FROM intentlog.job_events WHERE job_id = e.job_id ORDER BY step DESC LIMIT 1
) l
WHERE e.step = 1;

-- One row for each action, with its outcome: pending, held, confirmed, rejected or abandoned.
-- A receipt counts whatever else was recorded.
CREATE VIEW intentlog.actions AS
SELECT r.job_id,
  substr(r.action_id, length(r.job_id) + 2) AS action,
  CASE
    WHEN l.event_type = 'ACTION_CONFIRMED' THEN 'confirmed'
    WHEN l.event_type = 'ACTION_REJECTED' THEN 'rejected'
    WHEN l.event_type = 'HOLD_UNKNOWN' THEN 'held'
    WHEN position('{"decision":"confirm"'::bytea IN l.detail) = 1 THEN 'confirmed'
    WHEN position('{"decision":"reject"'::bytea IN l.detail) = 1 THEN 'rejected'
    WHEN position('{"decision":"give_up"'::bytea IN l.detail) = 1 THEN 'abandoned'
    ELSE 'pending'
  END AS outcome,
  convert_from(l.detail, 'UTF8') AS detail -- the receipt, refusal, hold or resolution
FROM intentlog.job_events r LEFT JOIN LATERAL (
  SELECT event_type, detail FROM intentlog.job_events WHERE job_id = r.job_id AND step > r.step AND action_id = r.action_id
  ORDER BY event_type = 'ACTION_CONFIRMED' DESC, step DESC LIMIT 1
) l ON true
WHERE r.event_type = 'ACTION_REQUESTED';
