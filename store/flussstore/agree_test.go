package flussstore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Stores restart while jobs end, reopen, move to runs, expire and start again. They must all agree
// with a store that reads the whole log.
func TestScanAfterContendedDeletions(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			m := newMemoryCluster(t, Options{Retention: time.Hour}, 8, seed)
			open := func() *Store {
				st := m.open(t)
				st.SetCheckpointEvery(12)
				st.SetRunSize(3)
				st.SetIndexer(func(h *store.History) (store.Index, error) { return indexAfter(h.Records[h.Events-1].Type), nil })
				return st
			}
			stores := make([]*Store, 4)
			var wg sync.WaitGroup
			for i := range stores {
				wg.Go(func() {
					rng := rand.New(rand.NewPCG(seed, uint64(i)))
					for stores[i] = open(); rng.IntN(4) > 0; stores[i] = open() {
						callAtRandom(t.Context(), stores[i], rng)
						_ = stores[i].Close()
					}
					callAtRandom(t.Context(), stores[i], rng)
				})
			}
			wg.Wait()
			m.arrive()
			fromStart := open()
			fromStart.checkpoints.name = "none"
			want := finalState(t, fromStart)
			for _, st := range append(stores, open()) {
				require.Equal(t, want, finalState(t, st), "seed %d", seed)
			}
		})
	}
}

func indexAfter(typ string) store.Index {
	if typ == store.Completed {
		return store.Index{State: store.Ended}
	}
	return store.Index{}
}

// callAtRandom makes some calls for a few jobs. Any of them may fail.
func callAtRandom(ctx context.Context, st *Store, rng *rand.Rand) {
	for range 15 {
		job := fmt.Sprint("job-", rng.IntN(14))
		var h store.History
		switch rng.IntN(20) {
		case 0:
			_ = st.Delete(ctx, job)
		case 1:
			_, _ = st.Expire(ctx, 40*time.Minute)
		case 2:
			_ = st.Checkpoint(ctx)
		case 3, 4, 5:
			time.Sleep(15 * time.Minute)
		default:
			if rng.IntN(4) > 0 {
				h, _ = st.Load(ctx, job)
			}
			id := uuid.New().String()
			last := store.Completed
			if rng.IntN(4) == 0 {
				last = store.ComputeStarted
			}
			var events []store.Event
			for i, typ := range []string{store.Started, last} {
				step := h.Events + int32(i) + 1
				events = append(events, store.Event{JobID: job, EventID: ids.Event(job, 1, id, step), Step: step, Type: typ})
			}
			_, _ = st.Append(ctx, job, h.Head, events, indexAfter(last))
		}
	}
}

// finalState closes a store, and returns its histories and its index.
func finalState(t *testing.T, st *Store) []any {
	t.Helper()
	defer st.Close()
	all := map[string][]store.Record{}
	require.NoError(t, st.Scan(t.Context(), true, func(h store.History) error {
		all[h.Job] = append(all[h.Job], h.Records...)
		return nil
	}))
	open, err := st.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	return []any{all, open}
}
