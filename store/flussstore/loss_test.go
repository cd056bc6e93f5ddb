package flussstore_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// orders is how many orders the queue of a [helpDesk] delivers.
const orders = 10

// helpDesk is a service that doesn't deduplicate, and a queue that keeps redelivering its orders.
type helpDesk struct{ filed atomic.Int64 }

func (d *helpDesk) target() intentlog.Target {
	return intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		d.filed.Add(1)
		return &receipt.Receipt{Reference: "1"}, nil
	}}
}

// file files one order through package recovery.
func (d *helpDesk) file(ctx context.Context, log store.Store, order string) error {
	_, err := recovery.Send(ctx, log, intent.POST("bank", "/", 1).WithAction(order, "file"), d.target(), nil)
	return err
}

// deliver delivers all orders to package recovery.
func (d *helpDesk) deliver(ctx context.Context, log store.Store) (err error) {
	for n := range orders {
		err = errors.Join(err, d.file(ctx, log, fmt.Sprint("order-", n)))
	}
	return err
}

// deliverToWorker delivers all orders to a new Worker.
func (d *helpDesk) deliverToWorker(ctx context.Context, log store.WorkerStore) error {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"bank": d.target()}})
	if err != nil {
		return err
	}
	for n := range orders {
		err = errors.Join(err, do(ctx, w, fmt.Sprint("order-", n), "file"))
	}
	return errors.Join(err, w.Close())
}

// requireRefused redelivers the orders through both APIs, and checks that none is filed again.
func (d *helpDesk) requireRefused(t *testing.T, log *flussstore.Store) {
	t.Helper()
	before := d.filed.Load()
	sendErr := d.deliver(t.Context(), log)
	doErr := d.deliverToWorker(t.Context(), log)
	require.Equal(t, before, d.filed.Load(), "orders were filed again")
	require.ErrorIs(t, sendErr, store.ErrLogRegressed)
	require.ErrorIs(t, doErr, store.ErrLogRegressed)
}

// afterLoss runs f on a log of one bucket that has lost all orders that st filed. No store has
// noticed yet.
func afterLoss(t *testing.T, f func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk)) {
	t.Helper()
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		desk := &helpDesk{}
		loseOrders(t, fake, st, desk)
		f(t, fake, st, desk)
	})
}

// loseOrders files all orders, and then cuts them off the log, as a killed server does.
func loseOrders(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk) {
	t.Helper()
	end := fake.End(logPath, 0)
	require.NoError(t, desk.deliver(t.Context(), st))
	truncate(fake, end)
}

func truncate(fake *flusstest.Fake, to int64) {
	fake.Truncate(logPath, 0, to)
	fake.ForgetWriters(logPath, 0)
	fake.Move(logPath, 0, 0)
	time.Sleep(time.Second)
}

// notice makes a store notice that the bucket of the first order has lost events.
func notice(t *testing.T, st *flussstore.Store) error {
	t.Helper()
	_, err := st.View(t.Context(), "order-0")
	require.ErrorIs(t, err, store.ErrLogRegressed)
	return err
}

// acceptLoss does the last step of intentctl restored.
func acceptLoss(t *testing.T, fake *flusstest.Fake) {
	t.Helper()
	require.NoError(t, storeadmin.Of(another(t, fake)).AcceptLoss(t.Context()))
}

func lossOf(t *testing.T, fake *flusstest.Fake) error {
	return storeadmin.Of(another(t, fake)).Loss(t.Context())
}

func TestLossOutlastsRestart(t *testing.T) {
	afterLoss(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk) {
		require.ErrorIs(t, desk.file(t.Context(), st, "next"), store.ErrLogRegressed)
		st.Kill()

		restarted := another(t, fake)
		desk.requireRefused(t, restarted)
		_, err := recovery.Recover(t.Context(), restarted, nil, nil)
		require.ErrorIs(t, err, store.ErrLogRegressed)
		require.ErrorIs(t, lossOf(t, fake), store.ErrLogRegressed)

		acceptLoss(t, fake)
		require.NoError(t, lossOf(t, fake))
		require.NoError(t, desk.file(t.Context(), restarted, "new"))
	})
}

// The replica wrote before the lost events, and has read none of them. It believes that it is
// alone, so it appends without reading first.
func TestLossStopsQuietReplica(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		quiet := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		var desk helpDesk
		require.NoError(t, desk.file(t.Context(), quiet, "earlier"))

		busy := another(t, fake)
		end := fake.End(logPath, 0)
		require.NoError(t, desk.deliver(t.Context(), busy))
		fake.Truncate(logPath, 0, end)
		_ = notice(t, busy)

		desk.requireRefused(t, quiet)
	})
}

