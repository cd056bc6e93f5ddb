package flussstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// A log that can't be read completely must never look like a job without events.
func TestLoadErrors(t *testing.T) {
	t.Parallel()
	edit := func(f func(*wire.FetchLogResponse_Result)) func(t *testing.T, fake *flusstest.Fake) {
		return func(t *testing.T, fake *flusstest.Fake) { fake.SetHook(on(wire.API_FETCH_LOG, flusstest.EditFetch(f))) }
	}
	for name, tt := range map[string]struct {
		want    error
		corrupt func(t *testing.T, fake *flusstest.Fake)
	}{
		"the beginning is gone":   {store.ErrCorrupt, func(t *testing.T, fake *flusstest.Fake) { fake.Trim(logPath, 0, 2) }},
		"empty responses forever": {context.DeadlineExceeded, edit(func(b *wire.FetchLogResponse_Result) { b.Records = nil })},
		"no response": {context.DeadlineExceeded, func(t *testing.T, fake *flusstest.Fake) {
			fake.SetHook(on(wire.API_FETCH_LOG, flusstest.Action{DropRequest: true}))
		}},
		"the beginning is in the remote": {flussstore.ErrRemote, edit(func(b *wire.FetchLogResponse_Result) {
			b.Records = nil
			b.Remote = &wire.RemoteLog{Dir: new("s3://elsewhere")}
		})},
		"a batch is missing": {store.ErrCorrupt, edit(func(b *wire.FetchLogResponse_Result) {
			_, b.Records, _ = record.Next(b.Records)
		})},
		"a flipped bit": {store.ErrCorrupt, edit(func(b *wire.FetchLogResponse_Result) {
			b.Records = append([]byte(nil), b.Records...)
			b.Records[60] ^= 1
		})},
		"the table was dropped": {store.ErrLogRegressed, drop},
		"the table was dropped and created again": {store.ErrLogRegressed, func(t *testing.T, fake *flusstest.Fake) {
			drop(t, fake)
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 2, Dial: fake.Dial})
			require.NoError(t, err)
			begin(t, st, jobIn(0, 0))
			require.NoError(t, st.Close())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				for n := range 3 {
					begin(t, st, jobIn(0, n))
				}
				fresh := another(t, fake)
				tt.corrupt(t, fake)
				_, err := fresh.Load(t.Context(), jobIn(0, 0))
				require.ErrorIs(t, err, tt.want)
				require.Error(t, fresh.Scan(t.Context(), true, func(store.History) error { return nil }))
				_, err = fresh.List(t.Context(), store.Filter{})
				require.Error(t, err)
			})
		})
	}
}

func drop(t *testing.T, fake *flusstest.Fake) {
	t.Helper()
	c := clientOf(t, fake)
	require.NoError(t, c.DropTable(t.Context(), logPath))
}

// The store keeps only the offsets of an ended job's events.
func TestLoadEndedJob(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		job := jobIn(0, 0)
		events := call(job, store.Head{}, store.ActionRequested)
		_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{})
		require.NoError(t, err)
		for n := 1; n < 4; n++ {
			begin(t, st, jobIn(0, n))
		}
		last := call(job, store.Head{Events: 2}, store.Completed)
		head := store.Head{Events: 2, Last: events[1].EventID}
		_, err = st.Append(t.Context(), job, head, last, store.Index{State: store.Ended})
		require.NoError(t, err)
		events = append(events, last...)
		head = store.Head{Events: 4, Last: last[1].EventID}
		check := func() {
			t.Helper()
			reads := fake.Count(wire.API_FETCH_LOG)
			h, err := st.View(t.Context(), job)
			require.NoError(t, err)
			require.Equal(t, head, h.Head)
			for i := range events {
				require.Equal(t, events[i], h.Records[i].Event)
			}
			require.Greater(t, fake.Count(wire.API_FETCH_LOG), reads)
		}
		check()

		// A late receipt opens it again.
		late := call(job, head, store.Reconciled)
		_, err = st.Append(t.Context(), job, head, late, store.Index{Wait: store.Never})
		require.NoError(t, err)
		events = append(events, late...)
		head = store.Head{Events: 6, Last: late[1].EventID}
		check()
		open, err := st.List(t.Context(), store.Filter{Contains: job})
		require.NoError(t, err)
		require.Len(t, open, 1)
		require.EqualValues(t, 6, open[0].Events)

		fake.SetHook(on(wire.API_FETCH_LOG, flusstest.Refuse(wire.Code_AUTHORIZATION)))
		_, err = st.View(t.Context(), job)
		require.Error(t, err, "no history is shorter than it was")
	})
}

func TestLoadClockSetBack(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		job := jobIn(0, 0)
		head := begin(t, st, job)
		_, err := st.Append(t.Context(), job, head, call(job, head), store.Index{})
		require.NoError(t, err)
		second := append([]byte(nil), fake.Batches(logPath, 0)[2]...)
		record.Stamp(second, 3, time.Now().Add(-time.Hour).UnixMilli()) // by a new leader
		fake.Truncate(logPath, 0, 3)
		fake.AppendRaw(logPath, 0, 3, 1, second)
		h, err := another(t, fake).Load(t.Context(), job)
		require.NoError(t, err)
		require.Len(t, h.Records, 3)
		require.Equal(t, h.Records[1].CommitMS, h.Records[2].CommitMS)
	})
}

