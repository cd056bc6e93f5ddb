package flussstore_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

const day = 24 * time.Hour

// The table loses everything older than its TTL. Open jobs stay complete, and so do jobs that ended
// within the retention, however long they ran.
func TestRetentionWithTTL(t *testing.T) {
	testenv.Long(t)
	testenv.Sweep(t)
	t.Parallel()
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, Retention: 10 * day, Dial: fake.Dial}
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		st.WatchDaily()
		defer st.Close()
		ends := map[int]int64{} // of the log, by day
		var slow store.Head
		for d := range 60 {
			switch d {
			case 0:
				begin(t, st, "open")
				finish(t, st, "quick", begin(t, st, "quick"))
				slow = begin(t, st, "slow")
			case 55:
				finish(t, st, "slow", slow)
				finish(t, st, "new", begin(t, st, "new"))
			}
			time.Sleep(day)
			ends[d] = fake.End(logPath, 0)
			if d >= 30 {
				fake.Trim(logPath, 0, ends[d-30])
			}
		}
		check := func(st *flussstore.Store) {
			t.Helper()
			for job, events := range map[string]int32{"open": 2, "quick": 0, "slow": 4, "new": 4} {
				h, err := st.Load(t.Context(), job)
				require.NoError(t, err, job)
				require.Equal(t, events, h.Events, job)
			}
			require.Len(t, scan(t, st), 3)
			entries, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Len(t, entries, 1)
			require.ErrorIs(t, st.Delete(t.Context(), "open"), store.ErrJobOpen)
		}
		check(st)
		o.Create = false
		fresh, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		defer fresh.Close()
		fresh.SetIndexer(endsWhenCompleted)
		check(fresh)
		begin(t, fresh, "quick")
		_, err = fresh.Expire(t.Context(), 11*day)
		require.ErrorContains(t, err, "Options.Retention")
		time.Sleep(15 * day)
		require.Len(t, scan(t, fresh), 2, "open and quick")
		require.NoError(t, fresh.Close())

		c := clientOf(t, fake)
		require.NoError(t, c.DropTable(t.Context(), checkpointPath(fake)))
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.ErrorIs(t, err, store.ErrCorrupt, "nothing has the beginning")
	})
}

// A late deletion doesn't delete a job that has since been started again or continued.
func TestDeleteLate(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		job := jobIn(0, 0)
		finish(t, st, job, begin(t, st, job))
		require.NoError(t, st.Delete(t.Context(), job, "none"))
		batches := fake.Batches(logPath, 0)
		deletion := batches[len(batches)-1]
		h, err := another(t, fake).Load(t.Context(), job)
		require.NoError(t, err)
		require.Zero(t, h.Events)
		require.False(t, h.Deleted.IsZero())

		finish(t, st, job, begin(t, st, job))
		end := fake.End(logPath, 0)
		fake.AppendRaw(logPath, 0, end, 1, stamped(deletion, end))
		h, err = another(t, fake).Load(t.Context(), job)
		require.NoError(t, err)
		require.EqualValues(t, 4, h.Events)
	})
}

// stamped returns a batch as it is at another offset.
func stamped(batch []byte, base int64) []byte {
	batch = append([]byte(nil), batch...)
	record.Stamp(batch, base, time.Now().UnixMilli())
	return batch
}

// Each process is killed after a day, much less than the retention, and the log hardly grows.
func TestRetentionDailyRestarts(t *testing.T) {
	testenv.Long(t)
	testenv.Sweep(t)
	t.Parallel()
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		var ends []int64 // of the log, by day
		for d := range 40 {
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: d == 0, Retention: 10 * day, Dial: fake.Dial})
			require.NoError(t, err, "day %d", d)
			if d == 0 {
				begin(t, st, "open")
			}
			require.Len(t, scan(t, st)["open"], 2)
			time.Sleep(day)
			st.Kill()
			ends = append(ends, fake.End(logPath, 0))
			if d >= 30 {
				fake.Trim(logPath, 0, ends[d-30])
			}
		}
	})
}

