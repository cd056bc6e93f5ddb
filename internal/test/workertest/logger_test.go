package workertest

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestLoggerHoldReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		holds, herr := w.Holds(t.Context())
		require.NoError(t, herr)
		plan, perr := w.Plan(t.Context())
		require.NoError(t, perr)
		for _, value := range []any{err, holds[0], plan[0]} {
			var text, json strings.Builder
			slog.New(slog.NewTextHandler(&text, nil)).Info("", "it", value)
			slog.New(slog.NewJSONHandler(&json, nil)).Info("", "it", []any{value})
			require.Contains(t, text.String(), "transport", "%T", value)
			require.Contains(t, json.String(), "transport", "%T", value)
		}
	})
}

// The log message has the outcome of a recovery, and no error if there was none.
func TestLoggerRecoveryOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, text, down := (&fakeService{}).next(loseResponse), &strings.Builder{}, true
		lookup := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if down {
				return nil, errReset
			}
			return svc.lookup(ctx, r)
		}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{Lookup: lookup}), func(o *intentlog.Options) {
			o.Logger = slog.New(slog.NewTextHandler(text, nil))
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		down = false
		_, err = w.Recover(t.Context(), "order")
		require.NoError(t, err)
		require.NoError(t, w.Close()) // flushes the logger
		_, line, _ := strings.Cut(text.String(), "recovery attempt finished")
		require.Contains(t, line, "action=order/charge decision=Reconcile outcome=confirmed")
		require.NotContains(t, line, "error=")
	})
}

// hookHandler is a slog.Handler that calls a function for each record.
type hookHandler struct {
	slog.Handler
	hook func()
}

func (hookHandler) Enabled(context.Context, slog.Level) bool { return true }

func (l hookHandler) Handle(context.Context, slog.Record) error { l.hook(); return nil }

func TestLoggerPanicsOrBlocks(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]func(){"panics": func() { panic("a mistake") }, "blocks": func() { select {} }} {
		t.Run(name, func(t *testing.T) {
			svc := (&fakeService{}).next(loseResponse)
			w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), func(o *intentlog.Options) { o.Logger = slog.New(hookHandler{slog.DiscardHandler, hook}) })
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = w.Do(t.Context(), "other", "charge", pay(1))
			require.NoError(t, err)
		})
	}
}

func TestLoggerCallsWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w *intentlog.Worker
		svc := &fakeService{}
		hook := func() {
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			_ = w.Close()
		}
		w = open(t, memstore.New(), "w", slowTarget(svc), func(o *intentlog.Options) { o.Logger = slog.New(hookHandler{slog.DiscardHandler, hook}) })
		leaveOpen(t, w, svc, "order")
		time.Sleep(time.Minute)
		require.ErrorIs(t, w.Run(t.Context()), intentlog.ErrClosed)
		require.Equal(t, 1, svc.sent())
	})
}
