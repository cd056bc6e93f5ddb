CREATE TABLE intentlog_log (
  id INTEGER PRIMARY KEY CHECK (id = 1),
  log_id TEXT NOT NULL DEFAULT (lower(hex(randomblob(16)))),
  version INTEGER NOT NULL,
  commits INTEGER NOT NULL DEFAULT 0,     -- number of the store's transactions; reveals an older copy
  events INTEGER NOT NULL DEFAULT 0,      -- expected number of rows in intentlog_job_events
  deleted_ms INTEGER NOT NULL DEFAULT 0,  -- commit time of the latest event that was deleted
  on_outcome INTEGER NOT NULL DEFAULT 0   -- 1 once a program has opened the log with OnOutcome
);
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
CREATE INDEX intentlog_job_events_action ON intentlog_job_events (action_id) WHERE event_type = 'ACTION_REQUESTED' AND step > 2;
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
CREATE INDEX intentlog_open_jobs_active ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, due_ms, target) WHERE state = 'active';
CREATE INDEX intentlog_open_jobs_due ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, due_ms, target) WHERE state <> 'active';
CREATE INDEX intentlog_open_jobs_target ON intentlog_open_jobs (CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END, target, due_ms) WHERE due_ms IS NOT NULL;
CREATE INDEX intentlog_open_jobs_since ON intentlog_open_jobs (since_ms, job_id, step, state, worker, target, reason, due_ms) WHERE state <> 'active';
CREATE INDEX intentlog_open_jobs_groups ON intentlog_open_jobs (state, target, reason, due_ms IS NULL, since_ms, due_ms) WHERE state <> 'active';
CREATE TABLE intentlog_workers (
  incarnation TEXT PRIMARY KEY,
  worker TEXT NOT NULL,
  seen_ms INTEGER NOT NULL,               -- the last heartbeat
  note TEXT NOT NULL                      -- a message to the other workers
) WITHOUT ROWID;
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
CREATE INDEX intentlog_job_events_resolved ON intentlog_job_events (commit_ms) WHERE event_type = 'HOLD_RESOLVED' OR (event_type <> 'ACTION_REQUESTED' AND instr(detail, '"by"') > 0);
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
INSERT INTO intentlog_log (id, log_id, version, commits, events, deleted_ms, on_outcome) VALUES (1, '71cf2ba4462f24f97e8ef7f7a44d427c', 3, 143, 140, 946684800000, 1);
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed', 'confirmed/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -585465439394327988, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed', 'confirmed/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'confirmed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1433946139189505965, 'intentlog/1 POST bank /charges
intentlog-key-ttl: 2562047h47m16.854775807s
intentlog-replays: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed', 'confirmed/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'confirmed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, -326894947836519310, '{"action_id":"confirmed/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-in-sandbox', 'confirmed-in-sandbox/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -712813795498083659, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-in-sandbox', 'confirmed-in-sandbox/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'confirmed-in-sandbox/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1497122307444164975, 'intentlog/1 POST bank /charges
intentlog-key-ttl: 2562047h47m16.854775807s
intentlog-replays: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-in-sandbox', 'confirmed-in-sandbox/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'confirmed-in-sandbox/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1220058499344457960, '{"action_id":"confirmed-in-sandbox/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","test_key":true,"test_host":"sandbox test","code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('reconciled', 'reconciled/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -77558725135916028, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('reconciled', 'reconciled/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'reconciled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 813083783591496662, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('reconciled', 'reconciled/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, 751911844938653188, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('reconciled', 'reconciled/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'RECONCILED', 'reconciled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1545362626690824420, '{"action_id":"reconciled/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":200,"body_base64":"/wA=","indirect":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('reconciled', 'reconciled/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'ACTION_CONFIRMED', 'reconciled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1113472827969136809, '{"action_id":"reconciled/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":200,"body_base64":"/wA=","indirect":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected', 'rejected/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -552621916318666226, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected', 'rejected/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'rejected/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 101622941460353269, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected', 'rejected/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_REJECTED', 'rejected/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1528187312571123044, '{"reason":"rejected","message":"status 402","code":402,"header":{"Content-Type":"text/plain"},"body":"card declined"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-by-operator', 'confirmed-by-operator/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 487346045661651030, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-by-operator', 'confirmed-by-operator/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'confirmed-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 121421973941884437, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-by-operator', 'confirmed-by-operator/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'confirmed-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 541074792463629563, '{"reason":"no_lookup","message":"timeout","may_have_arrived":true,"manual":true,"where":"Dashboard, Payments","key_header":"Idempotency-Key"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-by-operator', 'confirmed-by-operator/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, 1158709772912367592, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('confirmed-by-operator', 'confirmed-by-operator/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_RESOLVED', 'confirmed-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, -423121546137004508, '{"decision":"confirm","by":"ada","reason":"on the statement","hold":"confirmed-by-operator/1.00000000-0000-4000-8000-000000000001/3","reference":"ch_7"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected-by-operator', 'rejected-by-operator/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1279952508697239443, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected-by-operator', 'rejected-by-operator/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'rejected-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -247370866023422823, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected-by-operator', 'rejected-by-operator/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'rejected-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 638619468730742564, '{"reason":"no_lookup","message":"timeout","may_have_arrived":true,"manual":true,"where":"Dashboard, Payments","key_header":"Idempotency-Key"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected-by-operator', 'rejected-by-operator/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, -1458050246666464345, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('rejected-by-operator', 'rejected-by-operator/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_RESOLVED', 'rejected-by-operator/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1024004479340566414, '{"decision":"reject","by":"ada","reason":"not on the statement","hold":"rejected-by-operator/1.00000000-0000-4000-8000-000000000001/3"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('abandoned', 'abandoned/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1217953383286155130, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('abandoned', 'abandoned/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'abandoned/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1378064048274895461, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('abandoned', 'abandoned/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'abandoned/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1215703413326168798, '{"reason":"no_lookup","message":"timeout","may_have_arrived":true,"manual":true,"where":"Dashboard, Payments","key_header":"Idempotency-Key"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('abandoned', 'abandoned/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, -1314697682875068633, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('abandoned', 'abandoned/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_RESOLVED', 'abandoned/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 605702299596512751, '{"decision":"give_up","by":"setting","reason":"at most once","hold":"abandoned/1.00000000-0000-4000-8000-000000000001/3"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('canceled', 'canceled/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1178775569665832171, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('canceled', 'canceled/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'canceled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 819629491807720293, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('canceled', 'canceled/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, 2046920497219602932, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('canceled', 'canceled/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'ACTION_REJECTED', 'canceled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1487785427244507026, '{"reason":"canceled","message":"order withdrawn","by":"ada"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-request-line', 'every-request-line/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1420155566178832419, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-request-line', 'every-request-line/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'every-request-line/upload', '26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092', 946684800000, 946684800000, 0, 1925205011969005957, 'intentlog/1 POST bank /charges
Content-Type: application/octet-stream
~Accept: application/json
intentlog-key: key-1
intentlog-key-header: X-Request-Id
intentlog-key-ttl: 24h0m0s
intentlog-margin: 1h0m0s
intentlog-settles: 1m0s
intentlog-replays: yes
intentlog-repeatable: yes
intentlog-judged: yes
intentlog-missing: Authorization ?token body:secret
intentlog-expires: 946688400000
intentlog-trace: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
intentlog-body: base64

AAH/');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-request-line', 'every-request-line/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'every-request-line/upload', '26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092', 946684800000, 946684800000, 1, -1942284324169475303, '{"action_id":"every-request-line/upload","payload_digest":"26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092","by":"ada","code":200,"body_omitted":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1147504693918554309, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'every-term/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 390611677364486299, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, 735136603901375034, '{"worker":"billing-0","terms":{"judged":"yes","key":"key-1","key-header":"X-Request-Id","key-ttl":"24h0m0s","margin":"1h0m0s","repeatable":"yes","replays":"yes","settles":"1m0s"}}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'HOLD_UNKNOWN', 'every-term/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1566253511475599936, '{"reason":"key_expired","may_have_arrived":true,"manual":true,"terms":{"judged":"yes","key":"key-1","key-header":"X-Request-Id","key-ttl":"24h0m0s","margin":"1h0m0s","repeatable":"yes","replays":"yes","settles":"1m0s"}}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/3.00000000-0000-4000-8000-000000000003/5', 3, 5, 'STARTED', '', '', 946684800000, 946684800000, 0, 568758793673309981, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('every-term', 'every-term/3.00000000-0000-4000-8000-000000000003/6', 3, 6, 'HOLD_RESOLVED', 'every-term/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, -1419938929547159665, '{"decision":"reject","by":"ada","reason":"not on the statement","hold":"every-term/2.00000000-0000-4000-8000-000000000002/4"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('plain-request', 'plain-request/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 681997520077452490, '{"worker":"recovery","lease_ms":5000}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('plain-request', 'plain-request/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'plain-request/note', '8285d1ad84c6b6e475d3b50dbf90389c8c7a07a278d9ae46d5698cbe872e3834', 946684800000, 946684800000, 0, 639729045512893827, 'grüße');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('plain-request', 'plain-request/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'plain-request/note', '8285d1ad84c6b6e475d3b50dbf90389c8c7a07a278d9ae46d5698cbe872e3834', 946684800000, 946684800000, 1, 1236070848392013340, '{"action_id":"plain-request/note","payload_digest":"8285d1ad84c6b6e475d3b50dbf90389c8c7a07a278d9ae46d5698cbe872e3834"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('object-failed', 'object-failed/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 572032293924003672, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('object-failed', 'object-failed/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'object-failed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1363860393833150893, 'intentlog/1 POST bank /charges
intentlog-judged: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('object-failed', 'object-failed/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_PENDING', 'object-failed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1291702688110932916, '{"action_id":"object-failed/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","limit_ms":60000,"code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('object-failed', 'object-failed/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, -1832770559869230526, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('object-failed', 'object-failed/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'ACTION_REJECTED', 'object-failed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 598994344450600522, '{"reason":"rejected","from":"lookup","may_have_arrived":true,"reference":"ch_1","failed":["ch_1"],"judged":true,"code":200,"body_base64":"/wA=","indirect":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 2125591673323319768, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'COMPUTE_STARTED', '', '', 946684800000, 946684800000, 0, -808241338912157971, '{"name":"classify"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'COMPUTE_FINISHED', '', '7466b39fcda68e26b86694d2bf85f5a0ab189b2f26675da303a0b3fbaba19ced', 946684800000, 946684800000, 0, -1294797972773525684, '{"name":"classify","result":"\"urgent\""}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'ACTION_REQUESTED', 'job-with-result/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 842369669101466736, 'intentlog/1 POST bank /charges
intentlog-key-ttl: 2562047h47m16.854775807s
intentlog-replays: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/5', 1, 5, 'ACTION_CONFIRMED', 'job-with-result/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1813425911848887166, '{"action_id":"job-with-result/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-result', 'job-with-result/1.00000000-0000-4000-8000-000000000001/6', 1, 6, 'COMPLETED', '', 'cdd9c7b6b18db770142848fbbce0597ee5513ebf9407349a5a477db492d0cba6', 946684800000, 946684800000, 1, 558209888438334470, '{"result":"\"refunded\""}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-binary-result', 'job-with-binary-result/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1364891010114862688, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-binary-result', 'job-with-binary-result/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'COMPUTE_STARTED', '', '', 946684800000, 946684800000, 0, 569282391473211534, '{"name":"thumbnail"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-binary-result', 'job-with-binary-result/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'COMPUTE_FINISHED', '', '06eb7d6a69ee19e5fbdf749018d3d2abfa04bcbd1365db312eb86dc7169389b8', 946684800000, 946684800000, 0, 721841505950534967, '{"name":"thumbnail","base64":"AP8="}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-with-binary-result', 'job-with-binary-result/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'COMPLETED', '', '06eb7d6a69ee19e5fbdf749018d3d2abfa04bcbd1365db312eb86dc7169389b8', 946684800000, 946684800000, 1, -134223947841673603, '{"base64":"AP8="}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-without-result', 'job-without-result/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -274249706080642865, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-without-result', 'job-without-result/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'COMPLETED', '', '', 946684800000, 946684800000, 1, -888711476549103504, '');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-rejected', 'job-rejected/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -871105174396466637, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-rejected', 'job-rejected/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'job-rejected/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 387067944839412446, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-rejected', 'job-rejected/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_REJECTED', 'job-rejected/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 668044589923317441, '{"reason":"rejected","message":"status 402","code":402,"header":{"Content-Type":"text/plain"},"body":"card declined"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-rejected', 'job-rejected/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'COMPLETED', '', '', 946684800000, 946684800000, 1, 1154034560340605365, '{"action":"job-rejected/charge"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-given-up', 'job-given-up/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1083265205419551806, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-given-up', 'job-given-up/2.00000000-0000-4000-8000-000000000002/2', 2, 2, 'STARTED', '', '', 946684800000, 946684800000, 0, -1081822151542627608, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-given-up', 'job-given-up/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'COMPLETED', '', '', 946684800000, 946684800000, 1, 2021913186825254005, '{"given_up":true,"by":"ada","message":"it loops"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-interrupted', 'job-interrupted/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 458977688798341597, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-interrupted', 'job-interrupted/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'COMPUTE_STARTED', '', '', 946684800000, 946684800000, 0, 133099114680452438, '{"name":"classify"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('job-interrupted', 'job-interrupted/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'COMPUTE_FINISHED', '', '82f552a6a4292eee5b92dace22c0d759416db37b7f46949a01babbb63d652f2f', 946684800000, 946684800000, 0, 1388566924367744682, '{"name":"classify","result":"\"routine\""}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased', 'erased/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -2301913618387995808, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased', 'erased/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'erased/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 55077077858590392, 'intentlog/2 POST bank -
intentlog-head: f6d337b22d9688b49b7498a3fd912d8c4a8861c396e7344934c01532b94071ff
intentlog-fingerprint: 5683e99f2cb61bd228923c5e8f4f49ac90dcdb0107f31236f80a0b411524bc48
intentlog-key-ttl: 2562047h47m16.854775807s
intentlog-replays: yes

');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased', 'erased/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'erased/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, -2183349761059536201, '{"action_id":"erased/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":201,"body_omitted":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased', 'erased/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'ERASED', '', '', 946684800000, 946684800000, 1, 571068431586904051, '');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 372528503296482041, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'COMPUTE_STARTED', '', '', 946684800000, 946684800000, 0, 2045414936431952183, '{"name":"classify"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'COMPUTE_FINISHED', '', 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855', 946684800000, 946684800000, 0, -2271639309563722102, '{"name":"classify"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'ACTION_REQUESTED', 'erased-job/upload', '26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092', 946684800000, 946684800000, 0, -1665865094241278705, 'intentlog/2 POST bank -
intentlog-head: 5dddbe108b82bde9cf771de4791b82a6f492743032665b0289199883fd2030c4
intentlog-fingerprint: 128d074319fc1ed71c75047e6267d126b1d131a711d5a63c0640314a801dce73
intentlog-key: key-1
intentlog-key-header: X-Request-Id
intentlog-key-ttl: 24h0m0s
intentlog-margin: 1h0m0s
intentlog-settles: 1m0s
intentlog-replays: yes
intentlog-repeatable: yes
intentlog-judged: yes
intentlog-expires: 946688400000

');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/1.00000000-0000-4000-8000-000000000001/5', 1, 5, 'HOLD_UNKNOWN', 'erased-job/upload', '26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092', 946684800000, 946684800000, 0, 1683466780676292018, '{"reason":"no_lookup","may_have_arrived":true,"manual":true,"key_header":"Idempotency-Key"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/2.00000000-0000-4000-8000-000000000002/6', 2, 6, 'STARTED', '', '', 946684800000, 946684800000, 0, -2009054148489363737, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/2.00000000-0000-4000-8000-000000000002/7', 2, 7, 'HOLD_RESOLVED', 'erased-job/upload', '26a66b061e8f48f39927c312f25293959729eee95978e2892d49d3512a5cc092', 946684800000, 946684800000, 0, 1946219217165154457, '{"decision":"confirm","by":"ada","reason":"(erased)","hold":"erased-job/1.00000000-0000-4000-8000-000000000001/5","reference":"ch_7"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/3.00000000-0000-4000-8000-000000000003/8', 3, 8, 'STARTED', '', '', 946684800000, 946684800000, 0, 983261904650023782, '{"worker":"billing-0","program":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/3.00000000-0000-4000-8000-000000000003/9', 3, 9, 'COMPLETED', '', '', 946684800000, 946684800000, 1, 1896530812384546339, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('erased-job', 'erased-job/3.00000000-0000-4000-8000-000000000003/10', 3, 10, 'ERASED', '', '', 946684800000, 946684800000, 1, 2057434062413701173, '');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-enqueued', 'send-enqueued/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1448308633905938829, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-enqueued', 'send-enqueued/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-enqueued/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 2030013641657262589, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-crashed-with-key', 'send-crashed-with-key/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1842875541077999712, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-crashed-with-key', 'send-crashed-with-key/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-crashed-with-key/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -2020869459983675893, 'intentlog/1 POST bank /charges
intentlog-key: key-2
intentlog-key-ttl: 2562047h47m16.854775807s
intentlog-replays: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-terms-in-claim', 'send-terms-in-claim/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1107857173523950667, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-terms-in-claim', 'send-terms-in-claim/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-terms-in-claim/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 2181715232322408860, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-terms-in-claim', 'send-terms-in-claim/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, -200414114388287225, '{"worker":"billing-0","terms":{"key-ttl":"2562047h47m16.854775807s","replays":"yes"}}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-released-unsent', 'send-released-unsent/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -2192991181020119419, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-released-unsent', 'send-released-unsent/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-released-unsent/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -715928809624492731, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-released-unsent', 'send-released-unsent/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, 615068773622082760, '{"unsent":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-retry-allowed', 'send-retry-allowed/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1675323685029980419, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-retry-allowed', 'send-retry-allowed/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-retry-allowed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 328204860727339582, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-retry-allowed', 'send-retry-allowed/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'send-retry-allowed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 111739214587664532, '{"reason":"no_lookup","message":"timeout","may_have_arrived":true,"manual":true,"where":"Dashboard, Payments","key_header":"Idempotency-Key"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-retry-allowed', 'send-retry-allowed/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, 2157102334512268576, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-retry-allowed', 'send-retry-allowed/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_RESOLVED', 'send-retry-allowed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 860584066729675576, '{"decision":"retry","by":"ada","reason":"not on the statement","hold":"send-retry-allowed/1.00000000-0000-4000-8000-000000000001/3"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled', 'send-throttled/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 248267760617918394, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled', 'send-throttled/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-throttled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1146727970104722216, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled', 'send-throttled/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'send-throttled/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -97975631562347061, '{"reason":"throttled","unsent":true,"wait_ms":2000,"retry_after_ms":2000,"code":429,"body_omitted":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled-again', 'send-throttled-again/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1143214590946922953, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled-again', 'send-throttled-again/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'send-throttled-again/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1716540633222188637, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled-again', 'send-throttled-again/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'send-throttled-again/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1111044455955823402, '{"reason":"throttled","unsent":true,"wait_ms":1000,"code":429,"body":"slow down"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('send-throttled-again', 'send-throttled-again/1.00000000-0000-4000-8000-000000000001/4', 1, 4, 'HOLD_UNKNOWN', 'send-throttled-again/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 611031129199981063, '{"reason":"throttled","unsent":true,"wait_ms":2000,"code":429,"body_omitted":true,"repeated":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-crashed-without-key', 'keep-crashed-without-key/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -436989496692716871, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-crashed-without-key', 'keep-crashed-without-key/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-crashed-without-key/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1684629839124334015, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-key-expired', 'keep-key-expired/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -423287415878945480, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-key-expired', 'keep-key-expired/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-key-expired/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1102858359686029894, 'intentlog/1 POST bank /charges
intentlog-key-ttl: 24h0m0s
intentlog-replays: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-expired', 'keep-expired/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1122799329740053952, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-expired', 'keep-expired/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-expired/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 528753112052208802, 'intentlog/1 POST bank /charges
intentlog-expires: 946688400000

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-held', 'keep-held/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 121188213443050904, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-held', 'keep-held/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-held/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 481892139530011646, 'intentlog/1 POST bank /charges
intentlog-key-ttl: 1h0m0s
intentlog-settles: 1m0s

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-held', 'keep-held/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'keep-held/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -779562137634320159, '{"reason":"key_expired","may_have_arrived":true,"manual":true,"terms":{"key-ttl":"1m0s"}}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-unclaimed', 'keep-unclaimed/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1651645812017727727, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-unclaimed', 'keep-unclaimed/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-unclaimed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -700144015148678190, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-unclaimed', 'keep-unclaimed/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'HOLD_UNKNOWN', 'keep-unclaimed/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1346184290543524056, '{"reason":"no_lookup","unclaimed":true,"may_have_arrived":true,"manual":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-pending', 'keep-pending/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1327390296223022709, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-pending', 'keep-pending/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-pending/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1408061525174723377, 'intentlog/1 POST bank /charges
intentlog-settles: 1m0s
intentlog-judged: yes

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-pending', 'keep-pending/2.00000000-0000-4000-8000-000000000002/3', 2, 3, 'STARTED', '', '', 946684800000, 946684800000, 0, 2005231766223828284, '{"worker":"billing-0","absent":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-pending', 'keep-pending/3.00000000-0000-4000-8000-000000000003/4', 3, 4, 'STARTED', '', '', 946684800000, 946684800000, 0, -1554733063696573307, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-pending', 'keep-pending/3.00000000-0000-4000-8000-000000000003/5', 3, 5, 'ACTION_PENDING', 'keep-pending/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1037952466873201949, '{"action_id":"keep-pending/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","unsent":true,"limit_ms":3600000,"wait_ms":1000,"after_proof":true,"failed":["ch_0"],"judged":true,"code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-contradicted', 'keep-contradicted/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 1066067537220953766, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-contradicted', 'keep-contradicted/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-contradicted/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -483053874215900429, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-contradicted', 'keep-contradicted/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_REJECTED', 'keep-contradicted/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1313960303686541379, '{"reason":"rejected","message":"status 402","code":402,"header":{"Content-Type":"text/plain"},"body":"card declined"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-contradicted', 'keep-contradicted/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 1, -1013677532441208439, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-contradicted', 'keep-contradicted/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_UNKNOWN', 'keep-contradicted/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 2304551405341522589, '{"reason":"contradicted","from":"report","manual":true,"reference":"ch_2"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-duplicate', 'keep-duplicate/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -403258039725410542, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-duplicate', 'keep-duplicate/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'keep-duplicate/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, 1756557442607226177, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-duplicate', 'keep-duplicate/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'keep-duplicate/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, 1968030249681837979, '{"action_id":"keep-duplicate/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1","code":201,"header":{"Content-Type":"application/json"},"body":"{\"id\":\"ch_1\"}"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-duplicate', 'keep-duplicate/2.00000000-0000-4000-8000-000000000002/4', 2, 4, 'STARTED', '', '', 946684800000, 946684800000, 1, 582811780503741528, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('keep-duplicate', 'keep-duplicate/2.00000000-0000-4000-8000-000000000002/5', 2, 5, 'HOLD_UNKNOWN', 'keep-duplicate/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -912927016011878081, '{"reason":"duplicate_effect","manual":true,"reference":"ch_2","pending":true}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('sql-enqueued', 'sql-enqueued/1.ed3cb447-7d70-444b-897a-030e2cf28f35/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, 559264647873557553, '{}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('sql-enqueued', 'sql-enqueued/1.ed3cb447-7d70-444b-897a-030e2cf28f35/2', 1, 2, 'ACTION_REQUESTED', 'sql-enqueued/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -308645819974122213, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('sql-undelivered', 'sql-undelivered/1.00000000-0000-4000-8000-000000000001/1', 1, 1, 'STARTED', '', '', 946684800000, 946684800000, 0, -1429764413678752922, '{"worker":"billing-0","incarnation":"00000000-0000-4000-8000-00000000000a"}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('sql-undelivered', 'sql-undelivered/1.00000000-0000-4000-8000-000000000001/2', 1, 2, 'ACTION_REQUESTED', 'sql-undelivered/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 0, -1329379735715268254, 'intentlog/1 POST bank /charges

{"amount":1799}');
INSERT INTO intentlog_job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail) VALUES ('sql-undelivered', 'sql-undelivered/1.00000000-0000-4000-8000-000000000001/3', 1, 3, 'ACTION_CONFIRMED', 'sql-undelivered/charge', '8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd', 946684800000, 946684800000, 1, -2296381819491157079, '{"action_id":"sql-undelivered/charge","payload_digest":"8f6372446f132a1d0aada34837637f987e690b7af1b522a59f403512aee2f3dd","reference":"ch_1"}');
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('job-interrupted', 3, 'waiting', 'billing-0', '', '', 946684800000, NULL);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-contradicted', 5, 'held', '', 'bank', 'contradicted', 946684800000, NULL);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-crashed-without-key', 2, 'active', 'billing-0', 'bank', '', 946684800000, 946684860000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-duplicate', 5, 'held', '', 'bank', 'duplicate_effect', 946684800000, NULL);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-expired', 2, 'active', '', 'bank', '', 946684800000, 946684800000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-held', 3, 'held', 'billing-0', 'bank', 'key_expired', 946684800000, NULL);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-key-expired', 2, 'active', 'billing-0', 'bank', '', 946684800000, 946684860000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-pending', 5, 'pending', '', 'bank', '', 946684800000, 946684801000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('keep-unclaimed', 3, 'held', 'billing-0', 'bank', 'no_lookup', 946684800000, NULL);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-crashed-with-key', 2, 'active', 'billing-0', 'bank', '', 946684800000, 946684860000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-enqueued', 2, 'active', '', 'bank', '', 946684800000, 946684800000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-released-unsent', 3, 'active', '', 'bank', 'in_flight', 946684800000, 946684800000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-retry-allowed', 5, 'active', '', 'bank', 'no_lookup', 946684800000, 946684800000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-terms-in-claim', 3, 'active', 'billing-0', 'bank', '', 946684800000, 946684860000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-throttled', 3, 'held', 'billing-0', 'bank', 'throttled', 946684800000, 946684802000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('send-throttled-again', 4, 'held', 'billing-0', 'bank', 'throttled', 946684800000, 946684802000);
INSERT INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES ('sql-enqueued', 2, 'active', '', 'bank', '', 946684800000, 946684800000);
INSERT INTO intentlog_workers (incarnation, worker, seen_ms, note) VALUES ('00000000-0000-4000-8000-00000000000a', 'billing-0', 946684800000, '{"targets":{"bank":1500},"more":"QUJDRA==","breakers":[{"target":"bank","endpoint":"POST /charges","since_ms":946684800000}],"alerts":true}');
INSERT INTO intentlog_undelivered_outcomes (job_id, step, action, since_ms, due_ms, failures, last_error) VALUES ('sql-undelivered', 3, 'charge', 946684800000, 0, 0, '');
