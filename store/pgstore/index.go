package pgstore

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/intentlog/intentlog/store"
)

const entrySQL = `job_id, step, state, worker, target, reason, since_ms, due_ms, {now}`

const filterSQL = ` FROM {schema}.open_jobs
WHERE (cardinality($1) = 0 OR state = ANY($1)) AND ($2 = '' OR target = $2) AND ($3 = '' OR reason = $3) AND ($4 = '' OR worker = $4)
  AND ($5 = 0 OR due_ms IS NULL) AND ($6 = '' OR strpos(job_id, $6) > 0) AND (since_ms, job_id) > ($7, $8) AND since_ms <= $9`

var (
	// Rows that another caller has locked are skipped.
	dueSQL = &statement{"due", `UPDATE {schema}.open_jobs SET due_ms = {now} + $2 WHERE job_id = ANY(ARRAY(
  SELECT job_id FROM {schema}.open_jobs WHERE due_ms <= {now} AND target <> ALL($3)
  ORDER BY due_ms, job_id LIMIT $1 FOR UPDATE SKIP LOCKED))
RETURNING {server}, ` + entrySQL}

	postponeSQL = &statement{"postpone", `UPDATE {schema}.open_jobs SET due_ms = {now} + nullif($3, -1)
WHERE job_id = $1 AND step = $2 RETURNING {server}`}

	listSQL = &statement{"list", `SELECT {server}, ` + entrySQL + filterSQL + ` ORDER BY since_ms, job_id LIMIT $10`}

	countSQL = &statement{"count", `SELECT {server}, state, target, reason, due_ms IS NULL, count(*), min(since_ms)` + filterSQL + `
GROUP BY state, target, reason, due_ms IS NULL`}

	// A count reads most of the table, which is slow through an index or with a sort. A plan
	// for the given values also drops the conditions that are not in use.
	wholeTable = &statement{"whole_table", `SELECT set_config('enable_seqscan', 'on', true), set_config('enable_indexscan', 'off', true),
  set_config('enable_sort', 'off', true), set_config('plan_cache_mode', 'force_custom_plan', true)`}
)

// Due implements [store.Store].
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) ([]store.Entry, error) {
	args := s.params().int8(int64(limit)).int8(lease.Milliseconds()).texts(skip)
	entries, err := s.entries(ctx, step{async, s.params()}, step{dueSQL, args})
	if err != nil {
		return nil, fmt.Errorf("due jobs: %w", err)
	}
	return entries, nil
}

// Postpone implements [store.Store].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	args := s.params().text(job).int4(events).int8(waitMS(wait))
	if err := s.run(ctx, s.readers, ignore, step{async, s.params()}, step{postponeSQL, args}); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	return nil
}

// filter returns the parameters of filterSQL.
func (s *Store) filter(f *store.Filter) *params {
	args, manual, until := s.params(), int32(0), int64(math.MaxInt64)
	if f.Manual {
		manual = 1
	}
	if !f.Until.IsZero() {
		until = f.Until.UnixMilli()
	}
	texts(args, f.States, store.State.String)
	args.text(f.Target).text(f.Reason).text(f.Worker).int4(manual).text(f.Contains)
	return args.int8(sinceMS(f.After.Since)).text(f.After.Job).int8(until)
}

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	if f.Limit <= 0 {
		f.Limit = 100
	}
	entries, err := s.entries(ctx, step{listSQL, s.filter(&f).int8(int64(f.Limit))})
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	return entries, nil
}

func (s *Store) entries(ctx context.Context, steps ...step) (all []store.Entry, err error) {
	err = s.run(ctx, s.readers, func(c [][]byte) error {
		state, err := stateOf(c[2])
		e := store.Entry{Job: string(c[0]), Events: int4Of(c[1]), Index: store.Index{
			State: state, Worker: string(c[3]), Target: string(c[4]), Reason: string(c[5]), Since: time.UnixMilli(int8Of(c[6])), Wait: store.Never,
		}}
		if c[7] != nil {
			due := int8Of(c[7])
			e.Due, e.Wait = time.UnixMilli(due), max(0, time.Duration(due-int8Of(c[8]))*time.Millisecond)
		}
		all = append(all, e)
		return err
	}, steps...)
	return all, err
}

// Count implements [store.Store].
func (s *Store) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	var all []store.Group
	err := s.run(ctx, s.readers, func(c [][]byte) error {
		state, err := stateOf(c[0])
		all = append(all, store.Group{
			State: state, Target: string(c[1]), Reason: string(c[2]), Manual: c[3][0] == 1,
			Jobs: int(int8Of(c[4])), Oldest: time.UnixMilli(int8Of(c[5])),
		})
		return err
	}, step{wholeTable, s.params()}, step{countSQL, s.filter(&f)})
	if err != nil {
		return nil, fmt.Errorf("count jobs: %w", err)
	}
	return all, nil
}

// stateOf parses the result of [store.State.String].
func stateOf(name []byte) (store.State, error) {
	for s := store.Active; s <= store.Ended; s++ {
		if s.String() == string(name) {
			return s, nil
		}
	}
	return 0, fmt.Errorf("%w: open_jobs has the state %q", store.ErrCorrupt, name)
}

// waitMS encodes a wait for open_jobs. It returns -1 for [store.Never].
func waitMS(wait time.Duration) int64 {
	if wait == store.Never {
		return -1
	}
	return max(0, wait.Milliseconds())
}

// sinceMS is a time, or 0 for none.
func sinceMS(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
