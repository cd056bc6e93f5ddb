package httpfault

import (
	"bytes"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/faultproxy"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
)

// inFlight replaces a response with one that reports the request as in flight.
func inFlight(status string) faultproxy.Action {
	w := httptest.NewRecorder()
	receipt.Respond(w, action, nil, receipt.ErrInFlight)
	return whole(status, "application/json", w.Body.String())
}

func TestDoInFlightThenConfirmed(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, w *world) {
		responses := 0
		w.proxy.SetHook(func(f faultproxy.Frame) faultproxy.Action {
			if !f.Response {
				return faultproxy.Action{}
			}
			responses++
			switch responses {
			case 1: // the effect exists, but the service reports it as in flight
				return inFlight("409 Conflict")
			case 2, 3: // so does its lookup
				return inFlight("202 Accepted")
			}
			return faultproxy.Action{}
		})
		l := w.open(20 * time.Second)
		r, err := l.do()
		require.NoError(t, err)
		require.Equal(t, "followup-1", r.Reference)
		require.Equal(t, 4, responses)
		require.Equal(t, 1, w.effects())
		require.NoError(t, l.Close())
		w.verify()
	})
}

func TestDoInFlightForever(t *testing.T) {
	testenv.Long(t) // it waits for as long as a call does
	t.Parallel()
	withBothAPIs(t, func(t *testing.T, w *world) {
		w.proxy.SetHook(func(f faultproxy.Frame) faultproxy.Action {
			switch {
			case f.Response && f.N == 1:
				return inFlight("409 Conflict")
			case f.Response:
				return inFlight("202 Accepted")
			}
			return faultproxy.Action{}
		})
		l := w.open(20 * time.Second)
		_, err := l.do()
		held, ok := errors.AsType[*intentlog.HeldError](err)
		require.True(t, ok, "%v", err)
		require.Equal(t, receipt.ReasonInFlight, held.Reason)
		require.NoError(t, l.Close())
		snap, err := w.ledger.Snapshot(t.Context())
		require.NoError(t, err)
		require.Len(t, snap.Sends(), 1)
	})
}

func TestDoStatus422(t *testing.T) {
	refused := intent.POST("tickets", "/followups", []byte("not JSON"))
	for _, c := range []struct {
		why   string
		bare  bool // the response has no body
		final bool
		sends []int // after the first call, and after the second
	}{
		{"rejected_by_protocol", false, true, []int{1, 1}},
		{"bare_status", true, false, []int{3, 6}},
	} {
		w := newWorld(t)
		w.proxy.SetHook(func(f faultproxy.Frame) faultproxy.Action {
			if c.bare && f.Response && bytes.Contains(f.Bytes, []byte(" 422 ")) {
				return whole("422 Unprocessable Entity", "text/plain", "")
			}
			return faultproxy.Action{}
		})
		l := w.open(20 * time.Second)
		for _, sends := range c.sends {
			_, err := l.worker.Do(t.Context(), job, "followup", refused)
			require.Equal(t, c.final, errors.Is(err, intentlog.ErrNoEffect), "%s: %v", c.why, err)
			if !c.final {
				require.ErrorAs(t, err, new(*intentlog.HeldError), c.why)
			}
			require.Zero(t, w.effects())
			snap, err := w.ledger.Snapshot(t.Context())
			require.NoError(t, err)
			require.Len(t, snap.Sends(), sends, c.why)
		}
		require.NoError(t, l.Close())
	}
}

// The ledger detects a duplicate effect, so the other tests can fail.
func TestDoServiceIgnoresKeys(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, w *world) {
		require.NoError(t, w.ledger.IgnoreKeys())
		later := make(chan struct{})
		w.proxy.SetHook(func(f faultproxy.Frame) faultproxy.Action {
			if post(f) {
				return faultproxy.Action{Hold: later, Cut: true}
			}
			return faultproxy.Action{Drop: true, Cut: true}
		})
		first := w.open(20 * time.Second)
		_, err := first.do()
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		require.NoError(t, first.Close())
		w.proxy.SetHook(nil)
		second := w.open(20 * time.Second)
		second.recoverOnce()
		require.NoError(t, second.Close())
		close(later)
		w.arrived(first.who, 1)
		require.Equal(t, 2, w.effects())
	})
}
