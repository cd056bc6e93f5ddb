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
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

func TestAppendErrors(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		events := call("job", store.Head{})
		for code, want := range map[wire.Code]error{wire.Code_RECORD_TOO_LARGE: store.ErrTooLarge, wire.Code_TABLE_NOT_EXIST: store.ErrLogRegressed} {
			fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Refuse(code)))
			_, err := st.Append(t.Context(), "job", store.Head{}, events, store.Index{})
			require.ErrorIs(t, err, want)
		}
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Refuse(wire.Code_DISK_WRITE_LOCKED)))
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := st.Append(soon, "job", store.Head{}, events, store.Index{})
		require.ErrorContains(t, err, "DISK_WRITE_LOCKED", "a deadline doesn't hide the reason")
		fake.SetHook(nil)
		large := call("job", store.Head{}, make([]string, store.MaxEvents-1)...)
		for i := range large {
			large[i].Detail = strings.Repeat("x", store.MaxDetail)
		}
		_, err = st.Append(t.Context(), "job", store.Head{}, large, store.Index{})
		require.ErrorIs(t, err, store.ErrTooLarge)
		begin(t, st, "job")
	})
}

// The store must refuse events of which only some might count.
func TestAppendWithoutClaim(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		head := begin(t, st, "job")
		appends := fake.Count(wire.API_PRODUCE_LOG)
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
		require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG))
	})
}

func TestAppendInDoubt(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, "job")
		for _, arrives := range []bool{true, false} {
			fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Skip: !arrives, BucketCode: wire.Code(4711)}))
			before := fake.Count(wire.API_PRODUCE_LOG)
			h, err := st.View(t.Context(), "job")
			require.NoError(t, err)
			_, err = st.Append(t.Context(), "job", h.Head, call("job", h.Head, store.ActionConfirmed), store.Index{})
			require.Error(t, err)
			require.NotErrorIs(t, err, store.ErrConflict)
			require.Equal(t, before+1, fake.Count(wire.API_PRODUCE_LOG))
			fake.SetHook(nil)
			now, err := st.Load(t.Context(), "job")
			require.NoError(t, err)
			require.Equal(t, arrives, now.Events == h.Events+2, "Load tells")
		}
	})
}

// An append whose caller has stopped waiting is retried for a while, but never arrives after that.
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
		"too few replicas": func(fake *flusstest.Fake, down bool) {
			fake.SetHook(nil)
			if down {
				fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Refuse(wire.Code_NOT_ENOUGH_REPLICAS)))
			}
		},
		"no response": func(fake *flusstest.Fake, down bool) {
			fake.SetHook(nil)
			if down {
				fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{DropRequest: true}))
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
				time.Sleep(store.MaxAppendDelay)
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
		fake.SetHook(once(wire.API_PRODUCE_LOG, flusstest.Action{BucketCode: wire.Code(4711)}))
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, head, h.Head)

		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{DropResponse: true}))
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
		appends := fake.Count(wire.API_PRODUCE_LOG)
		reads := fake.Count(wire.API_FETCH_LOG)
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
		require.Less(t, fake.Count(wire.API_PRODUCE_LOG)-appends, callers*calls/10)
		require.Less(t, fake.Count(wire.API_FETCH_LOG)-reads, callers*calls/10)
	})
}

func TestEnqueueDuringRequest(t *testing.T) {
	onFake(t, func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
		w, err := worker.Open(t.Context(), st, &worker.Options{Targets: intentlog.Targets{"mail": {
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

// The log can't refuse the events, but their writer must not act on the history that it knew.
func TestAppendToReplacedJob(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		finish(t, st, "job", begin(t, st, "job"))
		other := another(t, fake)
		h, err := other.Load(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, st.Delete(t.Context(), "job"))
		finish(t, st, "job", begin(t, st, "job"))
		fake.SetHook(once(wire.API_FETCH_LOG, flusstest.Refuse(wire.Code_AUTHORIZATION))) // it can't look first
		_, err = other.Append(t.Context(), "job", h.Head, call("job", h.Head), store.Index{})
		require.ErrorContains(t, err, "started again")
	})
}
