-- The trace of one job. It reads events_by_id, because job_events also has rows that don't count.
-- This is a batch query.
SELECT attempt, step, event_type, action_id FROM events_by_id WHERE job_id = 'ticket-1042' ORDER BY attempt, step;
