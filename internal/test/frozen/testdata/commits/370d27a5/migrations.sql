-- 000001_schema.up.sql
-- +goose Up
CREATE SCHEMA IF NOT EXISTS intentlog;

-- 000002_log.up.sql
-- +goose Up
-- A single row that identifies the log and its version.
CREATE TABLE intentlog.log (
  log_id uuid NOT NULL DEFAULT gen_random_uuid(),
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
CREATE INDEX open_jobs_due ON intentlog.open_jobs (due_ms, job_id) WHERE due_ms IS NOT NULL AND state <> 'pending';
CREATE INDEX open_jobs_pending ON intentlog.open_jobs (due_ms, job_id) WHERE due_ms IS NOT NULL AND state = 'pending';
-- Finds the due jobs of each target, without reading the backlog of a target that is paused.
-- The condition on target is always true. It keeps other queries off this index.
CREATE INDEX open_jobs_target ON intentlog.open_jobs ((state = 'pending'), target, due_ms) WHERE due_ms IS NOT NULL AND length(target) >= 0;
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
CREATE TRIGGER queue_outcome AFTER INSERT ON intentlog.job_events FOR EACH ROW
WHEN (NEW.event_type IN ('ACTION_CONFIRMED', 'ACTION_REJECTED', 'HOLD_RESOLVED')) EXECUTE FUNCTION intentlog.queue_outcome();

-- One row for each job, for joining with your own tables. Lookups by job_id are fast; to list only
-- the open jobs, query open_jobs instead.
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

-- One row for each action. Its outcome is requested, held or pending while it is open, and then
-- confirmed, rejected or abandoned. A confirmation is final. A rejection that the service has
-- contradicted is held again, with the reason 'contradicted', until an operator decides.
CREATE VIEW intentlog.actions AS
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

-- 000003_enqueue.up.sql
-- +goose Up
-- The function enqueue adds an intent in the caller's own transaction. It checks its arguments,
-- and runs with the rights of its owner, so a role that may call it needs no other rights. The
-- other functions here are internal.

-- Finds an action's request. Most requests are at step 2, where the primary key finds them instead.
CREATE INDEX job_events_action ON intentlog.job_events (action_id) WHERE event_type = 'ACTION_REQUESTED' AND step > 2;

-- +goose StatementBegin
CREATE FUNCTION intentlog.add_event(job text, call uuid, attempt int, step int, type text, action text, digest text, detail text, commit_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $plpgsql$
BEGIN
  INSERT INTO intentlog.job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, checksum, detail)
  SELECT $1, id, $3, $4, $5, $6, $7, $9, $9, ('x' || left(encode(sha256(convert_to(concat_ws(E'\n', $1, id, $3, $4, $5, $6, $7, $9, $8), 'UTF8')), 'hex'), 16))::bit(64)::bigint,
    convert_to($8, 'UTF8')
  FROM concat($1, '/', $3, '.', $2, '/', $4) id
  ON CONFLICT DO NOTHING;
  RETURN FOUND;
END
$plpgsql$;
-- +goose StatementEnd

-- request_head returns the part of a request that, together with the body, defines its identity:
-- the method, target, path and significant headers.
-- +goose StatementBegin
CREATE FUNCTION intentlog.request_head(request text) RETURNS text[] LANGUAGE sql IMMUTABLE AS $sql$
  SELECT ARRAY(SELECT lower(split_part(line, ' ', 1)) || substr(line, strpos(line, ' '))
    FROM string_to_table(split_part(request, E'\n\n', 1), E'\n') line WHERE line !~ ('^~|^intent' || 'log-') ORDER BY 1)
$sql$;
-- +goose StatementEnd

-- lock_last_event keeps a job's last event from being deleted, and returns it. It runs with the
-- rights of its owner, because locking a row requires the right to update it.
-- +goose StatementBegin
CREATE FUNCTION intentlog.lock_last_event(job text) RETURNS TABLE (step int, attempt int, commit_ms bigint) LANGUAGE sql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $sql$
  SELECT e.step, e.attempt, e.commit_ms FROM intentlog.job_events e WHERE e.job_id = $1 ORDER BY e.step DESC LIMIT 1 FOR KEY SHARE
$sql$;
-- +goose StatementEnd

-- enqueue_request takes a request in the log's own format: see docs/formats.md. It returns false
-- if the action is already recorded. It can't check that format, and a malformed request makes its
-- whole job unreadable. So it runs with the caller's rights, which must allow appending events.
-- +goose StatementBegin
CREATE FUNCTION intentlog.enqueue_request(job text, action text, target text, digest text, request text)
RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $plpgsql$
#variable_conflict use_variable
DECLARE
  id text := job || '/' || action;
  call uuid := gen_random_uuid();
  now_ms bigint := (extract(epoch FROM clock_timestamp()) * 1000)::bigint;
  first boolean := false; -- the job has ended, and has no row of open_jobs
  last record;
  entry record;
  known record;
BEGIN
  IF job || target !~ '^[A-Za-z0-9._:/-]*$' OR action !~ '^[A-Za-z0-9._:-]*$'
    OR greatest(length(job), length(target), 2 * length(action)) > 200 OR '' IN (job, target, action) OR target = '-' THEN
    RAISE 'invalid job %, action % or target %: use letters, digits and . _ : - (and / except in an action), at most 100 for an action and 200 otherwise', job, action, target USING ERRCODE = 'invalid_parameter_value';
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
      CONTINUE WHEN NOT intentlog.add_event(job, call, 1, 1, 'STARTED', '', '', '{}', now_ms);
      PERFORM intentlog.add_event(job, call, 1, 2, 'ACTION_REQUESTED', id, digest, request, now_ms);
      INSERT INTO intentlog.open_jobs (job_id, step, tag, commit_ms, since_ms, due_ms, state, worker, target, reason)
      VALUES (job, 2, 0, now_ms, now_ms, now_ms, 'active', '', target, '');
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
  IF FOUND AND known.payload_digest = digest AND intentlog.request_head(convert_from(known.detail, 'UTF8')) = intentlog.request_head(request) THEN
    RETURN false;
  ELSIF FOUND THEN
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
  RETURN true;
END
$plpgsql$;
-- +goose StatementEnd

-- A transaction may add thousands of intents to one job, and updating the job's row in open_jobs
-- each time would be slow. Instead the row is marked once with the tag 0, and this trigger fills in
-- the last event at commit.
-- +goose StatementBegin
CREATE FUNCTION intentlog.name_last_event() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $plpgsql$
BEGIN
  UPDATE intentlog.open_jobs o SET step = l.step, commit_ms = l.commit_ms,
    tag = ('x' || left(encode(sha256(convert_to(l.event_id, 'UTF8')), 'hex'), 16))::bit(64)::bigint
  FROM (SELECT e.step, e.commit_ms, e.event_id FROM intentlog.job_events e WHERE e.job_id = NEW.job_id ORDER BY e.step DESC LIMIT 1) l
  WHERE o.job_id = NEW.job_id AND o.tag = 0;
  RETURN NULL;
END
$plpgsql$;
-- +goose StatementEnd
CREATE CONSTRAINT TRIGGER name_last_event AFTER INSERT OR UPDATE ON intentlog.open_jobs
DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.tag = 0) EXECUTE FUNCTION intentlog.name_last_event();

