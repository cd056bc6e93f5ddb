package flussstore_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

var logPath = fluss.Path{Database: flussstore.DefaultDatabase, Table: flussstore.DefaultTable}

// onFake runs f in a synctest bubble, where waiting takes no time, on a new log of
// two buckets in a fake cluster of two tablet servers.
func onFake(t *testing.T, f func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store)) {
	t.Helper()
	withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 2, Dial: fake.Dial})
		require.NoError(t, err)
		defer st.Close()
		f(t, fake, st)
	})
}

func withFake(t *testing.T, o flusstest.FakeOptions, f func(t *testing.T, fake *flusstest.Fake)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		fake, err := flusstest.NewFake(o)
		require.NoError(t, err)
		t.Cleanup(fake.Close) // after the stores
		f(t, fake)
	})
}

// create creates a log, and closes it.
func create(t *testing.T, fake *flusstest.Fake, o flussstore.Options) {
	t.Helper()
	o.Create = true
	o.Dial = fake.Dial
	require.NoError(t, mustOpen(t, fake.Bootstrap(), o).Close())
}

// another opens the log as another process does.
func another(t *testing.T, fake *flusstest.Fake) *flussstore.Store {
	t.Helper()
	return mustOpen(t, fake.Bootstrap(), flussstore.Options{Dial: fake.Dial})
}

// jobIn returns the n-th job that belongs to one of two buckets.
func jobIn(b, n int) string { return jobsByBucket()[b][n] }

var jobsByBucket = sync.OnceValue(func() (jobs [2][]string) {
	for i := range 2000 {
		job := fmt.Sprint("job-", i)
		b := flussstore.BucketFor(job, 2)
		jobs[b] = append(jobs[b], job)
	}
	return jobs
})

// call returns the events of a new call: a claim, and one of each type.
func call(job string, after store.Head, types ...string) []store.Event {
	events := make([]store.Event, 1+len(types))
	attempt := after.Events + 1
	id := uuid.New().String()
	for i, typ := range append([]string{store.Started}, types...) {
		step := after.Events + int32(i) + 1
		events[i] = store.Event{
			JobID: job, EventID: ids.Event(job, attempt, id, step), Attempt: attempt, Step: step, Type: typ,
			ActionID: ids.Action(job, "act"), EmittedAtMS: 1, Detail: `{"text":"gr\u00fc\u00dfe ä"}`,
		}
	}
	return events
}

// begin appends the first two events of a job.
func begin(t testing.TB, st store.WorkerStore, job string) store.Head {
	t.Helper()
	events := call(job, store.Head{}, store.ActionRequested)
	_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{Target: "bank"})
	require.NoError(t, err)
	return store.Head{Events: 2, Last: events[1].EventID}
}

// on makes a hook that acts on all requests of an API.
func on(key wire.API, act flusstest.Action) func(flusstest.Request) flusstest.Action {
	return func(r flusstest.Request) flusstest.Action {
		if r.API == key {
			return act
		}
		return flusstest.Action{}
	}
}

// once returns a hook that acts only on the next request of an API.
func once(key wire.API, act flusstest.Action) func(flusstest.Request) flusstest.Action {
	token := make(chan struct{}, 1)
	token <- struct{}{}
	return func(r flusstest.Request) flusstest.Action {
		if r.API == key {
			select {
			case <-token:
				return act
			default:
			}
		}
		return flusstest.Action{}
	}
}

// freeze returns a hook that makes a server, or all of them if addr is empty, ignore requests.
func freeze(addr string) func(flusstest.Request) flusstest.Action {
	return func(r flusstest.Request) flusstest.Action {
		return flusstest.Action{DropRequest: addr == "" || r.Addr == addr}
	}
}

// sidePath returns the path of one of the log's side tables.
func sidePath(fake *flusstest.Fake, purpose string) fluss.Path {
	return fluss.Path{Database: logPath.Database, Table: fmt.Sprintf("%s_%d_%s", logPath.Table, fake.TableID(logPath), purpose)}
}

func checkpointPath(fake *flusstest.Fake) fluss.Path { return sidePath(fake, "checkpoints") }
func endedPath(fake *flusstest.Fake) fluss.Path      { return sidePath(fake, "ended") }

// clientOf returns a client of the fake, for what other programs do.
func clientOf(t *testing.T, fake *flusstest.Fake) *fluss.Client {
	c := fluss.New(fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// mustOpen opens a log, and closes it when the test ends.
func mustOpen(t *testing.T, bootstrap string, o flussstore.Options) *flussstore.Store {
	t.Helper()
	st, err := flussstore.Open(t.Context(), bootstrap, &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	return st
}
