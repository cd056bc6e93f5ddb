package memstore_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// Package storetest tests the requirements of store.WorkerStore.

// add appends an event to a job that has the given number of events, all with the same ID.
func add(ctx context.Context, st store.WorkerStore, events int32) (time.Time, error) {
	after := store.Head{Events: events}
	if events > 0 {
		after.Last = "e"
	}
	return st.Append(ctx, "job", after, []store.Event{{JobID: "job", EventID: "e", Step: events + 1}}, store.Index{})
}

func TestAppendClockSetBack(t *testing.T) {
	now := time.UnixMilli(5000)
	st := memstore.New(&memstore.Options{Now: func() time.Time { return now }})
	for i, ms := range []int64{5000, 4000, 6000} {
		now = time.UnixMilli(ms)
		got, err := add(t.Context(), st, int32(i))
		require.NoError(t, err)
		require.Equal(t, time.UnixMilli(max(ms, 5000)), got)
	}
	now = time.UnixMilli(1000)
	h, err := st.Load(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, now, h.Now)
	require.Equal(t, []int64{5000, 5000, 6000}, []int64{h.Records[0].CommitMS, h.Records[1].CommitMS, h.Records[2].CommitMS})
}

func TestFaults(t *testing.T) {
	lost := errors.New("no response")
	for name, c := range map[string]struct {
		before, after error
		now, later    int32 // expected events, immediately and after a second
	}{
		"none":   {now: 1, later: 1},
		"before": {before: lost},
		"after":  {after: lost, now: 1, later: 1},
		"late":   {before: memstore.Late(time.Second), later: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := memstore.New(&memstore.Options{Fault: func(op, job string, events []store.Event) (before, after error) {
					if op != "Append" {
						return nil, nil
					}
					require.Equal(t, "job", job)
					require.Len(t, events, 1)
					return c.before, c.after
				}})
				_, err := add(t.Context(), st, 0)
				require.Equal(t, errors.Join(c.before, c.after) == nil, err == nil)
				for _, want := range []int32{c.now, c.later} {
					h, err := st.Load(t.Context(), "job")
					require.NoError(t, err)
					require.Equal(t, want, h.Events)
					time.Sleep(time.Second)
				}
			})
		})
	}
}

func TestAppendLateConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fault error = memstore.Late(time.Second)
		st := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) { return fault, nil }})
		_, err := add(t.Context(), st, 0)
		require.Equal(t, fault, err)
		fault = nil
		_, err = add(t.Context(), st, 0)
		require.NoError(t, err)
		time.Sleep(time.Second)
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, int32(1), h.Events)
	})
}

func TestLoadReturnsCopy(t *testing.T) {
	st := memstore.New(nil)
	_, err := add(t.Context(), st, 0)
	require.NoError(t, err)
	for range 2 {
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, "e", h.Records[0].EventID)
		h.Records[0].EventID = "changed"
	}
}