func TestLossSparesOtherBuckets(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		truncate(fake, 1)
		_, err := st.Load(t.Context(), jobIn(0, 0))
		require.ErrorIs(t, err, store.ErrLogRegressed)

		restarted := another(t, fake)
		begin(t, restarted, jobIn(1, 0))
		_, err = restarted.Load(t.Context(), jobIn(0, 0))
		require.ErrorContains(t, err, "bucket 0")
	})
}

// The process dies of its first error, which is about one of the two buckets.
func TestLossInSeveralBuckets(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), st))
		fake.Truncate(logPath, 1, 1)
		truncate(fake, 1)
		_ = notice(t, st)
		st.Kill()

		desk.requireRefused(t, another(t, fake))
	})
}

func TestCheckpointCarriesLoss(t *testing.T) {
	afterLoss(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk) {
		_ = notice(t, st)
		operator := another(t, fake)
		storeadmin.Of(operator).IgnoreLoss()
		begin(t, operator, "later")
		require.NoError(t, operator.Checkpoint(t.Context()))

		least := leastOffset(fake, 0)
		desk.requireRefused(t, another(t, fake))
		require.Positive(t, least.Load(), "the store started from the checkpoint")
	})
}

func TestReaderRecordsNoLoss(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})))
		reader := another(t, fake)
		_, err := reader.View(t.Context(), "order-0")
		require.NoError(t, err)
		truncate(fake, 1)

		appends := fake.Count(wire.API_PRODUCE_LOG)
		_ = notice(t, reader)
		require.NoError(t, reader.Close())
		require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG))
	})
}

// A console has recorded a decision, and is left open during the repair.
func TestAcceptedLossStaysAccepted(t *testing.T) {
	afterLoss(t, func(t *testing.T, fake *flusstest.Fake, console *flussstore.Store, desk *helpDesk) {
		acceptLoss(t, fake)
		running := another(t, fake)
		require.NoError(t, desk.file(t.Context(), running, "first"))

		require.ErrorContains(t, notice(t, console), "restart this process")
		require.NoError(t, console.Close())
		require.NoError(t, desk.file(t.Context(), running, "second"))
		require.NoError(t, desk.file(t.Context(), another(t, fake), "third"))
	})
}

func TestSecondLoss(t *testing.T) {
	t.Parallel()
	for name, losesAcceptance := range map[string]bool{"of later events": false, "of the acceptance too": true} {
		t.Run(name, func(t *testing.T) {
			afterLoss(t, func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store, desk *helpDesk) {
				acceptLoss(t, fake)
				time.Sleep(time.Hour)
				end := fake.End(logPath, 0)
				acceptLoss(t, fake)

				st := another(t, fake)
				loseOrders(t, fake, st, desk)
				if losesAcceptance {
					truncate(fake, end)
				}
				_ = notice(t, st)
				desk.requireRefused(t, another(t, fake))
			})
		})
	}
}

func TestCloseRecordsLoss(t *testing.T) {
	afterLoss(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk) {
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Refuse(wire.Code_NOT_ENOUGH_REPLICAS)))
		require.ErrorContains(t, notice(t, st), "could not be recorded")

		fake.SetHook(nil)
		require.NoError(t, st.Close())
		desk.requireRefused(t, another(t, fake))
	})
}

// The writer makes no call between the loss and its Close.
func TestCloseDiscoversLoss(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		retention time.Duration
		isWorker  bool
		isFilled  bool // another process has written over the lost offsets
	}{
		"recovery":  {},
		"Worker":    {isWorker: true},
		"retention": {retention: day},
		"filled":    {isFilled: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Buckets: 2, Retention: row.retention, Dial: fake.Dial})
				var desk helpDesk
				if row.isWorker {
					require.NoError(t, desk.deliverToWorker(t.Context(), st))
				} else {
					require.NoError(t, desk.deliver(t.Context(), st))
				}
				fake.Truncate(logPath, 1, 1)
				truncate(fake, 1)
				if row.isFilled {
					other := another(t, fake)
					for n := range 40 {
						begin(t, other, jobIn(n%2, n))
					}
				}

				err := st.Close()
				desk.requireRefused(t, another(t, fake))
				require.ErrorIs(t, err, store.ErrLogRegressed)
			})
		})
	}
}

