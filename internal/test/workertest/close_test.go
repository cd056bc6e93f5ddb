package workertest

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestClose(t *testing.T) {
	closes := func(t *testing.T, w *intentlog.Worker) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		done := make(chan error)
		go func() { _, err := w.Do(ctx, "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		begun := time.Now()
		require.NoError(t, w.Close())
		err := <-done
		require.Less(t, time.Since(begun), time.Minute)
		require.Error(t, err)
		require.False(t, intentlog.Permanent(err))
	}
	for _, typ := range []string{store.ActionRequested, store.HoldUnknown, store.ActionConfirmed} {
		runBubble(t, "disk_full/"+typ, func(t *testing.T) {
			svc, log, begun := &fakeService{}, newHookStore(memstore.New()), time.Now()
			if typ == store.HoldUnknown {
				svc.next(loseResponse)
			}
			log.onAppend(func(events []store.Event, do func() error) error {
				if hasEvent(events, typ) && time.Since(begun) < time.Hour {
					return errDisk
				}
				return do()
			})
			closes(t, open(t, log, "w", svc.target(receipt.Contract{})))
		})
	}
	runBubble(t, "during_Retry-After", func(t *testing.T) {
		closes(t, open(t, memstore.New(), "w", intentlog.Target{
			Base:      "https://bank.example",
			Transport: roundTrip(func(*http.Request) (*http.Response, error) { return status(429, "Retry-After", "3600"), nil }),
		}))
	})
}

func TestCloseDuringCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), func(o *intentlog.Options) {
			o.OnHold = func(context.Context, []intentlog.Hold) {}
			o.Retention = time.Hour
		})
		ran := make(chan error)
		go func() { ran <- w.Run(t.Context()) }()
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1))
				if err != nil {
					require.ErrorIs(t, err, intentlog.ErrClosed)
				}
			})
		}
		require.NoError(t, w.Close())
		sent := svc.sent()
		wg.Wait()
		require.Equal(t, sent, svc.sent())
		require.ErrorIs(t, <-ran, intentlog.ErrClosed)
	})
}

func TestCloseDuringRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		target := svc.target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(5 * time.Second)
			return nil, errReset
		}})
		first := open(t, st.Reopen(), "w", target)
		for i := range 200 {
			leaveOpen(t, first, svc, fmt.Sprint("order-", i))
			time.Sleep(time.Minute)
		}
		require.NoError(t, first.Close())
		w := open(t, st.Reopen(), "w", target)
		ran := make(chan error)
		go func() { ran <- w.Run(context.Background()) }()
		time.Sleep(time.Second)
		begun := time.Now()
		go w.Close()
		require.ErrorIs(t, <-ran, intentlog.ErrClosed)
		require.Less(t, time.Since(begun), 15*time.Second)
	})
}

func TestCloseFromOnHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, closed := &fakeService{}, make(chan error, 1)
		var w *intentlog.Worker
		w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{
			Targets: intentlog.Targets{"bank": svc.target(receipt.Contract{})},
			OnHold:  func(context.Context, []intentlog.Hold) { closed <- w.Close() },
		})
		require.NoError(t, err)
		leaveOpen(t, w, svc, "order")
		go w.Run(t.Context())
		time.Sleep(time.Minute)
		require.Len(t, closed, 1)
	})
}
