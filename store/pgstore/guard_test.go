package pgstore

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func openEmpty(t *testing.T, bouncer bool) *Store {
	url := pgtest.Shared(t).URL("postgres")
	schema := "log_" + strings.ToLower(rand.Text())
	require.NoError(t, Migrate(t.Context(), url, &MigrateOptions{Schema: schema}))
	s, err := Open(t.Context(), url, &Options{Schema: schema, PgBouncer: bouncer})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// appendOf returns an append of n events, whose columns all differ.
func appendOf(job string, g guard, after store.Head, n int, state store.State) *pending {
	p := &pending{job: job, guard: g, after: after, index: store.Index{
		State: state, Worker: "w" + job, Target: "t" + job, Reason: "r" + job, Since: time.UnixMilli(int64(n)), Wait: store.Never,
	}}
	for i := range int32(n) {
		step := after.Events + i + 1
		id := fmt.Sprintf("%s/%d/%d", job, n, step)
		e := store.Event{
			JobID: job, EventID: id, Attempt: 10 + step, Step: step, Type: store.Started,
			ActionID: "a" + id, PayloadDigest: "p" + id, EmittedAtMS: int64(20 + step), Detail: "d" + id,
		}
		p.events = append(p.events, e)
		p.sums = append(p.sums, sqlstore.Checksum(&e))
	}
	return p
}

// groupOf returns a group of the given shape, and one that creates its jobs. Each guard meets open,
// ended and missing jobs, and writers that have seen the last event, another or an earlier one.
func groupOf(sh shape) (before, group []*pending) {
	for g := newJob; g <= anyJob; g++ {
		for i := 0; i < 9 && sh&(1<<g) != 0; i++ {
			job := fmt.Sprintf("%02d-%d-%d", sh, i, g)
			first := appendOf(job, newJob, store.Head{}, 4, []store.State{store.Active, store.Ended}[i%2])
			if i < 6 {
				before = append(before, first)
			}
			after := []store.Head{{Events: 4, Last: first.last().EventID}, {Events: 4, Last: "other"}, {Events: 1, Last: first.events[0].EventID}}[i%3]
			if g == newJob {
				after = store.Head{}
			}
			state := store.Ended
			if sh&staysOpen != 0 {
				state = store.State((i + int(sh)) % 4)
			}
			group = append(group, appendOf(job, g, after, 1+(i+int(sh))%3, state))
		}
	}
	slices.SortFunc(group, func(a, b *pending) int { return strings.Compare(a.job, b.job) })
	return before, group
}

func TestCommitEveryShape(t *testing.T) {
	t.Parallel()
	for _, bouncer := range []bool{false, true} {
		ctx := t.Context()
		s := openEmpty(t, bouncer)
		want := memstore.New(nil)
		for sh := range shape(len(groupStatements)) {
			before, group := groupOf(sh)
			if len(group) == 0 {
				continue
			}
			require.Equal(t, sh, shapeOf(group))
			_, again := groupOf(sh)
			for _, group := range [][]*pending{before, group} {
				s.commit(ctx, s.writer, group)
				for _, p := range group {
					_, err := want.Append(ctx, p.job, p.after, p.events, p.index)
					require.NoError(t, p.err)
					require.Equal(t, err == nil, p.nowMS != 0, "job %s: %v", p.job, err)
				}
			}
			var rows []string
			require.NoError(t, s.run(ctx, s.writer, func(r row) error {
				var subscript int32
				err := r.scan(&subscript, nil, nil)
				rows = append(rows, fmt.Sprintf("stored: %t, barrier: %t", subscript != 0, r.rows.RawValues()[3] != nil))
				return err
			}, step{groupStatements[sh], groupParams(again)}))
			require.Equal(t, []string{"stored: false, barrier: true"}, rows, "shape %d", sh)
		}
		require.Equal(t, contents(t, want), contents(t, s))
	}
}

// The trigger skips events that look restored. If it took a new one for that, the outcome would be
// lost without an error.
func TestEveryAppendQueuesOutcomes(t *testing.T) {
	t.Parallel()
	for _, mode := range []struct {
		alone            int // if set, each append is committed by itself, with this many events
		bouncer, setBack bool
	}{{}, {alone: 1}, {alone: 2}, {bouncer: true}, {alone: 2, bouncer: true}, {setBack: true}, {alone: 1, setBack: true}} {
		ctx := t.Context()
		s := openEmpty(t, mode.bouncer)
		count := func(sql string) (n int) {
			require.NoError(t, s.run(ctx, s.readers, func(r row) error { return r.scan(&n) }, step{sql: sql}))
			return n
		}
		count(`UPDATE {schema}.log SET on_outcome = true RETURNING NULL, 0`)

		commit := func(group []*pending) {
			for _, p := range group {
				for i := range p.events {
					p.events[i].Type = []string{store.ActionConfirmed, store.ActionRejected, store.HoldResolved}[i%3]
				}
			}
			s.commit(ctx, s.writer, group)
			for _, p := range group {
				require.NoError(t, p.err)
			}
		}
		for sh := range shape(len(groupStatements)) {
			before, group := groupOf(sh)
			commit(before)
			if mode.setBack { // The server's clock is now behind the events.
				count(`UPDATE {schema}.open_jobs SET commit_ms = commit_ms + 60000 RETURNING NULL, 0`)
				count(`UPDATE {schema}.job_events SET commit_ms = commit_ms + 60000 RETURNING NULL, 0`)
			}

			if mode.alone == 0 {
				commit(group)
				continue
			}
			for _, p := range group {
				commit([]*pending{appendOf(p.job, p.guard, p.after, mode.alone, p.index.State)})
			}
		}

		require.Positive(t, count(`SELECT NULL, count(*) FROM {schema}.job_events WHERE step > 4`), "%+v", mode)
		require.Equal(t, count(`SELECT NULL, count(*) FROM {schema}.job_events`), count(`SELECT NULL, count(*) FROM {schema}.undelivered_outcomes`), "%+v", mode)
	}
}

// Each statement that stores nothing must still wait for the disk and for a standby, or its answer
// could come from the old primary of a split brain.
func TestEveryBarrierWaits(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	url := pgtest.Run(t, &pgtest.Options{Conf: []string{"synchronous_standby_names = 'missing'", "wal_writer_delay = 10s", "autovacuum = off"}}).URL("postgres")
	require.NoError(t, Migrate(ctx, url+"&synchronous_commit=local", nil))
	s, err := Open(ctx, url, nil)
	require.NoError(t, err)
	defer s.Close()

	commit := func(group ...*pending) {
		require.NoError(t, s.run(ctx, s.writer, ignore, step{sql: localCommitSQL}, step{groupStatements[shapeOf(group)], groupParams(group)}))
	}

	statements := []step{{loadSQL, []any{"job"}}, {confirmSQL, []any{[]string{"job", "none"}}}, {sql: barrierSQL}}
	commit(appendOf("job", newJob, store.Head{}, 1, store.Active))
	for n := 1; n <= 2; n++ {
		for _, sql := range singleStatements[newJob][n] {
			statements = append(statements, step{sql, appendOf("job", newJob, store.Head{}, n, store.Active).params()})
		}
	}
	for sh := range shape(len(groupStatements)) {
		before, group := groupOf(sh)
		if len(group) > 0 {
			commit(before...)
			commit(group...) // From now on, all of them are refused.
			statements = append(statements, step{groupStatements[sh], groupParams(group)})
		}
	}

	admin, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer admin.Close(ctx)

	for _, st := range statements {
		var before string
		require.NoError(t, admin.QueryRow(ctx, "SELECT pg_current_wal_insert_lsn()::text").Scan(&before))
		result := make(chan error, 1)
		go func() { result <- s.run(ctx, s.writer, ignore, st) }()

		var canceled, flushed bool
		for !canceled && len(result) == 0 {
			require.NoError(t, admin.QueryRow(ctx, `SELECT count(pg_cancel_backend(pid)) > 0, pg_current_wal_flush_lsn() > $1::text::pg_lsn
				FROM pg_stat_activity WHERE wait_event = 'SyncRep'`, before).Scan(&canceled, &flushed))
		}
		require.ErrorContains(t, <-result, "canceling wait for synchronous replication", st.sql)
		require.True(t, flushed, st.sql)
	}
}

// contents returns the events and the index entry of each job.
func contents(t *testing.T, log store.WorkerStore) map[string][]any {
	all := map[string][]any{}
	require.NoError(t, log.Scan(t.Context(), true, func(h store.History) error {
		for _, r := range h.Records {
			all[h.Job] = append(all[h.Job], r.Event)
		}
		return nil
	}))
	entries, err := log.List(t.Context(), store.Filter{Limit: 1000})
	require.NoError(t, err)
	for _, e := range entries {
		all[e.Job] = append(all[e.Job], e)
	}
	return all
}

// A connection keeps the plans that it made while the tables were empty.
func TestQueryPlans(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := openEmpty(t, false)
	c, err := s.writer.Acquire(ctx)
	require.NoError(t, err)
	defer c.Release()
	plan := func(sql string) string {
		name := "plan_" + strings.ToLower(rand.Text())
		prepared, err := c.Conn().Prepare(ctx, name, s.text(sql))
		require.NoError(t, err)
		rows, _ := c.Query(ctx, "EXPLAIN EXECUTE "+name+"(NULL"+strings.Repeat(", NULL", len(prepared.ParamOIDs)-1)+")")
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		return strings.Join(lines, "\n")
	}
	scans := regexp.MustCompile(`Scan.* on (open_jobs|job_events).*\n.*`)
	byKey := func(sql string) {
		for _, scan := range scans.FindAllString(plan(sql), -1) {
			require.Regexp(t, `_pkey .*\n *Index Cond: \(job_id =`, scan, sql)
		}
	}
	for _, sql := range []string{"SELECT", "VACUUM ANALYZE {schema}.open_jobs, {schema}.job_events"} {
		_, err := c.Exec(ctx, expand(sql, s.opts.Schema))
		require.NoError(t, err)
		for sh, st := range groupStatements {
			if shape(sh)&^staysOpen != 0 {
				byKey(st)
			}
		}
		for g := range singleStatements {
			byKey(singleStatements[g][1][0])
		}
		byKey(confirmSQL)
		byKey(postponeSQL)
		byKey(deleteSQL)
		require.Contains(t, plan(listSQL), "using open_jobs_since")
	}
}