// If a log loses its end and others fill it again, its offsets still grow, so they can't reveal the
// loss.
func TestLoadRegressedLog(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(fake *flusstest.Fake){
		"after a reconnect":         func(fake *flusstest.Fake) { fake.Stop(0); fake.Start(0) },
		"after a change of leaders": func(fake *flusstest.Fake) { fake.Move(logPath, 0, 1) },
		"after an idle period":      func(*flusstest.Fake) { time.Sleep(2 * time.Second) },
	} {
		for call, do := range map[string]func(ctx context.Context, st *flussstore.Store) error{
			"append": func(ctx context.Context, st *flussstore.Store) error {
				job := jobIn(0, 50)
				_, err := st.Append(ctx, job, store.Head{}, call(job, store.Head{}), store.Index{})
				return err
			},
			"load": func(ctx context.Context, st *flussstore.Store) error { _, err := st.Load(ctx, jobIn(0, 0)); return err },
			"view": func(ctx context.Context, st *flussstore.Store) error { _, err := st.View(ctx, jobIn(0, 0)); return err },
			"list": func(ctx context.Context, st *flussstore.Store) error {
				_, err := st.List(ctx, store.Filter{})
				return err
			},
		} {
			t.Run(name+"/"+call, func(t *testing.T) {
				onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
					kept := begin(t, st, jobIn(0, 0))
					begin(t, st, jobIn(0, 1))
					begin(t, st, jobIn(0, 2))
					fake.Truncate(logPath, 0, 2)
					fake.ForgetWriters(logPath, 0)
					other := another(t, fake)
					for n := 3; n < 9; n++ {
						begin(t, other, jobIn(0, n))
					}
					notice(fake)
					require.ErrorIs(t, do(t.Context(), st), store.ErrLogRegressed)
					require.ErrorIs(t, do(t.Context(), st), store.ErrLogRegressed, "for good")
					_, err := st.Append(t.Context(), jobIn(0, 0), kept, nil, store.Index{})
					require.ErrorIs(t, err, store.ErrLogRegressed, "the check before a request is sent")
					_, err = recovery.Record(t.Context(), st, intent.POST("bank", "/", 1).WithAction(jobIn(0, 60), "pay"), intentlog.Target{}, nil)
					require.ErrorIs(t, err, store.ErrLogRegressed)
					begin(t, st, jobIn(1, 0)) // the other bucket is sound
				})
			})
		}
	}
}

// If no store has noticed a loss, recovery would repeat a request that looks unsent. The
// runbook therefore puts such requests on hold first, with "intentctl restored".
func TestOpenAfterRegression(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		ctx := t.Context()
		job := jobIn(0, 0)
		decide := func(log store.Store) recovery.Decision {
			decisions, err := recovery.Recover(ctx, log, nil, &recovery.Options{Alone: true})
			require.NoError(t, err)
			require.Len(t, decisions, 1)
			return decisions[0]
		}

		claim, err := recovery.Record(ctx, st, intent.POST("bank", "/", 1).WithAction(job, "pay"), intentlog.Target{}, nil)
		require.NoError(t, err)
		require.Error(t, claim.Finish(ctx, nil, receipt.ErrUnprocessed))
		unsent, err := st.Load(ctx, job)
		require.NoError(t, err)

		retry, err := decide(st).Apply(ctx)
		require.NoError(t, err)
		require.NoError(t, retry.Finish(ctx, nil, nil))
		fake.Truncate(logPath, 0, 1+int64(unsent.Events))
		fake.ForgetWriters(logPath, 0)

		restarted := another(t, fake)
		require.Equal(t, recovery.Retry, decide(restarted).Kind)
		require.NoError(t, engine.New(restarted, engine.Options{}).HoldRestored(ctx, job))
		require.Equal(t, recovery.HoldUnknown, decide(restarted).Kind)
	})
}

// A search sees the same jobs as a scan without appending, and doesn't pass off an old state as the
// log.
func TestViewEach(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		viewEach := storeadmin.Of(another(t, fake)).ViewEach
		for n := range 2 { // the second time, the reader has to catch up
			begin(t, st, jobIn(0, n))
			finish(t, st, jobIn(1, n), begin(t, st, jobIn(1, n)))

			appends := fake.Count(wire.API_PRODUCE_LOG)
			viewed := map[string][]store.Record{}
			require.NoError(t, viewEach(t.Context(), true, func(h store.History) error {
				viewed[h.Job] = h.Records
				return nil
			}))
			require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG))
			require.Equal(t, scan(t, another(t, fake)), viewed)
		}

		fake.SetHook(freeze(""))
		err := viewEach(t.Context(), false, func(store.History) error { return nil })
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// Recovery must see every acknowledged event, so it fails rather than do without its barrier.
func TestRecoverWithoutWritePermission(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Refuse(wire.Code_AUTHORIZATION)))
		_, err := recovery.Recover(t.Context(), st, nil, nil)
		require.ErrorContains(t, err, "needs the WRITE permission")
	})
}
