package flinktest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/store"
)

// TraceRow is a row of a trace.
type TraceRow struct {
	Attempt, Step int32
	Type          string
	Action        string
}

// Trace is the history of one job, in order of attempt and step.
type Trace struct {
	Rows []TraceRow
	// Events are the same records with all nine columns, in the order of Rows. Only a
	// stream has them.
	Events []store.Event
	// Offsets is how many records of the log were seen, each offset of [0, Offsets)
	// exactly once. It is 0 for a batch, which does not say.
	Offsets int64
	// JobID is the Flink job that read.
	JobID string
}

// Querier is the part of a [Session] that reads a trace. Reading changes its runtime mode.
type Querier interface {
	Exec(ctx context.Context, statement string) (*Result, error)
	Stream(ctx context.Context, statement string, more func(Row) bool) (*Result, error)
}

// The errors of an incomplete or invalid trace.
var (
	ErrGap    = errors.New("an offset is missing")
	ErrTwice  = errors.New("an offset came twice")
	ErrValues = errors.New("a row without the columns of an event")
)

// TraceSQL returns the trace query. It is the same text for Flink and for the embedded
// log.
func TraceSQL(table, job string) string {
	return "SELECT attempt, step, event_type, action_id FROM " + table +
		" WHERE job_id = " + quote(job) + " ORDER BY attempt, step"
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// ReadTrace reads the trace of a job up to the bound end of the log's only bucket, and
// proves that it is whole. The session's current database has the table, and its log
// format is ARROW: a 1.0 connector may return corrupted rows of INDEXED tables.
//
// The method depends on the connector. A 1.0 connector runs the query of [TraceSQL]
// as a batch job that ends by itself. A 0.9.1 connector refuses every batch scan of a
// log table; there the table's change log is streamed, which carries offsets, and the
// stream is stopped behind the bound's last record. LIMIT and COUNT(*) are never used:
// on a log table both give wrong answers without an error.
//
// A stream proves itself: each offset of [0, end) came exactly once. A batch is compared
// by its caller with another reader; see [Trace.Offsets].
//
// A duplicated record has one row for each copy. A batch may also return records after
// the bound.
func ReadTrace(ctx context.Context, s Querier, table, job string, end int64) (Trace, error) {
	t, err := batchTrace(ctx, s, table, job)
	if refused(err) {
		t, err = StreamTrace(ctx, s, table, job, end)
	}
	return t, err
}

// refusal is the error text of a connector without bounded scans.
const refusal = "only support queries on table with datalake enabled or point queries"

// refused reports whether a query failed because the connector has no bounded scan
// of a table that is in no lake.
func refused(err error) bool {
	var server *ServerError
	return errors.As(err, &server) && strings.Contains(server.Text, refusal)
}

// batchTrace reads a trace by the text of [TraceSQL] as a batch job.
func batchTrace(ctx context.Context, s Querier, table, job string) (Trace, error) {
	if _, err := s.Exec(ctx, "SET 'execution.runtime-mode' = 'batch'"); err != nil {
		return Trace{}, err
	}
	r, err := s.Exec(ctx, TraceSQL(table, job))
	if err != nil {
		return Trace{}, fmt.Errorf("trace of job %q: %w", job, err)
	}
	t := Trace{JobID: r.JobID}
	for _, row := range r.Rows {
		attempt, ok1 := number(row.Fields, 0)
		step, ok2 := number(row.Fields, 1)
		typ, ok3 := text(row.Fields, 2)
		action, ok4 := text(row.Fields, 3)
		if !ok1 || !ok2 || !ok3 || !ok4 {
			return Trace{}, fmt.Errorf("trace of job %q: %w: %v", job, ErrValues, row.Fields)
		}
		t.Rows = append(t.Rows, TraceRow{int32(attempt), int32(step), typ, action})
	}
	return t, nil
}

// StreamTrace reads a trace out of the table's change log, up to the bound end. Each
// record comes with its offset, and those of the job with their columns too; Flink
// filters, and this function orders.
func StreamTrace(ctx context.Context, s Querier, table, job string, end int64) (Trace, error) {
	if end <= 0 {
		return Trace{}, nil
	}
	if _, err := s.Exec(ctx, "SET 'execution.runtime-mode' = 'streaming'"); err != nil {
		return Trace{}, err
	}
	var t Trace
	var bad error
	r, err := s.Stream(ctx, streamSQL(table, job), func(row Row) bool {
		bad = t.add(row.Fields)
		return bad == nil && t.Offsets < end
	})
	switch {
	case err == nil:
		err = bad
		t.JobID = r.JobID
	case bad != nil:
		err = bad
	}
	if err == nil && t.Offsets < end {
		err = fmt.Errorf("%w: the stream ended at %d", ErrGap, t.Offsets)
	}
	if err != nil {
		return Trace{}, fmt.Errorf("trace of job %q up to offset %d: %w", job, end, err)
	}
	slices.SortStableFunc(t.Events, func(a, b store.Event) int {
		if a.Attempt != b.Attempt {
			return int(a.Attempt) - int(b.Attempt)
		}
		return int(a.Step) - int(b.Step)
	})
	for _, e := range t.Events {
		t.Rows = append(t.Rows, TraceRow{e.Attempt, e.Step, e.Type, e.ActionID})
	}
	return t, nil
}

// streamSQL selects the offset of every record, and the columns of the job's.
func streamSQL(table, job string) string {
	var b strings.Builder
	b.WriteString("SELECT _log_offset")
	for _, c := range store.Columns {
		fmt.Fprintf(&b, ", CASE WHEN job_id = %s THEN %s END", quote(job), c)
	}
	fmt.Fprintf(&b, " FROM `%s$changelog`", strings.ReplaceAll(table, "`", "``"))
	return b.String()
}

// add takes a row of the stream. A bucket's records come in order, so an offset that
// is not the next one is missing, or came before.
func (t *Trace) add(fields []any) error {
	offset, ok := number(fields, 0)
	switch {
	case !ok || len(fields) != 1+len(store.Columns):
		return fmt.Errorf("%w: %v", ErrValues, fields)
	case offset < t.Offsets:
		return fmt.Errorf("%w: %d behind %d", ErrTwice, offset, t.Offsets-1)
	case offset > t.Offsets:
		return fmt.Errorf("%w: %d, got %d", ErrGap, t.Offsets, offset)
	}
	t.Offsets++
	if fields[1] == nil {
		return nil
	}
	e, err := EventOf(fields[1:])
	if err != nil {
		return err
	}
	t.Events = append(t.Events, e)
	return nil
}

// EventOf reads the nine columns of an event from a row.
func EventOf(fields []any) (store.Event, error) {
	var texts, numbers [9]bool
	var s [9]string
	var n [9]int64
	for i := range min(len(fields), 9) {
		s[i], texts[i] = text(fields, i)
		n[i], numbers[i] = number(fields, i)
	}
	if len(fields) != 9 || texts != [9]bool{0: true, 1: true, 4: true, 5: true, 6: true, 8: true} || numbers != [9]bool{2: true, 3: true, 7: true} {
		return store.Event{}, fmt.Errorf("%w: %v", ErrValues, fields)
	}
	return store.Event{
		JobID: s[0], EventID: s[1], Attempt: int32(n[2]), Step: int32(n[3]),
		Type: s[4], ActionID: s[5], PayloadDigest: s[6],
		EmittedAtMS: n[7], Detail: s[8],
	}, nil
}

func number(fields []any, i int) (int64, bool) {
	if i >= len(fields) {
		return 0, false
	}
	n, ok := fields[i].(int64)
	return n, ok
}

func text(fields []any, i int) (string, bool) {
	if i >= len(fields) {
		return "", false
	}
	s, ok := fields[i].(string)
	return s, ok
}