// A store with a shorter retention would delete jobs that other workers rely on.
func TestOpenRetention(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		for i, retention := range []time.Duration{10 * day, 0, day, 11 * day} {
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: i == 0, Retention: retention, Dial: fake.Dial})
			if retention == day || retention == 11*day {
				require.ErrorIs(t, err, flussstore.ErrUnfit)
				continue
			}
			require.NoError(t, err)
			defer st.Close()
			_, err = st.Expire(t.Context(), 11*day)
			require.ErrorContains(t, err, "keeps jobs for 240h")
		}
	})
}

// Only a checkpoint has the open jobs whose events have expired.
func TestCheckpointTTL(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: 100 * day, Dial: fake.Dial})
		require.NoError(t, err)
		st.WatchDaily()
		defer st.Close()
		begin(t, st, "open")
		require.NoError(t, st.Checkpoint(t.Context()))
		c := clientOf(t, fake)
		table, err := c.OpenTable(t.Context(), checkpointPath(fake))
		require.NoError(t, err)
		require.Equal(t, "25920000000ms", table.Info().Properties["table.log.ttl"], "that of the log")
	})
}

// A checkpoint that can't be compared with the log for the moment is not damage.
func TestOpenExpiredPrefixAndOutage(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		o := flussstore.Options{Create: true, Retention: day, Dial: fake.Dial}
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.NoError(t, err)
		defer st.Close()
		begin(t, st, "one")
		begin(t, st, "two")
		require.NoError(t, st.Checkpoint(t.Context()))
		fake.Trim(logPath, 0, 2)
		log := fake.TableID(logPath)
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			m, ok := r.Message.(*wire.FetchLogRequest)
			return flusstest.Action{DropRequest: ok && m.Tables[0].GetTableId() == log}
		})
		_, err = flussstore.Open(t.Context(), fake.Bootstrap(), &o)
		require.Error(t, err)
		require.NotErrorIs(t, err, store.ErrCorrupt)
	})
}

// A job expires exactly when the retention has passed, whichever call or store sees it first.
func TestRetentionExact(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})
		require.NoError(t, err)
		st.WatchDaily()
		defer st.Close()
		other := another(t, fake)
		other.SetIndexer(endsWhenCompleted)
		time.Sleep(time.Hour) // between two rounds of maintenance
		begin(t, st, "open")
		for _, job := range []string{"load", "append", "view"} {
			finish(t, st, job, begin(t, st, job))
		}
		for _, tt := range []struct {
			wait         time.Duration
			events, jobs int
		}{{day - time.Second, 4, 4}, {2 * time.Second, 0, 1}} {
			time.Sleep(tt.wait)
			for _, st := range []*flussstore.Store{other, st} {
				h, err := st.View(t.Context(), "view")
				require.NoError(t, err)
				require.Len(t, h.Records, tt.events)
				require.Equal(t, tt.events > 0, h.Deleted.IsZero())
				h, err = st.Load(t.Context(), "load")
				require.NoError(t, err)
				require.Len(t, h.Records, tt.events)
				require.Len(t, scan(t, st), tt.jobs)
			}
			_, err = other.Append(t.Context(), "append", store.Head{}, call("append", store.Head{}), store.Index{})
			require.Equal(t, tt.events == 0, err == nil, err)
		}
		require.Len(t, scan(t, another(t, fake))["append"], 1, "also for a reader that can't tell which jobs have ended")
	})
}

func TestOpenWorkerRetention(t *testing.T) {
	for _, ofLog := range []time.Duration{0, 2 * day} {
		withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
			st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: ofLog, Dial: fake.Dial})
			require.NoError(t, err)
			defer st.Close()
			for _, ofWorker := range []time.Duration{0, day, 2 * day, 3 * day} {
				w, err := worker.Open(t.Context(), st, &worker.Options{Retention: ofWorker})
				if ofWorker != 0 && ofWorker != ofLog {
					require.ErrorIs(t, err, flussstore.ErrUnfit)
					continue
				}
				require.NoError(t, err)
				require.NoError(t, w.Close())
			}
		})
	}
}

