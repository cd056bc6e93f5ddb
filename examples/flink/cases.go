package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/test/flinktest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/worker"
)

// caseTimeout limits each case. On an idle machine, the slowest takes half a minute.
const caseTimeout = 5 * time.Minute

// outcome is what a case reports: the number of rows that it checked, and what it observed.
type outcome struct {
	rows int64
	note string
}

type namedCase struct {
	name string
	run  func(context.Context) (outcome, error)
}

// cases returns the cases. They depend on each other, so they must run in order.
func (l *lab) cases() []namedCase {
	return []namedCase{
		{"trace.sql", l.trace},
		{"import", l.importAgain},
		{"fresh-taskmanager", l.freshTaskManager},
		{"kv-snapshot", l.kvSnapshot},
		{"jobs", l.lookUpJob},
		{"open_intents.sql", l.query("open_intents.sql")},
		{"held_intents.sql", l.query("held_intents.sql")},
		{"effects_per_hour.sql", l.query("effects_per_hour.sql")},
		{"contention", l.contention},
	}
}

func runAll(ctx context.Context, say io.Writer, cases []namedCase) (results []Result) {
	for _, c := range cases {
		limited, cancel := context.WithTimeout(ctx, caseTimeout)
		began := time.Now()
		o, err := c.run(limited)
		cancel()
		fmt.Fprintf(say, "%s: %v\n", c.name, time.Since(began).Round(100*time.Millisecond))
		r := Result{Case: c.name, Rows: o.rows, OK: err == nil, note: o.note}
		if err != nil {
			r.Err, _, _ = strings.Cut(err.Error(), "\n")
		}
		results = append(results, r)
	}
	return results
}

// expectEqual returns an error unless got and want are deeply equal.
func expectEqual(what string, got, want any) error {
	if reflect.DeepEqual(got, want) {
		return nil
	}
	return fmt.Errorf("%s: got %v, want %v", what, got, want)
}

// trace runs trace.sql for the job that was recovered. Only workers have written the table so far.
func (l *lab) trace(ctx context.Context) (outcome, error) {
	rows, err := l.checkTrace(ctx, recovered)
	return outcome{rows, "the same rows as Go reads"}, err
}

// traceQuery returns trace.sql for another table and job.
func traceQuery(table, job string) (string, error) {
	statement, err := query("trace.sql")
	return strings.NewReplacer("events_by_id", table, recovered, job).Replace(statement), err
}

// historyOf returns the rows that trace.sql should return for a job.
func (l *lab) historyOf(ctx context.Context, job string) (rows [][]any, err error) {
	h, err := l.log.Load(ctx, job)
	for _, r := range h.Records {
		rows = append(rows, []any{int64(r.Attempt), int64(r.Step), r.Type, r.ActionID})
	}
	return rows, err
}

// checkTrace compares the result of trace.sql with a job's history, as a stream and as a batch.
func (l *lab) checkTrace(ctx context.Context, job string) (rows int64, err error) {
	want, err := l.historyOf(ctx, job)
	if err != nil {
		return 0, err
	}
	statement, err := traceQuery("events_by_id", job)
	if err != nil {
		return 0, err
	}

	var lines []string
	for _, row := range want {
		lines = append(lines, formatRow(row))
	}
	slices.Sort(lines)
	unordered, _, _ := strings.Cut(statement, " ORDER BY")
	if err := converge(ctx, l.session, unordered, lines); err != nil {
		return 0, err
	}

	got, err := l.batch(ctx, statement)
	return int64(len(got)), cmp.Or(err, expectEqual("as a batch", got, want))
}

// contention lets workers race for new jobs until a loser leaves void rows in the log. Those rows
// must appear neither in the job's trace nor anywhere else in events_by_id.
func (l *lab) contention(ctx context.Context) (o outcome, err error) {
	var workers []*worker.Worker
	for n := range 3 {
		log, err := flussstore.Open(ctx, l.fluss.Bootstrap(), &l.options)
		if err != nil {
			return o, err
		}
		defer log.Close()
		w, err := worker.Open(ctx, log, &worker.Options{WorkerID: fmt.Sprint("rival-", n), Targets: intentlog.Targets{"desk": {
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return &receipt.Receipt{}, nil },
		}}})
		if err != nil {
			return o, err
		}
		defer w.Close()
		workers = append(workers, w)
	}

	for n := range 500 {
		job := fmt.Sprint("race-", n)
		var rivals errgroup.Group
		for _, w := range workers {
			rivals.Go(func() error {
				_, err := w.Do(ctx, job, "reply", intent.POST("desk", "/", n))
				return err
			})
		}
		if err := rivals.Wait(); err != nil {
			return o, err
		}

		counting, errLoad := l.historyOf(ctx, job)
		inLog, errRead := l.rowsInLog(ctx, job)
		if err := errors.Join(errLoad, errRead); err != nil {
			return o, err
		}
		if inLog > len(counting) {
			rows, err := l.checkTrace(ctx, job)
			if err == nil {
				_, err = l.readProjection(ctx)
			}
			return outcome{rows, fmt.Sprintf("job_events has %d rows for %s, and the trace has %d", inLog, job, rows)}, err
		}
	}
	return o, errors.New("the workers never raced")
}

