package flussstore_test

import (
	"fmt"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/projection"
)

var _ projection.Sink = (*flussstore.Projection)(nil)

func TestProjectionOnTheFake(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		o := flussstore.Options{Dial: fake.Dial}
		_, err := flussstore.OpenProjection(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, "Options.Create")
		o.Create = true
		o.Buckets = 3
		sink, err := flussstore.OpenProjection(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		defer sink.Close()
		project(t, st, sink)

		o.Table = "events_by_id"
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, flussstore.ErrUnfit)
	})
}

func TestProjectionOnFluss(t *testing.T) {
	c := flusstest.SharedCluster(t)
	var st *flussstore.Store
	var sink *flussstore.Projection
	flusstest.RetryMissedTables(t, func() (err error) {
		o := flussstore.Options{Database: "p" + uuid.New().String()[:8], Create: true, Replicas: 1}
		st, err = flussstore.Open(t.Context(), c.Bootstrap(), &o)
		if err != nil {
			return err
		}
		sink, err = flussstore.OpenProjection(t.Context(), c.Bootstrap(), &o)
		if err != nil {
			_ = st.Close()
		}
		return err
	})
	defer st.Close()
	defer sink.Close()
	want := project(t, st, sink)[0]

	// A later row doesn't replace the first.
	forged := want
	forged.Detail = "another"
	require.NoError(t, sink.Put(t.Context(), []store.Event{forged}))
	got, err := sink.Get(t.Context(), []string{want.EventID})
	require.NoError(t, err)
	require.Equal(t, []store.Event{want}, got)
}

// project fills the table from a log, twice, and returns the rows.
func project(t *testing.T, st store.WorkerStore, sink *flussstore.Projection) []store.Event {
	t.Helper()
	var want []store.Event
	var ids []string
	for n := range 5 {
		job := fmt.Sprint("job-", n)
		events := call(job, store.Head{}, store.ComputeStarted)
		_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{})
		require.NoError(t, err)
		want = append(want, events...)
		ids = append(ids, events[0].EventID, events[1].EventID)
	}
	for _, written := range []int64{10, 0} {
		r, err := projection.Import(t.Context(), st, sink)
		require.NoError(t, err)
		require.Equal(t, projection.Report{Jobs: 5, Events: 10, Written: written}, r)
	}
	got, err := sink.Get(t.Context(), append(ids, "none"))
	require.NoError(t, err)
	require.ElementsMatch(t, want, got)
	return want
}
