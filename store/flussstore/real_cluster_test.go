package flussstore_test

// These tests cover accidents that can happen to a log in production. They run on a real server.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/worker"
)

// realLog is a new log on a real cluster.
type realLog struct {
	t         *testing.T
	bootstrap string
	options   flussstore.Options
	client    *fluss.Client // for what other programs do
}

func newRealLog(t *testing.T, c *flusstest.Cluster, o flussstore.Options) *realLog {
	l := &realLog{t, c.Bootstrap(), newTable(t, c.Bootstrap(), o), fluss.New(fluss.Options{Bootstrap: []string{c.Bootstrap()}})}
	t.Cleanup(func() { _ = l.client.Close() })
	return l
}

func (l *realLog) open() *flussstore.Store { return mustOpen(l.t, l.bootstrap, l.options) }

func (l *realLog) path(table string) fluss.Path {
	return fluss.Path{Database: l.options.Database, Table: table}
}

func (l *realLog) table(name string) *fluss.Table {
	table, err := l.client.OpenTable(l.t.Context(), l.path(name))
	require.NoError(l.t, err)
	return table
}

func (l *realLog) sideTable(purpose string) string {
	return fmt.Sprintf("%s_%d_%s", l.options.Table, l.table(l.options.Table).Info().ID, purpose)
}

// rows returns all rows of the log's bucket 0.
func (l *realLog) rows() (rows []record.Row) {
	table := l.table(l.options.Table)
	end, err := table.End(l.t.Context(), 0)
	require.NoError(l.t, err)
	require.NoError(l.t, table.Read(l.t.Context(), 0, 0, end, func(batch []fluss.Record) error {
		for _, r := range batch {
			rows = append(rows, r.Row)
		}
		return nil
	}))
	return rows
}

type send = func(context.Context, receipt.Request) (*receipt.Receipt, error)

func accept(context.Context, receipt.Request) (*receipt.Receipt, error) {
	return &receipt.Receipt{Reference: "1"}, nil
}

func openWorker(t *testing.T, st store.WorkerStore, id string, send send) *worker.Worker {
	anyRetention := struct{ store.WorkerStore }{st} // Some tests have a retention that a worker would refuse.
	return workerOn(t, anyRetention, id, intentlog.Targets{"bank": {Send: send}})
}

// workerOn opens a worker on st, and closes it when the test ends. Unlike openWorker, it doesn't
// hide the store's extensions.
func workerOn(t *testing.T, st store.WorkerStore, id string, targets intentlog.Targets) *worker.Worker {
	t.Helper()
	w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: id, Targets: targets})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

func do(ctx context.Context, w *worker.Worker, job, action string) error {
	_, err := w.Do(ctx, job, action, intent.POST("bank", "/", 1))
	return err
}

// eventIDs returns the sorted IDs of the rows that have a job.
func eventIDs(rows []record.Row) (ids []string) {
	for _, row := range rows {
		if row[0].Text != "" {
			ids = append(ids, row[1].Text)
		}
	}
	return slices.Sorted(slices.Values(ids))
}

// countingIDs returns the sorted IDs of the events that count.
func countingIDs(t *testing.T, st store.WorkerStore) (ids []string) {
	for _, records := range scan(t, st) {
		for _, r := range records {
			ids = append(ids, r.EventID)
		}
	}
	return slices.Sorted(slices.Values(ids))
}

func foreignRow(job, eventID string, step int32, eventType, detail string) record.Row {
	text := record.String
	return record.Row{text(job), text(eventID), record.Int(1), record.Int(step), text(eventType), text(""), text(""), record.Bigint(1), text(detail)}
}

