package workertest

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestDoCallbackPanics(t *testing.T) {
	boom := func() { panic("with a secret in it") }
	for _, c := range []struct {
		name   string
		target func(svc *fakeService) intentlog.Target
		more   func(*intentlog.Options)
		sent   int
	}{
		{name: "Send", target: func(svc *fakeService) intentlog.Target {
			return intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { svc.sends++; boom(); return nil, nil }}
		}, sent: 1},
		{name: "Lookup", target: func(svc *fakeService) intentlog.Target {
			return svc.next(loseResponse).target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { boom(); return nil, nil }})
		}, sent: 1},
		{name: "Check", target: func(svc *fakeService) intentlog.Target {
			return svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(receipt.Request) error { boom(); return nil }}})
		}},
		{name: "Key", target: func(svc *fakeService) intentlog.Target {
			return svc.target(receipt.Contract{HTTP: receipt.HTTP{Key: func(action string) string {
				if action == "order/charge" {
					boom()
				}
				return action
			}}})
		}},
		{name: "FindTarget", target: func(svc *fakeService) intentlog.Target { return svc.target(receipt.Contract{}) }, more: func(o *intentlog.Options) {
			o.Targets, o.FindTarget = nil, func(context.Context, string) (intentlog.Target, error) { boom(); return intentlog.Target{}, nil }
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			more := c.more
			if more == nil {
				more = func(*intentlog.Options) {}
			}
			w := open(t, st.Reopen(), "w", c.target(svc), more)
			for range 2 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Error(t, err)
				require.NotContains(t, err.Error(), "secret")
				if c.sent == 0 {
					require.True(t, errors.Is(err, intentlog.ErrNoEffect) || errors.Is(err, intentlog.ErrUnknownTarget))
				}
			}
			_, err := w.Recover(t.Context())
			require.NoError(t, err)
			require.Equal(t, c.sent, svc.sent())
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			require.ErrorIs(t, w.Run(ctx), context.DeadlineExceeded)
		})
	}
	runBubble(t, "Equivalent", func(t *testing.T) {
		svc := &fakeService{}
		target := svc.target(receipt.Contract{})
		target.Equivalent = func(_, _ intent.Intent) bool { boom(); return true }
		w := open(t, memstore.New(), "w", target)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		_, err = w.Do(t.Context(), "order", "charge", pay(2))
		require.ErrorIs(t, err, intentlog.ErrMismatch)
	})
}

type hookTransport func()

func (b hookTransport) RoundTrip(*http.Request) (*http.Response, error) { b(); return nil, nil }

func TestDoHTTPCallbackPanics(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer srv.Close()
	boom := func() { panic("with a secret in it") }
	for name, target := range map[string]intentlog.Target{
		"Auth":      {Base: srv.URL, Auth: func(*http.Request) error { boom(); return nil }},
		"Transport": {Base: srv.URL, Transport: hookTransport(boom)},
		"ParseResponse": {Base: srv.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{
			ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { boom(); return nil, nil },
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := open(t, memstore.New(), "w", target)
			for range 2 {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, new(*intentlog.HeldError))
				require.NotContains(t, err.Error(), "secret")
			}
			_ = callSDK(t.Context(), w, "charge", srv.URL+"/charges", "")
			_, err := w.Actions(t.Context(), "order-1")
			require.NoError(t, err)
		})
	}
}

func TestDoAuthPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent, broken := 0, true
		w := open(t, memstore.New(), "w", intentlog.Target{}, func(o *intentlog.Options) {
			o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Auth: func(*http.Request) error {
				if broken {
					panic("no token")
				}
				return nil
			}, Transport: roundTrip(func(*http.Request) (*http.Response, error) { sent++; return status(201), nil })}}
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, receipt.ReasonAuth, held.Reason)
		require.Zero(t, sent)
		broken = false
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

func TestDoCallbackBlocks(t *testing.T) {
	for _, c := range []string{"Send", "Lookup"} {
		runBubble(t, c, func(t *testing.T) {
			hang := make(chan struct{})
			t.Cleanup(func() { close(hang) })
			svc := &fakeService{}
			target := svc.target(receipt.Contract{Lookup: svc.lookup})
			switch c {
			case "Send":
				svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { <-hang; return nil, errReset })
			case "Lookup":
				svc.next(loseResponse)
				target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { <-hang; return nil, errReset }
			}
			w := open(t, memstore.New(), "w", target)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err := w.Do(ctx, "order", "charge", pay(1))
			require.Error(t, err)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			done := make(chan struct{})
			go func() {
				defer close(done)
				_, _ = w.Do(t.Context(), "next", "charge", pay(1))
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				_, _ = w.Do(ctx, "order", "charge", pay(1))
			}()
			select {
			case <-done:
			case <-time.After(5 * time.Second):
				t.Fatal("the job is stuck")
			}
		})
	}
}
