package flussstore_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// nine are the columns of a fit table.
func nine() record.Schema {
	var s record.Schema
	for _, name := range []string{
		"job_id", "event_id", "attempt", "step", "event_type", "action_id", "payload_digest", "emitted_at_ms", "detail",
	} {
		kind := record.STRING
		switch name {
		case "attempt", "step":
			kind = record.INT
		case "emitted_at_ms":
			kind = record.BIGINT
		}
		s = append(s, record.Column{Name: name, Kind: kind})
	}
	return s
}

func TestOpenUnfitTable(t *testing.T) {
	fit := map[string]string{
		"table.log.ttl": "0 ms", "table.log.tiered.local-segments": "2147483647", "table.datalake.enabled": "false",
	}
	with := func(key, value string) func(*fluss.Descriptor) {
		return func(d *fluss.Descriptor) { d.Properties[key] = value }
	}
	retains := func(retention, ttl string) func(*fluss.Descriptor) {
		return func(d *fluss.Descriptor) {
			d.Custom = map[string]string{"intentlog.retention": retention}
			d.Properties["table.log.ttl"] = ttl
		}
	}
	for name, tt := range map[string]struct {
		what   string // the part that is refused; empty where the table is fit
		change func(d *fluss.Descriptor)
	}{
		"fit":                    {"", func(d *fluss.Descriptor) {}},
		"fit, ttl 0ms":           {"", with("table.log.ttl", "0ms")},
		"fit, ttl 0 d":           {"", with("table.log.ttl", "0 d")},
		"fit, local ttl 0s":      {"", with("table.log.local-ttl", "0s")},
		"indexed":                {"table.log.format", with("table.log.format", "INDEXED")},
		"fit, custom properties": {"", func(d *fluss.Descriptor) { d.Custom = map[string]string{"team": "billing"} }},
		"ttl missing":            {"table.log.ttl", func(d *fluss.Descriptor) { delete(d.Properties, "table.log.ttl") }},
		"ttl 7d":                 {"table.log.ttl", with("table.log.ttl", "7d")},
		"fit, retention":         {"", retains("48h", "6 d")},
		"ttl too short":          {"table.log.ttl", retains("49h", "6 d")},
		"malformed retention":    {"intentlog.retention", retains("a week", "0ms")},
		"ttl 1ms":                {"table.log.ttl", with("table.log.ttl", "1ms")},
		"ttl without a number":   {"table.log.ttl", with("table.log.ttl", "ms")},
		"local ttl of 1.0":       {"table.log.local-ttl", with("table.log.local-ttl", "1 h")},
		"lake":                   {"table.datalake.enabled", with("table.datalake.enabled", "true")},
		"local segments missing": {"table.log.tiered.local-segments", func(d *fluss.Descriptor) { delete(d.Properties, "table.log.tiered.local-segments") }},
		"few local segments":     {"table.log.tiered.local-segments", with("table.log.tiered.local-segments", "1000")},
		"a column less":          {"columns", func(d *fluss.Descriptor) { d.Schema = d.Schema[:8] }},
		"a column more": {"columns", func(d *fluss.Descriptor) {
			d.Schema = append(d.Schema, record.Column{Name: "more", Kind: record.INT})
		}},
		"other order":      {"columns", func(d *fluss.Descriptor) { d.Schema[2], d.Schema[3] = d.Schema[3], d.Schema[2] }},
		"other type":       {"columns", func(d *fluss.Descriptor) { d.Schema[2].Kind = record.BIGINT }},
		"other name":       {"columns", func(d *fluss.Descriptor) { d.Schema[8].Name = "payload" }},
		"primary key":      {"primary key", func(d *fluss.Descriptor) { d.PrimaryKey = []string{"job_id"}; d.Schema[0].NotNull = true }},
		"other bucket key": {"bucket.key", func(d *fluss.Descriptor) { d.BucketKey = []string{"event_id"} }},
		"unknown format":   {"table.log.format", with("table.log.format", "PARQUET")},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				d := fluss.Descriptor{Schema: nine(), BucketKey: []string{"job_id"}, Buckets: 2, Properties: maps.Clone(fit)}
				tt.change(&d)
				c := clientOf(t, fake)
				require.NoError(t, c.CreateTable(t.Context(), logPath, d))
				refused(t, fake, tt.what)
			})
		})
	}
	for name, edit := range map[string]func(doc map[string]any){
		"partitioned": func(doc map[string]any) { doc["partition_key"] = []string{"job_id"} },
		"a column of a type that no event has": func(doc map[string]any) {
			columns := doc["schema"].(map[string]any)["columns"].([]any)
			columns[7].(map[string]any)["data_type"] = map[string]any{"type": "TIMESTAMP_WITH_LOCAL_TIME_ZONE", "precision": 3}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
				require.NoError(t, err)
				require.NoError(t, st.Close())
				fake.SetHook(on(wire.API_GET_TABLE_INFO, flusstest.Action{Edit: func(m proto.Message) {
					reply := m.(*wire.TableInfoResponse)
					var doc map[string]any
					require.NoError(t, json.Unmarshal(reply.Json, &doc))
					edit(doc)
					edited, err := json.Marshal(doc)
					require.NoError(t, err)
					reply.Json = edited
				}}))
				refused(t, fake, "not supported")
			})
		})
	}
}

