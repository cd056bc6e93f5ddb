package projection_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/projection"
)

const call = "6f1c2a34-8a5e-4b0f-9a51-0d6f2f6a7e01"

func event(job string, step int32, typ, detail string) store.Event {
	if typ == store.ComputeStarted {
		detail = `{"name":"` + detail + `"}`
	}
	return store.Event{JobID: job, EventID: ids.Event(job, 1, call, step), Attempt: 1, Step: step, Type: typ, EmittedAtMS: 1, Detail: detail}
}

// add appends events to a job, and ends it.
func add(t *testing.T, st store.Store, events ...store.Event) {
	t.Helper()
	h, err := st.Load(t.Context(), events[0].JobID)
	require.NoError(t, err)
	_, err = st.Append(t.Context(), h.Job, h.Head, events, store.Index{State: store.Ended})
	require.NoError(t, err)
}

// table is a sink in memory that can fail.
type table struct {
	rows   map[string]store.Event
	puts   int
	failAt int // the put, from 1, that fails with half of its rows written; 0: none
}

var errDied = errors.New("died")

func newTable() *table { return &table{rows: map[string]store.Event{}} }

func (s *table) Get(_ context.Context, ids []string) (rows []store.Event, err error) {
	for _, id := range ids {
		if e, ok := s.rows[id]; ok {
			rows = append(rows, e)
		}
	}
	return rows, nil
}

func (s *table) Put(_ context.Context, rows []store.Event) error {
	s.puts++
	for i, e := range rows {
		if s.puts == s.failAt && i == len(rows)/2 {
			return errDied
		}
		if _, ok := s.rows[e.EventID]; !ok {
			s.rows[e.EventID] = e
		}
	}
	return nil
}

func TestImportRepeated(t *testing.T) {
	st := memstore.New(nil)
	sink := newTable()
	add(t, st, event("a", 1, store.Started, "{}"), event("a", 2, store.Completed, ""))
	add(t, st, event("b", 1, store.Started, "{}"))
	for _, written := range []int64{3, 0} {
		got, err := projection.Import(t.Context(), st, sink)
		require.NoError(t, err)
		require.Equal(t, projection.Report{Jobs: 2, Events: 3, Written: written}, got)
		require.Len(t, sink.rows, 3)
		require.Equal(t, 1, sink.puts)
	}
	add(t, st, event("b", 2, store.Completed, ""))
	got, err := projection.Import(t.Context(), st, sink)
	require.NoError(t, err)
	require.Equal(t, projection.Report{Jobs: 2, Events: 4, Written: 1}, got)
	require.Equal(t, event("b", 2, store.Completed, ""), sink.rows[ids.Event("b", 1, call, 2)])

	got, err = projection.Import(t.Context(), st, nil)
	require.NoError(t, err)
	require.Equal(t, projection.Report{Jobs: 2, Events: 4}, got)
}

// A job that is erased after its import isn't a conflict.
func TestImportErased(t *testing.T) {
	sink := newTable()
	started := event("a", 1, store.Started, "{}")
	for _, events := range [][]store.Event{
		{started, event("a", 2, store.Completed, `{"given_up":true,"message":"Ferrand has left"}`)},
		{started, event("a", 2, store.Completed, `{"given_up":true}`), event("a", 3, "ERASED", "")},
	} {
		st := memstore.New(nil)
		add(t, st, events...)
		_, err := projection.Import(t.Context(), st, sink)
		require.NoError(t, err)
		require.Len(t, sink.rows, len(events))
	}
}

// corruptStore is a store with a corrupt history.
type corruptStore struct {
	store.Store
	change func(*store.Event)
}

func (s corruptStore) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return s.Store.Scan(ctx, all, func(h store.History) error {
		if h.Job == "b" {
			s.change(&h.Records[1].Event)
		}
		return fn(h)
	})
}

func TestImportConflict(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*store.Event)
		want   error
	}{
		"an ID that stands for two events in the log": {func(e *store.Event) { e.EventID = ids.Event("b", 1, call, 1) }, store.ErrCorrupt},
		"an ID of another job":                        {func(e *store.Event) { e.EventID = ids.Event("a", 1, call, 2) }, store.ErrCorrupt},
		"an ID of another attempt":                    {func(e *store.Event) { e.Attempt++ }, store.ErrCorrupt},
		"a step that is not the next":                 {func(e *store.Event) { e.Step++ }, store.ErrCorrupt},
		"another event in the table":                  {func(e *store.Event) { e.Detail = "{}" }, projection.ErrConflict},
	} {
		t.Run(name, func(t *testing.T) {
			st := memstore.New(nil)
			sink := newTable()
			add(t, st, event("b", 1, store.Started, "{}"), event("b", 2, store.ComputeStarted, "x"), event("b", 3, store.Completed, ""))
			_, err := projection.Import(t.Context(), st, sink)
			require.NoError(t, err)
			add(t, st, event("a", 1, store.Started, "{}"))
			for _, written := range []int64{1, 0} {
				got, err := projection.Import(t.Context(), corruptStore{st, c.change}, sink)
				require.Equal(t, projection.Report{Jobs: 1, Events: 1, Written: written, Skipped: 1}, got)
				require.ErrorIs(t, err, c.want)
				require.ErrorContains(t, err, `"b`)
			}
			require.Equal(t, 2, sink.puts)
			require.Len(t, sink.rows, 4, "the other job is imported")
		})
	}
}

func TestImportAfterDelete(t *testing.T) {
	st := memstore.New(nil)
	sink := newTable()
	add(t, st, event("a", 1, store.Started, "{}"))
	_, err := projection.Import(t.Context(), st, sink)
	require.NoError(t, err)
	require.NoError(t, st.Delete(t.Context(), "a"))
	add(t, st, event("b", 1, store.Started, "{}"))
	got, err := projection.Import(t.Context(), st, sink)
	require.NoError(t, err)
	require.Equal(t, projection.Report{Jobs: 1, Events: 1, Written: 1}, got)
	require.Len(t, sink.rows, 2)
}

// many is enough for several puts.
const many = 10_000

func large(t *testing.T) (store.Store, map[string]store.Event) {
	t.Helper()
	st := memstore.New(nil)
	want := map[string]store.Event{}
	for i := range many {
		e := event(fmt.Sprint("job-", i), 1, store.Started, "{\"x\":\"'ä\U0001F600\"}")
		add(t, st, e)
		want[e.EventID] = e
	}
	return st, want
}

func TestImportAfterCrash(t *testing.T) {
	st, want := large(t)
	for failAt := 1; failAt <= 3; failAt++ {
		sink := newTable()
		sink.failAt = failAt
		_, err := projection.Import(t.Context(), st, sink)
		require.ErrorIs(t, err, errDied)
		died := len(sink.rows)
		rest, err := projection.Import(t.Context(), st, sink)
		require.NoError(t, err)
		require.EqualValues(t, many-died, rest.Written)
		require.True(t, maps.Equal(want, sink.rows))
	}
}
