package flussstore_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// lookUp returns the rows that a table has under some keys.
func lookUp(t *testing.T, bootstrap string, o flussstore.Options, table string, keys ...string) []record.Row {
	t.Helper()
	c := fluss.New(fluss.Options{Bootstrap: []string{bootstrap}, Dial: o.Dial})
	defer c.Close()
	opened, err := c.OpenTable(t.Context(), fluss.Path{Database: cmp.Or(o.Database, flussstore.DefaultDatabase), Table: table})
	require.NoError(t, err)
	rows, err := opened.Lookup(t.Context(), keys)
	require.NoError(t, err)
	return rows
}

// jobRow returns the texts of a job's row, or nil if there is none.
func jobRow(t *testing.T, bootstrap string, o flussstore.Options, job string) (texts []string) {
	t.Helper()
	for _, row := range lookUp(t, bootstrap, o, "jobs", job) {
		for _, v := range row[:6] {
			texts = append(texts, v.Text)
		}
	}
	return texts
}

func TestJobsTable(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, Dial: fake.Dial}
		quiet, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		defer quiet.Close()
		begin(t, quiet, "old")
		_, err = quiet.FillSQLTables(t.Context())
		require.ErrorContains(t, err, "Options.SQLTables")
		require.Zero(t, fake.Count(wire.API_PUT_KV))

		o.Create = false
		o.SQLTables = true
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		head := begin(t, st, "job")
		_, err = st.Append(t.Context(), "job", head, call("job", head, store.HoldUnknown), store.Index{
			State: store.Held, Worker: "w", Target: "bank", Reason: "no_response",
		})
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Equal(t, []string{"job", "held", "w", "job/act", "bank", "no_response"}, jobRow(t, fake.Bootstrap(), o, "job"))
		require.Nil(t, jobRow(t, fake.Bootstrap(), o, "old"))
		n, err := st.FillSQLTables(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, n)
		require.NotNil(t, jobRow(t, fake.Bootstrap(), o, "old"))

		// Closing the store writes what is left.
		h, err := st.View(t.Context(), "job")
		require.NoError(t, err)
		finish(t, st, "job", h.Head)
		require.NoError(t, st.Close())
		require.Equal(t, "ended", jobRow(t, fake.Bootstrap(), o, "job")[1])
	})
}

// The rows of an append appear if it turns out to count, and after the tables were unavailable.
func TestSQLTablesAfterFailures(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, SQLTables: true, Dial: fake.Dial}
		st := mustOpen(t, fake.Bootstrap(), o)
		begin(t, st, "first")
		var ids []string
		for _, job := range []string{"arrives", "lost"} {
			fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Skip: job == "lost", BucketCode: 4711}))
			events := call(job, store.Head{})
			_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{State: store.Ended})
			require.Error(t, err)
			fake.SetHook(on(wire.API_PUT_KV, flusstest.Refuse(wire.Code_AUTHORIZATION)))
			_, err = st.Load(t.Context(), job)
			require.NoError(t, err)
			ids = append(ids, events[0].EventID)
		}
		time.Sleep(time.Minute)
		fake.SetHook(nil)
		time.Sleep(time.Minute)
		require.Equal(t, ids[:1], eventIDs(lookUp(t, fake.Bootstrap(), o, "events_by_id", ids...)))
		require.Equal(t, "ended", jobRow(t, fake.Bootstrap(), o, "arrives")[1])
	})
}
