package projection_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/projection"
)

func BenchmarkImport(b *testing.B) {
	const jobs = 20_000
	st := memstore.New(nil)
	for i := range jobs {
		e := event(fmt.Sprint("job-", i), 1, store.Started, `{"worker":"w"}`)
		_, err := st.Append(b.Context(), e.JobID, store.Head{}, []store.Event{e}, store.Index{State: store.Ended})
		require.NoError(b, err)
	}
	for _, again := range []bool{false, true} {
		b.Run(fmt.Sprint("again=", again), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				sink := newTable()
				if again {
					_, err := projection.Import(b.Context(), st, sink)
					require.NoError(b, err)
				}
				b.StartTimer()
				_, err := projection.Import(b.Context(), st, sink)
				require.NoError(b, err)
			}
			b.ReportMetric(float64(jobs*b.N)/b.Elapsed().Seconds(), "rows/s")
		})
	}
}
