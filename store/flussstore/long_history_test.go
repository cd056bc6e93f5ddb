package flussstore_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// lengthen appends to an open job until it has at least n events. It lets each checkpoint finish
// before it continues.
func lengthen(t *testing.T, st *flussstore.Store, job string, head store.Head, n int32) store.Head {
	t.Helper()
	for head.Events < n {
		events := call(job, head, make([]string, store.MaxEvents-1)...)
		_, err := st.Append(t.Context(), job, head, events, store.Index{})
		require.NoError(t, err)
		head = store.Head{Events: head.Events + store.MaxEvents, Last: events[store.MaxEvents-1].EventID}
		synctest.Wait()
	}
	return head
}

// countCheckpoints returns the number of checkpoints of bucket 0, provided that each has one part.
func countCheckpoints(fake *flusstest.Fake) int {
	synctest.Wait()
	return len(fake.Batches(checkpointPath(fake), 0))
}

// countParsed counts the events that a store parses to derive index entries.
func countParsed(st *flussstore.Store) *atomic.Int32 {
	parsed := &atomic.Int32{}
	st.SetIndexer(func(h *store.History) (store.Index, error) {
		parsed.Add(h.Events)
		if h.Records[h.Events-1].Type == store.Completed {
			return store.Index{State: store.Ended}, nil
		}
		return store.Index{}, nil
	})
	return parsed
}

// A history is copied each time that it has doubled, and a restart doesn't change that.
func TestLongHistoryCheckpoints(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		st.SetCheckpointEvery(128)
		head := lengthen(t, st, jobIn(0, 0), store.Head{}, 1024)
		require.Equal(t, 4, countCheckpoints(fake), "after 128, 256, 512 and 1024 events")

		restarted := another(t, fake)
		restarted.SetCheckpointEvery(128)
		lengthen(t, restarted, jobIn(0, 0), head, 2048)
		require.Equal(t, 5, countCheckpoints(fake))
	})
}

// Once a long history is gone, the checkpoint that contains it is replaced after the usual
// interval.
func TestLongHistoryGone(t *testing.T) {
	for _, how := range []string{"ended", "purged"} {
		t.Run(how, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				st.SetCheckpointEvery(128)
				head := lengthen(t, st, jobIn(0, 0), store.Head{}, 1024)
				before := countCheckpoints(fake)

				if how == "ended" {
					finish(t, st, jobIn(0, 0), head)
				} else {
					require.NoError(t, st.Purge(t.Context(), jobIn(0, 0)))
				}
				lengthen(t, st, jobIn(0, 1), store.Head{}, 128)
				require.Equal(t, before+1, countCheckpoints(fake))
			})
		})
	}
}

// The checkpoints that protect against the TTL don't wait for the bucket to grow.
func TestLongHistoryRenewal(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		const retention = 8 * 24 * time.Hour
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Buckets: 2, Retention: retention, Dial: fake.Dial})
		st.WatchDaily()
		st.SetCheckpointEvery(128)
		lengthen(t, st, jobIn(0, 0), store.Head{}, 1024)
		before := countCheckpoints(fake)

		time.Sleep(retention + time.Hour)
		require.Equal(t, before+4, countCheckpoints(fake))

		time.Sleep(retention / 8)
		begin(t, st, jobIn(0, 1))
		require.NoError(t, st.Close())
		require.Equal(t, before+5, countCheckpoints(fake))
	})
}

func TestLongHistoryCatchUp(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		st.SetCheckpointEvery(1_000_000)
		head := lengthen(t, st, jobIn(0, 0), store.Head{}, 12_000)

		restarted := another(t, fake)
		parsed := countParsed(restarted)
		h, err := restarted.View(t.Context(), jobIn(0, 0))
		require.NoError(t, err)
		require.Equal(t, head, h.Head)
		require.Less(t, parsed.Load(), 2*head.Events)
	})
}

// The first append after a restart doesn't wait for the checkpoint's histories to be parsed.
func TestLongHistoryRestart(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		head := lengthen(t, st, jobIn(0, 0), store.Head{}, 4000)
		require.NoError(t, st.Checkpoint(t.Context()))
		lengthen(t, st, jobIn(0, 0), head, 7000)

		restarted := another(t, fake)
		parsed := countParsed(restarted)
		begin(t, restarted, jobIn(0, 1))
		require.Zero(t, parsed.Load())

		open, err := restarted.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Len(t, open, 2)
	})
}

// A program that only scans, as the recovery loop does, frees a history that another process has
// ended.
func TestLongHistoryEndedElsewhere(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		parsed := countParsed(other)
		scanOpen := func() {
			require.NoError(t, other.Scan(t.Context(), false, func(store.History) error { return nil }))
		}
		head := lengthen(t, st, jobIn(0, 0), store.Head{}, 2500) // well between two reindexings, which would free it too
		scanOpen()

		finish(t, st, jobIn(0, 0), head)
		scanOpen() // reads the end
		scanOpen()
		require.Equal(t, 1, other.Summaries()[0])

		parsed.Store(0)
		scanOpen()
		require.Zero(t, parsed.Load())
	})
}

// An event after the scan's time would look like a clock that was set back.
func TestScanTimeCoversSlowParsing(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		other := another(t, fake)
		_, err := other.View(t.Context(), jobIn(0, 0))
		require.NoError(t, err)
		other.SetIndexer(func(*store.History) (store.Index, error) {
			time.Sleep(10 * time.Second)
			return store.Index{}, nil
		})

		time.AfterFunc(5*time.Second, func() { begin(t, other, jobIn(0, 1)) })
		require.NoError(t, other.Scan(t.Context(), false, func(h store.History) error {
			require.LessOrEqual(t, h.Records[h.Events-1].CommitMS, h.Now.UnixMilli(), h.Job)
			return nil
		}))
	})
}

// Ended jobs don't lengthen the interval of reindexing, so they never pile up in memory.
func TestCatchUpFreesEndedJobs(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		countParsed(other)
		finish(t, st, jobIn(0, 0), lengthen(t, st, jobIn(0, 0), store.Head{}, 3000))
		_, err := other.List(t.Context(), store.Filter{})
		require.NoError(t, err)

		for n := 1; n <= 20; n++ { // a little more than 512 KB
			finish(t, st, jobIn(0, n), lengthen(t, st, jobIn(0, n), store.Head{}, 64))
		}
		_, err = other.View(t.Context(), jobIn(0, 1))
		require.NoError(t, err)
		require.Greater(t, other.Summaries()[0], 10)
	})
}
