package flussstore

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/faultproxy"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

// createLog opens a log in a new table, and sets o.Table to its name.
func createLog(t *testing.T, cluster *flusstest.Cluster, o *Options) (st *Store) {
	t.Helper()
	flusstest.RetryMissedTables(t, func() (err error) {
		o.Table = "t" + uuid.New().String()[:13]
		create := *o
		create.Create = true
		st, err = Open(t.Context(), cluster.Bootstrap(), &create)
		return err
	})
	return st
}

// Servers are killed and connections cut while three processes append.
func TestAppendServerFailures(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{TabletServers: 3, ReplicationFactor: 3, MinISR: 2, QuickStart: true})
	proxy := faultproxy.New(faultproxy.Fluss)
	defer proxy.Close()
	o := Options{
		Buckets: 2, Replicas: 3, Dial: proxy.Dial, Timeout: 5 * time.Second,
		Require: Durability{Replicas: 3, MinISR: 2},
	}
	open := func() *Store {
		o.Dial = proxy.Dial
		st, err := Open(t.Context(), cluster.Bootstrap(), &o)
		require.NoError(t, err)
		t.Cleanup(func() { _ = st.Close() })
		return st
	}
	require.NoError(t, createLog(t, cluster, &o).Close())
	var c contenders
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 3 {
		st := open()
		for range 2 {
			wg.Go(func() { c.write(ctx, st, 1<<30) })
		}
	}
	await := func(n int64) {
		t.Helper()
		began := time.Now()
		defer func() { t.Logf("%d appends took %v", n, time.Since(began).Round(time.Second)) }()
		end := n + c.stored.Load()
		require.Eventually(t, func() bool { return c.stored.Load() >= end }, 5*time.Minute, 10*time.Millisecond, "no append is acknowledged any more")
	}
	await(15)
	for i := range 2 {
		s := cluster.TabletServer(i)
		s.Kill()
		await(15)
		require.NoError(t, s.Restart(t.Context()))
		await(15)
	}
	proxy.SetHook(func(faultproxy.Frame) faultproxy.Action {
		cut := rand.IntN(50) == 0
		return faultproxy.Action{Cut: cut, Drop: cut && rand.IntN(2) == 0}
	})
	await(50)
	proxy.SetHook(nil)
	stop()
	wg.Wait()
	c.verify(t, open(), open())
}

// Whether the killed server led the table of heartbeats or followed it, no heartbeat can be
// acknowledged until the cluster has given up on the server.
func TestStartupDuringFailoverOnFluss(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{
		TabletServers: 2, ReplicationFactor: 2, QuickStart: true,
		Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
	})
	o := Options{Replicas: 2}
	before := createLog(t, cluster, &o)
	_, err := before.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "before"})
	require.NoError(t, err)
	require.NoError(t, before.Close())

	cluster.TabletServer(0).Kill()
	killedAt := time.Now()
	st, err := Open(t.Context(), cluster.Bootstrap(), &o)
	require.NoError(t, err)
	defer st.Close()
	t.Logf("Open returned after %v", time.Since(killedAt).Round(time.Second))
	_, err = st.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "after"})
	require.NoError(t, err)
	t.Logf("the first heartbeat returned after %v", time.Since(killedAt).Round(time.Second))
}

// With one replica, a server that is killed loses what it had acknowledged last. Then it
// loses its disk too.
func TestLoadAfterServerLostEvents(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, Config: map[string]string{
		"log.replica.high-watermark.checkpoint-interval": "1 h",
	}})
	o := Options{Replicas: 1}
	st := createLog(t, cluster, &o)
	defer st.Close()

	// The server saves its high watermark when it shuts down, so the row that begins the bucket
	// survives the kill.
	require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
	var c contenders
	c.write(t.Context(), st, 20)
	cluster.TabletServer(0).Kill()
	require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
	other, err := Open(t.Context(), cluster.Bootstrap(), &Options{Table: o.Table})
	require.NoError(t, err)
	defer other.Close()
	c.write(t.Context(), other, 40)
	_, err = st.Load(t.Context(), "job-0")
	require.ErrorIs(t, err, store.ErrLogRegressed)
	_, err = other.Load(t.Context(), "job-0")
	require.ErrorContains(t, err, "a process found events missing")

	require.NoError(t, other.acceptLoss(t.Context()))
	_, err = other.Load(t.Context(), "job-0")
	require.NoError(t, err)

	cluster.TabletServer(0).Kill()
	require.NoError(t, os.RemoveAll(cluster.TabletServer(0).DataDir()))
	require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
	emptied, err := Open(t.Context(), cluster.Bootstrap(), &o)
	require.NoError(t, err)
	defer emptied.Close()
	_, err = emptied.Load(t.Context(), "job-0")
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.ErrorContains(t, err, "lacks the row that begins it")
}

// A quiet writer closes after its only server has restarted: first cleanly, and then after a kill.
func TestCloseAfterServerRestart(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, Config: map[string]string{
		"log.replica.high-watermark.checkpoint-interval": "1 h",
	}})
	o := Options{Replicas: 1}
	require.NoError(t, createLog(t, cluster, &o).Close())
	open := func() *Store {
		st, err := Open(t.Context(), cluster.Bootstrap(), &o)
		require.NoError(t, err)
		t.Cleanup(func() { _ = st.Close() })
		return st
	}
	restart := func() {
		require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
		_, err := open().List(t.Context(), store.Filter{}) // It waits for the leader, and finds no loss.
		require.NoError(t, err)
	}

	var c contenders
	st := open()
	c.write(t.Context(), st, 10)
	restart()
	require.NoError(t, st.Close())

	st = open()
	c.write(t.Context(), st, 10)
	cluster.TabletServer(0).Kill()
	restart()
	require.ErrorIs(t, st.Close(), store.ErrLogRegressed)
	_, err := open().Load(t.Context(), "job-0")
	require.ErrorContains(t, err, "a process found events missing")
}
