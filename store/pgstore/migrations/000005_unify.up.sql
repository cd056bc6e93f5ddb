-- +goose Up
-- Logs of version 4 exist with several schemas. This migration gives each of them the schema of a
-- new log. Workers may be running, so it locks only the tables that it has to change. The comments
-- on the functions, indexes and triggers are in migrations 2 and 3.

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.add_event(job text, call uuid, attempt int, step int, type text, action text, digest text, detail bytea, commit_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $plpgsql$
BEGIN
  INSERT INTO intentlog.job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, checksum, detail)
  SELECT $1, id, $3, $4, $5, $6, $7, $9, $9,
    ('x' || left(encode(sha256(convert_to(concat_ws(E'\n', $1, id, $3, $4, $5, $6, $7, $9, ''), 'UTF8') || $8), 'hex'), 16))::bit(64)::bigint, $8
  FROM concat($1, '/', $3, '.', $2, '/', $4) id
  ON CONFLICT DO NOTHING;
  RETURN FOUND;
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.request_head(request bytea) RETURNS text[] LANGUAGE sql IMMUTABLE AS $sql$
  SELECT ARRAY(SELECT lower(split_part(line, ' ', 1)) || substr(line, strpos(line, ' '))
    FROM string_to_table(split_part(encode(request, 'escape') COLLATE "C", E'\n\n', 1), E'\n') line
    WHERE line !~ ('^~|^intent' || 'log-') ORDER BY 1)
$sql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.fill_in_last_event(job text) RETURNS void LANGUAGE plpgsql AS $plpgsql$
BEGIN
  UPDATE intentlog.open_jobs o SET step = l.step, commit_ms = l.commit_ms,
    tag = ('x' || left(encode(sha256(convert_to(l.event_id, 'UTF8')), 'hex'), 16))::bit(64)::bigint
  FROM (SELECT e.step, e.commit_ms, e.event_id FROM intentlog.job_events e WHERE e.job_id = $1 ORDER BY e.step DESC LIMIT 1) l
  WHERE o.job_id = $1 AND o.tag = 0;
END
$plpgsql$;
-- +goose StatementEnd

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
  IF triggers_off THEN
    PERFORM intentlog.fill_in_last_event(job);
  END IF;
  RETURN true;
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.name_last_event() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $plpgsql$
BEGIN
  PERFORM intentlog.fill_in_last_event(NEW.job_id);
  RETURN NULL;
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.check_and_enqueue(job text, action text, target text, method text, path text, body text, headers jsonb, expires timestamptz)
RETURNS boolean LANGUAGE plpgsql AS $plpgsql$
DECLARE
  lines text := ''; -- of the headers
  plain_path text := split_part(path, '?', 1);
  query text := substr(path, length(plain_path) + 2);
  payload bytea := convert_to(body, 'UTF8');
  head_size int;
  name text;
  value text;
  -- What Go's reader counts as control characters and as white space, as UTF-8 in hex. A pattern of
  -- characters would mean something else in each encoding.
  control constant text := '([01].|7f|c2[89].)';
  space constant text := '(20|c2a0|e19a80|e2808[0-9a]|e280a[89f]|e2819f|e38080)';