// The leader of one bucket has a clock that is far ahead. That expires no job of another bucket.
func TestRetentionClockAhead(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 2, Retention: day, Dial: fake.Dial})
		require.NoError(t, err)
		st.WatchDaily()
		defer st.Close()
		finish(t, st, jobIn(1, 0), begin(t, st, jobIn(1, 0)))
		ahead := slices.Clone(fake.Batches(logPath, 1)[1])
		record.Stamp(ahead, 5, time.Now().Add(2*day).UnixMilli())
		fake.AppendRaw(logPath, 1, 5, 2, ahead)
		n, err := st.Expire(t.Context(), day)
		require.NoError(t, err)
		require.Zero(t, n)
		for bucket := range 2 { // nor one that ends after the clock was corrected
			finish(t, st, jobIn(bucket, 1), begin(t, st, jobIn(bucket, 1)))
			h, err := st.View(t.Context(), jobIn(bucket, 1))
			require.NoError(t, err)
			assert.Len(t, h.Records, 4, "bucket %d", bucket)
		}
		time.Sleep(day - time.Minute)
		for bucket := range 2 {
			job := jobIn(bucket, 1)
			_, err = st.Append(t.Context(), job, store.Head{}, call(job, store.Head{}), store.Index{})
			assert.ErrorIs(t, err, store.ErrConflict, "bucket %d", bucket)
		}
	})
}

// A checkpoint from a time when the bucket's clock was far ahead doesn't delay the next ones.
func TestRetentionCheckpointAhead(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})
		require.NoError(t, err)
		st.WatchDaily()
		defer st.Close()
		begin(t, st, "open")
		ahead := slices.Clone(fake.Batches(logPath, 0)[1])
		record.Stamp(ahead, 3, time.Now().Add(9*day).UnixMilli())
		fake.AppendRaw(logPath, 0, 3, 2, ahead)
		_, err = st.View(t.Context(), "open")
		require.NoError(t, err)
		require.NoError(t, st.Checkpoint(t.Context()))
		time.Sleep(4 * day)
		fake.Trim(logPath, 0, 6)
		require.Len(t, scan(t, another(t, fake))["open"], 2)
	})
}

// An open job doesn't keep Delete from deleting the others, even if they need several rows.
func TestDeleteManyWithOpenJob(t *testing.T) {
	onFake(t, func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
		open := jobIn(0, 0)
		ended := jobIn(0, 1)
		begin(t, st, open)
		finish(t, st, ended, begin(t, st, ended))
		names := slices.Concat([]string{open}, slices.Repeat([]string{jobIn(0, 2)}, 1000), []string{ended})
		require.ErrorIs(t, st.Delete(t.Context(), names...), store.ErrJobOpen)
		require.NotContains(t, scan(t, st), ended)
	})
}

// All that a store has read expires while it is frozen. Whichever call comes first, it starts over.
func TestFrozenPastTheTTL(t *testing.T) {
	for name, first := range map[string]func(t *testing.T, st *flussstore.Store, own store.Head){
		"view": func(t *testing.T, st *flussstore.Store, _ store.Head) {
			h, err := st.View(t.Context(), "missed")
			require.NoError(t, err)
			require.EqualValues(t, 2, h.Events)
		},
		"claim": func(t *testing.T, st *flussstore.Store, _ store.Head) {
			_, err := st.Append(t.Context(), "missed", store.Head{}, call("missed", store.Head{}), store.Index{})
			require.ErrorIs(t, err, store.ErrConflict)
		},
		"continuation": func(t *testing.T, st *flussstore.Store, own store.Head) {
			e := store.Event{JobID: "own", EventID: strings.TrimSuffix(own.Last, "2") + "3", Attempt: 1, Step: 3, Type: store.Completed}
			if _, err := st.Append(t.Context(), "own", own, []store.Event{e}, store.Index{}); err != nil {
				require.NotErrorIs(t, err, store.ErrConflict, "it counts")
			}
			require.Len(t, scan(t, st)["own"], 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
				st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})
				own := begin(t, st, "own")
				other := another(t, fake)
				begin(t, other, "missed")
				begin(t, other, "last")
				require.NoError(t, other.Close())
				time.Sleep(2 * time.Second)
				fake.Trim(logPath, 0, fake.End(logPath, 0))
				first(t, st, own)
				begin(t, st, "new")
				require.Len(t, scan(t, st), 4)
			})
		})
	}
}

