-- +goose Up
-- A single row that identifies the log and its version.
CREATE TABLE intentlog.log (
  log_id uuid PRIMARY KEY DEFAULT gen_random_uuid(), -- a table in a publication can't be updated without a key
  version int NOT NULL,                 -- the last migration that was applied
  min_version int NOT NULL,             -- programs that don't know this migration refuse the log
  deleted_ms bigint NOT NULL DEFAULT 0, -- commit time of the latest event that was deleted
  lost_event text NOT NULL DEFAULT '',  -- an event that a process found missing; intentctl restored clears it
  on_outcome boolean NOT NULL DEFAULT false -- a program has opened the log with OnOutcome
);
INSERT INTO intentlog.log (version, min_version) VALUES (2, 2);

-- The events. Text columns use the "C" collation, because an index in a language's sort order can
-- lose rows when an operating system upgrade changes that order. A row that isn't found would cause
-- a request to be sent twice.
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
  checksum bigint NOT NULL,             -- covers all other columns except commit_ms
  detail bytea NOT NULL,                -- UTF-8; bytea because text can't contain NUL
  PRIMARY KEY (job_id, step)
);
-- The condition on commit_ms is always true. It keeps searches for a job's first event off this
-- index: a plan made while the log is empty would read all of it for each new job.
CREATE INDEX job_events_age ON intentlog.job_events (commit_ms, job_id) WHERE step = 1 AND commit_ms IS NOT NULL;
CREATE INDEX job_events_resolved ON intentlog.job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED';

-- The index of open jobs. An append deletes or replaces a job's row, and succeeds only if the row
-- still refers to the last event that the writer has seen.
CREATE TABLE intentlog.open_jobs (
  job_id text COLLATE "C" PRIMARY KEY,
  step int NOT NULL,                    -- of the last event
  tag bigint NOT NULL,                  -- the first 8 bytes of the SHA-256 of its event_id
  commit_ms bigint NOT NULL,            -- of the last event
  since_ms bigint NOT NULL,             -- commit time of the open action's request
  due_ms bigint,                        -- when a worker should next process the job; NULL for never
  state text COLLATE "C" NOT NULL,      -- active, held, waiting or pending
  worker text COLLATE "C" NOT NULL,
  target text COLLATE "C" NOT NULL,
  reason text COLLATE "C" NOT NULL
) WITH (fillfactor = 70);
-- The first column of the next two indexes is the job's queue: 0 for enqueued jobs, 1 for retries and 2 for polls.
-- Their conditions on a length are always true, and keep other queries off them.
CREATE INDEX open_jobs_due ON intentlog.open_jobs (
  (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), due_ms, job_id
) WHERE due_ms IS NOT NULL AND length(job_id) >= 0;
-- Finds the due jobs of each target, without reading the backlog of a target that has no room.
CREATE INDEX open_jobs_target ON intentlog.open_jobs (
  (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), target, due_ms
) WHERE due_ms IS NOT NULL AND length(target) >= 0;
-- The condition is always true. It keeps searches by job_id off this index: a plan made while
-- no job is open would read all of it for each append.
CREATE INDEX open_jobs_since ON intentlog.open_jobs (since_ms, job_id) WHERE since_ms IS NOT NULL;

-- One row for each run of a worker that isn't known to have stopped.
CREATE TABLE intentlog.workers (
  incarnation text COLLATE "C" PRIMARY KEY,
  worker text COLLATE "C" NOT NULL,
  seen_ms bigint NOT NULL,              -- the last heartbeat
  note text NOT NULL                    -- a message to the other workers
) WITH (fillfactor = 50);

-- The queue of outcomes for which OnOutcome has not yet succeeded.
CREATE TABLE intentlog.undelivered_outcomes (
  job_id text COLLATE "C" NOT NULL,
  step int NOT NULL,
  action text COLLATE "C" NOT NULL,
  since_ms bigint NOT NULL,             -- commit time of the event
  due_ms bigint NOT NULL DEFAULT 0,     -- when to call OnOutcome again
  failures int NOT NULL DEFAULT 0,
  last_error text NOT NULL DEFAULT '',
  PRIMARY KEY (job_id, step)
);
CREATE INDEX undelivered_outcomes_due ON intentlog.undelivered_outcomes (failures, due_ms, since_ms);

-- +goose StatementBegin
CREATE FUNCTION intentlog.queue_outcome() RETURNS trigger LANGUAGE plpgsql AS $plpgsql$
BEGIN
  IF (SELECT on_outcome FROM intentlog.log) THEN
    INSERT INTO intentlog.undelivered_outcomes (job_id, step, action, since_ms)
    VALUES (NEW.job_id, NEW.step, substr(NEW.action_id, length(NEW.job_id) + 2), NEW.commit_ms);
  END IF;
  RETURN NULL;
END
$plpgsql$;
-- +goose StatementEnd
-- A restore of the data alone inserts old events, whose outcomes were delivered long ago or are in
-- the restored queue. An append's commit_ms is never older than its statement. The expression here
-- must be the one that appends use, because with other rounding it would skip new outcomes.
CREATE TRIGGER queue_outcome AFTER INSERT ON intentlog.job_events FOR EACH ROW
WHEN (NEW.event_type IN ('ACTION_CONFIRMED', 'ACTION_REJECTED', 'HOLD_RESOLVED')
  AND NEW.commit_ms >= (date_part('epoch', statement_timestamp()) * 1000)::bigint)
EXECUTE FUNCTION intentlog.queue_outcome();

-- barrier writes to the WAL, so that its transaction's commit waits for the disk and for
-- synchronous standbys. It changes nothing, and roles that only read the log need it too.
--
-- A message reaches readers of logical decoding whichever tables they have asked for, and some of
-- them fail on it. So it is rolled back, which leaves it in the WAL. Only a reader that streams
-- unfinished transactions may still see it, followed by the rollback.
-- +goose StatementBegin
CREATE FUNCTION intentlog.barrier() RETURNS boolean LANGUAGE plpgsql AS $plpgsql$
BEGIN
  PERFORM pg_catalog.pg_logical_emit_message(true, 'barrier', '');
  RAISE SQLSTATE 'IL000';
EXCEPTION WHEN SQLSTATE 'IL000' THEN -- Any other error means that nothing was written.
  RETURN true;
END
$plpgsql$;
-- +goose StatementEnd
GRANT EXECUTE ON FUNCTION intentlog.barrier() TO PUBLIC;
