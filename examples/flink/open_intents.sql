-- Requests without an outcome, including held ones, and their age in seconds. The age is based on
-- the clock of the worker that recorded the request. A request that is held because later evidence
-- contradicted its outcome isn't listed here, but held_intents.sql counts it.
-- If a wrapped call has replaced its request, the action is listed once, with its first request.
SELECT r.job_id, r.action_id, r.attempt, UNIX_TIMESTAMP() - r.emitted_at_ms / 1000 AS age_s
FROM events_by_id AS r
WHERE r.event_type = 'ACTION_REQUESTED' AND NOT EXISTS (
  SELECT 1 FROM events_by_id AS o
  WHERE o.job_id = r.job_id AND o.action_id = r.action_id AND (
    o.event_type IN ('ACTION_CONFIRMED', 'RECONCILED', 'ACTION_REJECTED')
    OR o.event_type = 'ACTION_REQUESTED' AND o.step < r.step
    OR o.event_type = 'HOLD_RESOLVED' AND JSON_VALUE(o.detail, '$.decision') NOT IN ('retry', 'stop')));
