package flussstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
	"github.com/intentlog/intentlog/store"
)

// JobsTable is the name of the table with one current row for each job.
const JobsTable = "jobs"

var jobsSchema = row.Schema{
	{Name: "job_id", Kind: row.STRING},
	{Name: "state", Kind: row.STRING, Nullable: true},
	{Name: "worker", Kind: row.STRING, Nullable: true},
	{Name: "action_id", Kind: row.STRING, Nullable: true}, // of the latest event with an action
	{Name: "target", Kind: row.STRING, Nullable: true},
	{Name: "reason", Kind: row.STRING, Nullable: true},
	{Name: "since_ms", Kind: row.BIGINT, Nullable: true},
	{Name: "events", Kind: row.INT, Nullable: true},
	{Name: "log_offset", Kind: row.BIGINT, Nullable: true}, // of the last event; the row's version
}

// jobsProperties returns the table's properties. Workers write concurrently, so the merge
// engine must keep an older row from replacing a newer one.
func jobsProperties(replicas int) map[string]string {
	p := keyedProperties(replicas)
	p[propMerge], p[propMergeVersion] = "versioned", "log_offset"
	return p
}

// jobRow is a row of the table.
type jobRow struct {
	job, action string
	events      int32
	offset      int64
	store.Index
}

func (r *jobRow) values() []row.Value {
	return []row.Value{
		row.String(r.job), row.String(r.State.String()), row.String(r.Worker), row.String(r.action), row.String(r.Target),
		row.String(r.Reason), row.Bigint(r.Since.UnixMilli()), row.Int(r.events), row.Bigint(r.offset),
	}
}

// rowOf returns the row of a job. A zero x.Since means the time of the last event.
func rowOf(name string, records []store.Record, offset int64, x store.Index) jobRow {
	last := &records[len(records)-1]
	r := jobRow{job: name, events: last.Step, offset: offset, Index: x}
	for i := len(records) - 1; i >= 0 && r.action == ""; i-- {
		r.action = records[i].ActionID
	}
	if r.Since.IsZero() {
		r.Since = time.UnixMilli(last.CommitMS)
	}
	return r
}

// jobsWriter updates the table in the background.
type jobsWriter struct {
	c       *fluss.Client
	log     *fluss.TableInfo
	opening sync.Mutex
	table   *fluss.Table

	mu   sync.Mutex
	rows map[string]jobRow // unwritten rows, by job
	wake chan struct{}
}

// maxRows limits the unwritten rows. Further ones are dropped.
const maxRows = 100_000

// add queues a row.
func (b *jobsWriter) add(r jobRow) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old, ok := b.rows[r.job]; ok && old.offset > r.offset || !ok && len(b.rows) >= maxRows {
		return
	}
	b.rows[r.job] = r
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// flush writes the queued rows.
func (b *jobsWriter) flush(ctx context.Context) error {
	b.mu.Lock()
	rows := b.rows
	b.rows = map[string]jobRow{}
	b.mu.Unlock()
	err := b.put(ctx, slices.Collect(maps.Values(rows)))
	for _, r := range rows {
		if err != nil {
			b.add(r)
		}
	}
	return err
}

func (b *jobsWriter) put(ctx context.Context, rows []jobRow) error {
	t, err := b.open(ctx)
	for some := range slices.Chunk(rows, 1000) {
		if err != nil {
			break
		}
		var values []row.Value
		for i := range some {
			values = append(values, some[i].values()...)
		}
		err = t.Put(ctx, values)
	}
	return storeError(err)
}

func (b *jobsWriter) open(ctx context.Context) (_ *fluss.Table, err error) {
	b.opening.Lock()
	defer b.opening.Unlock()
	if b.table == nil {
		b.table, err = openKeyed(ctx, b.c, fluss.Path{Database: b.log.Path.Database, Table: JobsTable}, true, fluss.TableDescriptor{
			Schema: jobsSchema, PrimaryKey: []string{"job_id"}, Buckets: b.log.Buckets,
			Properties: jobsProperties(b.log.Replicas()), Comment: jobsComment,
		})
	}
	return b.table, err
}

// flushInterval is the minimum time between two writes.
const flushInterval = 200 * time.Millisecond

// run flushes the rows until the store is closed, and then once more.
func (b *jobsWriter) run(s *Store) {
	for {
		select {
		case <-s.background.Done():
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			if err := b.flush(ctx); err != nil {
				s.log.WarnContext(ctx, "table of jobs is behind", "error", err)
			}
			return
		case <-b.wake:
		}
		pause := flushInterval
		if err := b.flush(s.background); err != nil && s.background.Err() == nil {
			s.log.WarnContext(s.background, "table of jobs is behind", "error", err)
			pause = 10 * time.Second
		}
		select {
		case <-time.After(pause):
		case <-s.background.Done():
		}
	}
}

// FillJobs writes the row of every job to the table [JobsTable], and returns their number. It
// needs Options.Jobs. Call it for a log that already has jobs, or if rows are out of date.
func (s *Store) FillJobs(ctx context.Context) (int, error) {
	b := s.jobsWriter
	if b == nil {
		return 0, fmt.Errorf("fill table %s: set Options.Jobs", JobsTable)
	}
	var rows []jobRow
	n := 0
	err := s.scan(ctx, true, func(h store.History, j *job) error {
		x := j.entry.Index
		if j.stale || j.hasEnded() {
			x = s.indexOf(ctx, &h)
		}
		if j.hasEnded() {
			x.State = store.Ended
		}
		rows = append(rows, rowOf(h.Job, h.Records, j.lastOffset(), x))
		if n++; len(rows) < 1000 {
			return nil
		}
		err := b.put(ctx, rows)
		rows = rows[:0]
		return err
	})
	if err == nil {
		err = b.put(ctx, rows)
	}
	if err != nil {
		return n, fmt.Errorf("fill table %s: %w", JobsTable, err)
	}
	return n, nil
}
