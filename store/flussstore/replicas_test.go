package flussstore_test

import (
	"cmp"
	"log"
	"log/slog"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// defaultLogOf returns what fn writes to the default logger. The test must not be parallel.
func defaultLogOf(fn func()) string {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)

	fn()
	return logged.String()
}

const replicasSetting = "table.replication.factor"

func TestOpenWarnsOfSingleReplica(t *testing.T) {
	for name, row := range map[string]struct {
		options flussstore.Options
		warns   bool
	}{
		"one":      {flussstore.Options{Replicas: 1}, true},
		"two":      {flussstore.Options{Replicas: 2}, false},
		"accepted": {flussstore.Options{Replicas: 1, Require: flussstore.Durability{Replicas: 1}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
				o := row.options
				o.Create = true
				o.Dial = fake.Dial
				byDefault := defaultLogOf(func() { mustOpen(t, fake.Bootstrap(), o) })
				require.Equal(t, row.warns, strings.Contains(byDefault, replicasSetting), byDefault)

				o.Create = false
				var own strings.Builder
				o.Logger = slog.New(slog.NewTextHandler(&own, nil))
				require.Empty(t, defaultLogOf(func() { mustOpen(t, fake.Bootstrap(), o) }))
				require.Equal(t, row.warns, strings.Contains(own.String(), replicasSetting), own.String())
			})
		})
	}
}

// The cluster has a single server, and its own default is one replica.
func TestCreateOnSmallCluster(t *testing.T) {
	bootstrap := flusstest.SharedCluster(t).Bootstrap()
	o := flussstore.Options{Database: "small", Create: true}
	_, err := flussstore.Open(t.Context(), bootstrap, &o)
	require.ErrorContains(t, err, "use Replicas: 1")

	o.Create = false
	_, err = flussstore.Open(t.Context(), bootstrap, &o)
	require.ErrorIs(t, err, store.ErrNotFound, "nothing is in the way of a second try")

	trial := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{Replicas: 1})
	require.Contains(t, defaultLogOf(func() { trial.open() }), replicasSetting)
}

// A server that is killed loses the latest events of a table, unless another one has a copy.
func TestDefaultReplicasSurviveKill(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{TabletServers: 3, QuickStart: true, Config: map[string]string{
		"log.replica.high-watermark.checkpoint-interval": "1 h",
	}})
	var o flussstore.Options
	flusstest.RetryMissedTables(t, func() error {
		o = flussstore.Options{Table: "t" + uuid.New().String()[:8], Create: true, Buckets: 3}
		st, err := flussstore.Open(t.Context(), cluster.Bootstrap(), &o)
		if err != nil {
			return err
		}
		return st.Close()
	})
	o.Create = false

	var desk helpDesk
	before := mustOpen(t, cluster.Bootstrap(), o)
	require.NoError(t, desk.deliver(t.Context(), before))
	require.NoError(t, before.Close())

	cluster.TabletServer(0).Kill() // It leads one of the buckets.
	require.NoError(t, cluster.TabletServer(0).Restart(t.Context()))
	require.NoError(t, desk.deliver(t.Context(), mustOpen(t, cluster.Bootstrap(), o)))
	require.EqualValues(t, orders, desk.filed.Load())
}

func TestOpenWarnsOfSlowReplication(t *testing.T) {
	const setting = "log.replica.fetch.wait-max-time"
	byDefault := flusstest.Action{Edit: func(m proto.Message) { m.(*wire.ClusterConfigsResponse).Settings = nil }}
	for name, row := range map[string]struct {
		replicas           int
		settings           flusstest.Action
		onCreate, onReopen bool
	}{
		"default":     {settings: byDefault, onCreate: true, onReopen: true},
		"lowered":     {},
		"one replica": {replicas: 1, settings: byDefault},
		"unreadable":  {settings: flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}, onCreate: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				fake.SetHook(on(wire.API_DESCRIBE_CLUSTER_CONFIGS, row.settings))
				logged := defaultLogOf(func() { create(t, fake, flussstore.Options{Replicas: row.replicas}) })
				require.Equal(t, row.onCreate, strings.Contains(logged, setting), logged)
				logged = defaultLogOf(func() { another(t, fake) })
				require.Equal(t, row.onReopen, strings.Contains(logged, setting), logged)
				require.Equal(t, cmp.Or(row.replicas, 3), another(t, fake).Durability().Replicas)
			})
		})
	}
}
