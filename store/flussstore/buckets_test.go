package flussstore_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// received counts the bytes that arrive over connections.
type received struct {
	net.Conn
	bytes *atomic.Int64
}

func (c received) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

// A worker whose jobs are all in one bucket reads little of the others, but still takes over jobs
// that are abandoned there.
func TestDueUnusedBucket(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, busy *flussstore.Store) {
		var bytes atomic.Int64
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := fake.Dial(ctx, network, addr)
			return received{nc, &bytes}, err
		}})
		require.NoError(t, err)
		defer st.Close()
		due := func() []string {
			t.Helper()
			entries, err := st.Due(t.Context(), store.Enqueued, 9999, time.Minute, nil)
			require.NoError(t, err)
			return jobsOf(entries)
		}
		mine := jobIn(0, 0)
		theirs := jobIn(flussstore.BucketFor(jobIn(1, 0), 2), 0)
		st.SetCheckpointEvery(4000) // one round is read from the log, and several are not
		begin(t, st, mine)
		for range 13 {
			begin(t, busy, theirs)
			time.Sleep(10 * time.Second)
			_ = due()
			_, err := st.Expire(t.Context(), time.Hour)
			require.NoError(t, err)
			h, err := busy.View(t.Context(), theirs)
			require.NoError(t, err)
			for range 20 {
				events := call(theirs, h.Head, make([]string, store.MaxEvents-1)...)
				_, err = busy.Append(t.Context(), theirs, h.Head, events, store.Index{})
				require.NoError(t, err)
				h.Head = store.Head{Events: h.Events + store.MaxEvents, Last: events[store.MaxEvents-1].EventID}
			}
			finish(t, busy, theirs, h.Head)
			require.NoError(t, busy.Delete(t.Context(), theirs))
			require.NoError(t, busy.Checkpoint(t.Context()))
		}
		written := 0
		for _, b := range fake.Batches(logPath, 1) {
			written += len(b)
		}
		require.Less(t, bytes.Load(), int64(written)/2)

		begin(t, busy, theirs)
		require.NoError(t, busy.Close())
		for range 3 {
			time.Sleep(time.Minute)
			if jobs := due(); len(jobs) == 2 {
				return
			}
		}
		t.Error("the job was not taken over")
	})
}

// grow appends more than n records to bucket 1, and leaves no job of them.
func grow(t *testing.T, st *flussstore.Store, n int32) {
	t.Helper()
	job := jobIn(1, 9)
	head := store.Head{}
	for head.Events < n {
		events := call(job, head, make([]string, store.MaxEvents-1)...)
		_, err := st.Append(t.Context(), job, head, events, store.Index{})
		require.NoError(t, err)
		head = store.Head{Events: head.Events + store.MaxEvents, Last: events[store.MaxEvents-1].EventID}
	}
	finish(t, st, job, head)
	require.NoError(t, st.Delete(t.Context(), job))
}

// A worker dies in a bucket that another one does not follow.
func TestDueTakeover(t *testing.T) {
	for name, tt := range map[string]struct {
		every        int64
		fetch, lease time.Duration // fetch is how long a read of a checkpoint takes
	}{
		"short_lease":     {every: 10_000, lease: 5 * time.Second},
		"slow_checkpoint": {every: 1000, fetch: 600 * time.Millisecond, lease: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, dead *flussstore.Store) {
				st := another(t, fake)
				st.SetCheckpointEvery(tt.every)
				due, err := st.Due(t.Context(), store.Enqueued, 9, tt.lease, nil)
				require.NoError(t, err)
				grow(t, dead, 2000)
				begin(t, dead, jobIn(1, 0))
				require.NoError(t, dead.Checkpoint(t.Context()))
				checkpoints := fake.TableID(checkpointPath(fake))
				fake.SetHook(func(r flusstest.Request) (act flusstest.Action) {
					if m, ok := r.Message.(*wire.FetchLogRequest); ok && m.Tables[0].GetTableId() == checkpoints {
						act.Delay = tt.fetch
					}
					return act
				})
				for began := time.Now(); len(due) == 0 && time.Since(began) < 2*tt.lease; time.Sleep(time.Second) {
					due, err = st.Due(t.Context(), store.Enqueued, 9, tt.lease, nil)
					require.NoError(t, err)
				}
				require.Equal(t, []string{jobIn(1, 0)}, jobsOf(due))
			})
		})
	}
}

// If another worker's heartbeats name a bucket, a store reads it once per lease. Once that worker
// is gone, the store reads it on every call.
func TestDueNamedBucket(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"silent", "closed", "not_recovering"} {
		t.Run(end, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, owner *flussstore.Store) {
				st := another(t, fake)
				jobs := 0
				gone := false
				// reads adds a job every 10 s, and returns how many of them st finds at once.
				reads := func(rounds int) (n int) {
					for range rounds {
						job := jobIn(1, jobs)
						jobs++
						begin(t, owner, job)
						if !gone {
							_, err := owner.Due(t.Context(), store.Enqueued, 1, time.Minute, nil)
							require.NoError(t, err)
						}
						if !gone || end != "silent" {
							_, err := owner.Heartbeat(t.Context(), store.Incarnation{ID: "owner", Closed: gone && end == "closed"})
							require.NoError(t, err)
						}
						_, err := st.Heartbeat(t.Context(), store.Incarnation{ID: "other"})
						require.NoError(t, err)
						due, err := st.Due(t.Context(), store.Enqueued, 99, time.Minute, nil)
						require.NoError(t, err)
						if slices.Contains(jobsOf(due), job) {
							n++
						}
						time.Sleep(10 * time.Second)
					}
					return n
				}
				require.Equal(t, 3, reads(18))
				gone = true
				if end != "closed" {
					reads(5)
				}
				require.Equal(t, 6, reads(6))
			})
		})
	}
}

