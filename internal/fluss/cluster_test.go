package fluss_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

var oneBucket = fluss.Descriptor{Schema: schema, BucketKey: []string{"id"}, Buckets: 1}

// onCluster returns a client of a real cluster, and the path of a table for the test.
func onCluster(t *testing.T, o fluss.Options) (*fluss.Client, fluss.Path) {
	t.Helper()
	if o.Bootstrap == nil {
		o.Bootstrap = []string{flusstest.SharedCluster(t).Bootstrap()}
	}
	c := fluss.New(o)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c, fluss.Path{Database: "client", Table: fmt.Sprint(t.Name(), time.Now().UnixMilli())}
}

// newTable creates a table that has a leader. It tries again if the coordinator misses it.
func newTable(t *testing.T, c *fluss.Client, p fluss.Path, d fluss.Descriptor) (table *fluss.Table) {
	t.Helper()
	flusstest.RetryMissedTables(t, func() (err error) {
		require.NoError(t, c.CreateTable(t.Context(), p, d))
		table, err = c.OpenTable(t.Context(), p)
		require.NoError(t, err)
		err = table.AwaitLeader(t.Context())
		if errors.Is(err, fluss.ErrNoLeader) {
			require.NoError(t, c.DropTable(t.Context(), p))
		}
		return err
	})
	return table
}

// appendAndRead appends n records, and checks that each is stored once.
func appendAndRead(t *testing.T, table *fluss.Table, n int) {
	t.Helper()
	var want []string
	for i := range n {
		require.Equal(t, i, mustAppend(t, table, fmt.Sprint("r", i)))
		want = append(want, fmt.Sprintf("%d:r%[1]d", i))
	}
	requireRecords(t, table, n, want...)
	end, err := table.End(t.Context(), 0)
	require.NoError(t, err)
	require.EqualValues(t, n, end)
}

func TestClusterLogTable(t *testing.T) {
	c, p := onCluster(t, fluss.Options{FetchBytes: 4000})
	_, err := c.OpenTable(t.Context(), p)
	require.ErrorIs(t, err, fluss.ErrNotFound)
	table := newTable(t, c, p, oneBucket)
	require.Equal(t, schema, table.Info().Schema)
	require.NoError(t, c.CreateTable(t.Context(), p, oneBucket), "it exists")
	appendAndRead(t, table, 300)
	start, err := table.Start(t.Context(), 0)
	require.NoError(t, err)
	require.Zero(t, start)
	_, err = readAll(t, table, 305, 306)
	require.ErrorIs(t, err, fluss.ErrRegressed)
	settings, err := table.ServerSettings(t.Context())
	require.NoError(t, err)
	require.Equal(t, "1", settings[0]["log.replica.min-in-sync-replicas-number"])
	before := time.Now().UnixMilli()
	now, err := table.Time(t.Context(), 0)
	require.NoError(t, err)
	require.GreaterOrEqual(t, now, before)

	require.NoError(t, c.DropTable(t.Context(), p))
	require.Greater(t, newTable(t, c, p, oneBucket).Info().ID, table.Info().ID)
	require.Eventually(t, func() bool { // the tablet server learns of the drop a little later
		_, err = table.Append(t.Context(), 0, rowsOf("late"))
		return err != nil
	}, time.Minute, 10*time.Millisecond)
	require.ErrorIs(t, err, fluss.ErrDropped)
}

func TestClusterPrimaryKeyTable(t *testing.T) {
	c, p := onCluster(t, fluss.Options{})
	checkPrimaryKeyTable(t, c, p)
}

// cutting is a dialer whose connections occasionally break between a write and its response.
type cutting struct{ writes, cuts atomic.Int64 }

func (d *cutting) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	return &cutConn{nc, d}, err
}

type cutConn struct {
	net.Conn
	d *cutting
}

func (c *cutConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if c.d.writes.Add(1)%9 == 0 {
		c.d.cuts.Add(1)
		_ = c.Conn.(*net.TCPConn).CloseWrite() // the request arrives; the connection ends
		_ = c.Conn.Close()
	}
	return n, err
}

func TestClusterCutConnections(t *testing.T) {
	d := &cutting{}
	c, p := onCluster(t, fluss.Options{Dial: d.dial})
	appendAndRead(t, newTable(t, c, p, oneBucket), 60)
	require.GreaterOrEqual(t, d.cuts.Load(), int64(3))
}

// When a server starts, it forgets writers that have been idle for a long time.
func TestClusterForgottenWriter(t *testing.T) {
	testenv.Long(t)
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, Config: map[string]string{"server.writer-id.expiration-time": "1s"}})
	c, p := onCluster(t, fluss.Options{Bootstrap: []string{cluster.Bootstrap()}, Timeout: time.Minute})
	table := newTable(t, c, p, oneBucket)
	appendAndRead(t, table, 2)
	require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
	mustAppend(t, table, "r2")
	requireRecords(t, table, 3, "0:r0", "1:r1", "2:r2")
}

func TestClusterAuthentication(t *testing.T) {
	testenv.Long(t)
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{Users: map[string]string{"worker": "s3cret"}, QuickStart: true})
	o := fluss.Options{Bootstrap: []string{cluster.SASLBootstrap()}, User: "worker", Password: "s3cret"}
	c, p := onCluster(t, o)
	appendAndRead(t, newTable(t, c, p, oneBucket), 1)
	o.Password = "guess"
	c, _ = onCluster(t, o)
	_, err := c.OpenTable(t.Context(), p)
	require.Equal(t, wire.Code_AUTHENTICATION, fluss.CodeOf(err), err)
}