BEGIN
  IF num_nulls(job, action, target, method, path, body, headers) > 0 THEN
    RAISE 'job %, action %: an argument is NULL', left(job, 200), left(action, 100) USING ERRCODE = 'null_value_not_allowed';
  ELSIF method !~ '^(?!CONNECT$|TRACE$)[A-Z]*$' OR (method = '' AND path <> '') THEN -- both are empty without HTTP
    RAISE 'invalid method %: use an upper-case HTTP method other than CONNECT and TRACE', left(method, 200) USING ERRCODE = 'invalid_parameter_value';
  ELSIF plain_path ~ $re$^[^/]|^//|[^]A-Za-z0-9._~:/[@!$&'()*+,;=%-]|%(?![0-9A-Fa-f]{2})$re$ OR query ~ '[^!-~]|#' THEN
    RAISE 'invalid path %: begin with a single slash, and percent-encode special characters', left(plain_path, 200) USING ERRCODE = 'invalid_parameter_value';
  ELSIF intentlog.unescape(plain_path) ~ $re$[/\\;]\.\.?([/\\;]|$)$re$ THEN
    RAISE 'invalid path %: remove the . or .. segment', left(plain_path, 200) USING ERRCODE = 'invalid_parameter_value';
  ELSIF expires < '1970-01-01Z' OR expires >= '10000-01-01Z' THEN
    RAISE 'expires %: want a year from 1970 to 9999, or NULL', expires USING ERRCODE = 'invalid_parameter_value';
  ELSIF octet_length(payload) > 1048576 THEN
    RAISE 'the body has % bytes, and the limit is 1048576', octet_length(payload) USING ERRCODE = 'program_limit_exceeded';
  END IF;
  FOR name, value IN SELECT intentlog.unescape(split_part(p, '=', 1)), substring(p FROM '=(.*)') FROM regexp_split_to_table(query, '[&;]') p LOOP
    IF intentlog.may_be_secret(name) OR lower(name) = 'code' AND length(value) >= 40 THEN
      RAISE 'query parameter % may carry a credential: the target''s Auth must add it', left(name, 200) USING ERRCODE = 'invalid_parameter_value';
    END IF;
  END LOOP;
  IF method <> '' AND body <> '' AND NOT EXISTS (SELECT FROM jsonb_object_keys(headers) k WHERE lower(k COLLATE "C") = 'content-type') THEN
    headers := headers || '{"Content-Type": "application/json"}';
  END IF;
  FOR name, value IN SELECT initcap(h.key COLLATE "C"), h.value FROM jsonb_each_text(headers) h ORDER BY 1 LOOP
    IF name !~ '^[A-Za-z0-9._-]+$' OR value IS NULL OR name ~* ('^intent' || 'log-')
      OR encode(convert_to(value, 'UTF8'), 'hex') ~ ('^(..)*' || control || '|^' || space || '|' || space || '$')
      OR name ~* '^(connection|content-length|expect|host|http2-settings|keep-alive|proxy-connection|te|trailer|transfer-encoding|upgrade)$' THEN
      RAISE 'invalid header %: the name is malformed or reserved, or the value has control characters or surrounding spaces', left(name, 200) USING ERRCODE = 'invalid_parameter_value';
    ELSIF intentlog.may_be_secret(name) THEN
      RAISE 'header % may carry a credential: the target''s Auth must add it', left(name, 200) USING ERRCODE = 'invalid_parameter_value';
    END IF;
    lines := lines || name || ': ' || value || E'\n';
  END LOOP;
  head_size := octet_length(convert_to(method || path || lines, 'UTF8'));
  IF head_size > 65536 THEN
    RAISE 'the method, path and headers have % bytes, and the limit is 65536', head_size USING ERRCODE = 'program_limit_exceeded';
  END IF;
  IF expires IS NOT NULL THEN
    lines := lines || 'intent' || 'log-expires: ' || floor(extract(epoch FROM expires) * 1000)::text || E'\n';
  END IF;
  RETURN intentlog.enqueue_request(job, action, target, encode(sha256(payload), 'hex'),
    convert_to(format(E'%s %s %s %s\n%s\n', 'intent' || 'log/1', coalesce(nullif(method, ''), '-'), target, coalesce(nullif(path, ''), '-'), lines), 'UTF8') || payload);
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body text DEFAULT '', headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $plpgsql$
BEGIN
  RETURN intentlog.check_and_enqueue($1 COLLATE "C", $2, $3, $4, $5, $6, $7, $8);
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body jsonb, headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $plpgsql$
BEGIN
  RETURN intentlog.check_and_enqueue($1 COLLATE "C", $2, $3, $4, $5, $6::text, $7, $8);
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
DO $plpgsql$
DECLARE
  callers_path text := pg_catalog.current_setting('search_path');
  has_barrier boolean;
  old_enqueue regprocedure; -- takes its request as text
  heir regprocedure;
  model regprocedure;
  grantee text;
  grantable boolean;