// refused opens the log and expects ErrUnfit to mention what. If what is empty, it expects success.
func refused(t *testing.T, fake *flusstest.Fake, what string) {
	t.Helper()
	st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
	if what == "" {
		require.NoError(t, err)
		begin(t, st, "job")
		require.NoError(t, st.Close())
		return
	}
	require.ErrorIs(t, err, flussstore.ErrUnfit)
	require.ErrorContains(t, err, what)
}

func TestOpenMissingTable(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, "run intentctl create (or set flussstore.Options.Create) if this is the log's first run")
		require.Zero(t, fake.Count(wire.API_CREATE_TABLE))
	})
}

func TestOpenTableWithoutLeader(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) {
		fake.Forget(logPath)
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.ErrorIs(t, err, flussstore.ErrNoLeader)
	})
}

func TestOpenExpiredPrefix(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(1, 0))
		begin(t, st, jobIn(1, 1))
		fake.Trim(logPath, 1, 3)
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.ErrorIs(t, err, store.ErrCorrupt)
	})
}

func TestOpenStandbyCoordinator(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(once(wire.API_CREATE_TABLE, flusstest.Action{Skip: true, Code: wire.Code_NOT_COORDINATOR_LEADER}))
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
		require.NoError(t, err)
		require.NoError(t, st.Close())
		require.Equal(t, 6, fake.Count(wire.API_CREATE_TABLE), "four tables, one retry, and one attempt without the database")
	})
}

// The leading coordinator was killed, and the standby doesn't know yet that it has taken over.
func TestOpenDuringElection(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		began := time.Now()
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			if r.API == wire.API_API_VERSIONS || time.Since(began) > 10*time.Second {
				return flusstest.Action{}
			}
			return flusstest.Action{Skip: true, Code: wire.Code_NOT_COORDINATOR_LEADER}
		})
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
		require.NoError(t, err)
		require.NoError(t, st.Close())
	})
}

func TestOpenUnreachableCluster(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(on(wire.API_GET_TABLE_INFO, flusstest.Action{DropRequest: true}))
		began := time.Now()
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.Error(t, err)
		require.NotErrorIs(t, err, store.ErrNotFound)
		require.NotErrorIs(t, err, flussstore.ErrUnfit)
		require.LessOrEqual(t, time.Since(began), 2*time.Minute)
	})
}

