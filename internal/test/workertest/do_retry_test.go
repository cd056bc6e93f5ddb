package workertest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// A new contract can only weaken the recorded one (guarantee 8).
func TestDoContractChanged(t *testing.T) {
	// lost records an action under the given contract and loses its response.
	lost := func(t *testing.T, svc *fakeService, st *memstore.Store, c receipt.Contract) {
		svc.next(loseResponse)
		w := open(t, st.Reopen(), "w", svc.target(c))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		require.NoError(t, w.Close())
	}
	for _, c := range []struct {
		name        string
		before, now receipt.Contract
		wait        time.Duration
		effects     int
		sends       int
		held        receipt.Reason
	}{
		{name: "key_function_changed", before: keysForDay, now: receipt.Contract{
			KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{Key: receipt.HashKey([]byte("0123456789abcdef"))},
		}, sends: 2},
		{name: "KeyTTL_shortened", before: keysForDay, now: receipt.Contract{KeyTTL: time.Hour}, wait: 2 * time.Hour, sends: 1, held: receipt.ReasonKeyExpired},
		{name: "KeyTTL_extended", before: receipt.Contract{KeyTTL: time.Hour}, now: keysForDay, wait: 2 * time.Hour, sends: 1, held: receipt.ReasonKeyExpired},
		{name: "KeyTTL_removed", before: keysForDay, sends: 1, held: receipt.ReasonNoLookup},
		{name: "KeyTTL_added", now: keysForDay, sends: 1, held: receipt.ReasonTransport},
		{name: "key_header_changed", before: keysForDay, now: receipt.Contract{
			KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{KeyHeader: "X-Key"},
		}, sends: 1, held: receipt.ReasonNoLookup},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc, st := &fakeService{dedupes: true}, memstore.New()
			lost(t, svc, st, c.before)
			time.Sleep(c.wait)
			w := open(t, st.Reopen(), "w", svc.target(c.now))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			if c.held == "" {
				require.NoError(t, err)
			} else {
				held := (*intentlog.HeldError)(nil)
				require.ErrorAs(t, err, &held)
				require.Equal(t, c.held, held.Reason)
				require.False(t, held.AutoResolves)
			}
			require.Equal(t, c.sends, svc.sent())
			require.Equal(t, map[string]int{"order/charge": 1}, svc.effectCounts())
		})
	}
}

// A retry sends the recorded request (guarantee 2).
func TestDoSendModifiesRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		w := open(t, memstore.New(), "w", svc.target(keysForDay))
		in := pay(1)
		in.Payload = []byte(`{"amount":1}`)
		svc.next(func(_ context.Context, r receipt.Request, _ func()) (*receipt.Receipt, error) {
			copy(r.Intent.Payload, `{"amount":9}`)
			r.Intent.Header.Set("Content-Type", "text/plain")
			return nil, errReset
		}, func(_ context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
			require.Equal(t, "application/json", r.Intent.Header.Get("Content-Type"))
			do()
			return nil, nil
		})
		_, err := w.Do(t.Context(), "order", "charge", in)
		require.NoError(t, err)
		require.JSONEq(t, `{"amount":1}`, svc.bodies["order/charge"])
		require.JSONEq(t, `{"amount":1}`, string(in.Payload))
	})
}

// A card that was declined is not charged days later, while an operator decides.
func TestDoUnclearRefusal(t *testing.T) {
	for name, contract := range map[string]receipt.Contract{"keys": {KeyTTL: 240 * time.Hour}, "nothing_promised": {}} {
		runBubble(t, name, func(t *testing.T) {
			var funded atomic.Bool
			var sends atomic.Int32
			target := intentlog.Target{Contract: contract, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if sends.Add(1); !funded.Load() {
					return nil, receipt.ReasonUnclearRefusal
				}
				return &receipt.Receipt{Reference: "tx-1"}, nil
			}}
			w := open(t, memstore.New(), "w", target)
			startRun(t, w)
			var held *intentlog.HeldError
			for range 3 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, &held)
				require.False(t, held.AutoResolves)
				time.Sleep(time.Hour)
			}
			funded.Store(true)
			time.Sleep(time.Hour)
			require.EqualValues(t, 1, sends.Load())
			require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Retry, "ada", "the card has money"))
			time.Sleep(time.Minute)
			_, err := w.Receipt(t.Context(), "order", "charge")
			require.NoError(t, err)
			require.EqualValues(t, 2, sends.Load())
		})
	}
}

// The request is in flight for hours, and then the lookup reports a refusal.
func TestDoLookupFindsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		target := intentlog.Target{
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrInFlight },
			Contract: receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if time.Since(begun) < 3*time.Hour {
					return nil, receipt.ErrInFlight
				}
				return nil, fmt.Errorf("%w: insufficient funds", receipt.ErrRejected)
			}},
		}
		w := open(t, memstore.New(), "w", target)
		startRun(t, w)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		time.Sleep(6 * time.Hour)
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.ErrorContains(t, err, "insufficient funds")
	})
}

// The clocks of the log and of the worker may differ by a year.
func TestDoClockSkew(t *testing.T) {
	for name, skew := range map[string]time.Duration{"year_ahead": 365 * 24 * time.Hour, "year_behind": -365 * 24 * time.Hour} {
		runBubble(t, name, func(t *testing.T) {
			svc := &fakeService{dedupes: true}
			st := memstore.NewWith(&memstore.Options{Now: func() time.Time { return time.Now().Add(skew) }})
			w := open(t, st.Reopen(), "w", svc.target(keysForDay))
			leaveOpen(t, w, svc, "order", "later")
			require.NoError(t, w.Close())
			time.Sleep(time.Hour)
			w = open(t, st.Reopen(), "w", svc.target(keysForDay))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			require.Equal(t, 1, svc.effectCount("order/charge"))
			require.NoError(t, w.Close())
			time.Sleep(24 * time.Hour)
			_, err = open(t, st.Reopen(), "w", svc.target(keysForDay)).Do(t.Context(), "later", "charge", pay(1))
			require.ErrorIs(t, err, receipt.ReasonKeyExpired)
		})
	}
}

func TestDoClockSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := 365 * 24 * time.Hour
		svc := &fakeService{dedupes: true}
		st := memstore.NewWith(&memstore.Options{Now: func() time.Time { return time.Now().Add(ahead) }})
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		require.NoError(t, w.Close())
		ahead = 0
		time.Sleep(25 * time.Hour)
		w = open(t, st.Reopen(), "w", svc.target(keysForDay))
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		require.Equal(t, 1, svc.sent())
	})
}
