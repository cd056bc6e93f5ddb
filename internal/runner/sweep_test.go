package runner

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// BenchmarkSweep measures one sweep over 100,000 holds whose worker doesn't alert.
func BenchmarkSweep(b *testing.B) {
	const n = 100_000
	for _, s := range []struct {
		name string
		open func(b *testing.B) (store.WorkerStore, error)
	}{
		{"sqlite", func(b *testing.B) (store.WorkerStore, error) {
			return sqlitestore.Open(b.Context(), filepath.Join(b.TempDir(), "intents.db"), nil)
		}},
		{"postgres", func(b *testing.B) (store.WorkerStore, error) {
			url := pgtest.Run(b, nil).URL("postgres")
			require.NoError(b, pgstore.Migrate(b.Context(), url, nil))
			return pgstore.Open(b.Context(), url, nil)
		}},
		{"fluss", func(b *testing.B) (store.WorkerStore, error) {
			return flussstore.Open(b.Context(), flusstest.NewCluster(b, flusstest.ClusterOptions{}).Bootstrap(), &flussstore.Options{Create: true, Replicas: 1})
		}},
	} {
		b.Run(s.name, func(b *testing.B) {
			log, err := s.open(b)
			require.NoError(b, err)
			defer log.Close()
			require.NoError(b, holds.Outage(b.Context(), log, n))

			logger := slog.New(slog.DiscardHandler)
			r := New(Options{Log: log, Engine: engine.New(log, engine.Options{}), Logger: logger, Heartbeat: &engine.Heartbeat{
				Log: log, Me: store.Incarnation{Worker: "alerts", ID: "1"}, Expiry: time.Minute, Logger: logger,
				Note: func() string { return "" }, OnOthers: func([]store.Incarnation) {},
			}})
			r.adoptHolds(b.Context(), true)
			require.Len(b, r.notices.byJob, n)

			for b.Loop() {
				r.adoptHolds(b.Context(), false)
			}
		})
	}
}
