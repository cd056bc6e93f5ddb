package flussstore_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestEmptiedLog(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), st))
		require.NoError(t, st.Close())
		fake.LoseDisks()

		restarted := another(t, fake)
		desk.requireRefused(t, restarted)
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
		require.ErrorIs(t, err, fs.ErrExist)
		require.Zero(t, fake.End(logPath, 0)+fake.End(logPath, 1), "nothing is recorded")

		// Looking at the log doesn't repair it, although that appends barriers.
		operator := another(t, fake)
		storeadmin.Of(operator).IgnoreLoss()
		require.Empty(t, scan(t, operator))
		require.NoError(t, operator.Checkpoint(t.Context()))
		require.ErrorIs(t, storeadmin.Of(operator).Loss(t.Context()), store.ErrLogRegressed)
		desk.requireRefused(t, another(t, fake))

		acceptLoss(t, fake)
		require.NoError(t, desk.file(t.Context(), restarted, "new"))
	})
}

// createTable creates the log's table as the statement of DDL does.
func createTable(t *testing.T, fake *flusstest.Fake) {
	t.Helper()
	require.NoError(t, clientOf(t, fake).CreateTable(t.Context(), logPath, fluss.Descriptor{
		Schema: nine(), Buckets: 2, BucketKey: []string{"job_id"},
		Properties: map[string]string{"table.log.ttl": "0ms", "table.log.tiered.local-segments": "2147483647"},
	}))
}

func TestEmptiedLogFromDDL(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		createTable(t, fake)
		idle := another(t, fake)
		_, err := idle.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Zero(t, fake.Count(wire.API_PRODUCE_LOG), "a reader doesn't write")

		var desk helpDesk
		st := another(t, fake)
		require.NoError(t, desk.deliver(t.Context(), st))
		require.NoError(t, st.Close())
		require.NoError(t, desk.deliver(t.Context(), another(t, fake)))
		require.EqualValues(t, orders, desk.filed.Load())

		fake.LoseDisks()
		_, err = idle.View(t.Context(), "order-0") // It was opened before the log was in use.
		require.ErrorIs(t, err, store.ErrLogRegressed)
		desk.requireRefused(t, idle)
		desk.requireRefused(t, another(t, fake))
	})
}

func TestProtectionFails(t *testing.T) {
	for name, row := range map[string]struct {
		fail   func(*flusstest.Fake)
		advice string
	}{
		"no permission": {
			func(fake *flusstest.Fake) {
				fake.SetHook(on(wire.API_ALTER_TABLE, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
			},
			"ALTER TABLE `intentlog`.`job_events` SET ('intentlog.begun' = 'true')",
		},
		"dead bucket": {func(fake *flusstest.Fake) { fake.Move(logPath, 1, -1) }, "tries again"},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				createTable(t, fake)
				row.fail(fake)
				var logged strings.Builder
				st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Dial: fake.Dial, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
				begin(t, st, jobIn(0, 0))
				time.Sleep(time.Minute)
				require.NoError(t, st.Close())
				require.Contains(t, logged.String(), row.advice)

				fake.SetHook(nil)
				fake.Move(logPath, 1, 0)
				if name == "no permission" {
					adminOf(t, fake).Set(logPath, "intentlog.begun", "true")
				}
				require.NoError(t, lossOf(t, fake), "a false alarm")
			})
		})
	}
}

// The program gets its first error when it is restarted, long before any loss. Whoever then turns
// Create off is protected when ZooKeeper loses its data.
func TestCreateCannotBeLeftOn(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var desk helpDesk
		o := flussstore.Options{Create: true, Dial: fake.Dial}
		run := func() error {
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
			if err != nil {
				return err
			}
			return errors.Join(desk.deliver(t.Context(), st), st.Close())
		}
		require.NoError(t, run())
		if err := run(); errors.Is(err, fs.ErrExist) {
			require.ErrorContains(t, err, "open it without flussstore.Options.Create")
			o.Create = false
		}
		require.NoError(t, run())

		fake.Reset()
		err := run()
		require.EqualValues(t, orders, desk.filed.Load())
		require.ErrorIs(t, err, store.ErrNotFound)
	})
}

func TestCreateConcurrently(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(on(wire.API_GET_TABLE_INFO, flusstest.Action{Delay: time.Millisecond})) // All find no table.
		var creators atomic.Int64
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
				if err != nil {
					assert.ErrorIs(t, err, fs.ErrExist)
					return
				}
				creators.Add(1)
				assert.NoError(t, st.Close())
			})
		}
		wg.Wait()
		require.EqualValues(t, 1, creators.Load())
		begin(t, another(t, fake), "job")
	})
}

