package workertest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestTargetEquivalent(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	target := pay.Target()
	w := intenttest.Open(t, intentlog.Targets{"pay": target})
	do := func(w *intentlog.Worker, body string) error {
		return callSDK(t.Context(), w, "charge", pay.URL(), body).err
	}
	require.NoError(t, do(w, "a=1&b=2"))
	err := do(w, "b=2&a=1")
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.ErrorContains(t, err, "the body differs")
	target.Equivalent = func(saved, now intent.Intent) bool {
		a, errA := url.ParseQuery(string(saved.Payload))
		b, errB := url.ParseQuery(string(now.Payload))
		return errors.Join(errA, errB) == nil && a.Encode() == b.Encode()
	}
	require.NoError(t, do(intenttest.Reopen(t, w, intentlog.Targets{"pay": target}), "b=2&a=1"))
	require.Len(t, pay.Effects(), 1)
}

// Thousands of customers have their webhooks on one host, and the URL is the secret.
func TestFindTargetSecretURL(t *testing.T) {
	hook := intenttest.NewService(t, keysForHour)
	secret := hook.URL() + "/services/T1/s3cr3t?code=s3cr3t"
	log := memstore.New()
	w, err := intentlog.Open(t.Context(), log, &intentlog.Options{
		WorkerID: "test",
		TargetOf: func(_ context.Context, u *url.URL) (string, error) {
			if u.String() != secret {
				return "", intentlog.ErrUnknownTarget
			}
			return "hook-17", nil
		},
		FindTarget: func(_ context.Context, name string) (intentlog.Target, error) {
			if name != "hook-17" {
				return intentlog.Target{}, intentlog.ErrUnknownTarget
			}
			return intentlog.Target{Base: secret, Contract: keysForHour}, nil
		},
	})
	require.NoError(t, err)
	defer w.Close()
	hook.Next(intenttest.LoseResponse)
	a := callSDK(t.Context(), w, "hook", secret, "{}")
	require.NoError(t, a.err)
	require.Equal(t, 201, a.status)
	require.Len(t, hook.Effects(), 1)
	require.Equal(t, "/services/T1/s3cr3t", hook.Effects()[0].Path)
	require.NotContains(t, logText(t, log), "s3cr3t")
	require.Contains(t, logText(t, log), "hook-17")
	require.ErrorIs(t, callSDK(t.Context(), w, "other", hook.URL()+"/x", "{}").err, intentlog.ErrUnknownTarget)
}

func TestFindTargetBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		find := func(hang bool) func(*intentlog.Options) {
			return func(o *intentlog.Options) {
				o.FindTarget = func(ctx context.Context, _ string) (intentlog.Target, error) {
					if hang {
						<-ctx.Done()
					}
					return svc.target(keysForDay), ctx.Err()
				}
			}
		}
		w := open(t, st.Reopen(), "w", svc.target(keysForDay), find(false))
		for i := range 30 {
			svc.next(loseResponse)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := w.Do(ctx, fmt.Sprint("hook-", i), "call", intent.POST(fmt.Sprint("customer-", i), "/", nil))
			cancel()
			require.Error(t, err)
		}
		leaveOpen(t, w, svc, "order")
		require.NoError(t, w.Close())
		w = open(t, st.Reopen(), "w", svc.target(keysForDay), find(true))
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		_ = w.Run(ctx)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}
