package sqlitestore_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// A call is two appends: the claim with the request, and the receipt.
func BenchmarkCall(b *testing.B) {
	for _, conc := range []int{1, 64} {
		b.Run(fmt.Sprintf("conc=%d", conc), func(b *testing.B) {
			st, err := sqlitestore.Open(b.Context(), filepath.Join(b.TempDir(), "log.db"), nil)
			require.NoError(b, err)
			defer st.Close()
			var next atomic.Int64
			n := int64(b.N)
			took := make([]time.Duration, n)
			b.ResetTimer()
			var wg sync.WaitGroup
			for range conc {
				wg.Go(func() {
					for i := next.Add(1); i <= n; i = next.Add(1) {
						at := time.Now()
						if err := call(b, st, fmt.Sprintf("job-%010d", i)); err != nil {
							b.Error(err)
							return
						}
						took[i-1] = time.Since(at)
					}
				})
			}
			wg.Wait()
			slices.Sort(took)
			b.ReportMetric(float64(took[n/10].Microseconds()), "p10-us")
			b.ReportMetric(float64(took[n/4].Microseconds()), "p25-us")
			b.ReportMetric(float64(took[n/2].Microseconds()), "p50-us")
			b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "calls/s")
		})
	}
}

func call(tb testing.TB, st store.WorkerStore, job string) error {
	e := history(job, 3)
	e[0].Detail = e[0].Detail[:80]
	e[2].Detail = e[2].Detail[:200]
	_, err := st.Append(tb.Context(), job, store.Head{}, e[:2], store.Index{Worker: "worker-1", Target: "bank", Wait: time.Minute})
	if err != nil {
		return err
	}
	_, err = st.Append(tb.Context(), job, store.Head{Events: 2, Last: e[1].EventID}, e[2:], store.Index{State: store.Ended})
	return err
}

// Every idle Worker keeps asking each queue for due jobs.
func BenchmarkNothingDue(b *testing.B) {
	for name, room := range map[string]map[string]int{"any_target": nil, "by_target": {"bank": 0}} {
		b.Run(name, func(b *testing.B) {
			st, err := sqlitestore.Open(b.Context(), filepath.Join(b.TempDir(), "log.db"), nil)
			require.NoError(b, err)
			defer st.Close()

			for b.Loop() {
				for _, queue := range []store.Queue{store.Enqueued, store.Retries, store.Polls} {
					due, err := st.Due(b.Context(), queue, 64, time.Minute, room)
					require.NoError(b, err)
					require.Empty(b, due)
				}
			}
		})
	}
}