func TestOpenRequire(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		reply := []*wire.Setting{
			{Key: new("log.replica.min-in-sync-replicas-number"), Value: new("2")},
			{Key: new("log.replica.high-watermark.checkpoint-interval"), Value: new("100 ms")},
			{Key: new("log.flush.interval-messages"), Value: new("1")},
		}
		fake.SetHook(on(wire.API_DESCRIBE_CLUSTER_CONFIGS, flusstest.Action{Edit: func(m proto.Message) {
			m.(*wire.ClusterConfigsResponse).Settings = reply
		}}))
		create(t, fake, flussstore.Options{})
		open := func(d flussstore.Durability) (*flussstore.Store, error) {
			return flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial, Require: d})
		}
		all := flussstore.Durability{Replicas: 3, MinISR: 2, CheckpointEvery: 100 * time.Millisecond, FlushEvery: 1, Verified: true}
		st, err := open(all)
		require.NoError(t, err)
		require.Equal(t, all, st.Durability())
		require.Equal(t, "3 replicas, at least 2 in sync, checkpoints every 100ms, flushed every 1 records, verified: true", st.Durability().String())
		require.NoError(t, st.Close())

		_, err = open(flussstore.Durability{Replicas: 4})
		require.ErrorIs(t, err, store.ErrNotDurableEnough)
		reply = reply[:1]
		for _, want := range []flussstore.Durability{{FlushEvery: 1}, {CheckpointEvery: time.Second}} {
			_, err = open(want)
			require.ErrorIs(t, err, store.ErrNotDurableEnough)
		}
		fake.SetHook(on(wire.API_DESCRIBE_CLUSTER_CONFIGS, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
		_, err = open(flussstore.Durability{MinISR: 2})
		require.ErrorIs(t, err, store.ErrNotDurableEnough, "what cannot be verified counts as not met")
		require.ErrorContains(t, err, "the default settings are assumed: read the settings of the servers")
		st, err = open(flussstore.Durability{})
		require.NoError(t, err)
		require.False(t, st.Durability().Verified)
		require.NoError(t, st.Close())
	})
}

// A cluster with the default settings can keep three copies, but may acknowledge an append that has
// only one.
func TestOpenRequireOnDefaultCluster(t *testing.T) {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{Tablets: 3, TCP: true})
	require.NoError(t, err)
	t.Cleanup(fake.Close)

	o := flussstore.Options{Create: true, Buckets: 3, Replicas: 3}
	begin(t, mustOpen(t, fake.Bootstrap(), o), "job")

	o = flussstore.Options{Require: flussstore.Durability{Replicas: 3, MinISR: 2}}
	_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
	require.ErrorIs(t, err, store.ErrNotDurableEnough)
}

// No Worker is running, so there are no heartbeats.
func TestAppendLoweredDurability(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var minISR atomic.Value
		minISR.Store("2")
		fake.SetHook(on(wire.API_DESCRIBE_CLUSTER_CONFIGS, flusstest.Action{Edit: func(m proto.Message) {
			m.(*wire.ClusterConfigsResponse).Settings = []*wire.Setting{
				{Key: new("log.replica.min-in-sync-replicas-number"), Value: new(minISR.Load().(string))},
			}
		}}))
		o := flussstore.Options{Create: true, Replicas: 1, Dial: fake.Dial}
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, flussstore.ErrUnfit, "no append could succeed")
		require.ErrorContains(t, err, "table.replication.factor")

		o.Table = "other"
		o.Replicas = 3
		o.Require = flussstore.Durability{MinISR: 2}
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		defer st.Close()
		for i, value := range []string{"2", "1", "2"} {
			minISR.Store(value)
			time.Sleep(time.Minute + time.Second)
			if value == "2" {
				begin(t, st, fmt.Sprint("job-", i))
				continue
			}
			_, err = st.Append(t.Context(), "job", store.Head{}, call("job", store.Head{}), store.Index{})
			require.ErrorIs(t, err, store.ErrNotDurableEnough)
			require.Equal(t, 1, st.Durability().MinISR)
		}
	})
}

