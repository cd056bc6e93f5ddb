package flussstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/interop"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

func adminOf(t *testing.T, fake *flusstest.Fake) *flusstest.Admin {
	return flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial})
}

// errorLog collects the messages that are logged as errors.
type errorLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *errorLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *errorLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *errorLog) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelError}))
}

func tryToBegin(ctx context.Context, st *flussstore.Store, job string) error {
	_, err := st.Append(ctx, job, store.Head{}, call(job, store.Head{}), store.Index{})
	return err
}

func requireEvents(t *testing.T, st *flussstore.Store, job string, want int) {
	t.Helper()
	h, err := st.Load(t.Context(), job)
	require.NoError(t, err)
	require.Len(t, h.Records, want)
}

func TestAddColumnOnTheFake(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		running := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		begin(t, running, "before")
		adminOf(t, fake).AddColumn(logPath, "reviewed", `{"type":"BOOLEAN"}`)

		begin(t, another(t, fake), "after")
		requireEvents(t, running, "after", 2)
		requireEvents(t, another(t, fake), "before", 2)

		// Another client writes a row with the new schema. Its NULL doesn't make the row void.
		wider := append(nine(), record.Column{Name: "reviewed", Kind: record.INT})
		e := call("foreign", store.Head{})[0]
		batch := record.Encode(record.Header{SchemaID: 2, WriterID: -1}, wider, []record.Row{{
			record.String(e.JobID), record.String(e.EventID), record.Int(e.Attempt), record.Int(e.Step), record.String(e.Type),
			record.String(e.ActionID), record.String(e.PayloadDigest), record.Bigint(e.EmittedAtMS), record.String(e.Detail),
			{},
		}})
		end := fake.End(logPath, 0)
		record.Stamp(batch, end, time.Now().UnixMilli())
		fake.AppendRaw(logPath, 0, end, 1, batch)
		requireEvents(t, running, "foreign", 1)
	})
}

func TestAddColumnOnFluss(t *testing.T) {
	testenv.Long(t)
	c := flusstest.SharedCluster(t)
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	o := newTable(t, c.Bootstrap(), flussstore.Options{SQLTables: true})
	running := mustOpen(t, c.Bootstrap(), o)
	begin(t, running, "before")

	log, err := admin.OpenTable(t.Context(), fluss.Path{Database: o.Database, Table: o.Table})
	require.NoError(t, err)
	side := func(purpose string) string { return fmt.Sprintf("%s_%d_%s", o.Table, log.Info().ID, purpose) }
	for _, table := range []string{o.Table, "events_by_id", "jobs", side("heartbeats"), side("checkpoints")} {
		// With four more columns, a heartbeat needs a second byte for its NULL flags.
		for i, kind := range []string{`"BOOLEAN"`, `"STRING"`, `"DOUBLE"`, `"ARRAY","element_type":{"type":"STRING"}`} {
			admin.AddColumn(fluss.Path{Database: o.Database, Table: table}, fmt.Sprint("added", i), `{"type":`+kind+`}`)
		}
	}

	begin(t, running, "during")
	later := mustOpen(t, c.Bootstrap(), o)
	head := begin(t, later, "after")
	_, err = later.Heartbeat(t.Context(), store.Incarnation{Worker: "from Go", ID: "later"})
	require.NoError(t, err)
	require.NoError(t, later.Checkpoint(t.Context()))
	require.NoError(t, later.Close())
	require.Equal(t, []string{head.Last}, eventIDs(lookUp(t, c.Bootstrap(), o, "events_by_id", head.Last)))
	require.NotEmpty(t, jobRow(t, c.Bootstrap(), o, "after"))
	for _, st := range []*flussstore.Store{running, mustOpen(t, c.Bootstrap(), o)} {
		for _, job := range []string{"before", "during", "after"} {
			requireEvents(t, st, job, 2)
		}
	}

	t.Run("java", func(t *testing.T) {
		testenv.Long(t)
		testenv.Feature(t, testenv.Java, func() error { return interop.Java.Available(t.Context()) })
		classPath, err := interop.Java.Cached()
		require.NoError(t, err)
		java := func(program, table string, args ...string) []byte {
			out, err := javatest.Run(t.Context(), javatest.Command{
				Name: program, ClassPath: classPath, Class: filepath.Join(programs, program),
				Args:    append([]string{c.Bootstrap(), o.Database + "." + table}, args...),
				JVMArgs: []string{"--add-opens=java.base/java.nio=ALL-UNNAMED", "-XX:TieredStopAtLevel=1", "-Xmx512m"},
			})
			require.NoError(t, err)
			return out
		}
		require.Contains(t, string(java("Read.java", o.Table)), `"added3":null`)

		// Java writes the row back with the newest schema.
		require.Contains(t, string(java("Upsert.java", side("heartbeats"), "later", "worker", "from Java")), "from Go")
		others, err := running.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "running"})
		require.NoError(t, err)
		require.Len(t, others, 1)
		require.Equal(t, "later", others[0].ID)
		require.Equal(t, "from Java", others[0].Worker)
	})
}

