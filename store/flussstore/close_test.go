package flussstore_test

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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
	isFirst := fake.TableID(logPath) < 0
	st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: isFirst, Retention: 8 * day, Dial: fake.Dial})
	fn(st)
	require.NoError(t, st.Close())
}

// The job is open for longer than the TTL, so only the checkpoints of Close keep it.
func TestCloseKeepsRecentCheckpoint(t *testing.T) {
	t.Parallel()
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

// A checkpoint has only the offsets of an ended job's events. If the job is then continued, the
// next process needs those events, which can expire long before the checkpoint does.
func TestCloseCheckpointsContinuedJob(t *testing.T) {
	for name, row := range map[string]struct {
		result   error // of the last action
		isKilled bool  // its sender is another process, which never closes the log
		open     int
	}{
		"stays open":    {result: io.ErrUnexpectedEOF, open: 1},
		"ends again":    {},
		"sender killed": {result: io.ErrUnexpectedEOF, isKilled: true, open: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				send := func(st *flussstore.Store, name string, result error) {
					bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
						return nil, result
					}}
					_, err := recovery.Send(t.Context(), st, intent.POST("bank", "/"+name, 1).WithAction("order", name), bank, nil)
					require.Equal(t, result == nil, err == nil, err)
				}
				requireOpen := func(st *flussstore.Store, want int) {
					decisions, err := recovery.Recover(t.Context(), st, nil, nil)
					require.NoError(t, err)
					require.Len(t, decisions, want)
					for _, d := range decisions {
						require.NotEqual(t, receipt.ReasonCorruptHistory, d.Reason)
					}
				}

				cronRun(t, fake, func(st *flussstore.Store) { send(st, "authorize", nil) })
				authorized := fake.End(logPath, 0)
				time.Sleep(7 * day)
				cronRun(t, fake, func(st *flussstore.Store) { send(st, "capture", nil) })
				time.Sleep(7 * day)
				cronRun(t, fake, func(st *flussstore.Store) { requireOpen(st, 0) })

				cronRun(t, fake, func(st *flussstore.Store) {
					requireOpen(st, 0)
					if row.isKilled {
						st = another(t, fake)
						defer st.Kill()
					}
					send(st, "refund", row.result)
				})

				checkpoints := fake.End(checkpointPath(fake), 0)
				cronRun(t, fake, func(st *flussstore.Store) { requireOpen(st, row.open) })
				require.Equal(t, checkpoints, fake.End(checkpointPath(fake), 0), "an idle run still writes none")

				time.Sleep(11 * day) // less than twice the retention
				fake.Trim(logPath, 0, authorized)
				cronRun(t, fake, func(st *flussstore.Store) { requireOpen(st, row.open) })
			})
		})
	}
}

// Each run reads the log before it first writes, and ends before its work in the background does.
func TestCloseFinishesBackgroundWork(t *testing.T) {
	t.Parallel()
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

// The next process starts from the checkpoint that was written last, so the one that follows a run
// must not be behind those that other processes have written meanwhile.
func TestCloseCatchesUpAfterRun(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var meanwhile sync.WaitGroup
		cronRun(t, fake, func(st *flussstore.Store) {
			for n := range 20 {
				job := fmt.Sprint("order-", n)
				_, err := st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}, store.Completed), store.Index{State: store.Ended})
				require.NoError(t, err)
			}
			st.SetRunSize(10)

			other := another(t, fake)
			fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Delay: 100 * time.Millisecond}))
			meanwhile.Go(func() {
				time.Sleep(500 * time.Millisecond)
				_, err := other.Append(t.Context(), "late", store.Head{}, call("late", store.Head{}), store.Index{State: store.Active})
				assert.NoError(t, err)
				other.Kill()
			})
		})
		meanwhile.Wait()

		fake.Trim(logPath, 0, fake.End(logPath, 0))
		h, err := another(t, fake).Load(t.Context(), "late")
		require.NoError(t, err)
		require.NotZero(t, h.Events)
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