func TestCloseWithoutLoss(t *testing.T) {
	for name, row := range map[string]struct {
		disturb func(*flusstest.Fake)
		takes   time.Duration
	}{
		"healthy":            {func(*flusstest.Fake) {}, 0},
		"restarted":          {func(fake *flusstest.Fake) { fake.Stop(0); fake.Start(0) }, time.Second},
		"new leader":         {func(fake *flusstest.Fake) { fake.Move(logPath, 0, 1) }, time.Second},
		"former leader":      {func(fake *flusstest.Fake) { fake.SetHook(formerLeader()) }, time.Second},
		"stopped":            {func(fake *flusstest.Fake) { fake.Stop(0) }, 2 * time.Second},
		"frozen":             {func(fake *flusstest.Fake) { fake.SetHook(freeze("")) }, 2 * time.Second},
		"unused bucket down": {func(fake *flusstest.Fake) { fake.Stop(1) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				var desk helpDesk
				require.NoError(t, desk.file(t.Context(), st, jobIn(0, 0)))

				row.disturb(fake)
				begun := time.Now()
				require.NoError(t, st.Close())
				require.LessOrEqual(t, time.Since(begun), row.takes)

				fake.SetHook(nil)
				fake.Start(0)
				fake.Start(1)
				require.NoError(t, desk.file(t.Context(), another(t, fake), jobIn(0, 0)))
				require.EqualValues(t, 1, desk.filed.Load())
			})
		})
	}
}

// formerLeader returns a hook for a server that has been replaced, and doesn't know it yet. It
// lacks the latest records, until an append leads the client to its successor.
func formerLeader() func(flusstest.Request) flusstest.Action {
	var appended atomic.Bool
	return func(r flusstest.Request) flusstest.Action {
		appended.CompareAndSwap(false, r.API == wire.API_PRODUCE_LOG)
		if r.API == wire.API_FETCH_LOG && !appended.Load() {
			return flusstest.Refuse(wire.Code_LOG_OFFSET_OUT_OF_RANGE)
		}
		return flusstest.Action{}
	}
}

func TestFormerLeaderIsNoLoss(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), st))

		fake.SetHook(formerLeader())
		_ = notice(t, st)
		require.NoError(t, st.Close())

		require.NoError(t, desk.deliver(t.Context(), another(t, fake)))
		require.EqualValues(t, orders, desk.filed.Load())
	})
}

func TestStaleCheckpointIsNoLoss(t *testing.T) {
	afterLoss(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store, desk *helpDesk) {
		require.NoError(t, st.Checkpoint(t.Context()))
		st.Kill()

		restarted := another(t, fake)
		require.NoError(t, desk.file(t.Context(), restarted, "new"))
		require.NoError(t, restarted.Close())
		require.NoError(t, lossOf(t, fake))
	})
}

// These rows are stored, so every later release must read them the same way.
func TestFrozenLossRows(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		createTable(t, fake)
		adminOf(t, fake).Set(logPath, "intentlog.begun", "true")
		table, err := clientOf(t, fake).OpenTable(t.Context(), logPath)
		require.NoError(t, err)
		_, err = table.Append(t.Context(), 1, []record.Row{foreignRow("", "begun/0", 0, "BEGUN", "")})
		require.NoError(t, err)
		require.ErrorIs(t, lossOf(t, fake), store.ErrLogRegressed)

		for _, step := range []struct {
			id, eventType, detail string
			isLost                bool
		}{
			{"begun/1", "BEGUN", "", false},
			{"lost/0", "LOST", "not JSON", false},
			{"lost/1", "LOST", `{"seen_ms":1,"restored_id":""}`, true},
			{"restored/1", "RESTORED", "", false},
			{"lost/2", "LOST", `{"seen_ms":1,"restored_id":""}`, false},
			{"lost/3", "LOST", `{"seen_ms":1,"restored_id":"restored/1"}`, true},
			{"restored/2", "RESTORED", "", false},
			{"lost/4", "LOST", `{"seen_ms":9000000000000,"restored_id":"restored/3"}`, true},
		} {
			_, err = table.Append(t.Context(), 0, []record.Row{foreignRow("", step.id, 0, step.eventType, step.detail)})
			require.NoError(t, err)
			require.Equal(t, step.isLost, errors.Is(lossOf(t, fake), store.ErrLogRegressed), step.id)
		}
	})
}
