package flussstore_test

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// finish ends a job that begin has begun.
func finish(t *testing.T, st store.WorkerStore, job string, head store.Head) {
	t.Helper()
	_, err := st.Append(t.Context(), job, head, call(job, head, store.Completed), store.Index{State: store.Ended})
	require.NoError(t, err)
}

// scan returns all histories, without the time.
func scan(t *testing.T, st store.WorkerStore) map[string][]store.Record {
	t.Helper()
	all := map[string][]store.Record{}
	require.NoError(t, st.Scan(t.Context(), true, func(h store.History) error {
		require.NotContains(t, all, h.Job)
		all[h.Job] = h.Records
		return nil
	}))
	return all
}

// leastOffset records the lowest offset that is read from a bucket of the log.
func leastOffset(fake *flusstest.Fake, bucket int32) *atomic.Int64 {
	least := &atomic.Int64{}
	least.Store(math.MaxInt64)
	log := fake.TableID(logPath)
	fake.SetHook(func(r flusstest.Request) flusstest.Action {
		if m, ok := r.Message.(*wire.FetchLogRequest); ok && m.Tables[0].GetTableId() == log {
			if b := m.Tables[0].Buckets[0]; b.GetBucket() == bucket {
				least.Store(min(least.Load(), b.GetOffset()))
			}
		}
		return flusstest.Action{}
	})
	return least
}

func TestOpenFromCheckpoint(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		for n := range 10 {
			head := begin(t, st, jobIn(0, n))
			if n%2 == 0 {
				finish(t, st, jobIn(0, n), head)
			}
		}
		require.NoError(t, st.Checkpoint(t.Context()))
		begin(t, st, jobIn(0, 10))
		require.NoError(t, st.Checkpoint(t.Context()))
		last := begin(t, st, jobIn(0, 11))
		want := scan(t, st)

		least := leastOffset(fake, 0)
		fresh := another(t, fake)
		head := store.Head{Events: 2, Last: want[jobIn(0, 1)][1].EventID}
		_, err := fresh.Append(t.Context(), jobIn(0, 1), head, call(jobIn(0, 1), head), store.Index{})
		require.NoError(t, err, "the first call appends at once")
		require.Positive(t, least.Load())
		_, err = fresh.Append(t.Context(), jobIn(0, 11), last, nil, store.Index{})
		require.NoError(t, err)
		open, err := fresh.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Len(t, open, 7)
		fake.SetHook(nil)
		got := scan(t, fresh)
		require.Len(t, got[jobIn(0, 1)], 3)
		got[jobIn(0, 1)] = got[jobIn(0, 1)][:2]
		require.Equal(t, want, got)
	})
}

// Whatever a writer leaves when it is killed, a later store finds all events.
func TestOpenPartialCheckpoint(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		for n := range 4 {
			job := jobIn(0, n)
			events := call(job, store.Head{}, store.ComputeStarted)
			events[1].Detail = strings.Repeat(fmt.Sprint(n), 800_000)
			_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{})
			require.NoError(t, err)
			if n == 1 {
				require.NoError(t, st.Checkpoint(t.Context()))
			}
		}
		before := len(fake.Batches(checkpointPath(fake), 0))
		require.NoError(t, st.Checkpoint(t.Context()))
		all := len(fake.Batches(checkpointPath(fake), 0))
		require.Greater(t, all, before+3, "it has several parts")
		want := scan(t, st)
		for n := all; n >= 0; n-- {
			fake.Truncate(checkpointPath(fake), 0, int64(n))
			least := leastOffset(fake, 0)
			fresh := another(t, fake)
			_, err := fresh.View(t.Context(), jobIn(0, 0))
			require.NoError(t, err)
			require.Equal(t, n < before, least.Load() == 0, "%d of %d parts", n, all)
			require.Equal(t, want, scan(t, fresh))
		}
	})
}

// A checkpoint that doesn't match the log is skipped.
func TestOpenUnfitCheckpoint(t *testing.T) {
	for name, corrupt := range map[string]func(t *testing.T, fake *flusstest.Fake){
		"damaged": func(t *testing.T, fake *flusstest.Fake) {
			c := clientOf(t, fake)
			table, err := c.OpenTable(t.Context(), checkpointPath(fake))
			require.NoError(t, err)
			for _, v := range []record.Row{
				{record.String("x"), record.Bigint(9), record.Int(1), record.Int(1), record.Bigint(-1), record.Bigint(7), record.Bytes("junk")},
				{record.String("x"), record.Bigint(9), record.Int(1), record.Int(1), record.Bigint(0), record.Bigint(7), record.Bytes("junk")},
				make(record.Row, 7),
			} {
				_, err = table.Append(t.Context(), 0, []record.Row{v})
				require.NoError(t, err)
			}
		},
		"of records that the log has lost": func(t *testing.T, fake *flusstest.Fake) {
			fake.Truncate(logPath, 0, 3)
			fake.ForgetWriters(logPath, 0)
		},
		"of records that the log has lost, and got others": func(t *testing.T, fake *flusstest.Fake) {
			fake.Truncate(logPath, 0, 3)
			fake.ForgetWriters(logPath, 0)
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial})
			require.NoError(t, err)
			defer st.Close()
			for n := 5; n < 9; n++ {
				begin(t, st, jobIn(0, n))
			}
		},
		"of an earlier table": func(t *testing.T, fake *flusstest.Fake) {
			drop(t, fake)
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 2, Dial: fake.Dial})
			require.NoError(t, err)
			defer st.Close()
			for n := 5; n < 12; n++ {
				begin(t, st, jobIn(0, n))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				for n := range 4 {
					begin(t, st, jobIn(0, n))
					require.NoError(t, st.Checkpoint(t.Context()))
				}
				corrupt(t, fake)
				have := scan(t, another(t, fake))
				c := clientOf(t, fake)
				require.NoError(t, c.DropTable(t.Context(), checkpointPath(fake)))
				require.Equal(t, scan(t, another(t, fake)), have, "as without any")
				require.NotEmpty(t, have)
			})
		})
	}
}

// The store writes checkpoints as the log grows.
func TestCheckpointAutomatic(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		job := jobIn(0, 0)
		var head store.Head
		for range 160 {
			events := call(job, head, make([]string, store.MaxEvents-1)...)
			_, err := st.Append(t.Context(), job, head, events, store.Index{})
			require.NoError(t, err)
			head = store.Head{Events: head.Events + store.MaxEvents, Last: events[store.MaxEvents-1].EventID}
		}
		time.Sleep(time.Minute)
		least := leastOffset(fake, 0)
		h, err := another(t, fake).Load(t.Context(), job)
		require.NoError(t, err)
		require.EqualValues(t, 160*store.MaxEvents, h.Events)
		require.Greater(t, least.Load(), int64(10_000))
	})
}

// The checkpoint of records that the log has lost doesn't keep the store from writing its own.
func TestCheckpointAfterLostRecords(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, earlier *flussstore.Store) {
		grow(t, earlier, 100)
		require.NoError(t, earlier.Checkpoint(t.Context()))
		fake.Truncate(logPath, 1, 1)
		st := another(t, fake)
		st.SetCheckpointEvery(20)
		grow(t, st, 20)
		time.Sleep(time.Minute)
		least := leastOffset(fake, 1)
		_, err := another(t, fake).Load(t.Context(), jobIn(1, 0))
		require.NoError(t, err)
		require.Positive(t, least.Load())
	})
}
