package flussstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// A call takes four jobs of one target. Their lease is so short that the backlog never shrinks.
func BenchmarkDue(b *testing.B) {
	for _, backlog := range []int{1000, 50_000, 200_000} {
		b.Run(fmt.Sprint(backlog), func(b *testing.B) {
			cluster := newMemoryCluster(b, Options{}, 0, 0)
			st, err := open(b.Context(), cluster, cluster.options)
			require.NoError(b, err)
			defer st.Close()

			for n := range backlog {
				e := store.Event{JobID: fmt.Sprint("job-", n), Step: 1, Type: store.Started}
				k := keyOf(e.JobID)
				j := st.buckets[0].add(k, &logRecord{Event: e})
				st.buckets[0].setIndex(k, j, store.Index{Target: "mail"}, time.UnixMilli(int64(n)))
			}

			take := func() {
				due, err := st.Due(b.Context(), store.Enqueued, 32, 0, map[string]int{"mail": 4})
				require.NoError(b, err)
				require.Len(b, due, 4)
			}
			take() // The first call sorts the jobs.
			for b.Loop() {
				take()
			}
		})
	}
}
