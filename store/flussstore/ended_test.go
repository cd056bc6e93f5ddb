package flussstore_test

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// endsWhenCompleted is the indexer for jobs of begin and finish.
func endsWhenCompleted(h *store.History) (x store.Index, err error) {
	if h.Records[h.Events-1].Type == store.Completed {
		x.State = store.Ended
	}
	return x, nil
}

// fillRuns ends a job in bucket 0 every minute, for runs of 10 jobs, and writes a checkpoint.
func fillRuns(t *testing.T, st *flussstore.Store, runs int) {
	t.Helper()
	st.SetRunSize(10)
	for n := range 10 * runs {
		finish(t, st, jobIn(0, n), begin(t, st, jobIn(0, n)))
		time.Sleep(time.Minute)
	}
	require.NoError(t, st.Checkpoint(t.Context()))
	require.Equal(t, [2]int{0, runs}, st.Summaries())
}

// The frozen logs are too small to have a run, so this test pins the bytes of one, and the others
// check that the store reads what it writes. If a hash or the layout changed, the ended jobs of a
// released log would look new, and a redelivery would send their requests again.
func TestFrozenRun(t *testing.T) {
	onFake(t, func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
		var records []store.Record
		for i, e := range frozen.Release("v0.1.0").Events(t) {
			records = append(records, store.Record{CommitMS: e.EmittedAtMS + int64(i), Event: e})
		}
		blocks, err := st.RunBlocks(t.Context(), records)
		require.NoError(t, err)

		const released = "5b499926e6d07e5f8f5dcd1aa67a94e6f1eee35ea065e5dfcd23f90f647dd421"
		require.Equal(t, released, fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(blocks, "")))),
			"the format of a run has changed: give its blocks new kinds, and keep reading the released ones")
	})
}

func TestAppendToJobInRun(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		late := another(t, fake)
		begin(t, late, jobIn(0, 99))
		fillRuns(t, st, 3)
		want := scan(t, st)
		fresh := another(t, fake)
		require.Len(t, want, 31)
		require.Equal(t, want, scan(t, fresh))
		require.Equal(t, [2]int{0, 3}, fresh.Summaries())
		for n, st := range []*flussstore.Store{late, st, fresh} { // only late writes its events
			_, err := st.Append(t.Context(), jobIn(0, n), store.Head{}, call(jobIn(0, n), store.Head{}), store.Index{})
			require.ErrorIs(t, err, store.ErrConflict)
		}
		require.Equal(t, want, scan(t, fresh))

		h, err := fresh.Load(t.Context(), jobIn(0, 15))
		require.NoError(t, err)
		finish(t, fresh, h.Job, h.Head)
		require.Len(t, scan(t, st)[h.Job], 6)
	})
}

func TestExpireJobsInRuns(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		fillRuns(t, st, 3)
		n, err := st.Expire(t.Context(), 15*time.Minute+30*time.Second)
		require.NoError(t, err)
		require.Equal(t, 15, n)
		require.NoError(t, st.Delete(t.Context(), jobIn(0, 25)))
		begin(t, st, jobIn(0, 12))
		for range 2 { // from the checkpoint before the deletions, and from one after them
			fresh := another(t, fake)
			all := scan(t, fresh)
			require.Len(t, all, 15)
			require.Len(t, all[jobIn(0, 12)], 2)
			require.Equal(t, [2]int{0, 2}, fresh.Summaries())
			require.NoError(t, st.Checkpoint(t.Context()))
		}
	})
}

// A store uses another one's run instead of writing the same jobs, except for changed jobs.
func TestRunShared(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		other.SetIndexer(endsWhenCompleted)
		other.SetRunSize(9)
		begin(t, other, jobIn(0, 99))
		fillRuns(t, st, 1)
		require.NoError(t, st.Delete(t.Context(), jobIn(0, 0)))
		blocks := len(fake.Batches(endedPath(fake), 0))
		_, err := other.Count(t.Context(), store.Filter{})
		require.NoError(t, err)
		begin(t, other, jobIn(0, 98))
		time.Sleep(time.Minute)
		require.Equal(t, [2]int{0, 1}, other.Summaries())
		require.Len(t, fake.Batches(endedPath(fake), 0), blocks)
		require.Equal(t, scan(t, st), scan(t, other))
	})
}

// A job whose run can't be read is never a new job. A new store reads the log instead.
func TestRunLost(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		fillRuns(t, st, 1)
		want := scan(t, st)
		job := jobIn(0, 0)
		for n := len(fake.Batches(endedPath(fake), 0)); n >= 0; n-- {
			fake.Truncate(endedPath(fake), 0, int64(n))
			require.Equal(t, want, scan(t, another(t, fake)))
		}
		check := func() {
			t.Helper()
			_, err := st.Load(t.Context(), job)
			require.ErrorIs(t, err, store.ErrCorrupt)
			_, err = st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}), store.Index{})
			require.ErrorIs(t, err, store.ErrCorrupt)
			require.ErrorContains(t, st.Scan(t.Context(), true, func(store.History) error { return nil }), "table of ended jobs")
		}
		check()
		other := another(t, fake) // writes other blocks at the same offsets
		other.SetRunSize(1)
		finish(t, other, jobIn(0, 50), begin(t, other, jobIn(0, 50)))
		time.Sleep(time.Minute)
		require.NotEmpty(t, fake.Batches(endedPath(fake), 0))
		check()
	})
}

// A store can't read past an event of a job in a lost run. It must not hide the later jobs
// silently.
func TestRunLostStopsBucket(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, other *flussstore.Store) {
		var logged strings.Builder
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		defer st.Close()
		fillRuns(t, st, 1)
		fake.Truncate(endedPath(fake), 0, 0)
		h, err := other.Load(t.Context(), jobIn(0, 0))
		require.NoError(t, err)
		finish(t, other, h.Job, h.Head)
		begin(t, other, jobIn(0, 50))
		begin(t, other, jobIn(1, 0))

		_, err = st.View(t.Context(), jobIn(0, 50))
		assert.ErrorIs(t, err, store.ErrCorrupt)
		_, err = st.List(t.Context(), store.Filter{})
		assert.ErrorIs(t, err, store.ErrCorrupt)
		due, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, []string{jobIn(1, 0)}, jobsOf(due))
		synctest.Wait() // background tasks log too
		require.Contains(t, logged.String(), "table of ended jobs")
	})
}
