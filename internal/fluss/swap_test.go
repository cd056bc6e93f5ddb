package fluss_test

import (
	"cmp"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// swapped returns a dialer whose first connection to a reaches b, and the other way around. That is
// what a client sees if two pods restart on each other's IP addresses, and DNS takes a moment to
// catch up.
func swapped(dial dialFunc, a, b string) dialFunc {
	var mu sync.Mutex
	stale := map[string]string{a: b, b: a}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		mu.Lock()
		reached := cmp.Or(stale[addr], addr)
		delete(stale, addr)
		mu.Unlock()
		return dial(ctx, network, reached)
	}
}

// checkSwap checks that a client can use the leaders and the coordinator after the servers a and b
// have swapped addresses. The table at p must be empty.
func checkSwap(t *testing.T, o fluss.Options, p fluss.Path, a, b string) {
	t.Helper()
	o.Dial = swapped(o.Dial, a, b)
	c := fluss.New(o)
	defer c.Close()

	table, err := c.OpenTable(t.Context(), p)
	require.NoError(t, err)
	for bucket := range table.Info().Buckets {
		base, err := table.Append(t.Context(), bucket, rowsOf("a"))
		require.NoError(t, err)
		require.Zero(t, base)
	}
	requireRecords(t, table, 1, "0:a")
	require.NoError(t, c.DropTable(t.Context(), p))
}

func TestSwapCoordinatorAndTablet(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		logTable(t, c)
		checkSwap(t, fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial}, path, fake.Bootstrap(), fake.Tablet(0))
	})
}

func TestSwapTablets(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		logTable(t, c)
		checkSwap(t, fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial}, path, fake.Tablet(0), fake.Tablet(1))
	})
}

// The first connection leads to a coordinator that is on standby.
func TestSwapCoordinators(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			if r.API != wire.API_API_VERSIONS && fake.Count(wire.API_API_VERSIONS) == 1 {
				return flusstest.Action{Skip: true, Code: wire.Code_NOT_COORDINATOR_LEADER}
			}
			return flusstest.Action{}
		})
		logTable(t, c)
	})
}

// An ordinary election looks like a swap. It costs one new connection, and another bucket's append
// that was in flight on the old one is stored once.
func TestElectionReconnectsOnce(t *testing.T) {
	onFakeWith(t, flusstest.FakeOptions{}, fluss.Options{}, func(t *testing.T, fake *flusstest.Fake, c *fluss.Client) {
		table := logTable(t, c)
		mustAppend(t, table, "a")
		time.Sleep(time.Minute)
		connections := fake.Count(wire.API_API_VERSIONS)

		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 1, flusstest.Action{Delay: 5 * time.Second}))
		inFlight := make(chan error, 1)
		go func() {
			_, err := table.Append(t.Context(), 1, rowsOf("other"))
			inFlight <- err
		}()
		time.Sleep(time.Second)

		fake.SetHook(nth(wire.API_PRODUCE_LOG, 1, 8, flusstest.Refuse(wire.Code_UNKNOWN_TABLE_OR_BUCKET)))
		mustAppend(t, table, "b")
		require.NoError(t, <-inFlight)
		require.EqualValues(t, 1, fake.End(path, 1))
		require.Equal(t, connections+1, fake.Count(wire.API_API_VERSIONS))
	})
}

func TestClusterSwap(t *testing.T) {
	testenv.Long(t)
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{TabletServers: 2, QuickStart: true})
	o := fluss.Options{Bootstrap: []string{cluster.Bootstrap()}, Dial: new(net.Dialer).DialContext, Timeout: time.Minute}
	c, p := onCluster(t, o)

	for name, tt := range map[string]struct{ other, replicas string }{
		"coordinator": {cluster.Bootstrap(), "1"},
		"follower":    {cluster.TabletServer(1).Addr(), "2"},
		"no_replica":  {cluster.TabletServer(1).Addr(), "1"},
	} {
		t.Run(name, func(t *testing.T) {
			p.Table = name
			newTable(t, c, p, fluss.Descriptor{
				Schema: schema, BucketKey: []string{"id"}, Buckets: 2, Properties: map[string]string{"table.replication.factor": tt.replicas},
			})
			checkSwap(t, o, p, cluster.TabletServer(0).Addr(), tt.other)
		})
	}
}
