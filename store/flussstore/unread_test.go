package flussstore_test

// The tests of this file are about appends that the store doesn't read back.

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// requests returns how many appends and how many reads f causes.
func requests(fake *flusstest.Fake, f func()) [2]int {
	reads := func() int { return fake.Count(wire.API_FETCH_LOG) + fake.Count(wire.API_LIST_OFFSETS) }
	appendsBefore := fake.Count(wire.API_PRODUCE_LOG)
	readsBefore := reads()
	f()
	return [2]int{fake.Count(wire.API_PRODUCE_LOG) - appendsBefore, reads() - readsBefore}
}

func TestDoTakesTwoRequests(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		w := openWorker(t, st, "alone", accept)
		n := 0
		pay := func() {
			n++
			require.NoError(t, do(t.Context(), w, jobIn(0, n), "pay"))
		}
		pay()
		require.Equal(t, [2]int{2, 0}, requests(fake, pay))

		begin(t, another(t, fake), jobIn(0, 0))
		require.Equal(t, [2]int{2, 1}, requests(fake, pay), "it reads what it has missed")
		require.Equal(t, [2]int{2, 1}, requests(fake, pay), "it looks before it claims a job")
		time.Sleep(time.Minute)
		pay()
		require.Equal(t, [2]int{2, 0}, requests(fake, pay))
	})
}

// The store believes that it is alone, and loses a race.
func TestUnreadAppendLosesRace(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		job := jobIn(0, 0)
		head := begin(t, st, job)
		finish(t, other, job, head)
		_, err := st.Append(t.Context(), job, head, call(job, head, store.Completed), store.Index{State: store.Ended})
		require.ErrorIs(t, err, store.ErrConflict)

		job = jobIn(1, 1)
		begin(t, st, jobIn(1, 0))
		begin(t, other, job)
		_, err = st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}), store.Index{})
		require.ErrorIs(t, err, store.ErrConflict)
		require.EqualValues(t, 6, fake.End(logPath, 1), "the log has decided")
		require.Equal(t, scan(t, other), scan(t, st))
	})
}

// Of two appends to a job in one batch, only the first counts.
func TestUnreadAppendsInOneBatch(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Delay: time.Millisecond}))
		job := jobIn(0, 2)
		errs := make([]error, 2)
		require.Equal(t, [2]int{2, 0}, requests(fake, func() {
			var wg sync.WaitGroup
			wg.Go(func() { begin(t, st, jobIn(0, 1)) })
			time.Sleep(time.Microsecond)
			for i := range errs {
				wg.Go(func() {
					_, errs[i] = st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}, make([]string, 1+i)...), store.Index{})
				})
				time.Sleep(time.Microsecond)
			}
			wg.Wait()
		}))
		require.NoError(t, errs[0])
		require.ErrorIs(t, errs[1], store.ErrConflict)
		require.Len(t, scan(t, another(t, fake))[job], 2)
	})
}

// The log loses records and gets as many others, so the next offset is the expected one.
func TestUnreadAppendToRefilledLog(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		begin(t, st, jobIn(0, 1))
		fake.Truncate(logPath, 0, 2)
		fake.ForgetWriters(logPath, 0)
		fake.Move(logPath, 0, 1)
		job := jobIn(0, 2)
		begin(t, another(t, fake), job)
		_, err := st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}), store.Index{})
		require.ErrorIs(t, err, store.ErrLogRegressed)
	})
}

// However the server's clock behaves and however slowly it responds, no reported time is later than
// the real one. Only a job's first and last appends get an earlier time, by less than a second.
func TestUnreadAppendTimes(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		rng := rand.New(rand.NewPCG(1, 2))
		randomWait := func() time.Duration { return time.Duration(rng.IntN(1200)*rng.IntN(2)) * time.Millisecond }
		skew := -time.Hour
		early := 0
		for n := range 200 {
			job := jobIn(0, n)
			head := store.Head{}
			for i, state := range []store.State{store.Active, store.Held, store.Ended} {
				idle := randomWait()
				time.Sleep(idle)
				skew -= idle / time.Duration(1+rng.IntN(9)) // the server's clock is slow, or stands still
				fake.SetSkew(skew)
				fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Delay: randomWait() / 4}))
				events := call(job, head)
				now, err := st.Append(t.Context(), job, head, events, store.Index{State: state})
				require.NoError(t, err)
				head = store.Head{Events: head.Events + 1, Last: events[0].EventID}

				batches := fake.Batches(logPath, 0)
				batch, _, err := record.Next(batches[len(batches)-1])
				require.NoError(t, err)
				h, err := st.View(t.Context(), job)
				require.NoError(t, err)
				for _, ms := range []int64{now.UnixMilli(), h.Records[i].CommitMS} {
					why := fmt.Sprintf("job %d, append %d", n, i)
					require.LessOrEqual(t, ms, batch.CommitMS, why)
					require.Greater(t, ms, batch.CommitMS-1000, why)
					if ms < batch.CommitMS {
						require.NotEqual(t, store.Held, state, why)
						early++
					}
				}
			}
		}
		require.Positive(t, early)
	})
}

// History.Deleted is not before the true time of the last event.
func TestUnreadAppendThenDelete(t *testing.T) {
	onFake(t, func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
		head := begin(t, st, "job")
		time.Sleep(500 * time.Millisecond)
		finish(t, st, "job", head)
		ended := time.Now()
		time.Sleep(time.Hour)
		require.NoError(t, st.Delete(t.Context(), "job"))
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.WithinRange(t, h.Deleted, ended, ended.Add(time.Second))
	})
}

// The last time that was read is no lower bound for a new leader, whose clock may be behind.
func TestUnreadAppendNewLeader(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		fake.Move(logPath, 0, 1)
		fake.SetSkew(-time.Hour)
		job := jobIn(0, 1)
		now, err := st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}), store.Index{})
		require.NoError(t, err)
		require.WithinDuration(t, time.Now().Add(-time.Hour), now, time.Second)
	})
}
