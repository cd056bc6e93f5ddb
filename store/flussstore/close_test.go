package flussstore_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// cronRun opens a log with a retention of eight days, calls fn, and closes the log at once.
func cronRun(t *testing.T, fake *flusstest.Fake, fn func(*flussstore.Store)) {
	t.Helper()
	st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: 8 * day, Dial: fake.Dial})
	fn(st)
	require.NoError(t, st.Close())
}

// The job is open for longer than the TTL, so only the checkpoints of Close keep it.
func TestCloseKeepsRecentCheckpoint(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		cronRun(t, fake, func(st *flussstore.Store) { begin(t, st, "open") })

		var ends []int64 // of the log, by day
		for d := range 30 {
			require.EqualValues(t, 1+d, fake.End(checkpointPath(fake), 0), "one checkpoint a day")
			ends = append(ends, fake.End(logPath, 0))
			if d >= 24 {
				fake.Trim(logPath, 0, ends[d-24])
			}

			for range 3 {
				time.Sleep(day/3 + time.Second)
				cronRun(t, fake, func(st *flussstore.Store) { require.Len(t, scan(t, st)["open"], 2) })
			}
		}
	})
}

// Each run reads the log before it first writes, and ends before its work in the background does.
func TestCloseFinishesBackgroundWork(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		sent := 0
		bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			sent++
			return nil, nil
		}}
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Delay: 100 * time.Millisecond}))

		const jobs = 35
		for n := range 2 * jobs { // The second half are redeliveries.
			cronRun(t, fake, func(st *flussstore.Store) {
				st.SetRunSize(10)
				in := intent.POST("bank", "/charges", 1).WithAction(fmt.Sprint("order-", n%jobs), "charge")
				_, err := recovery.Send(t.Context(), st, in, bank, nil)
				require.NoError(t, err)
			})
		}
		require.Equal(t, jobs, sent)

		fresh := another(t, fake)
		require.Len(t, scan(t, fresh), jobs)
		require.Equal(t, 3, fresh.Summaries()[1], "runs in the last checkpoint")

		const blocksPerRun = 17
		require.EqualValues(t, 3*blocksPerRun, fake.End(endedPath(fake), 0), "no run is written twice, or in part")
	})
}

// Without this checkpoint, each start would have to read up to a day of a busy log.
func TestCloseCheckpointsGrownLog(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		cronRun(t, fake, func(st *flussstore.Store) { begin(t, st, "first") })
		cronRun(t, fake, func(st *flussstore.Store) {
			lengthen(t, st, "second", store.Head{}, 128)
			st.SetCheckpointEvery(100)
		})
		require.EqualValues(t, 2, fake.End(checkpointPath(fake), 0))
	})
}