// While every server with a replica is down, the cluster's metadata names none to ask.
func TestDurabilitySurvivesOutage(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(on(wire.API_DESCRIBE_CLUSTER_CONFIGS, flusstest.Action{Edit: func(m proto.Message) {
			m.(*wire.ClusterConfigsResponse).Settings = []*wire.Setting{{Key: new("log.replica.min-in-sync-replicas-number"), Value: new("2")}}
		}}))
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{
			Create: true, Replicas: 3, Dial: fake.Dial, Require: flussstore.Durability{MinISR: 2},
		})
		require.NoError(t, err)
		defer st.Close()
		before := st.Durability()

		// The read makes the client fetch that metadata, and the check follows during the outage.
		opened := time.Now()
		fake.Stop(0)
		briefly, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err = st.Load(briefly, "job")
		require.Error(t, err)
		time.Sleep(time.Until(opened.Add(70 * time.Second)))
		fake.Start(0)

		begin(t, st, "job")
		require.Equal(t, before, st.Durability())
	})
}

func TestDurabilityMixedServers(t *testing.T) {
	withFake(t, flusstest.FakeOptions{Tablets: 3}, func(t *testing.T, fake *flusstest.Fake) {
		settings := map[string][2]string{fake.Tablet(0): {"2", "1"}, fake.Tablet(1): {"3", "10"}, fake.Tablet(2): {"2", "5"}}
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			if r.API != wire.API_DESCRIBE_CLUSTER_CONFIGS {
				return flusstest.Action{}
			}
			return flusstest.Action{Edit: func(m proto.Message) {
				m.(*wire.ClusterConfigsResponse).Settings = []*wire.Setting{
					{Key: new("log.replica.min-in-sync-replicas-number"), Value: new(settings[r.Addr][0])},
					{Key: new("log.flush.interval-messages"), Value: new(settings[r.Addr][1])},
				}
			}}
		})
		create(t, fake, flussstore.Options{Buckets: 3})
		open := func() flussstore.Durability { return another(t, fake).Durability() }
		require.Equal(t, flussstore.Durability{Replicas: 3, MinISR: 2, CheckpointEvery: 5 * time.Second, FlushEvery: 10, Verified: true}, open())
		settings[fake.Tablet(1)] = [2]string{"1", "9223372036854775807"}
		require.Equal(t, flussstore.Durability{Replicas: 3, MinISR: 1, CheckpointEvery: 5 * time.Second, Verified: true}, open())
	})
}

func TestPasswordFormat(t *testing.T) {
	cred := struct{ Password flussstore.Password }{"s3cret"}
	doc, err := json.Marshal(cred)
	require.NoError(t, err)
	var logged bytes.Buffer
	slog.New(slog.NewTextHandler(&logged, nil)).Info("x", "cred", cred, "password", cred.Password)
	for _, s := range []string{fmt.Sprintf("%v %+v %#v %s %q %x", cred, cred, cred, cred.Password, cred.Password, cred.Password), string(doc), logged.String()} {
		require.NotContains(t, s, "s3cret")
		require.NotContains(t, s, "733363726574")
	}
}

func TestOpenPasswordWithoutTLS(t *testing.T) {
	withFake(t, flusstest.FakeOptions{Users: map[string]string{"worker": "secret"}}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, User: "worker", Password: "secret"}
		// The fake's address is not a loopback address.
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return fake.Dial(ctx, network, fake.Bootstrap())
		}
		_, err := flussstore.Open(t.Context(), "fluss.example:9123", &o)
		require.ErrorIs(t, err, fluss.ErrUnsafePassword)
		require.Zero(t, fake.Count(wire.API_AUTHENTICATE), "the password stays here")
		require.NotContains(t, err.Error(), "secret")

		o.Dial = fake.Dial
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		begin(t, st, "job")
		require.NoError(t, st.Close())
		o.Password = "guess"
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.Equal(t, wire.Code_AUTHENTICATION, fluss.CodeOf(err))
	})
}