// Fluss 0.9.1 doesn't let anyone change a TTL, so this test changes another property that can hide
// events.
func TestAlterPropertiesOnFluss(t *testing.T) {
	c := flusstest.SharedCluster(t)
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	o := newTable(t, c.Bootstrap(), flussstore.Options{})
	path := fluss.Path{Database: o.Database, Table: o.Table}
	st := mustOpen(t, c.Bootstrap(), o)
	head := begin(t, st, "open")

	admin.Set(path, "table.log.tiered.local-segments", "2")
	st.RecheckProperties(t.Context())
	require.ErrorIs(t, tryToBegin(t.Context(), st, "new"), flussstore.ErrUnfit)
	finish(t, st, "open", head)

	admin.Set(path, "table.log.tiered.local-segments", "2147483647")
	admin.Set(path, "intentlog.retention", "720h")
	st.RecheckProperties(t.Context())
	require.NoError(t, tryToBegin(t.Context(), st, "new"))

	o.Retention = 720 * time.Hour
	requireEvents(t, mustOpen(t, c.Bootstrap(), o), "new", 1)
}

// The settings are those of "Adding retention to an existing log" in docs/fluss.md.
func TestAlterTTLOnFluss(t *testing.T) {
	if strings.HasPrefix(flusstest.Version, "0.") {
		t.Skip("only Fluss 1.0 and later can change a TTL")
	}
	c := flusstest.SharedCluster(t)
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{c.Bootstrap()}})
	log := newRealLog(t, c, flussstore.Options{})
	path := log.path(log.options.Table)
	st := log.open()
	begin(t, st, "open")

	admin.Set(path, "table.log.ttl", "90d")
	st.RecheckProperties(t.Context())
	require.ErrorIs(t, tryToBegin(t.Context(), st, "new"), flussstore.ErrUnfit, "the log has no retention yet")

	admin.Set(path, "intentlog.retention", "720h")
	admin.Set(log.path(log.sideTable("checkpoints")), "table.log.ttl", "90d")
	log.options.Retention = 720 * time.Hour
	restarted := log.open()
	require.NoError(t, tryToBegin(t.Context(), restarted, "new"))
	requireEvents(t, restarted, "open", 2)
}

func TestTTLSetWhileRunning(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var logged errorLog
		admin := adminOf(t, fake)
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial, Logger: logged.logger()})
		head := begin(t, st, "ends")
		begin(t, st, "stays-open")

		admin.Set(logPath, "table.log.ttl", "1h")
		time.Sleep(61 * time.Second)
		require.Contains(t, logged.String(), "table.log.ttl", "even an idle worker raises the alarm")
		err := tryToBegin(t.Context(), st, "new")
		require.ErrorIs(t, err, flussstore.ErrUnfit)
		require.ErrorIs(t, err, store.ErrReadOnly)
		finish(t, st, "ends", head)

		// A check that fails doesn't lift the refusal.
		fake.SetHook(on(wire.API_GET_TABLE_INFO, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
		time.Sleep(time.Minute)
		require.ErrorIs(t, tryToBegin(t.Context(), st, "new"), flussstore.ErrUnfit)
		fake.SetHook(nil)

		fake.Trim(logPath, 0, fake.End(logPath, 0))
		admin.Set(logPath, "table.log.ttl", "0ms")
		time.Sleep(time.Minute)
		require.NoError(t, tryToBegin(t.Context(), st, "new"))
		st.Kill()

		// The TTL has removed events, but the open job is in a checkpoint.
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.ErrorContains(t, err, "give the log a retention")
		admin.Set(logPath, "intentlog.retention", "720h")
		recovered := another(t, fake)
		requireEvents(t, recovered, "stays-open", 2)
		_, err = recovered.Load(t.Context(), "ends")
		require.ErrorIs(t, err, store.ErrCorrupt, "a job whose events are gone must not look new")
	})
}

// The steps are those of "Adding retention to an existing log" in docs/fluss.md.
func TestAddRetentionToExistingLog(t *testing.T) {
	t.Parallel()
	const retention = 72 * time.Hour
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		admin := adminOf(t, fake)
		old := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		finish(t, old, "ended", begin(t, old, "ended"))
		begin(t, old, "open")

		admin.Set(logPath, "intentlog.retention", retention.String())
		time.Sleep(2 * time.Minute)
		begin(t, old, "before-restart")
		require.NoError(t, old.Checkpoint(t.Context()))
		require.NoError(t, old.Close())

		o := flussstore.Options{Dial: fake.Dial, Retention: retention}
		st := mustOpen(t, fake.Bootstrap(), o)
		begin(t, st, "after-restart")
		endBeforeWait := fake.End(logPath, 0)
		time.Sleep(retention + retention/2)

		// The checkpoints still have the seven days that a log without retention gives them.
		admin.Set(logPath, "table.log.ttl", "9d")
		time.Sleep(2 * time.Minute)
		require.ErrorContains(t, tryToBegin(t.Context(), st, "new"), checkpointPath(fake).Table)
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, flussstore.ErrUnfit)

		admin.Set(checkpointPath(fake), "table.log.ttl", "9d")
		time.Sleep(2 * time.Minute)
		require.NoError(t, tryToBegin(t.Context(), st, "new"))

		fake.Trim(logPath, 0, endBeforeWait)
		st.Kill()
		next := mustOpen(t, fake.Bootstrap(), o)
		requireEvents(t, next, "open", 2)
		requireEvents(t, next, "ended", 0)
	})
}
