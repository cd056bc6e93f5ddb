package flussstore_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/interop"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// On a cluster with a lakehouse, other clients encode the keys of a table by the
// rules of the lake, unless the table says otherwise.
func TestJavaLookupWithLakehouse(t *testing.T) {
	testenv.Long(t)
	testenv.Feature(t, testenv.Java, func() error { return interop.Java.Available(t.Context()) })
	c := flusstest.NewCluster(t, flusstest.ClusterOptions{Lake: true, QuickStart: true})
	o := newTable(t, c.Bootstrap(), flussstore.Options{Buckets: 2, SQLTables: true})
	st, err := flussstore.Open(t.Context(), c.Bootstrap(), &o)
	require.NoError(t, err)
	defer st.Close()
	one := store.Incarnation{Worker: "one", ID: "one-1", Note: "by Go"}
	two := store.Incarnation{Worker: "two", ID: "two-1"}
	_, err = st.Heartbeat(t.Context(), one)
	require.NoError(t, err)

	client := fluss.New(fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	defer client.Close()
	log, err := client.OpenTable(t.Context(), fluss.Path{Database: o.Database, Table: o.Table})
	require.NoError(t, err)
	require.Equal(t, "by Go", upsert(t, c, o, fmt.Sprintf("%s_%d_heartbeats", o.Table, log.Info().ID), one.ID, "note", "by Java"))
	others, err := st.Heartbeat(t.Context(), two)
	require.NoError(t, err)
	require.Len(t, others, 1, "an upsert makes no second row")
	require.Equal(t, "by Java", others[0].Note)

	sink, err := flussstore.OpenProjection(t.Context(), c.Bootstrap(), &o)
	require.NoError(t, err)
	defer sink.Close()
	const job = "job"
	events := call(job, store.Head{}, store.ComputeStarted)
	_, err = st.Append(t.Context(), job, store.Head{}, events, store.Index{})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return jobRow(t, c.Bootstrap(), o, job) != nil }, time.Minute, 100*time.Millisecond)
	require.Equal(t, "active", upsert(t, c, o, "jobs", job, "state", "forged"))
	head := store.Head{Events: 2, Last: events[1].EventID}
	finish(t, st, job, head)
	require.Eventually(t, func() bool { return jobRow(t, c.Bootstrap(), o, job)[1] == "ended" }, time.Minute, 100*time.Millisecond)
	n, err := st.FillSQLTables(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, n)
	// An older row comes late.
	require.Equal(t, "ended", upsert(t, c, o, "jobs", job, "state", "forged", "log_offset", "0"))
	require.Equal(t, "ended", jobRow(t, c.Bootstrap(), o, job)[1])

	require.Equal(t, events[0].Detail, upsert(t, c, o, "events_by_id", events[0].EventID, "detail", "forged"))
	got, err := sink.Get(t.Context(), []string{events[0].EventID})
	require.NoError(t, err)
	require.Equal(t, events[:1], got)
}

// Unlike Paimon, Iceberg refuses a second attempt to create a table, so the first one must not fail
// for lack of a database. The plugin for Iceberg is that of Fluss 0.9.1, and the servers must match.
func TestCreateWithIceberg(t *testing.T) {
	testenv.Long(t)
	c := flusstest.NewCluster(t, flusstest.ClusterOptions{Version: flusstest.OldVersion, Lake: true, QuickStart: true, Config: map[string]string{
		"datalake.format": "iceberg", "datalake.iceberg.type": "hadoop", "datalake.iceberg.warehouse": t.TempDir(),
		"zookeeper.client.session-timeout": "20s",
	}})
	log := newRealLog(t, c, flussstore.Options{Lake: true, SQLTables: true}) // in a new database
	require.Equal(t, "iceberg", log.table(log.options.Table).Info().Properties["table.datalake.format"])

	const job = "job"
	st := log.open()
	finish(t, st, job, begin(t, st, job))
	n, err := st.FillSQLTables(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, "ended", jobRow(t, c.Bootstrap(), log.options, job)[1])
}

// upsert writes a row back by the Java client, and returns what a column had before.
func upsert(t *testing.T, c *flusstest.Cluster, o flussstore.Options, table, key, column, value string, more ...string) string {
	t.Helper()
	classPath, err := interop.Java.Cached()
	require.NoError(t, err)
	out, err := javatest.Run(t.Context(), javatest.Command{
		Name: "Upsert.java", ClassPath: classPath, Class: filepath.Join(programs, "Upsert.java"),
		Args:    append([]string{c.Bootstrap(), o.Database + "." + table, key, column, value}, more...),
		JVMArgs: []string{"--add-opens=java.base/java.nio=ALL-UNNAMED", "-XX:TieredStopAtLevel=1", "-Xmx512m"},
	})
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}
