package sqlitestore_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

var (
	active = store.Index{Worker: "worker-1", Target: "bank"}
	over   = store.Index{State: store.Ended}
	detail = `{"ticket":"ticket-1042","outcome":"needs-followup","note":"` + strings.Repeat("x", 400) + `"}`
)

// history returns the first n events of a job, each of about 700 bytes.
func history(job string, n int) []store.Event {
	events := make([]store.Event, n)
	for i := range events {
		events[i] = store.Event{
			JobID: job, EventID: fmt.Sprintf("%s/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/%d", job, i+1),
			Attempt: 1, Step: int32(i + 1), Type: store.ActionRequested, ActionID: job + "/charge",
			PayloadDigest: "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
			EmittedAtMS:   1760000000000, Detail: detail,
		}
	}
	return events
}

// open opens a log that the test closes.
func open(t testing.TB, path string, opts *sqlitestore.Options) *sqlitestore.Store {
	t.Helper()
	st, err := sqlitestore.Open(t.Context(), path, opts)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	return st
}

// next appends one event to a job that has n.
func next(st store.WorkerStore, job string, n int, index store.Index) error {
	events := history(job, n+1)
	after := store.Head{}
	if n > 0 {
		after = store.Head{Events: int32(n), Last: events[n-1].EventID}
	}
	_, err := st.Append(context.Background(), job, after, events[n:], index)
	return err
}

// add appends the first n events of a job, one by one.
func add(t testing.TB, st store.WorkerStore, job string, n int) {
	t.Helper()
	for i := range n {
		require.NoError(t, next(st, job, i, active))
	}
}

// end appends the first n events of a job in one call, and ends the job.
func end(t testing.TB, st store.WorkerStore, job string, n int) {
	t.Helper()
	_, err := st.Append(t.Context(), job, store.Head{}, history(job, n), over)
	require.NoError(t, err)
}

// load returns the events of a job, which must be unchanged.
func load(t testing.TB, st store.WorkerStore, job string) []store.Record {
	t.Helper()
	h, err := st.Load(t.Context(), job)
	require.NoError(t, err)
	for i, want := range history(job, len(h.Records)) {
		require.Equal(t, want, h.Records[i].Event)
	}
	return h.Records
}
