package frozen_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// An upgrade must index the decisions that the log already has.
func TestOldDecisionsAreIndexed(t *testing.T) {
	t.Parallel()
	path := loadSQLite(t, "v0.2.0")
	for name, log := range map[string]store.WorkerStore{
		"sqlite":   openSQLite(t, path, func(store.Outcome) {}),
		"postgres": openPostgres(t, loadPostgres(t, "v0.2.0"), func(store.Outcome) {}),
	} {
		var jobs []string
		var times []int64
		scan := func(since time.Time) error {
			return storeadmin.Of(log).ScanResolved(t.Context(), since, func(r store.Record) error {
				jobs = append(jobs, r.JobID)
				times = append(times, -r.CommitMS)
				return nil
			})
		}

		require.NoError(t, scan(epoch.Add(time.Hour)))
		require.Empty(t, jobs, name)

		require.NoError(t, scan(epoch))
		require.True(t, slices.IsSorted(times), name)
		require.ElementsMatch(t, []string{
			"abandoned", "confirmed-by-operator", "every-term", "rejected-by-operator", "send-retry-allowed",
			"canceled", "every-request-line", "job-given-up",
		}, jobs, name)
	}
}
