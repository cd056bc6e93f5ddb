package recovery_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestRecordedOutlastsRetries(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		recorded := time.Now()
		var calls atomic.Int32
		answer := func(err error) receipt.Lookup {
			return func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				calls.Add(1)
				assert.WithinDuration(t, recorded, r.Recorded, 0)
				return nil, err
			}
		}
		s.target.Contract.Lookup = answer(receipt.ErrAbsent)
		s.target.Send = answer(receipt.ErrUnprocessed)

		job := s.place("order", 1, errReset)[0]
		s.start()
		time.Sleep(2*time.Hour + time.Second)
		require.Greater(t, calls.Load(), int32(10))

		hold := s.hold(job)
		require.WithinDuration(t, recorded, hold.Recorded, 0)
		require.Less(t, time.Since(hold.Since), 10*time.Minute)
	})
}

// A log's clock that is ahead looks like a log that was moved, and whose events were committed
// again.
func TestRecordedIsTheEarlierTime(t *testing.T) {
	for _, ahead := range []time.Duration{-time.Hour, 0, 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(ahead) }})
			want := time.Now().Add(min(ahead, 0))
			first := record(t, log, order, keys)
			time.Sleep(2 * time.Minute)

			var before *recovery.RecordedError
			_, err := recovery.Record(t.Context(), log, order, intentlog.Target{Contract: keys}, nil)
			require.ErrorAs(t, err, &before)

			decision := decisionOf(t, log, nil, nil)
			retry, err := decision.Apply(t.Context())
			require.NoError(t, err)

			var held *intentlog.HeldError
			require.ErrorAs(t, retry.Finish(t.Context(), nil, errReset), &held)

			for _, r := range []receipt.Request{first.Request, before.Request, decision.Request, retry.Request, held.Request} {
				require.WithinDuration(t, want, r.Recorded, 0)
			}
		})
	}
}

// A job's function cancels an action that it hasn't recorded, which records an empty request.
func TestRecordedOfPlaceholder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		w := s.openWorker()
		canceled := time.Now()
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, _ *worker.Job) error {
			return w.Cancel(ctx, "order", "charge", intentlog.Cancellation{})
		}))
		time.Sleep(time.Hour)

		var before *recovery.RecordedError
		_, err := recovery.Record(t.Context(), s.log, order, s.target, nil)
		require.ErrorAs(t, err, &before)
		require.WithinDuration(t, canceled, before.Request.Recorded, 0)
	})
}
