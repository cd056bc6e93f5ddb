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
		byKey(postponeSQL)
		byKey(deleteSQL)
		require.Contains(t, plan(listSQL), "using open_jobs_since")
	}
}