// rowsInLog counts the rows of a job in job_events, void or not.
func (l *lab) rowsInLog(ctx context.Context, job string) (n int, err error) {
	table, end, err := l.table(ctx, flussstore.DefaultTable)
	if err != nil {
		return 0, err
	}
	err = table.Read(ctx, 0, 0, end, func(batch []fluss.Record) error {
		for _, r := range batch {
			if r.Row[0].Text == job {
				n++
			}
		}
		return nil
	})
	return n, err
}

// importAgain checks that the workers have filled events_by_id completely: Flink reads every event
// from it, and an import finds nothing to add.
func (l *lab) importAgain(ctx context.Context) (o outcome, err error) {
	_, err = l.readProjection(ctx)
	if err != nil {
		return o, err
	}
	report, err := projection.Import(ctx, l.log, l.sink)
	o = outcome{report.Events, "the workers wrote every row, so the import added none"}
	return o, cmp.Or(err, expectEqual("rows written", report.Written, int64(0)))
}

// lookUpJob reads the row that the worker wrote for the held job.
func (l *lab) lookUpJob(ctx context.Context) (o outcome, err error) {
	if _, err := l.session.Exec(ctx, "SET 'execution.runtime-mode' = 'batch'"); err != nil {
		return o, err
	}
	r, err := l.session.Exec(ctx, "SELECT state, worker, action_id, reason FROM jobs WHERE job_id = '"+held+"'")
	if err != nil {
		return o, err
	}
	want := []any{"held", "tickets-0/" + filepath.Base(os.Args[0]), held + "/followup", "transport"}
	return outcome{int64(len(r.Rows)), formatRow(want)}, expectEqual("rows", r.Fields(), [][]any{want})
}

// reading describes a scan of events_by_id by Flink.
type reading struct {
	rows  int64
	jobID string                 // of the Flink job
	tm    *flinktest.TaskManager // where the scan ran; set only by freshTaskManager
}

// readProjection streams events_by_id through Flink until it has one row for each event in the log,
// and compares the two. A row that was overwritten would arrive as an update, which is an error.
func (l *lab) readProjection(ctx context.Context) (*reading, error) {
	want := map[string]store.Event{}
	got := map[string]store.Event{}
	err := l.log.Scan(ctx, true, func(h store.History) error {
		for _, r := range h.Records {
			want[r.EventID] = r.Event
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if _, err := l.session.Exec(ctx, "SET 'execution.runtime-mode' = 'streaming'"); err != nil {
		return nil, err
	}

	const query = "SELECT job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, detail FROM events_by_id"
	var bad error
	r, err := l.session.Stream(ctx, query, func(row flinktest.Row) bool {
		e, err := eventOf(row.Fields)
		switch {
		case err != nil:
			bad = err
		case row.Kind != "INSERT":
			bad = fmt.Errorf("%s of row %q", row.Kind, e.EventID)
		case got[e.EventID] != store.Event{}:
			bad = fmt.Errorf("row %q came twice", e.EventID)
		}
		got[e.EventID] = e
		return bad == nil && len(got) < len(want)
	})
	if err == nil && bad == nil && !maps.Equal(got, want) {
		bad = fmt.Errorf("got %v, want %v", got, want)
	}
	err = errors.Join(err, bad)
	if err != nil {
		return nil, fmt.Errorf("read projection: %w", err)
	}
	return &reading{rows: int64(len(got)), jobID: r.JobID}, nil
}

// eventOf converts a row of events_by_id to an event.
func eventOf(fields []any) (store.Event, error) {
	if types := fmt.Sprintf(strings.Repeat("%T ", len(fields)), fields...); types != "string string int64 int64 string string string int64 string " {
		return store.Event{}, fmt.Errorf("not an event: %v", fields)
	}
	text := func(i int) string { return fields[i].(string) }
	number := func(i int) int64 { return fields[i].(int64) }
	return store.Event{
		JobID: text(0), EventID: text(1), Attempt: int32(number(2)), Step: int32(number(3)), Type: text(4),
		ActionID: text(5), PayloadDigest: text(6), EmittedAtMS: number(7), Detail: text(8),
	}, nil
}
