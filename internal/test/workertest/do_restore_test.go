package workertest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// restorable is a log whose histories a test can replace by an older copy.
type restorable struct {
	store.Store
	now atomic.Pointer[memstore.Store]
}

func newRestorable() *restorable {
	s := &restorable{Store: memstore.New()}
	s.now.Store(memstore.New())
	return s
}

func (s *restorable) Load(ctx context.Context, job string) (store.History, error) {
	return s.now.Load().Load(ctx, job)
}

func (s *restorable) View(ctx context.Context, job string) (store.History, error) {
	return s.Load(ctx, job)
}

func (s *restorable) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	return s.now.Load().Append(ctx, job, after, events, x)
}

// dump copies the job "order". The result restores the copy, and then acts like the given fault.
func (s *restorable) dump(t *testing.T, then fault) fault {
	h, err := s.Load(t.Context(), "order")
	require.NoError(t, err)
	var events []store.Event
	for _, r := range h.Records {
		events = append(events, r.Event)
	}
	older := memstore.New()
	_, err = older.Append(t.Context(), "order", store.Head{}, events, store.Index{})
	require.NoError(t, err)
	return func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error) {
		s.now.Store(older)
		return then(ctx, r, do)
	}
}

// An older copy of the log is restored while a request is in flight.
func TestDoLogRestored(t *testing.T) {
	respond := respondLate("tx", func() {})
	run := func(name string, test func(*testing.T, *fakeService, *restorable, *intentlog.Worker)) {
		runBubble(t, name, func(t *testing.T) {
			svc, log := &fakeService{}, newRestorable()
			w := open(t, log, "w", svc.target(receipt.Contract{}))
			_, err := w.Do(t.Context(), "order", "reserve", pay(1))
			require.NoError(t, err)
			test(t, svc, log, w)
			require.Equal(t, map[string]int{"order/reserve": 1, "order/charge": 1}, svc.effectCounts())
		})
	}
	run("response_lost", func(t *testing.T, svc *fakeService, log *restorable, w *intentlog.Worker) {
		svc.next(log.dump(t, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	run("copy_has_request/response_lost", func(t *testing.T, svc *fakeService, log *restorable, w *intentlog.Worker) {
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		svc.next(log.dump(t, loseResponse))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	run("copy_has_request/confirmed", func(t *testing.T, svc *fakeService, log *restorable, w *intentlog.Worker) {
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		svc.next(log.dump(t, respond))
		for range 2 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
		}
	})
	runBubble(t, "name_used_again", func(t *testing.T) {
		svc, log := &fakeService{}, newRestorable()
		w, other := open(t, log, "w", slowTarget(svc)), open(t, log, "other", slowTarget(svc))
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			log.now.Store(memstore.New())
			_, _ = other.Do(t.Context(), "order", "charge", pay(2))
			return nil, receipt.ErrRejected
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.JSONEq(t, `{"amount":2}`, svc.bodies["order/charge"])
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
	})
	runBubble(t, "name_used_again/same_body", func(t *testing.T) {
		svc, log := &fakeService{}, newRestorable()
		w, other := open(t, log, "w", slowTarget(svc)), open(t, log, "other", slowTarget(svc))
		refund := intent.POST("bank", "/refunds", map[string]int{"amount": 1})
		svc.next(respondLate("tx", func() {
			log.now.Store(memstore.New())
			_ = other.Enqueue(t.Context(), "order", "charge", refund)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		_, err = other.Do(t.Context(), "order", "charge", refund)
		require.NoError(t, err)
		require.Equal(t, 2, svc.sent(), "the payment's receipt doesn't confirm the refund")
	})
	run("in_job", func(t *testing.T, svc *fakeService, log *restorable, w *intentlog.Worker) {
		svc.next(log.dump(t, respond))
		require.ErrorIs(t, w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ship", pay(1))
			return err
		}), intentlog.ErrJobDeleted)
	})
	run("in_recovery", func(t *testing.T, svc *fakeService, log *restorable, w *intentlog.Worker) {
		svc.next(log.dump(t, loseResponse))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		all, err := w.Recover(t.Context(), "order")
		require.NoError(t, err)
		require.ErrorIs(t, all[0].Err, intentlog.ErrJobDeleted)
	})
}