// A checkpoint that covers an append in flight hides its outcome, which must not be reported as a
// conflict.
func TestFrozenDuringAppend(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})
		head := begin(t, st, "job")
		other := another(t, fake)
		fake.SetHook(once(wire.API_PRODUCE_LOG, flusstest.Action{Delay: 5 * time.Second}))
		time.AfterFunc(time.Second, func() {
			begin(t, other, "other")
			require.NoError(t, other.Close())
			fake.Trim(logPath, 0, 4)
		})
		_, err := st.Append(t.Context(), "job", head, call("job", head), store.Index{})
		require.ErrorContains(t, err, "started over")
		require.NotErrorIs(t, err, store.ErrConflict)
		require.Len(t, scan(t, st)["job"], 3)
	})
}

// Without a checkpoint, a store that has missed expired records must stop.
func TestFrozenWithoutCheckpoint(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})
		begin(t, st, "own")
		begin(t, another(t, fake), "missed")
		fake.Trim(logPath, 0, 4)
		for range 2 {
			_, err := st.Load(t.Context(), "missed")
			require.ErrorIs(t, err, store.ErrCorrupt)
		}
	})
}

func TestReaderNeverWrites(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		writer := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: day, SQLTables: true, Dial: fake.Dial})
		writer.WatchDaily()
		finish(t, writer, "ended", begin(t, writer, "ended"))
		begin(t, writer, "open")
		writer.Kill()
		time.Sleep(time.Hour)
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			assert.NotContains(t, []wire.API{wire.API_INIT_WRITER, wire.API_CREATE_TABLE}, r.API)
			return flusstest.Action{}
		})
		reader := another(t, fake)
		reader.SetIndexer(endsWhenCompleted)
		reader.SetCheckpointEvery(1)
		reader.SetRunSize(1)
		for range 3 {
			h, err := reader.View(t.Context(), "open")
			require.NoError(t, err)
			require.WithinDuration(t, time.Now(), h.Now, 0)
			_, err = reader.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			time.Sleep(day)
		}
		require.NoError(t, reader.Close())
	})
}

func TestOpenRefusesShortDurations(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		for _, d := range []time.Duration{86_400, -time.Hour} {
			for field, o := range map[string]flussstore.Options{
				"Retention":       {Retention: d},
				"Timeout":         {Timeout: d},
				"CheckpointEvery": {Require: flussstore.Durability{CheckpointEvery: d}},
			} {
				o.Create = true
				o.Dial = fake.Dial
				_, err := flussstore.Open(t.Context(), fake.Bootstrap(), &o)
				require.ErrorContains(t, err, field+" is "+d.String())
			}
		}
	})
}

// A table that was created with SQL can have any retention. It can be inspected, but not written
// to.
func TestTableWithShortRetention(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), newTable(t, fake.Bootstrap(), flussstore.Options{Retention: 30 * time.Second, Dial: fake.Dial}))

		_, err := worker.Open(t.Context(), st, nil)
		require.ErrorIs(t, err, flussstore.ErrUnfit)
		require.ErrorContains(t, err, "intentlog.retention")

		_, err = recovery.Record(t.Context(), st, intent.New("order", "charge", 1), intentlog.Target{}, nil)
		require.ErrorIs(t, err, flussstore.ErrUnfit)
	})
}

func TestRetentionOfLogShorterThanKeyTTL(t *testing.T) {
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Retention: day, Dial: fake.Dial})

		var logged strings.Builder
		w, err := worker.Open(t.Context(), st, &worker.Options{
			Targets: intentlog.Targets{"bank": {Send: accept, Contract: receipt.Contract{KeyTTL: 2 * day}}},
			Logger:  slog.New(slog.NewTextHandler(&logged, nil)),
		})
		require.NoError(t, err)
		require.NoError(t, w.Close())
		require.Contains(t, logged.String(), "retention=24h0m0s key_ttl=48h0m0s")
	})
}
