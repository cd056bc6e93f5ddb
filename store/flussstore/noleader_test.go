package flussstore_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/projection"
)

const dropOnly = "drop only this table"

func TestDropHeartbeatsWithoutLeader(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		require.NoError(t, desk.deliverToWorker(t.Context(), st))
		heartbeats := sidePath(fake, "heartbeats")
		fake.Move(heartbeats, 0, -1)

		for _, log := range []*flussstore.Store{st, another(t, fake)} { // Only the first has opened the table.
			err := desk.deliverToWorker(t.Context(), log)
			require.ErrorContains(t, err, heartbeats.Table)
			require.ErrorContains(t, err, "stop all workers, and "+dropOnly)
		}

		require.NoError(t, clientOf(t, fake).DropTable(t.Context(), heartbeats))
		require.NoError(t, desk.deliverToWorker(t.Context(), another(t, fake)))
		require.EqualValues(t, orders, desk.filed.Load())
	})
}

func TestSQLTablesWithoutLeader(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		create(t, fake, flussstore.Options{SQLTables: true})
		st := another(t, fake)
		require.NoError(t, new(helpDesk).deliver(t.Context(), st))
		options := &flussstore.Options{Dial: fake.Dial}
		sink, err := flussstore.OpenProjection(t.Context(), fake.Bootstrap(), options)
		require.NoError(t, err)
		defer sink.Close()

		for _, table := range []string{"jobs", "events_by_id"} {
			fake.Move(fluss.Path{Database: logPath.Database, Table: "jobs"}, 0, 0)
			fake.Move(fluss.Path{Database: logPath.Database, Table: table}, 0, -1)
			_, err := st.FillSQLTables(t.Context())
			require.ErrorContains(t, err, table)
			require.ErrorContains(t, err, dropOnly+", and refill it with intentctl reindex")
		}

		_, err = projection.Import(t.Context(), st, sink)
		require.ErrorContains(t, err, dropOnly+", and import")
		_, err = flussstore.OpenProjection(t.Context(), fake.Bootstrap(), options)
		require.ErrorContains(t, err, dropOnly+", and import")
	})
}

// Once the TTL has removed events, the checkpoints have the only copy of the open jobs.
func TestNoAdviceToDropEvents(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		create(t, fake, flussstore.Options{Retention: day})
		st := another(t, fake)
		begin(t, st, "open")
		require.NoError(t, st.Close())
		fake.Trim(logPath, 0, fake.End(logPath, 0))

		for _, table := range []fluss.Path{checkpointPath(fake), logPath} {
			fake.Move(table, 0, -1)
			_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
			require.ErrorContains(t, err, "no leader is known")
			require.NotContains(t, err.Error(), "drop")
		}
	})
}

// The error for a log without checkpoints makes an exception for a worker that is still running.
func TestRunningWorkerReplacesLostCheckpoints(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		create(t, fake, flussstore.Options{Retention: time.Hour})
		st := another(t, fake)
		begin(t, st, "open")
		fake.Trim(logPath, 0, fake.End(logPath, 0))
		require.NoError(t, clientOf(t, fake).DropTable(t.Context(), checkpointPath(fake)))

		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.ErrorContains(t, err, "unless a worker is still running and writes one")

		time.Sleep(20 * time.Minute)
		requireEvents(t, another(t, fake), "open", 2)
	})
}

// The steps are those of "A table without a leader" in docs/fluss.md.
func TestServerDiesAfterSnapshot(t *testing.T) {
	testenv.Long(t)
	if strings.HasPrefix(flusstest.Version, "0.") {
		t.Skip("this is about a fault of Fluss 1.0")
	}
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, Config: map[string]string{
		"kv.snapshot.interval": "1s", "log.replica.high-watermark.checkpoint-interval": "1 h",
	}})
	server := cluster.TabletServer(0)
	l := newRealLog(t, cluster, flussstore.Options{})
	var desk helpDesk
	st := l.open()
	require.NoError(t, desk.deliver(t.Context(), st))
	require.NoError(t, st.Close())

	// A clean shutdown saves the high watermarks, so the kill loses only what is written after it.
	require.NoError(t, server.Restart(t.Context()))
	l.options.SQLTables = true
	use := func(st *flussstore.Store) (workerErr, fillErr error) {
		defer st.Kill()
		workerErr = desk.deliverToWorker(t.Context(), st)
		_, fillErr = st.FillSQLTables(t.Context())
		return workerErr, fillErr
	}
	workerErr, fillErr := use(l.open())
	require.NoError(t, errors.Join(workerErr, fillErr))

	keyed := []string{l.sideTable("heartbeats"), "events_by_id", "jobs"}
	for _, table := range keyed {
		require.Eventually(t, func() bool {
			found, _ := filepath.Glob(filepath.Join(cluster.RemoteDir(), "kv", l.options.Database, table+"-*", "0", "snap-*", "_METADATA"))
			return len(found) > 0
		}, time.Minute, 100*time.Millisecond)
	}
	server.Kill()
	require.NoError(t, server.Restart(t.Context()))
	requireEvents(t, l.open(), "order-0", 3) // It waits until the log has a leader.

	impatient := l.options
	impatient.Timeout = 3 * time.Second
	workerErr, fillErr = use(mustOpen(t, l.bootstrap, impatient))
	require.ErrorContains(t, workerErr, dropOnly)
	require.ErrorContains(t, fillErr, dropOnly)

	for _, table := range keyed {
		require.ErrorContains(t, errors.Join(workerErr, fillErr), table)
		require.NoError(t, l.client.DropTable(t.Context(), l.path(table)))
	}
	require.NoError(t, errors.Join(use(l.open())))
	require.EqualValues(t, orders, desk.filed.Load(), "the log is whole")
	require.Len(t, lookUp(t, l.bootstrap, l.options, "jobs", "order-0"), 1)
}