-- may_be_secret reports whether a header or query parameter looks like a credential. Those are
-- refused, because they would be stored in the log.
-- +goose StatementBegin
CREATE FUNCTION intentlog.may_be_secret(name text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS $plpgsql$
BEGIN
  name := replace(lower(name), '_', '-');
  RETURN name !~ 'idempoten' AND name NOT IN ('authority', 'content-type', 'accept') AND (
    name ~ 'key$' AND name !~ '(partition|surrogate|cache|public|primary|sort|dedup).*key$' OR name ~ '(^|-)(sig|sign|otp|pass)$' OR
    regexp_replace(name, 'author(?!i)', '', 'g') ~ 'auth|cookie|token|secret|passw|passphrase|pwd|credential|apikey|signature|session|jwt|bearer|dpop|honeycomb-team');
END
$plpgsql$;
-- +goose StatementEnd

-- unescape decodes the percent-encoded printable ASCII characters in a URL.
-- +goose StatementBegin
CREATE FUNCTION intentlog.unescape(escaped text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $plpgsql$
BEGIN
  RETURN (SELECT coalesce(string_agg(CASE WHEN m[1] IS NULL THEN m[2] ELSE chr(get_byte(decode(m[1], 'hex'), 0)) END, '' ORDER BY n), '')
    FROM regexp_matches(escaped, '%([2-7][0-9A-Fa-f])|([^%]+|%)', 'g') WITH ORDINALITY AS part (m, n));
END
$plpgsql$;
-- +goose StatementEnd

-- enqueue records an intent as an action of a job. A worker sends it after the caller's transaction
-- commits, but never starts a request after expires. enqueue returns false if the same request is
-- already recorded. It doesn't know the contract's SecretFields, so the whole body is stored.
-- +goose StatementBegin
CREATE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body text DEFAULT '', headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $plpgsql$
DECLARE
  lines text := ''; -- of the headers
  plain_path text := split_part(path, '?', 1);
  query text := substr(path, length(plain_path) + 2);
  digest text := encode(sha256(convert_to(body, 'UTF8')), 'hex');
  name text;
  value text;
  -- What Go's reader counts as white space. \s and [[:cntrl:]] depend on the locale.
  space constant text := '[ \u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]';
BEGIN
  IF num_nulls(job, action, target, method, path, body, headers) > 0 THEN
    RAISE 'job %, action %: an argument is NULL', job, action USING ERRCODE = 'null_value_not_allowed';
  ELSIF method !~ '^(?!CONNECT$|TRACE$)[A-Z]*$' OR (method = '' AND path <> '') THEN -- both are empty without HTTP
    RAISE 'invalid method %: use an upper-case HTTP method other than CONNECT and TRACE', method USING ERRCODE = 'invalid_parameter_value';
  ELSIF plain_path ~ $re$^[^/]|^//|[^]A-Za-z0-9._~:/[@!$&'()*+,;=%-]|%(?![0-9A-Fa-f]{2})$re$ OR query ~ '[^!-~]|#' THEN
    RAISE 'invalid path %: begin with a single slash, and percent-encode special characters', plain_path USING ERRCODE = 'invalid_parameter_value';
  ELSIF intentlog.unescape(plain_path) ~ '[/\\;]\.\.?([/\\;]|$)' THEN
    RAISE 'invalid path %: remove the . or .. segment', plain_path USING ERRCODE = 'invalid_parameter_value';
  ELSIF expires < '1970-01-01Z' OR expires >= '10000-01-01Z' THEN
    RAISE 'expires %: want a year from 1970 to 9999, or NULL', expires USING ERRCODE = 'invalid_parameter_value';
  ELSIF octet_length(body) > 1048576 THEN
    RAISE 'the body has % bytes, and the limit is 1048576', octet_length(body) USING ERRCODE = 'program_limit_exceeded';
  END IF;
  FOR name, value IN SELECT intentlog.unescape(split_part(p, '=', 1)), substring(p FROM '=(.*)') FROM regexp_split_to_table(query, '[&;]') p LOOP
    IF intentlog.may_be_secret(name) OR lower(name) = 'code' AND length(value) >= 40 THEN
      RAISE 'query parameter % may carry a credential: the target''s Auth must add it', name USING ERRCODE = 'invalid_parameter_value';
    END IF;
  END LOOP;
  IF method <> '' AND body <> '' AND NOT EXISTS (SELECT FROM jsonb_object_keys(headers) k WHERE lower(k) = 'content-type') THEN
    headers := headers || '{"Content-Type": "application/json"}';
  END IF;
  FOR name, value IN SELECT initcap(h.key), h.value FROM jsonb_each_text(headers) h ORDER BY 1 LOOP
    IF name !~ '^[A-Za-z0-9._-]+$' OR value IS NULL OR value ~ ('[\u0001-\u001f\u007f-\u009f]|^' || space || '|' || space || '$') OR name ~* ('^intent' || 'log-')
      OR name ~* '^(connection|content-length|expect|host|http2-settings|keep-alive|proxy-connection|te|trailer|transfer-encoding|upgrade)$' THEN
      RAISE 'invalid header %: the name is malformed or reserved, or the value has control characters or surrounding spaces', name USING ERRCODE = 'invalid_parameter_value';
    ELSIF intentlog.may_be_secret(name) THEN
      RAISE 'header % may carry a credential: the target''s Auth must add it', name USING ERRCODE = 'invalid_parameter_value';
    END IF;
    lines := lines || name || ': ' || value || E'\n';
  END LOOP;
  IF octet_length(method || path || lines) > 65536 THEN
    RAISE 'the method, path and headers have % bytes, and the limit is 65536', octet_length(method || path || lines) USING ERRCODE = 'program_limit_exceeded';
  END IF;
  IF expires IS NOT NULL THEN
    lines := lines || 'intent' || 'log-expires: ' || floor(extract(epoch FROM expires) * 1000) || E'\n';
  END IF;
  RETURN intentlog.enqueue_request(job, action, target, digest,
    format(E'%s %s %s %s\n%s\n%s', 'intent' || 'log/1', coalesce(nullif(method, ''), '-'), target, coalesce(nullif(path, ''), '-'), lines, body));
END
$plpgsql$;

-- This overload takes the body as jsonb.
CREATE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body jsonb, headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $sql$
  SELECT intentlog.enqueue($1, $2, $3, $4, $5, $6::text, $7, $8)
$sql$;
-- +goose StatementEnd

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA intentlog FROM PUBLIC;
UPDATE intentlog.log SET version = 3;

GRANT USAGE ON SCHEMA "intentlog" TO "app";
GRANT SELECT ON ALL TABLES IN SCHEMA "intentlog" TO "app";
GRANT INSERT ON "intentlog".job_events TO "app";
GRANT INSERT, UPDATE, DELETE ON "intentlog".open_jobs, "intentlog".workers, "intentlog".undelivered_outcomes TO "app";
GRANT UPDATE (on_outcome, lost_event) ON "intentlog".log TO "app";
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA "intentlog" TO "app";
GRANT DELETE ON "intentlog".job_events TO "app";
GRANT UPDATE (deleted_ms) ON "intentlog".log TO "app";
