package recovery_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Two replicas seed package uuid in the same way, and get the same message. This test changes global
// state, so it must not be parallel.
func TestProgramSeedsUUIDs(t *testing.T) {
	defer uuid.SetRand(nil)
	charge := intent.POST("bank", "/charges", 1799)

	for api, replica := range map[string]func(context.Context, *memstore.Store, intentlog.Target) error{
		"Send": func(ctx context.Context, log *memstore.Store, bank intentlog.Target) error {
			_, err := recovery.Send(ctx, log, charge.WithAction("order", "charge"), bank, nil)
			return err
		},
		"Worker": func(ctx context.Context, log *memstore.Store, bank intentlog.Target) error {
			w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"bank": bank}})
			if err != nil {
				return err
			}
			defer w.Close()

			_, err = w.Do(ctx, "order", "charge", charge)
			return err
		},
	} {
		t.Run(api, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				var sent atomic.Int32
				bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					sent.Add(1)
					time.Sleep(time.Second)
					return nil, nil
				}}

				var replicas sync.WaitGroup
				var errs [2]error
				for i := range errs {
					uuid.SetRand(rand.NewChaCha8([32]byte{}))
					replicas.Go(func() { errs[i] = replica(t.Context(), log, bank) })
					synctest.Wait() // until the request is in flight
				}
				replicas.Wait()

				require.EqualValues(t, 1, sent.Load())
				require.NoError(t, errs[0])
			})
		})
	}
}