func TestForeignRows(t *testing.T) {
	testenv.Long(t)
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{SQLTables: true, Retention: day})
	st := l.open()
	table := l.table(l.options.Table)
	w := openWorker(t, st, "worker", accept)
	require.NoError(t, do(t.Context(), w, "before", "pay"))
	before := scan(t, st)["before"]
	upcoming := call("upcoming", store.Head{})

	rows := []record.Row{make(record.Row, 9)}
	for column := range 9 { // each would count without its NULL
		rows = append(rows, foreignRow("before", "before/2.x/4", 4, store.Started, "{}"))
		rows[len(rows)-1][column] = record.Value{}
	}
	rows = append(rows,
		foreignRow("before", "before/2.x/4", 4, store.Started, strings.Repeat("x", 4<<20)),
		foreignRow("before", "before/1.x/4", 4, store.Completed, ""),
		foreignRow("before", before[0].EventID, -1, store.Started, ""),
		foreignRow("", "", 0, "DELETED", "not base64!"),
		foreignRow("", "", 0, "DELETED", strings.Repeat("A", 1000)),
		foreignRow("", "", 1, store.Started, ""),
		// These count, and damage their own jobs.
		foreignRow("junk", "", 1, store.Started, "\xff"),
		foreignRow("\xff/ \x00", "x", 1, store.Started, ""),
		foreignRow("thief", upcoming[0].EventID, 1, store.Started, "{}"),
		foreignRow("junk", "", 2, "UNHEARD_OF", ""),
	)
	for n, row := range rows {
		_, err := table.Append(t.Context(), 0, []record.Row{row})
		require.NoError(t, err)
		_, err = st.List(t.Context(), store.Filter{})
		require.NoError(t, err, n)
		require.NoError(t, st.Checkpoint(t.Context()), n) // it ends with the row
		job := fmt.Sprint("job-", n)
		require.NoError(t, do(t.Context(), w, job, "pay"), n)
		h, err := l.open().View(t.Context(), job)
		require.NoError(t, err, n)
		require.EqualValues(t, 3, h.Events, n)
	}
	require.Equal(t, before, scan(t, l.open())["before"])
	open, err := st.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"junk", "\xff/ \x00", "thief"}, jobsOf(open))

	jobs, err := st.FillSQLTables(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1+len(rows)+3, jobs)
	_, err = st.Append(t.Context(), "upcoming", store.Head{}, []store.Event{{
		JobID: "upcoming", EventID: upcoming[0].EventID, Attempt: 1, Step: 1, Type: store.Started, Detail: "{}",
	}}, store.Index{})
	require.NoError(t, err)
	sink, err := flussstore.OpenProjection(t.Context(), l.bootstrap, &l.options)
	require.NoError(t, err)
	defer sink.Close()
	report, err := projection.Import(t.Context(), st, sink)
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.NotErrorIs(t, err, projection.ErrConflict)
	require.EqualValues(t, 3, report.Skipped)
	require.Equal(t, "upcoming", lookUp(t, l.bootstrap, l.options, "events_by_id", upcoming[0].EventID)[0][0].Text)
}

func TestRecreatedLog(t *testing.T) {
	flusstest.RetryMissedTables(t, func() error { return checkRecreatedLog(t) })
}

// checkRecreatedLog drops a log and creates it again. It returns an error if Open then fails
// unexpectedly, so that the test can start over. That applies to every Open, because the first one
// may not notice that the coordinator missed a table whose name was used before.
func checkRecreatedLog(t *testing.T) error {
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{Retention: time.Hour, SQLTables: true})
	st := l.open()
	begin(t, st, "old")
	_, err := st.Heartbeat(t.Context(), store.Incarnation{ID: "old"})
	require.NoError(t, errors.Join(err, st.Close()))
	l.table(l.sideTable("checkpoints"))

	require.NoError(t, l.client.DropTable(t.Context(), l.path(l.options.Table)))
	l.options.Retention = day
	l.options.Buckets = 3
	l.options.Create = true
	for _, table := range []string{"events_by_id", "jobs"} { // they would tell the old log's story
		_, err = flussstore.Open(t.Context(), l.bootstrap, &l.options)
		if errors.Is(err, flussstore.ErrNoLeader) {
			return err
		}
		require.ErrorIs(t, err, flussstore.ErrUnfit)
		require.ErrorContains(t, err, table)
		require.NoError(t, l.client.DropTable(t.Context(), l.path(table)))
	}

	_, err = flussstore.Open(t.Context(), l.bootstrap, &l.options) // adds the two tables
	if !errors.Is(err, fs.ErrExist) {
		return cmp.Or(err, errors.New("the log was created twice"))
	}
	l.options.Create = false
	st, err = flussstore.Open(t.Context(), l.bootstrap, &l.options)
	if err != nil {
		return err
	}
	begin(t, st, "new")
	others, err := st.Heartbeat(t.Context(), store.Incarnation{ID: "new"})
	require.NoError(t, errors.Join(err, st.Close()))
	require.Empty(t, others)
	checkpoints := l.table(l.sideTable("checkpoints"))
	require.Equal(t, 3, checkpoints.Info().Buckets)
	end, err := checkpoints.End(t.Context(), flussstore.BucketFor("new", 3))
	require.NoError(t, err)
	require.Positive(t, end)

	st, err = flussstore.Open(t.Context(), l.bootstrap, &l.options)
	if err != nil {
		return err
	}
	require.Len(t, scan(t, st), 1)
	return st.Close()
}

// errorCounter counts the errors that are logged.
type errorCounter struct {
	slog.Handler
	errors atomic.Int64
}

func (c *errorCounter) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }

func (c *errorCounter) Handle(context.Context, slog.Record) error {
	c.errors.Add(1)
	return nil
}