// The index entry of a reopened job needs old events. Waiting for them blocks no other bucket.
func TestDueLeaderlessBucketWithReopenedJob(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		job := jobIn(1, 0)
		other := another(t, fake)
		finish(t, st, job, begin(t, st, job))
		h, err := other.Load(t.Context(), job)
		require.NoError(t, err)
		finish(t, other, job, h.Head)
		begin(t, st, jobIn(1, 1))
		begin(t, other, jobIn(0, 0))
		fake.Move(logPath, 1, -1)
		go st.List(t.Context(), store.Filter{})
		time.Sleep(2 * time.Second)
		began := time.Now()
		due, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		require.Contains(t, jobsOf(due), jobIn(0, 0))
		require.LessOrEqual(t, time.Since(began), 2*time.Second)
	})
}

// A job was open when the store last read another worker's bucket. If Due returned it later, the
// worker would load it, and so follow the bucket.
func TestDueOutdatedEntry(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, owner *flussstore.Store) {
		st := another(t, fake)
		job := jobIn(1, 0)
		st.SetIndexer(func(h *store.History) (store.Index, error) {
			x, err := endsWhenCompleted(h)
			x.Wait = 30 * time.Second
			return x, err
		})
		head := begin(t, owner, job)
		for round := range 5 {
			_, err := owner.Due(t.Context(), store.Enqueued, 1, time.Minute, nil)
			require.NoError(t, err)
			_, err = owner.Heartbeat(t.Context(), store.Incarnation{ID: "owner"})
			require.NoError(t, err)
			due, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
			require.NoError(t, err)
			require.Empty(t, due)
			_, err = st.Heartbeat(t.Context(), store.Incarnation{ID: "other"})
			require.NoError(t, err)
			if round == 0 {
				finish(t, owner, job, head)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

var queues = []store.Queue{store.Enqueued, store.Retries, store.Polls}

// The read of a bucket that is left to others must not serve only the queue that happens to ask
// first.
func TestDueNamedBucketServesAllQueues(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, owner *flussstore.Store) {
		st := another(t, fake)
		st.SetIndexer(func(h *store.History) (store.Index, error) {
			states := map[string]store.State{jobIn(1, 1): store.Held, jobIn(1, 2): store.Pending}
			return store.Index{State: states[h.Job]}, nil
		})

		var found []string
		for round := range 8 {
			begin(t, owner, jobIn(1, 9+round)) // The owner keeps using the bucket.
			_, err := owner.Due(t.Context(), store.Enqueued, 1, time.Minute, nil)
			require.NoError(t, err)
			_, err = owner.Heartbeat(t.Context(), store.Incarnation{ID: "owner"})
			require.NoError(t, err)
			_, err = st.Heartbeat(t.Context(), store.Incarnation{ID: "other"})
			require.NoError(t, err)
			if round == 1 {
				for i := range queues {
					begin(t, owner, jobIn(1, i))
				}
			}

			for _, queue := range queues {
				due, err := st.Due(t.Context(), queue, 99, time.Minute, nil)
				require.NoError(t, err)
				found = append(found, jobsOf(due)...)
			}
			if round == 5 {
				require.NotContains(t, found, jobIn(1, 0), "the bucket is read only once per lease")
			}
			time.Sleep(10 * time.Second)
		}
		require.Subset(t, found, []string{jobIn(1, 0), jobIn(1, 1), jobIn(1, 2)})
	})
}

func TestDueLeaderlessBucketDelaysQueuesOnlyOnce(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		_, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		fake.Move(logPath, 1, -1)

		began := time.Now()
		var calls sync.WaitGroup
		for _, queue := range queues {
			calls.Go(func() {
				for range 3 {
					_, err := st.Due(t.Context(), queue, 9, time.Minute, nil)
					assert.NoError(t, err)
				}
			})
		}
		calls.Wait()
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

func TestDueShufflesOnlyBesideOtherWorkers(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		other.SetIndexer(func(*store.History) (store.Index, error) { return store.Index{}, nil })
		var jobs []string
		for i := range 200 {
			jobs = append(jobs, jobIn(0, i))
			begin(t, st, jobs[i])
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		begin(t, st, jobIn(0, 200))

		page := func(st *flussstore.Store, limit int) []string {
			due, err := st.Due(t.Context(), store.Enqueued, limit, time.Minute, nil)
			require.NoError(t, err)
			return jobsOf(due)
		}
		require.ElementsMatch(t, jobs[:10], page(st, 10))

		for _, s := range []*flussstore.Store{st, other, st} {
			_, err := s.Heartbeat(t.Context(), store.Incarnation{ID: fmt.Sprintf("%p", s)})
			require.NoError(t, err)
		}
		require.NotSubset(t, jobs[:20], page(other, 20))
		mine := page(st, 10)
		require.NotSubset(t, jobs[:20], mine)
		require.ElementsMatch(t, jobs[10:], append(mine, page(st, 180)...), "a job that fell due much later still comes last")
	})
}
