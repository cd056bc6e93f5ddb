package recovery_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/memstore"
)

// The README's code gets a charge through an outage without a restart, and logs nothing that the service said.
func TestREADMELoop(t *testing.T) {
	transport := http.DefaultTransport
	logger := slog.Default()
	t.Cleanup(func() {
		http.DefaultTransport = transport
		slog.SetDefault(logger)
	})

	var logged strings.Builder
	slog.SetDefault(slog.New(slog.NewJSONHandler(&logged, nil)))
	paymentsURL = "https://payments.example"

	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var charges []string
		recovers := time.Now().Add(5 * time.Minute)
		http.DefaultTransport = roundTrip(func(r *http.Request) (*http.Response, error) {
			mu.Lock()
			defer mu.Unlock()
			switch {
			case time.Now().Before(recovers):
				return respond(http.StatusServiceUnavailable, `{"message":"can't charge DE89370400440532013000"}`), nil
			case r.Method == http.MethodGet:
				return respond(http.StatusNotFound, "{}"), nil
			}
			charges = append(charges, r.Header.Get("Idempotency-Key"))
			return respond(http.StatusOK, `{"id":"ch_1","status":"paid"}`), nil
		})

		log := memstore.New(nil)
		ctx, stop := context.WithCancel(t.Context())
		var loop sync.WaitGroup
		loop.Go(func() { keepRecovering(ctx, log) })
		time.Sleep(time.Second)
		require.Error(t, chargeOrder(ctx, log))

		time.Sleep(10 * time.Minute)
		require.NoError(t, chargeOrder(ctx, log))
		stop()
		loop.Wait()
		require.Equal(t, []string{"order-1729/charge"}, charges)
	})
	require.Contains(t, logged.String(), "HoldUnknown")
	require.NotContains(t, logged.String(), "DE89")
}

// The 402 is lost, and the lookup finds the declined charge.
func TestREADMELostDecline(t *testing.T) {
	transport := http.DefaultTransport
	t.Cleanup(func() { http.DefaultTransport = transport })
	paymentsURL = "https://payments.example"
	http.DefaultTransport = roundTrip(func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodGet {
			return respond(http.StatusOK, `{"id":"x","status":"declined"}`), nil
		}
		return nil, errReset
	})

	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		require.Equal(t, "held: transport", outcomeOf(chargeOrder(t.Context(), log)))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		keepRecovering(ctx, log)
		require.ErrorIs(t, chargeOrder(t.Context(), log), intentlog.ErrNoEffect)
	})
}
