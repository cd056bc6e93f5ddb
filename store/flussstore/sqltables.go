package flussstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// The names of the tables for SQL. They are fixed, because users' queries refer to them.
const (
	eventsTableName = "events_by_id"
	jobsTableName   = "jobs"
)

// The advice for one of those tables if it has no leader. Nothing is sent on the strength of their
// rows.
const (
	repairSQLTable   = "drop only this table, and refill it with intentctl reindex"
	repairProjection = "drop only this table, and import the log into a new one"
)

// eventsDescriptor defines events_by_id. Its merge engine keeps the first row of each key, so
// nothing replaces an event.
func eventsDescriptor(buckets, replicas int) fluss.Descriptor {
	d := keyedTable(eventSchema, "event_id", buckets, replicas, "one row for each event that counts")
	d.Properties[propMerge] = "first_row"
	return d
}

// jobsDescriptor defines jobs. Workers write concurrently, so its merge engine must keep an older
// row from replacing a newer one.
func jobsDescriptor(buckets, replicas int) fluss.Descriptor {
	d := keyedTable(record.Schema{
		{Name: "job_id", Kind: record.STRING},
		{Name: "state", Kind: record.STRING},
		{Name: "worker", Kind: record.STRING},
		{Name: "action_id", Kind: record.STRING}, // of the latest event with an action
		{Name: "target", Kind: record.STRING},
		{Name: "reason", Kind: record.STRING},
		{Name: "since_ms", Kind: record.BIGINT},
		{Name: "events", Kind: record.INT},
		{Name: "log_offset", Kind: record.BIGINT}, // of the last event; the row's version
	}, "job_id", buckets, replicas, "one current row for each job")
	d.Properties[propMerge] = "versioned"
	d.Properties[propMergeVersion] = "log_offset"
	return d
}

// sqlRows is a set of rows for both tables.
type sqlRows struct {
	events []record.Row
	jobs   map[string]record.Row // the latest of each job
	size   int                   // in bytes
}

// add adds a job's row for the table jobs, and a row for each of its events after afterStep.
func (rows *sqlRows) add(records []store.Record, afterStep int32, lastOffset int64, x store.Index) {
	last := &records[len(records)-1]
	action := ""
	for i := range records {
		e := &records[i].Event
		// Another writer could give its event the ID of another job's event. Skip it, or it would
		// take that event's place in the table.
		if owner, _ := ids.Job(e.EventID); e.Step > afterStep && owner == e.JobID {
			row := rowOf(e)
			rows.events = append(rows.events, row)
			rows.size += row.Size()
		}
		if e.ActionID != "" {
			action = e.ActionID
		}
	}
	if x.Since.IsZero() {
		x.Since = time.UnixMilli(last.CommitMS)
	}
	if x.State != store.Held {
		x.Reason = "" // For readers of the table, a reason means that the job is held.
	}
	if rows.jobs == nil {
		rows.jobs = map[string]record.Row{}
	}

	rows.jobs[last.JobID] = record.Row{
		record.String(last.JobID), record.String(x.State.String()), record.String(x.Worker), record.String(action), record.String(x.Target),
		record.String(x.Reason), record.Bigint(x.Since.UnixMilli()), record.Int(last.Step), record.Bigint(lastOffset),
	}
}

// sqlWriter updates both tables in the background.
type sqlWriter struct {
	events, jobs *sideTable
	logger       *slog.Logger
	wake         chan struct{}

	mu      sync.Mutex
	queued  sqlRows
	dropped int // appends that didn't fit in the queue

	// inDoubt holds the failed appends that may still turn up in the log, keyed by the ID of their
	// last event. Store.mu guards it.
	inDoubt map[string]*appendCall
}

const (
	maxQueuedSize = 64 << 20
	flushInterval = 200 * time.Millisecond // the minimum time between writes
)

// openSQLWriter checks both tables, and creates them if Options.Create is set. Without Create it
// doesn't insist on reaching them, so that the log can be used while they are unavailable.
func openSQLWriter(ctx context.Context, c client, log *fluss.TableInfo, o Options) (*sqlWriter, error) {
	w := &sqlWriter{
		events: &sideTable{client: c, log: log, name: eventsTableName, descriptor: eventsDescriptor(log.Buckets, replicasOf(log)), repair: repairSQLTable},
		jobs:   &sideTable{client: c, log: log, name: jobsTableName, descriptor: jobsDescriptor(log.Buckets, replicasOf(log)), repair: repairSQLTable},
		logger: o.Logger, wake: make(chan struct{}, 1), inDoubt: map[string]*appendCall{},
	}
	if !o.Create {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 2*pollTimeout)
		defer cancel()
	}
	for _, t := range []*sideTable{w.events, w.jobs} {
		if _, err := t.open(ctx, o.Create); err != nil && (o.Create || errors.Is(err, ErrUnfit)) {
			return nil, err
		}
	}
	return w, nil
}

// add queues the rows of a job that the store has appended to. It includes the job's earlier
// events, because their writers may have been killed before writing those rows.
func (w *sqlWriter) add(j *job, x store.Index) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queued.size > maxQueuedSize {
		w.dropped++
		return
	}
	w.queued.add(j.records, j.inSQL, j.lastOffset(), x)
	j.inSQL = j.Events
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// expect remembers an append whose outcome is unknown, so that addIfOwn can recognize it.
func (w *sqlWriter) expect(call *appendCall) {
	maps.DeleteFunc(w.inDoubt, func(_ string, old *appendCall) bool { return time.Since(old.sentAt) > 2*store.MaxAppendDelay })
	w.inDoubt[call.events[len(call.events)-1].EventID] = call
}

