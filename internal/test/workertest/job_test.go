package workertest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestJob(t *testing.T) {
	setup := func(t *testing.T) (*fakeService, *intentlog.Worker) {
		svc := &fakeService{}
		return svc, open(t, memstore.New(), "w", svc.target(receipt.Contract{}))
	}
	runBubble(t, "Do_inside_Compute", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			require.NoError(t, err)
			_, err = intentlog.Compute(ctx, j, "x", func(ctx context.Context) (int, error) {
				_, err := j.Do(ctx, "mail", pay(1))
				require.Error(t, err)
				require.NotErrorIs(t, err, intentlog.ErrNoEffect, "it is done")
				require.True(t, intentlog.Permanent(err))
				_, err = w.Do(ctx, "other", "mail", pay(1))
				require.Error(t, err)
				_, err = intentlog.Compute(ctx, j, "y", func(context.Context) (int, error) { return 1, nil })
				require.Error(t, err)
				return 1, nil
			})
			return err
		}))
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "reentrant_calls", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			_, err := intentlog.Compute(ctx, j, "x", func(context.Context) (int, error) {
				_, err := j.Do(ctx, "mail", pay(1)) // the outer context hides the computation
				require.NoError(t, err)
				return intentlog.Compute(ctx, j, "y", func(context.Context) (int, error) { return 1, nil })
			})
			require.NoError(t, err)
			_, err = w.Do(t.Context(), "case", "ticket", pay(1))
			require.NoError(t, err)
			again := func(ctx context.Context, _ *intentlog.Job) error {
				return w.Job(ctx, "case", func(context.Context, *intentlog.Job) error { return nil })
			}
			require.Error(t, again(ctx, j))
			require.Error(t, w.Job(ctx, "other", again), "from inside another job")
			return nil
		}))
		require.Equal(t, 2, svc.sent())
	})
	runBubble(t, "concurrent_steps", func(t *testing.T) {
		svc, w := setup(t)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			var wg sync.WaitGroup
			for i := range 30 {
				wg.Go(func() {
					_, err := j.Do(ctx, fmt.Sprint("mail-", i%15), pay(i%15))
					if err != nil {
						require.ErrorIs(t, err, intentlog.ErrActionReused)
					}
				})
				wg.Go(func() {
					n, err := intentlog.Compute(ctx, j, fmt.Sprint("c-", i%10), func(context.Context) (int, error) {
						time.Sleep(time.Second)
						return i, nil
					})
					require.NoError(t, err)
					require.Equal(t, i%10, n%10)
				})
			}
			wg.Wait()
			return nil
		}))
		require.Equal(t, 15, svc.sent())
		actions, err := w.Actions(t.Context(), "case")
		require.NoError(t, err)
		require.Len(t, actions, 15)
	})
	runBubble(t, "action_reused", func(t *testing.T) {
		svc, w := setup(t)
		err := w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			for range 3 {
				if _, err := j.Do(ctx, "mail", pay(1)); err != nil {
					return err
				}
			}
			return nil
		})
		require.ErrorIs(t, err, intentlog.ErrActionReused)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "hold_ignored", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(loseResponse)
		for range 3 {
			require.ErrorAs(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, _ = j.Do(ctx, "mail", pay(1)) // the error is ignored
				_, err := j.Do(ctx, "ticket", pay(1))
				held := (*intentlog.HeldError)(nil)
				require.ErrorAs(t, err, &held)
				require.Equal(t, "case/ticket", held.Waiting)
				return nil
			}), new(*intentlog.HeldError))
		}
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "Do_after_return", func(t *testing.T) {
		svc, w := setup(t)
		late := make(chan error, 2)
		require.NoError(t, w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			go func() {
				time.Sleep(time.Second)
				_, err := j.Do(ctx, "mail", pay(1))
				late <- err
				_, err = w.Do(ctx, "case", "ticket", pay(1))
				late <- err
			}()
			return err
		}))
		err := <-late
		require.Error(t, err)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "it is done")
		require.Error(t, <-late)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "second_action_refused", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(nil, refuse)
		err := w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "mail", pay(1))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ticket", pay(1))
			require.ErrorIs(t, err, intentlog.ErrNoEffect)
			return err
		})
		require.ErrorAs(t, err, new(*intentlog.RejectedError))
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		require.True(t, intentlog.Permanent(err))
	})
	runBubble(t, "other_job_refused", func(t *testing.T) {
		svc, w := setup(t)
		svc.next(nil, refuse)
		run := func() error {
			return w.Job(t.Context(), "case", func(ctx context.Context, j *intentlog.Job) error {
				_, err := j.Do(ctx, "mail", pay(1))
				if err == nil {
					_, err = w.Do(ctx, "other", "charge", pay(1))
				}
				return err
			})
		}
		for range 3 {
			require.ErrorAs(t, run(), new(*intentlog.RejectedError))
		}
		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"case"}, jobs)
	})
}

// A job that repeats a held action gets the operator's decision.
func TestJobRepeatsResolvedAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		startRun(t, w)
		svc.next(loseResponse)
		resolved := false
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		err := w.Job(ctx, "order", func(ctx context.Context, j *intentlog.Job) error {
			for {
				_, err := j.Do(ctx, "charge", pay(1))
				var held *intentlog.HeldError
				if !errors.As(err, &held) {
					return err
				}
				if !resolved {
					resolved = true
					require.NoError(t, w.Resolve(ctx, held.ID, intentlog.Confirm, "ada", "the bank has it"))
				}
				time.Sleep(time.Minute)
			}
		})
		require.NoError(t, err)
	})
}

// A job that repeats a held action gets the result of a new lookup.
func TestJobRepeatsHeldAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		down := true
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if down {
				return nil, receipt.ReasonTransport
			}
			return svc.lookup(ctx, r)
		}}))
		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		err := w.Job(ctx, "order", func(ctx context.Context, j *intentlog.Job) error {
			for {
				_, err := j.Do(ctx, "charge", pay(1))
				if !errors.As(err, new(*intentlog.HeldError)) {
					return err
				}
				down = false
				time.Sleep(time.Minute)
			}
		})
		require.NoError(t, err)
	})
}

// An invalid request says nothing about the recorded action of that name.
func TestJobInvalidRequestForConfirmedAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			if _, err := j.Do(ctx, "first", pay(1)); err != nil {
				return err
			}
			_, err := other.Do(t.Context(), "order", "charge", pay(2)) // takes the job over
			require.NoError(t, err)
			_, err = j.Do(ctx, "charge", intent.POST("bank", "/payments", make(chan int))) // cannot be encoded
			require.Equal(t, 1, svc.effectCount("order/charge"))
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrMismatch)
	})
}