// Any server may name any address as another server of the cluster.
func TestOpenPasswordOtherHost(t *testing.T) {
	withFake(t, flusstest.FakeOptions{Users: map[string]string{"worker": "secret"}}, func(t *testing.T, fake *flusstest.Fake) {
		const named = "fluss.example:9123"
		o := flussstore.Options{User: "worker", Password: "secret", AllowPlaintextCredentials: true}
		mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, User: o.User, Password: o.Password, Dial: fake.Dial})
		var contacted sync.Map
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			contacted.Store(addr, true)
			if addr == named {
				addr = fake.Bootstrap()
			}
			return fake.Dial(ctx, network, addr)
		}
		_, err := flussstore.Open(t.Context(), named, &o)
		require.ErrorIs(t, err, fluss.ErrUnsafePassword)
		require.Contains(t, err.Error(), fake.Tablet(0))
		_, dialed := contacted.Load(fake.Tablet(0))
		require.True(t, dialed)

		o.AllowAddr = func(addr string) error { return nil }
		st, err := flussstore.Open(t.Context(), named, &o)
		require.NoError(t, err, "allowed by the caller")
		require.NoError(t, st.Close())
		o.AllowAddr = nil
		st, err = flussstore.Open(t.Context(), named+","+fake.Tablet(0), &o)
		require.NoError(t, err, "in the list")
		begin(t, st, "job")
		require.NoError(t, st.Close())
	})
}

func TestOpenCreatesEveryTable(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, Dial: fake.Dial}
		mustOpen(t, fake.Bootstrap(), o)
		for _, purpose := range []string{"heartbeats", "checkpoints", "ended"} {
			require.Positive(t, fake.TableID(sidePath(fake, purpose)), purpose)
		}

		fake.SetHook(on(wire.API_CREATE_TABLE, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
		require.NoError(t, clientOf(t, fake).DropTable(t.Context(), endedPath(fake)))
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorContains(t, err, "as a user who has the CREATE permission")

		fake.SetHook(nil)
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, fs.ErrExist)
		require.Positive(t, fake.TableID(endedPath(fake)), "Create adds a missing side table before it fails")
	})
}

// A failover takes about 30 seconds. If the dead server was a leader, the bucket has none in that
// time. If it was a follower, the leader can't acknowledge writes.
func TestStartupDuringFailover(t *testing.T) {
	for name, fail := range map[string]func(*flusstest.Fake) (mend func()){
		"leader": func(fake *flusstest.Fake) func() {
			fake.Stop(0)
			return func() { fake.Start(0) }
		},
		"follower": func(fake *flusstest.Fake) func() {
			fake.SetHook(on(wire.API_PUT_KV, flusstest.Action{BucketCode: wire.Code_REQUEST_TIME_OUT, Delay: 10 * time.Second}))
			return func() { fake.SetHook(nil) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
				start := func() error {
					st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
					if err != nil {
						return err
					}
					defer st.Close()
					_, err = st.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "w1"})
					return err
				}

				time.AfterFunc(40*time.Second, fail(fake))
				require.NoError(t, start())

				fail(fake)
				began := time.Now()
				require.ErrorIs(t, start(), context.DeadlineExceeded)
				require.Less(t, time.Since(began), 2*time.Minute, "an outage that doesn't end is reported")
			})
		})
	}
}

// The address that intentctl takes is refused, without repeating its password.
func TestOpenURL(t *testing.T) {
	const address = "fluss://ada:hunter2@127.0.0.1:9123/intentlog.job_events"
	_, logErr := flussstore.Open(t.Context(), address, nil)
	_, projectionErr := flussstore.OpenProjection(t.Context(), address, nil)
	for _, err := range []error{logErr, projectionErr} {
		require.ErrorContains(t, err, "pass only HOST:PORT")
		require.NotContains(t, err.Error(), "hunter2")
	}
}
