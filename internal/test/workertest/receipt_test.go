package workertest

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestReceiptUnknownAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.ErrorIs(t, err, receipt.ErrAbsent)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "another worker may be about to do it")
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		r, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.Equal(t, "tx-order/charge", r.Reference)
	})
}

func TestReceiptAs(t *testing.T) {
	type effect struct{ ID string }
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	for range 2 {
		e, err := receipt.As[effect](w.Do(t.Context(), "order-1", "charge", intent.POST("pay", "/charges", nil)))
		require.NoError(t, err)
		require.Equal(t, "effect-1", e.ID)
	}
	pay.Next(intenttest.LoseResponse)
	_, err := receipt.As[effect](w.Do(t.Context(), "order-2", "charge", intent.POST("pay", "/charges", nil)))
	held, ok := errors.AsType[*intentlog.HeldError](err)
	require.True(t, ok, "%v", err)
	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Confirm, "ada", "the dashboard has it"))
	_, err = receipt.As[effect](w.Receipt(t.Context(), "order-2", "charge"))
	require.ErrorIs(t, err, receipt.ErrNoBody)
	require.ErrorContains(t, err, "ada confirmed it")
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
}

// A receipt that arrives after a decision is recorded, and a contradiction is
// reported (guarantee 7).
func TestReceiptLate(t *testing.T) {
	setup := func(t *testing.T) (svc *fakeService, st *memstore.Store, w, other *intentlog.Worker, errors *atomic.Int32) {
		svc, st, errors = &fakeService{}, memstore.New(), new(atomic.Int32)
		withLogger := func(o *intentlog.Options) { o.Logger = slog.New(errorCounter{errors: errors}) }
		w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), withLogger)
		time.Sleep(time.Second)
		return svc, st, w, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), withLogger), errors
	}
	decide := func(t *testing.T, w *intentlog.Worker, r intentlog.Resolution) {
		t.Helper()
		_, err := w.Recover(t.Context())
		require.NoError(t, err)
		holds, err := w.Holds(t.Context())
		require.NoError(t, err)
		require.Len(t, holds, 1)
		require.NoError(t, w.Resolve(t.Context(), holds[0].ID, r, "ada", "it seemed so"))
	}
	// reported checks that the logger and Recover report a duplicate effect.
	reported := func(t *testing.T, st *memstore.Store, w *intentlog.Worker, errors *atomic.Int32) {
		t.Helper()
		synctest.Wait()
		require.NotZero(t, errors.Load(), "an error is logged")
		all, err := recovery.Recover(t.Context(), st.Reopen(), nil, nil)
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, receipt.ReasonDuplicateEffect, all[0].Reason)
		all, err = w.Recover(t.Context())
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, receipt.ReasonDuplicateEffect, all[0].Reason)
	}
	runBubble(t, "after_rejection", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() { decide(t, other, intentlog.Reject) }))
		r, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "tx-1", r.Reference)
		reported(t, st, w, errors)
	})
	runBubble(t, "after_job_ended", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			decide(t, other, intentlog.Reject)
			require.Error(t, other.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "charge", pay(1))
				return err
			}))
		}))
		r, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "tx-1", r.Reference)
		reported(t, st, w, errors)
	})
	runBubble(t, "different_reference", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			svc.next(respondLate("tx-2", func() {}))
			decide(t, other, intentlog.Retry)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 2, svc.effectCount("order/charge"))
		reported(t, st, w, errors)
	})
	runBubble(t, "same_reference", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			svc.next(respondLate("tx-1", func() {}))
			decide(t, other, intentlog.Retry)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Zero(t, errors.Load())
		all, err := recovery.Recover(t.Context(), st.Reopen(), nil, nil)
		require.NoError(t, err)
		require.Empty(t, all)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
	})
}

// An SDK asks for an upload URL, and then uploads.
func TestReceiptOfIncompleteCall(t *testing.T) {
	for _, problem := range []string{"too_large", "unknown_target", "canceled", "first_refused"} {
		t.Run(problem, func(t *testing.T) {
			svc := intenttest.NewService(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
			w := intenttest.Open(t, intentlog.Targets{"files": svc.Target()})
			upload := func(problem string) error {
				return w.Call(t.Context(), "order", "upload", func(ctx context.Context) error {
					_, _, _, err := post(ctx, w.Client(), svc.URL()+"/urls", "")
					require.NoError(t, err)
					ctx, cancel := context.WithCancel(ctx)
					defer cancel()
					url, body := svc.URL()+"/files", "text"
					switch problem {
					case "too_large":
						body = strings.Repeat("x", intent.MaxPayload+1)
					case "unknown_target":
						url = "http://uploads.invalid/files"
					case "canceled":
						cancel()
					}
					_, _, _, err = post(ctx, w.Client(), url, body)
					return err
				})
			}
			if problem == "first_refused" {
				svc.Next(intenttest.Respond(402, "no"))
				require.NoError(t, upload(""))
				_, err := w.Receipt(t.Context(), "order", "upload")
				require.ErrorAs(t, err, new(*intentlog.RejectedError))
				require.NotErrorIs(t, err, intentlog.ErrNoEffect)
				return
			}
			require.Error(t, upload(problem))
			_, err := w.Receipt(t.Context(), "order", "upload")
			require.ErrorIs(t, err, intentlog.ErrCallIncomplete)

			require.NoError(t, upload(""))
			_, err = w.Receipt(t.Context(), "order", "upload")
			require.NoError(t, err)
			require.Len(t, svc.Effects(), 2)
		})
	}
}
