package simulation

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// These tests cover schedules that the random runs rarely reach.

// newEngine returns an engine that considers all other workers expired.
func newEngine(log store.WorkerStore, name string, contract receipt.Contract, find func(), send func() (*receipt.Receipt, error)) *engine.Engine {
	svc := &engine.Service{
		Contract: contract, Timeout: time.Hour, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return send() },
	}
	return engine.New(log, engine.Options{Worker: name, Incarnation: name, Alone: true, Services: func(context.Context, string) (*engine.Service, error) {
		find()
		return svc, nil
	}})
}

var charge = engine.Request{Name: "charge", Intent: intent.POST("bank", "/charges", nil)}

func nothing() {}

// A process freezes at the start of a call. Another one performs the action, and the
// job is deleted.
func TestJobDeletedDuringFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		effects := 0
		send := func() (*receipt.Receipt, error) {
			effects++
			return &receipt.Receipt{Reference: "charge-1"}, nil
		}
		quick := newEngine(log, "quick", receipt.Contract{}, nothing, send)
		slow := newEngine(log, "slow", receipt.Contract{}, func() {
			time.Sleep(time.Second)
			_, err := quick.Do(t.Context(), "order-1", charge)
			require.NoError(t, err)
			time.Sleep(2 * store.MaxAppendDelay)
			require.NoError(t, log.Delete(t.Context(), "order-1"))
		}, send)
		_, err := slow.Do(t.Context(), "order-1", charge)
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Equal(t, 1, effects)
	})
}

// A call records that it sent nothing, and that append is in doubt. The call continues, sends the
// request and crashes. Then the append is stored. The lookup lags, so only the log can keep the
// next newEngine from sending.
func TestLateUnsentAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookupFails, late bool
		effects := 0
		over := make(chan struct{})
		defer close(over)
		log := memstore.New(&memstore.Options{Fault: func(op, job string, events []store.Event) (before, after error) {
			switch {
			case late || op != "Append" || job != "order-1":
			case len(events) == 0: // the check before the retry: the call must ask the service again
				lookupFails = true
				return errReset, nil
			case lookupFails && strings.Contains(events[len(events)-1].Detail, `"unsent":true`):
				late = true
				lookupFails = false
				return memstore.Late(5 * time.Second), nil
			}
			return nil, nil
		}})
		contract := receipt.Contract{SettlesWithin: time.Hour, Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			if lookupFails {
				return nil, errReset
			}
			return nil, receipt.ErrAbsent
		}}
		failures := []error{errReset, receipt.ErrUnprocessed}
		first := newEngine(log, "first", contract, nothing, func() (_ *receipt.Receipt, err error) {
			if len(failures) > 0 {
				err = failures[0]
				failures = failures[1:]
				return nil, err
			}
			effects++
			<-over
			return nil, errReset
		})
		_, _ = first.Do(t.Context(), "order-1", charge)
		time.Sleep(2 * time.Hour)
		go first.Do(t.Context(), "order-1", charge)
		synctest.Sleep(time.Minute)
		require.True(t, late)
		second := newEngine(log, "second", contract, nothing, func() (*receipt.Receipt, error) {
			effects++
			return &receipt.Receipt{Reference: "charge-2"}, nil
		})
		out, err := second.Do(t.Context(), "order-1", charge)
		require.NoError(t, err)
		require.Equal(t, 1, effects)
		require.Equal(t, history.Held, out.Status)
	})
}
