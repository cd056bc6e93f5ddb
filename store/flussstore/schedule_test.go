package flussstore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

// Two stores take turns at random. Whatever they have done, Due must return what a scan of all jobs
// finds.
func TestDueAgreesWithScan(t *testing.T) {
	t.Parallel()
	var returned, dropped int
	for seed := range testenv.Sample(t, uint64(100)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &dueTest{t: t, rng: rand.New(rand.NewPCG(seed, 1))}
				cluster := newMemoryCluster(t, Options{Buckets: 1 + d.rng.IntN(3)}, 0, seed)
				stores := []*Store{d.open(cluster), d.open(cluster)}

				for range 40 {
					st := oneOf(d.rng, stores...)
					before := st.countSchedules()
					require.NoError(t, st.refreshAll(t.Context()))
					dropped += before - st.countSchedules()

					for range d.rng.IntN(40) {
						d.step(st)
						synctest.Wait()
					}
				}
				returned += d.returned
			})
		})
	}
	require.Greater(t, returned, 1000)
	require.Greater(t, dropped, 10, "checkpoints must replace jobs that are in a schedule")
}

func TestOnlyDueBuildsSchedule(t *testing.T) {
	d := &dueTest{t: t, rng: rand.New(rand.NewPCG(1, 1))}
	st := d.open(newMemoryCluster(t, Options{}, 0, 0))
	d.append(st, "job", store.Index{})
	require.NoError(t, st.Postpone(t.Context(), "job", 1, 0))
	require.NoError(t, st.refreshAll(t.Context()))
	require.Zero(t, st.countSchedules())
}

func (s *Store) countSchedules() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.buckets {
		n += len(b.schedules)
	}
	return n
}

type dueTest struct {
	t        *testing.T
	rng      *rand.Rand
	returned int // jobs, by all calls of Due
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// open returns a store that takes each job's index entry from the detail of its last event.
func (d *dueTest) open(cluster *memoryCluster) *Store {
	st := cluster.open(d.t)
	st.SetCheckpointEvery(16)
	st.WatchDaily()
	st.SetIndexer(func(h *store.History) (x store.Index, err error) {
		err = json.Unmarshal([]byte(h.Records[len(h.Records)-1].Detail), &x)
		return x, err
	})
	for _, b := range st.buckets {
		b.maxSpanMS = 10_000 // Some ended jobs linger.
	}
	return st
}

func (d *dueTest) step(st *Store) {
	ctx := d.t.Context()
	job := fmt.Sprint("job-", d.rng.IntN(60))
	wait := oneOf(d.rng, 0, 0, 0, time.Second, 7*time.Second, time.Hour, store.Never)

	switch n := d.rng.IntN(100); {
	case n < 45:
		d.append(st, job, store.Index{
			State:  oneOf(d.rng, store.Active, store.Active, store.Held, store.Pending, store.Ended),
			Worker: oneOf(d.rng, "", "", "worker"),
			Target: oneOf(d.rng, "a", "a", "b", "c", ""),
			Wait:   wait,
		})
	case n < 55:
		h, err := st.View(ctx, job)
		require.NoError(d.t, err)
		require.NoError(d.t, st.Postpone(ctx, job, h.Events, oneOf(d.rng, wait, -time.Minute)))
	case n < 58:
		if err := st.Delete(ctx, job); err != nil {
			require.ErrorIs(d.t, err, store.ErrJobOpen)
		}
	case n < 61:
		require.NoError(d.t, st.Purge(ctx, job))
	case n < 63:
		require.NoError(d.t, st.Checkpoint(ctx))
	case n < 65: // Another worker comes or goes, which changes the order.
		st.mu.Lock()
		st.heartbeats.unassignedAt = oneOf(d.rng, time.Now(), time.Time{})
		st.mu.Unlock()
	case n < 75:
		time.Sleep(oneOf(d.rng, time.Millisecond, time.Second, 4*time.Second))
	default:
		d.checkDue(st)
	}
}

func (d *dueTest) append(st *Store, job string, x store.Index) {
	h, err := st.Load(d.t.Context(), job)
	require.NoError(d.t, err)
	detail, err := json.Marshal(x)
	require.NoError(d.t, err)

	step := h.Events + 1
	_, err = st.Append(d.t.Context(), job, h.Head, []store.Event{{
		JobID: job, EventID: ids.Event(job, step, uuid.New().String(), step), Attempt: step, Step: step,
		Type: store.Started, Detail: string(detail),
	}}, x)
	require.NoError(d.t, err)
}

func (d *dueTest) checkDue(st *Store) {
	queue := oneOf(d.rng, store.Enqueued, store.Retries, store.Polls)
	limit := oneOf(d.rng, 0, 1, 2, 3, 5, 100)
	lease := oneOf(d.rng, 2*time.Second, 10*time.Second)
	room := map[string]int{}
	for range d.rng.IntN(3) {
		room[oneOf(d.rng, "a", "b", "c")] = d.rng.IntN(3)
	}

	require.NoError(d.t, st.refreshAll(d.t.Context()))
	var want []store.Entry
	taken := map[string]int{}
	for _, e := range scanDue(st, queue, lease) {
		if most, isLimited := room[e.Target]; len(want) < limit && (!isLimited || taken[e.Target] < most) {
			taken[e.Target]++
			e.Wait = lease
			e.Due = time.UnixMilli(time.Now().UnixMilli()).Add(lease)
			want = append(want, e)
		}
	}

	got, err := st.Due(d.t.Context(), queue, limit, lease, room)
	require.NoError(d.t, err)
	require.Equal(d.t, want, got)
	d.returned += len(got)
}

// scanDue returns all the due jobs of a queue in order, without using a schedule.
func scanDue(st *Store, queue store.Queue, lease time.Duration) (due []store.Entry) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for j := range st.indexedLocked {
		e := j.entry
		if e.Queue() != queue || e.Due.IsZero() {
			continue
		}
		if j.needsLease && e.Wait > lease {
			e.Due = time.UnixMilli(j.lastMS).Add(lease)
		}
		if !e.Due.After(time.Now()) {
			due = append(due, e)
		}
	}

	order := dueOrder{shuffles: time.Since(st.heartbeats.unassignedAt) < sharedFor, seed: st.seed}
	rank := func(e store.Entry) time.Time { return order.slotOf(&job{entry: e}).at }
	slices.SortFunc(due, func(a, b store.Entry) int {
		return cmp.Or(rank(a).Compare(rank(b)), cmp.Compare(a.Job, b.Job))
	})
	return due
}