func TestCheckpointsKeepFailing(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits
	logged := &errorCounter{}
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{Retention: 3 * time.Second, Logger: slog.New(logged)})
	obstacle := l.path(l.sideTable("checkpoints"))

	// Someone replaces the table of checkpoints with one that doesn't fit.
	require.NoError(t, l.client.DropTable(t.Context(), obstacle))
	require.NoError(t, l.client.CreateTable(t.Context(), obstacle, fluss.Descriptor{Schema: nine(), Buckets: 1}))

	st := l.open()
	w := openWorker(t, st, "worker", accept)
	head := begin(t, st, "open")
	var n int
	var refusal error
	require.Eventually(t, func() bool {
		n++
		refusal = do(t.Context(), w, fmt.Sprint("job-", n), "pay")
		return refusal != nil
	}, time.Minute, 100*time.Millisecond)
	require.ErrorIs(t, refusal, flussstore.ErrNoCheckpoint)
	require.ErrorContains(t, refusal, obstacle.Table)
	require.Positive(t, logged.errors.Load())

	restarted := l.open()
	_, err := restarted.Append(t.Context(), "new", store.Head{}, call("new", store.Head{}), store.Index{})
	require.ErrorIs(t, err, flussstore.ErrNoCheckpoint)
	finish(t, restarted, "open", head)
	require.ErrorIs(t, restarted.Close(), flussstore.ErrUnfit)

	require.NoError(t, l.client.DropTable(t.Context(), obstacle))
	require.Eventually(t, func() bool {
		err := do(t.Context(), w, "new", "pay")
		if errors.Is(err, flussstore.ErrNoLeader) { // The coordinator missed the store's new table.
			assert.NoError(t, l.client.DropTable(t.Context(), obstacle))
		}
		return err == nil
	}, time.Minute, 100*time.Millisecond)
}

func TestRedeliveryWritesNoVoidRows(t *testing.T) {
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{})
	send := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if strings.HasPrefix(r.Job, "held") {
			return nil, errors.New("response lost")
		}
		return accept(ctx, r)
	}
	workers := []*worker.Worker{openWorker(t, l.open(), "one", send), openWorker(t, l.open(), "two", send)}
	for n := range 20 {
		first := workers[n%2]
		second := workers[1-n%2]
		job := fmt.Sprint("job-", n)
		held := fmt.Sprint("held-", n)
		require.NoError(t, do(t.Context(), first, job, "pay"))
		require.NoError(t, do(t.Context(), second, job, "pay"))
		require.ErrorAs(t, do(t.Context(), first, held, "pay"), new(*intentlog.HeldError))
		require.ErrorAs(t, do(t.Context(), second, held, "ship"), new(*intentlog.HeldError))
	}
	require.Equal(t, countingIDs(t, l.open()), eventIDs(l.rows()))
}

func TestEventsByIDUnderContention(t *testing.T) {
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{SQLTables: true})
	l.options.SQLTables = false // the log has recorded it
	var workers []*worker.Worker
	for n := range 3 {
		workers = append(workers, openWorker(t, l.open(), fmt.Sprint("worker-", n), accept))
	}
	st := l.open()
	hasVoidRows := func() bool { return len(eventIDs(l.rows())) > len(countingIDs(t, st)) }
	for n := 0; n < 20 || !hasVoidRows(); n++ {
		require.Less(t, n, 1000, "the workers never raced")
		var wg sync.WaitGroup
		for _, w := range workers {
			wg.Go(func() { assert.NoError(t, do(t.Context(), w, fmt.Sprint("job-", n), "pay")) })
		}
		wg.Wait()
	}
	// A worker is killed before it has written its rows, and another one continues the job.
	killed := l.open()
	begin(t, killed, "first") // the next rows wait for the next flush
	head := begin(t, killed, "orphan")
	killed.Kill()
	finish(t, st, "orphan", head)
	h, err := st.Load(t.Context(), "first")
	require.NoError(t, err)
	finish(t, st, "first", h.Head)

	want := countingIDs(t, st)
	projected := l.table("events_by_id")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		rows, err := projected.Scan(t.Context(), 0)
		require.NoError(c, err)
		require.Equal(c, want, eventIDs(rows))
	}, time.Minute, 100*time.Millisecond)
}

// checkTakeover kills a worker during a request, and returns how long another one takes to finish
// its job.
func checkTakeover(t *testing.T, open func() *flussstore.Store, takeoverAfter time.Duration) time.Duration {
	dying := open()
	found := make(chan time.Time, 1)
	var killedAt time.Time
	start := func(st store.WorkerStore, id string) *worker.Worker {
		w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: id, TakeoverAfter: takeoverAfter, Targets: intentlog.Targets{"bank": {
			Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				killedAt = time.Now()
				dying.Kill()
				return accept(ctx, r)
			},
			Contract: receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				found <- time.Now()
				return accept(ctx, r)
			}},
		}}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = w.Close() })
		return w
	}
	go start(open(), "heir").Run(t.Context())
	require.Error(t, do(t.Context(), start(dying, "dying"), "job", "pay"))
	return (<-found).Sub(killedAt)
}

