package flussstore_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store/flussstore"
)

// missingJobs returns the warning of intentctl restored.
func missingJobs(t *testing.T, fake *flusstest.Fake) string {
	operator := another(t, fake)
	storeadmin.Of(operator).IgnoreLoss()
	return backlog.MissingJobs(t.Context(), operator)[0]
}

// fileEachHour files an order in both buckets at 01:00, 02:00 and 03:00. It returns the end of
// bucket 0 before each of those hours.
func fileEachHour(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) (ends []int64) {
	var desk helpDesk
	for n := range 3 {
		ends = append(ends, fake.End(logPath, 0))
		time.Sleep(time.Hour)
		require.NoError(t, desk.file(t.Context(), st, jobIn(0, n)))
		require.NoError(t, desk.file(t.Context(), st, jobIn(1, n)))
	}
	return ends
}

func TestLastSurvivorOfShortestBucket(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		ends := fileEachHour(t, fake, st)
		time.Sleep(time.Hour)
		for range 50 {
			scan(t, st) // Its barriers are no events.
		}
		st.Kill()
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T03:00:00Z", "without a loss")

		truncate(fake, ends[1])
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T01:00:00Z")
		truncate(fake, ends[0])
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T00:00:00Z", "the log's creation")

		fake.LoseDisks()
		require.Contains(t, missingJobs(t, fake), "No event has survived")
	})
}

// Another process files orders after the loss, before their first writer notices it.
func TestLastSurvivorPrecedesGap(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		truncate(fake, fileEachHour(t, fake, st)[1])
		time.Sleep(time.Hour)
		require.NoError(t, new(helpDesk).deliver(t.Context(), another(t, fake)))
		time.Sleep(time.Minute)
		require.Error(t, st.Close())

		// An append that was under way lands after the report.
		late := another(t, fake)
		storeadmin.Of(late).IgnoreLoss()
		begin(t, late, jobIn(0, 9))
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T01:00:00Z")
	})
}

func TestLastSurvivorAfterRepair(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		truncate(fake, fileEachHour(t, fake, st)[1])
		require.NoError(t, new(helpDesk).deliver(t.Context(), another(t, fake)))
		require.Error(t, st.Close())
		acceptLoss(t, fake)
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T01:00:00Z", "the command is run again")

		var desk helpDesk
		time.Sleep(time.Hour)
		for b := range 2 {
			require.NoError(t, desk.file(t.Context(), another(t, fake), jobIn(b, 9)))
		}
		require.Contains(t, missingJobs(t, fake), "at 2000-01-01T04:00:0", "the earlier loss is over")
	})
}

// The oldest rows may have expired, or be in remote storage that intentctl can't read.
func TestLastSurvivorReadsOnlyLatestRows(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		require.NoError(t, new(helpDesk).deliver(t.Context(), st))
		fileEachHour(t, fake, st)

		least := leastOffset(fake, 0)
		require.Contains(t, backlog.MissingJobs(t.Context(), st)[0], "at 2000-01-01T03:00:00Z")
		require.Greater(t, least.Load(), int64(1))

		fake.SetHook(on(wire.API_FETCH_LOG, flusstest.Refuse(wire.Code_AUTHORIZATION)))
		require.Contains(t, backlog.MissingJobs(t.Context(), st)[1], "The time of that event is unknown")
	})
}
