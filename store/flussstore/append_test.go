package flussstore_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestAppendErrors(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		events := call("job", store.Head{})
		for code, want := range map[msg.Code]error{msg.RecordTooLarge: store.ErrTooLarge, msg.TableNotExist: store.ErrLogRegressed} {
			fake.SetHook(on(msg.KeyProduceLog, flusstest.Refuse(code)))
			_, err := st.Append(t.Context(), "job", store.Head{}, events, store.Index{})
			require.ErrorIs(t, err, want)
		}
		fake.SetHook(nil)
		large := call("job", store.Head{}, make([]string, store.MaxEvents-1)...)
		for i := range large {
			large[i].Detail = strings.Repeat("x", store.MaxDetail)
		}
		_, err := st.Append(t.Context(), "job", store.Head{}, large, store.Index{})
		require.ErrorIs(t, err, store.ErrTooLarge)
		begin(t, st, "job")
	})
}

// A part of them could count, where the log cannot take all or none.
func TestAppendWithoutClaim(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		head := begin(t, st, "job")
		appends := fake.Count(msg.KeyProduceLog)
		other := call("job", head, store.ActionConfirmed, store.Completed)
		for i := range other {
			other[i].Step--
		}
		twice := call("job", head, store.Started)
		for name, events := range map[string][]store.Event{"without a claim": other[1:], "with two claims": twice} {
			_, err := st.Append(t.Context(), "job", head, events, store.Index{})
			require.ErrorContains(t, err, "does not belong to the call", name)
			require.NotErrorIs(t, err, store.ErrConflict, name)
		}
		require.Equal(t, appends, fake.Count(msg.KeyProduceLog))
	})
}

func TestAppendInDoubt(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, "job")
		for _, arrives := range []bool{true, false} {
			fake.SetHook(on(msg.KeyProduceLog, flusstest.Action{Skip: !arrives, BucketCode: msg.Code(4711)}))
			before := fake.Count(msg.KeyProduceLog)
			h, err := st.View(t.Context(), "job")
			require.NoError(t, err)
			_, err = st.Append(t.Context(), "job", h.Head, call("job", h.Head, store.ActionConfirmed), store.Index{})
			require.Error(t, err)
			require.NotErrorIs(t, err, store.ErrConflict)
			require.Equal(t, before+1, fake.Count(msg.KeyProduceLog))
			fake.SetHook(nil)
			now, err := st.Load(t.Context(), "job")
			require.NoError(t, err)
			require.Equal(t, arrives, now.Events == h.Events+2, "Load tells")
		}
	})
}

// An append whose caller has left goes on for a while, and then never arrives.
func TestAppendAfterLanding(t *testing.T) {
	for name, fail := range map[string]func(*flusstest.Fake, bool){
		"no leader": func(fake *flusstest.Fake, down bool) {
			leader := 0
			if down {
				leader = -1
			}
			fake.Move(logPath, 0, leader)
			fake.Move(logPath, 1, leader)
		},
		"no free disk": func(fake *flusstest.Fake, down bool) {
			fake.SetHook(nil)
			if down {
				fake.SetHook(on(msg.KeyProduceLog, flusstest.Refuse(msg.DiskWriteLocked)))
			}
		},
		"no response": func(fake *flusstest.Fake, down bool) {
			fake.SetHook(nil)
			if down {
				fake.SetHook(on(msg.KeyProduceLog, flusstest.Action{DropRequest: true}))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				head := begin(t, st, "job")
				fail(fake, true)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := st.Append(ctx, "job", head, call("job", head), store.Index{})
				require.ErrorIs(t, err, context.DeadlineExceeded)
				if name == "no free disk" {
					require.ErrorContains(t, err, msg.DiskWriteLocked.String())
				}
				time.Sleep(store.Landing)
				fail(fake, false)
				time.Sleep(time.Minute)
				h, err := another(t, fake).Load(t.Context(), "job")
				require.NoError(t, err)
				require.Equal(t, head, h.Head)
			})
		})
	}
}

