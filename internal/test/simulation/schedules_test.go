package simulation

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// These tests cover schedules that the random runs rarely reach. The service has
// neither keys nor a lookup.

// worker returns an engine that considers all other workers expired.
func worker(log store.Store, name string, find func(), send func() decide.Response) *engine.Engine {
	svc := &remote.Service{Send: func(context.Context, receipt.Request) decide.Response { return send() }}
	return engine.New(log, engine.Options{Worker: name, Incarnation: name, Services: func(context.Context, string) (*remote.Service, error) {
		find()
		return svc, nil
	}})
}

func nothing() {}

// A process freezes at the start of a call. Another one performs the action, and the
// job is deleted.
func TestJobDeletedDuringPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, effects := memstore.New(), 0
		send := func() decide.Response {
			effects++
			return decide.Response{Result: decide.Accepted, Receipt: &receipt.Receipt{Reference: "charge-1"}}
		}
		quick := worker(log, "quick", nothing, send)
		slow := worker(log, "slow", func() {
			time.Sleep(time.Second)
			_, err := quick.Do(t.Context(), "order-1", request("charge"))
			require.NoError(t, err)
			time.Sleep(2 * store.Landing)
			require.NoError(t, quick.Delete(t.Context(), "order-1"))
		}, send)
		_, err := slow.Do(t.Context(), "order-1", request("charge"))
		require.ErrorIs(t, err, engine.ErrJobDeleted)
		require.Equal(t, 1, effects)
	})
}

// A call records that it sent nothing, and that append is in doubt. The call continues,
// sends the request and crashes. Then the append is stored.
func TestLateUnsentAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late, effects, sends, over := false, 0, 0, make(chan struct{})
		defer close(over)
		log := memstore.NewWith(&memstore.Options{Fault: func(_, _ string, events []store.Event) (before, after error) {
			if late || len(events) == 0 || events[0].Type != store.HoldUnknown {
				return nil, nil
			}
			late = true
			return memstore.Late(5 * time.Second), nil
		}})
		first := worker(log, "first", nothing, func() decide.Response {
			if sends++; sends == 1 {
				return decide.Response{Result: decide.Unsent, Reason: receipt.ReasonUnreachable, After: time.Hour}
			}
			effects++
			<-over
			return decide.Response{}
		})
		go first.Do(t.Context(), "order-1", request("charge"))
		time.Sleep(time.Minute)
		synctest.Wait()
		second := worker(log, "second", nothing, func() decide.Response {
			effects++
			return decide.Response{Result: decide.Accepted, Receipt: &receipt.Receipt{Reference: "charge-2"}}
		})
		out, err := second.Do(t.Context(), "order-1", request("charge"))
		require.NoError(t, err)
		require.Equal(t, history.Held, out.Action.Status)
		require.Equal(t, 2, sends)
		require.Equal(t, 1, effects)
	})
}
