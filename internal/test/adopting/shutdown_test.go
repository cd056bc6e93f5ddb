package adopting

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// interruptible loses the response to a request whose context has ended, as a real transport may.
type interruptible struct{ *service }

func (i interruptible) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := i.service.RoundTrip(r)
	if r.Context().Err() != nil {
		return nil, r.Context().Err()
	}
	return resp, err
}

func TestShutdownDuringCharge(t *testing.T) {
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		shutDown()
		return nil, nil
	}})
	b := &billing{url: "https://pay.example", client: &http.Client{Transport: interruptible{&service{}}}, log: log}

	require.NoError(t, b.charge(ctx, Order{ID: "first"}))
	require.ErrorIs(t, b.charge(ctx, Order{ID: "second"}), context.Canceled)
	_, err := recovery.Receipt(t.Context(), log, "second", "charge")
	require.ErrorIs(t, err, intentlog.ErrNotRecorded)
}

func TestShutdownDuringRetry(t *testing.T) {
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	svc := &service{faultAt: 1, fault: func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusTooManyRequests) }}
	b := &billing{url: "https://pay.example", client: &http.Client{Transport: interruptible{svc}}, log: memstore.New(nil)}
	require.Error(t, b.charge(ctx, Order{ID: "order"}))

	svc.faultAt = 2
	svc.fault = func(_ http.ResponseWriter, commit func()) {
		shutDown()
		commit()
	}
	require.ErrorIs(t, b.keepRecovering(ctx), context.Canceled)
	require.NoError(t, b.charge(t.Context(), Order{ID: "order"}))
}