func TestAppendUnknownWriter(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		fake.ForgetWriters(logPath, 0)
		begin(t, st, jobIn(0, 1))
	})
}

func TestLoadBarrierInDoubt(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		head := begin(t, st, "job")
		fake.SetHook(once(msg.KeyProduceLog, flusstest.Action{BucketCode: msg.Code(4711)}))
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, head, h.Head)

		fake.SetHook(on(msg.KeyProduceLog, flusstest.Action{DropResponse: true}))
		began := time.Now()
		_, err = st.Load(t.Context(), "job")
		require.Error(t, err)
		require.LessOrEqual(t, time.Since(began), 2*time.Minute, "every call ends")
	})
}

// Appends that run at the same time share batches, and are read together.
func TestAppendBatching(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, jobIn(0, 0))
		fake.SetHook(func(flusstest.Request) flusstest.Action { return flusstest.Action{Delay: time.Millisecond} })
		appends, reads := fake.Count(msg.KeyProduceLog), fake.Count(msg.KeyFetchLog)
		const callers, calls = 64, 10
		done := make(chan struct{})
		for i := range callers {
			go func() {
				for k := range calls {
					begin(t, st, jobIn(0, 1+i*calls+k))
				}
				done <- struct{}{}
			}()
		}
		for range callers {
			<-done
		}
		require.Less(t, fake.Count(msg.KeyProduceLog)-appends, callers*calls/10)
		require.Less(t, fake.Count(msg.KeyFetchLog)-reads, callers*calls/10)
	})
}

func TestEnqueueDuringRequest(t *testing.T) {
	onFake(t, func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
		w, err := intentlog.Open(t.Context(), st, &intentlog.Options{Targets: intentlog.Targets{"mail": {
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				time.Sleep(10 * time.Second)
				return nil, nil
			},
		}}})
		require.NoError(t, err)
		defer w.Close()
		go w.Do(t.Context(), "order", "first", intent.POST("mail", "/", 1))
		time.Sleep(time.Second)
		require.NoError(t, w.Enqueue(t.Context(), "order", "second", intent.POST("mail", "/", 2)))
		all, err := w.Actions(t.Context(), "order")
		require.NoError(t, err)
		require.Len(t, all, 2)
		require.NoError(t, all[0].Err)
	})
}

// The fetch is sent before the append is acknowledged.
func TestAppendOneRoundTrip(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		begin(t, st, jobIn(0, 0))
		begin(t, other, jobIn(0, 1))
		fake.SetHook(func(flusstest.Request) flusstest.Action { return flusstest.Action{Delay: time.Millisecond} })
		began := time.Now()
		_, err := st.Append(t.Context(), jobIn(0, 1), store.Head{}, call(jobIn(0, 1), store.Head{}), store.Index{})
		require.ErrorIs(t, err, store.ErrConflict)
		begin(t, st, jobIn(0, 2))
		require.Equal(t, 2*time.Millisecond, time.Since(began))

		for n, act := range []flusstest.Action{{DropResponse: true}, {Close: true}, flusstest.Refuse(msg.NotLeaderOrFollower)} {
			fake.SetHook(once(msg.KeyFetchLog, act))
			begin(t, st, jobIn(0, 3+n))
		}
	})
}

// Appends that wait behind a failing one also report why it fails.
func TestAppendDeadlineWhileQueued(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		fake.SetHook(on(msg.KeyProduceLog, flusstest.Refuse(msg.DiskWriteLocked)))
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := st.Append(ctx, "job", store.Head{}, call("job", store.Head{}), store.Index{})
			require.ErrorContains(t, err, msg.DiskWriteLocked.String())
		}
	})
}

// The log can't refuse the events, but their writer must not act on the history that it knew.
func TestAppendToReplacedJob(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		finish(t, st, "job", begin(t, st, "job"))
		other := another(t, fake)
		h, err := other.Load(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, st.Delete(t.Context(), "job"))
		finish(t, st, "job", begin(t, st, "job"))
		_, err = other.Append(t.Context(), "job", h.Head, call("job", h.Head), store.Index{})
		require.ErrorContains(t, err, "started again")
	})
}
