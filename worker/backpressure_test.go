package worker_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// throttledStore makes its callers wait for a dispatcher, as pgstore does.
type throttledStore struct {
	store.WorkerStore
	dispatcher *sqlstore.Dispatcher
}

func (s throttledStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	now, err := s.WorkerStore.Append(ctx, job, after, events, x)
	if err == nil {
		s.dispatcher.Throttle(ctx, events)
	}
	return now, err
}

// While OnOutcome is stalled, a call still returns its recorded success before its deadline.
func TestBackpressureRespectsDeadline(t *testing.T) {
	t.Parallel()
	for name, perform := range map[string]func(context.Context, *worker.Worker) error{
		"Do": func(ctx context.Context, w *worker.Worker) error {
			_, err := w.Do(ctx, "order", "charge", pay(1))
			return err
		},
		"Job": func(ctx context.Context, w *worker.Worker) error {
			return w.Job(ctx, "order", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "charge", pay(1))
				return err
			})
		},
		"Call": func(ctx context.Context, w *worker.Worker) error {
			return w.Call(ctx, "order", "charge", anyPOST, func(ctx context.Context) error {
				return send(context.WithoutCancel(ctx), w, "POST /payments", "") // Some SDKs drop the deadline.
			})
		},
		"Claim": func(ctx context.Context, w *worker.Worker) error {
			claim, err := recovery.Record(ctx, w.Log(), pay(1).WithAction("order", "charge"), intentlog.Target{Contract: keysForDay}, nil)
			if err != nil {
				return err
			}
			return claim.Finish(ctx, &receipt.Receipt{}, nil)
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			stalled := &sqlstore.Dispatcher{Begin: func(ctx context.Context, _ int, _ bool) (sqlstore.Batch, []sqlstore.Delivery, error) {
				<-ctx.Done()
				return nil, nil, ctx.Err()
			}}
			stalled.Start(1)
			defer stalled.Close()
			w := open(t, throttledStore{memstore.New(nil), stalled}, "w", answering(reply(200, "{}")).target(keysForDay))

			begun := time.Now()
			for i := range 130 {
				_, err := w.Do(t.Context(), fmt.Sprint("earlier-", i), "charge", pay(1))
				require.NoError(t, err)
			}
			require.Equal(t, time.Second, time.Since(begun), "the last two have no deadline, and wait in full")

			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			require.NoError(t, perform(ctx, w))
			require.NoError(t, ctx.Err())
		})
	}
}