// addIfOwn queues the rows of a job if its last event completes an expected append.
func (w *sqlWriter) addIfOwn(j *job) {
	if call := w.inDoubt[j.Last]; call != nil && call.events[0].JobID == j.name() {
		delete(w.inDoubt, j.Last)
		w.add(j, call.index)
	}
}

// run writes the queued rows until ctx ends, and then once more.
func (w *sqlWriter) run(ctx context.Context) {
	var unwritten sqlRows
	flush := func(ctx context.Context) (err error) {
		if err := w.write(ctx, &unwritten); err != nil {
			return err
		}
		w.mu.Lock()
		dropped := w.dropped
		unwritten = w.queued
		w.queued = sqlRows{}
		w.dropped = 0
		w.mu.Unlock()
		if dropped > 0 {
			w.logger.ErrorContext(ctx, "rows are missing from the SQL tables", "appends", dropped, "hint", "run intentctl reindex")
		}
		return w.write(ctx, &unwritten)
	}

	failures := faillog.Log{Logger: w.logger, Message: "could not update the SQL tables; will retry"}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-w.wake:
			for err := flush(ctx); err != nil && ctx.Err() == nil; err = flush(ctx) {
				failures.Failed(ctx, "", "error", err)
				_ = backoff.Sleep(ctx, 10*time.Second)
			}
			if ctx.Err() == nil {
				failures.Succeeded(ctx, "")
			}
			_ = backoff.Sleep(ctx, flushInterval)
		}
	}

	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := flush(ctx); err != nil {
		w.logger.ErrorContext(ctx, "rows are missing from the SQL tables", "error", err, "hint", "run intentctl reindex")
	}
}

// write writes rows, and empties them if that succeeds.
func (w *sqlWriter) write(ctx context.Context, rows *sqlRows) error {
	if len(rows.jobs) == 0 {
		return nil
	}
	err := errors.Join(
		w.events.use(ctx, true, func(t table) error { return t.Put(ctx, rows.events) }),
		w.jobs.use(ctx, true, func(t table) error { return t.Put(ctx, slices.Collect(maps.Values(rows.jobs))) }),
	)
	if err == nil {
		*rows = sqlRows{}
	}
	return err
}

// FillSQLTables writes the rows of every job to the tables jobs and events_by_id, and returns the
// number of jobs. It requires Options.SQLTables.
//
// Call it after enabling the option for an existing log, and to fill in the rows that killed
// workers didn't write. It is safe to repeat, and to run while workers are running.
func (s *Store) FillSQLTables(ctx context.Context) (jobs int, err error) {
	if s.sql == nil {
		return 0, errors.New("fill the SQL tables: they aren't enabled for this log; set Options.SQLTables")
	}
	var rows sqlRows
	err = s.scan(ctx, s.barrier, true, func(h store.History, j *job) error {
		rows.add(h.Records, 0, j.lastOffset(), s.indexOf(ctx, j, &h))
		jobs++
		if rows.size < batchSize {
			return nil
		}
		return s.sql.write(ctx, &rows)
	})
	if err == nil {
		err = s.sql.write(ctx, &rows)
	}
	if err != nil {
		return jobs, fmt.Errorf("fill the SQL tables: %w", err)
	}
	return jobs, nil
}

// Projection is a sink for package store/projection that writes to the table events_by_id. Many
// processes can use the table at once.
type Projection struct {
	client client
	table  table
}

// OpenProjection opens events_by_id in Options.Database. It uses Options.Create, Buckets and
// Replicas, and the options for connections. Here, Create accepts a table that exists, and Replicas
// defaults to the cluster's setting.
//
// It returns store.ErrNotFound if the table doesn't exist, and [ErrUnfit] if its columns, key or
// merge engine differ from those of [DDL].
func OpenProjection(ctx context.Context, bootstrap string, opts *Options) (*Projection, error) {
	o := opts.withDefaults()
	if err := errors.Join(checkBootstrap(bootstrap), checkNames(o)); err != nil {
		return nil, fmt.Errorf("open projection: %w", err)
	}

	c := newClient(bootstrap, o)
	path := fluss.Path{Database: o.Database, Table: eventsTableName}
	t, err := openTable(ctx, c, path, eventsDescriptor(o.Buckets, o.Replicas), o.Create)
	if err == nil {
		err = projectionError(t.AwaitLeader(ctx))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open projection %s: %w", path, suggestCreate(err, "set flussstore.Options.Create to create the table")), c.Close())
	}
	return &Projection{c, t}, nil
}

// Get returns the events with the given IDs, in any order. It skips IDs that aren't in the table.
func (p *Projection) Get(ctx context.Context, ids []string) (events []store.Event, err error) {
	rows, err := p.table.Lookup(ctx, ids)
	for _, row := range rows {
		events = append(events, eventOf(row))
	}
	return events, projectionError(err)
}

// Put adds rows, and returns once they are durable. It doesn't change existing rows.
func (p *Projection) Put(ctx context.Context, events []store.Event) error {
	rows := make([]record.Row, len(events))
	for i := range events {
		rows[i] = rowOf(&events[i])
	}
	return projectionError(p.table.Put(ctx, rows))
}

func projectionError(err error) error { return explainNoLeader(storeError(err), repairProjection) }

// Close closes the connections.
func (p *Projection) Close() error { return p.client.Close() }