func TestCreateAfterLostResponse(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(once(wire.API_CREATE_TABLE, flusstest.Action{Close: true}))
		begin(t, mustOpen(t, fake.Bootstrap(), flussstore.Options{Database: "fluss", Create: true, Dial: fake.Dial}), "job")
	})
}

func TestStartDuringCreation(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(once(wire.API_INIT_WRITER, flusstest.Action{Delay: time.Second}))
		var creator sync.WaitGroup
		creator.Go(func() { create(t, fake, flussstore.Options{}) })
		defer creator.Wait()

		time.Sleep(time.Millisecond)
		require.Zero(t, fake.End(logPath, 0))
		begin(t, another(t, fake), "job")
	})
}

func TestInterruptedCreation(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{DropRequest: true}))
		_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Dial: fake.Dial})
		require.ErrorContains(t, err, "finish it with intentctl restored --yes")

		fake.SetHook(nil)
		var desk helpDesk
		desk.requireRefused(t, another(t, fake))
		acceptLoss(t, fake)
		require.NoError(t, desk.deliverToWorker(t.Context(), another(t, fake)))
	})
}

func TestUnusedLogOutlastsTTL(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		create(t, fake, flussstore.Options{Retention: day})
		time.Sleep(4 * day)
		fake.Trim(logPath, 0, 1)

		st := another(t, fake)
		begin(t, st, "job")
		require.NoError(t, st.Close())
		requireEvents(t, another(t, fake), "job", 2)
	})
}

// ZooKeeper loses its data, and the new log gets the old one's ID. A console that has recorded a
// decision in the old log is still open.
func TestStaleProcessSparesNewLog(t *testing.T) {
	t.Parallel()
	for name, wake := range map[string]func(*testing.T, *flussstore.Store){
		"reads":  func(t *testing.T, st *flussstore.Store) { require.ErrorContains(t, notice(t, st), "created anew") },
		"closes": func(t *testing.T, st *flussstore.Store) { require.ErrorContains(t, st.Close(), "created anew") },
		"appends": func(t *testing.T, st *flussstore.Store) {
			_, err := st.Load(t.Context(), "order-0")
			require.ErrorIs(t, err, store.ErrLogRegressed)
		},
	} {
		for _, wasRepaired := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", repaired before: ", wasRepaired), func(t *testing.T) {
				onFake(t, func(t *testing.T, fake *flusstest.Fake, console *flussstore.Store) {
					if wasRepaired {
						acceptLoss(t, fake)
					}
					require.NoError(t, new(helpDesk).deliver(t.Context(), console))
					id := fake.TableID(logPath)

					fake.Reset()
					time.Sleep(time.Minute / 2)
					create(t, fake, flussstore.Options{Buckets: 2})
					require.Equal(t, id, fake.TableID(logPath))

					wake(t, console)
					var desk helpDesk
					st := another(t, fake)
					require.NoError(t, desk.deliver(t.Context(), st))
					require.NoError(t, desk.deliverToWorker(t.Context(), another(t, fake)))
					require.EqualValues(t, orders, desk.filed.Load())

					// The new log's own losses still count.
					fake.Truncate(logPath, 1, 1)
					truncate(fake, 1)
					_ = notice(t, st)
					desk.requireRefused(t, another(t, fake))
				})
			})
		}
	}
}

// A table from DDL has lost events before any process could protect it.
func TestProtectionAcceptsNoLoss(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		createTable(t, fake)
		fake.SetHook(on(wire.API_ALTER_TABLE, flusstest.Action{Skip: true, Code: wire.Code_AUTHORIZATION}))
		st := another(t, fake)
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), st))
		fake.Truncate(logPath, 1, 0)
		truncate(fake, 0)
		_ = notice(t, st)

		desk.requireRefused(t, another(t, fake)) // It appends the rows that begin the buckets.
		desk.requireRefused(t, another(t, fake))
	})
}

// After ZooKeeper has lost its data, another table gets the log's ID.
func TestReusedTableID(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		var desk helpDesk
		require.NoError(t, desk.deliver(t.Context(), st))
		id := fake.TableID(logPath)

		fake.Reset()
		foreign := fluss.Path{Database: "shop", Table: "clicks"}
		require.NoError(t, clientOf(t, fake).CreateTable(t.Context(), foreign, fluss.Descriptor{Schema: nine(), Buckets: 1}))
		require.Equal(t, id, fake.TableID(foreign))
		time.Sleep(time.Second) // The client notices that its connection is gone, and keeps its routes.

		_, err := st.Load(t.Context(), "order-0")
		require.ErrorIs(t, err, store.ErrLogRegressed)
		require.ErrorIs(t, desk.deliver(t.Context(), st), store.ErrLogRegressed)
		_ = st.Close()
		require.Zero(t, fake.End(foreign, 0), "the other table got our rows")
		require.EqualValues(t, orders, desk.filed.Load())
	})
}