func TestTakeoverAfter(t *testing.T) {
	t.Run("fake", func(t *testing.T) {
		onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) {
			took := checkTakeover(t, func() *flussstore.Store { return another(t, fake) }, 5*time.Second)
			require.True(t, took >= 5*time.Second && took < 15*time.Second, took)
		})
	})
	t.Run("real", func(t *testing.T) {
		testenv.Long(t)
		l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{})
		took := checkTakeover(t, l.open, 2*time.Second)
		t.Log("took over after", took)
		require.Less(t, took, 50*time.Second, "the default would be a minute")
	})
}

func TestReaderWritesNothing(t *testing.T) {
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{Retention: day, SQLTables: true})
	writer := l.open()
	begin(t, writer, "job")
	writer.Kill()

	// If the reader wrote a checkpoint, it would create this table again.
	require.NoError(t, l.client.DropTable(t.Context(), l.path(l.sideTable("checkpoints"))))
	reader := l.open()
	before := time.Now()
	reader.SetCheckpointEvery(1)
	h, err := reader.View(t.Context(), "job")
	require.NoError(t, err)
	require.EqualValues(t, 2, h.Events)
	require.GreaterOrEqual(t, h.Now.UnixMilli(), before.UnixMilli(), "it knows the log's time")
	entries, err := reader.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Len(t, entries, 1)
	_, err = reader.Count(t.Context(), store.Filter{})
	require.NoError(t, errors.Join(err, reader.Close()))
	require.Len(t, l.rows(), 3, "the row that begins the bucket, and two events")
	_, err = l.client.OpenTable(t.Context(), l.path(l.sideTable("checkpoints")))
	require.ErrorIs(t, err, fluss.ErrNotFound)
}

func TestPastTheTTL(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits
	c := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, Config: map[string]string{
		"log.segment.file-size": "64kb", "remote.log.task-interval-duration": "500ms", "zookeeper.client.session-timeout": "20s",
	}})
	o := flussstore.Options{Retention: 2 * time.Second, ReadRemote: flussstore.RemoteDir(c.RemoteDir())}
	// fill adds some segments, and returns an offset after all of the earlier records.
	fill := func(t *testing.T, l *realLog, st store.WorkerStore) int64 {
		end, err := l.table(l.options.Table).End(t.Context(), 0)
		require.NoError(t, err)
		for n := range 12 {
			job := fmt.Sprint("filler-", n)
			events := call(job, store.Head{}, store.Completed)
			events[1].Detail = strings.Repeat("x", 30_000)
			_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{State: store.Ended})
			require.NoError(t, err)
		}
		return end + 1
	}
	awaitExpiry := func(t *testing.T, l *realLog, offset int64) {
		table := l.table(l.options.Table)
		require.Eventually(t, func() bool {
			start, err := table.Start(t.Context(), 0)
			return err == nil && start > offset
		}, 2*time.Minute, 100*time.Millisecond)
	}

	t.Run("frozen_worker", func(t *testing.T) {
		l := newRealLog(t, c, o)
		var frozen sync.RWMutex // holds up all of a store's requests
		stalling := l.options
		stalling.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return stallingConn{conn, &frozen}, err
		}
		st := mustOpen(t, l.bootstrap, stalling)
		other := l.open()
		w := openWorker(t, st, "worker", accept)
		head := begin(t, st, "own")
		frozen.Lock()
		begin(t, other, "missed")
		awaitExpiry(t, l, fill(t, l, other))
		frozen.Unlock()

		require.NoError(t, do(t.Context(), w, "after", "pay"))
		finish(t, st, "own", head)
		h, err := st.Load(t.Context(), "missed")
		require.NoError(t, err)
		require.EqualValues(t, 2, h.Events)
	})
	t.Run("closed_fleet", func(t *testing.T) {
		l := newRealLog(t, c, o)
		st := l.open()
		begin(t, st, "open")
		offset := fill(t, l, st)
		require.NoError(t, st.Close())
		awaitExpiry(t, l, offset)

		st = l.open()
		h, err := st.Load(t.Context(), "open")
		require.NoError(t, err)
		finish(t, st, "open", h.Head)
		require.EqualValues(t, 2, h.Events)
		begin(t, st, "filler-0") // it has expired
	})
}

type stallingConn struct {
	net.Conn
	frozen *sync.RWMutex
}

func (c stallingConn) Write(p []byte) (int, error) {
	c.frozen.RLock()
	defer c.frozen.RUnlock()
	return c.Conn.Write(p)
}
