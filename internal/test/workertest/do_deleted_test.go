package workertest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// deleteOthers runs and deletes other jobs while the request is in flight.
func deleteOthers(t *testing.T, st *memstore.Store, then fault) fault {
	return func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
		other := open(t, st.Reopen(), "other", (&fakeService{}).target(receipt.Contract{}))
		for i := range 5 {
			_, err := other.Do(context.WithoutCancel(ctx), jobID(i), "charge", pay(1))
			require.NoError(t, err)
		}
		deleteJobs(t, st, jobID(0), jobID(1), jobID(2), jobID(3), jobID(4))
		if then == nil {
			do()
			return &receipt.Receipt{Reference: "tx"}, nil
		}
		return then(ctx, r, do)
	}
}

func TestDoOtherJobsDeleted(t *testing.T) {
	runBubble(t, "confirmed", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, nil))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "refused", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, refuse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "response_lost", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, loseResponse))
		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "operator_retry", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(loseResponse, deleteOthers(t, st, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held)
		require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Retry, "ada", "asked"))
		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		require.Equal(t, 2, svc.sent())
	})
	runBubble(t, "throttled", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(deleteOthers(t, st, throttle))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoAfterJobDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		deleteJobs(t, st, "order")
		svc.next(throttle)
		_, err = w.Do(t.Context(), "order", "refund", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/refund"))
		_, err = w.Do(t.Context(), "order", "mail", pay(1))
		require.NoError(t, err)
	})
}

// A message is delivered twice. The first call pauses, while the second one finishes
// the job and the job is deleted. The first call must not start the job again.
func TestDoJobDeletedDuringCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		var sleep func()
		target := svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(receipt.Request) error {
			if then := sleep; then != nil {
				sleep = nil
				then()
			}
			return nil
		}}})
		w := open(t, st.Reopen(), "w", target)
		_, err := w.Do(t.Context(), "order", "reserve", pay(1))
		require.NoError(t, err)
		sleep = func() {
			_, err := open(t, st.Reopen(), "other", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			time.Sleep(48 * time.Hour)
			deleteJobs(t, st, "order")
		}
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}