BEGIN
  -- Other roles may be able to create functions and operators in the caller's schemas.
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);

  IF to_regclass($name$intentlog.open_jobs_pending$name$) IS NOT NULL THEN
    DROP INDEX intentlog.open_jobs_due, intentlog.open_jobs_pending, intentlog.open_jobs_target;
    CREATE INDEX open_jobs_due ON intentlog.open_jobs (
      (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), due_ms, job_id
    ) WHERE due_ms IS NOT NULL AND length(job_id) >= 0;
    CREATE INDEX open_jobs_target ON intentlog.open_jobs (
      (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END), target, due_ms
    ) WHERE due_ms IS NOT NULL AND length(target) >= 0;
  END IF;

  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = $name$intentlog.job_events$name$::regclass AND tgname = 'queue_outcome'
    AND strpos(pg_get_triggerdef(oid), 'statement_timestamp') > 0) THEN
    CREATE OR REPLACE TRIGGER queue_outcome AFTER INSERT ON intentlog.job_events FOR EACH ROW
    WHEN (NEW.event_type IN ('ACTION_CONFIRMED', 'ACTION_REJECTED', 'HOLD_RESOLVED')
      AND NEW.commit_ms >= (date_part('epoch', statement_timestamp()) * 1000)::bigint)
    EXECUTE FUNCTION intentlog.queue_outcome();
  END IF;

  IF NOT EXISTS (SELECT FROM pg_index WHERE indrelid = $name$intentlog.log$name$::regclass AND indisprimary) THEN
    ALTER TABLE intentlog.log ADD PRIMARY KEY (log_id);
  END IF;

  has_barrier := to_regprocedure($name$intentlog.barrier()$name$) IS NOT NULL;
  IF NOT has_barrier THEN
    CREATE FUNCTION intentlog.barrier() RETURNS boolean LANGUAGE plpgsql AS $body$
BEGIN
  PERFORM pg_catalog.pg_logical_emit_message(true, 'barrier', '');
  RAISE SQLSTATE 'IL000';
EXCEPTION WHEN SQLSTATE 'IL000' THEN -- Any other error means that nothing was written.
  RETURN true;
END
$body$;
  END IF;

  -- Each function that is new in this log gets the owner and the grantees of an old one, so that a
  -- role that could use the log still can, whoever runs this migration.
  old_enqueue := to_regprocedure($name$intentlog.enqueue_request(text, text, text, text, text)$name$);
  FOR heir, model IN SELECT new::regprocedure, old FROM (VALUES
    (1, $name$intentlog.add_event(text, uuid, int, int, text, text, text, bytea, bigint)$name$,
      to_regprocedure($name$intentlog.add_event(text, uuid, int, int, text, text, text, text, bigint)$name$)),
    (1, $name$intentlog.request_head(bytea)$name$, to_regprocedure($name$intentlog.request_head(text)$name$)),
    (1, $name$intentlog.enqueue_request(text, text, text, text, bytea)$name$, old_enqueue),
    (1, $name$intentlog.fill_in_last_event(text)$name$, old_enqueue),
    (1, $name$intentlog.check_and_enqueue(text, text, text, text, text, text, jsonb, timestamptz)$name$, old_enqueue),
    (2, $name$intentlog.barrier()$name$, CASE WHEN NOT has_barrier THEN $name$intentlog.enqueue_request(text, text, text, text, bytea)$name$::regprocedure END)
  ) f (turn, new, old) WHERE old IS NOT NULL AND (turn = 2 OR old_enqueue IS NOT NULL) ORDER BY turn LOOP
    EXECUTE format('ALTER FUNCTION %s OWNER TO %s', heir, (SELECT proowner::regrole FROM pg_proc WHERE oid = model));
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', heir);
    FOR grantee, grantable IN SELECT coalesce(nullif(a.grantee, 0)::regrole::text, 'PUBLIC'), a.is_grantable
      FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a WHERE p.oid = model LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', heir, grantee, CASE WHEN grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
  END LOOP;

  IF NOT has_barrier THEN
    GRANT EXECUTE ON FUNCTION intentlog.barrier() TO PUBLIC;
  END IF;
  IF old_enqueue IS NOT NULL THEN
    DROP FUNCTION intentlog.add_event(text, uuid, int, int, text, text, text, text, bigint),
      intentlog.request_head(text), intentlog.enqueue_request(text, text, text, text, text);
  END IF;

  -- Only triggers and enqueue call these, and enqueue does so with the rights of its owner.
  FOR heir, grantee IN SELECT p.oid, coalesce(nullif(a.grantee, 0)::regrole::text, 'PUBLIC')
    FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
    WHERE p.oid = ANY (ARRAY[
      $name$intentlog.queue_outcome()$name$,
      $name$intentlog.name_last_event()$name$,
      $name$intentlog.may_be_secret(text)$name$,
      $name$intentlog.unescape(text)$name$,
      $name$intentlog.check_and_enqueue(text, text, text, text, text, text, jsonb, timestamptz)$name$]::regprocedure[]::oid[])
    AND a.grantee NOT IN (SELECT proowner FROM pg_proc WHERE oid = p.oid OR pronamespace = p.pronamespace AND proname = 'enqueue') LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', heir, grantee);
  END LOOP;

  PERFORM set_config('search_path', callers_path, true);
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 5;
