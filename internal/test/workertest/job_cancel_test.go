package workertest

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// silentStore is a log that doesn't respond while silent is true.
type silentStore struct {
	store.Store
	silent atomic.Bool
}

func (s *silentStore) wait(ctx context.Context) context.Context {
	if s.silent.Load() {
		<-ctx.Done()
	}
	return ctx
}

func (s *silentStore) Load(ctx context.Context, job string) (store.History, error) {
	return s.Store.Load(s.wait(ctx), job)
}

func (s *silentStore) View(ctx context.Context, job string) (store.History, error) {
	return s.Load(ctx, job)
}

func (s *silentStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	return s.Store.Append(s.wait(ctx), job, after, events, x)
}

// Calls end with their context, although the log doesn't respond.
func TestWorkerSilentLog(t *testing.T) {
	for _, call := range []string{"Do", "Enqueue", "Resolve", "Recover", "Plan", "Job/start", "Job/Compute", "Job/finish"} {
		runBubble(t, call, func(t *testing.T) {
			log := &silentStore{Store: memstore.New()}
			w := open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			log.silent.Store(call != "Job/Compute" && call != "Job/finish")
			begun := time.Now()
			var err error
			switch call {
			case "Do":
				_, err = w.Do(ctx, "order", "charge", pay(1))
			case "Enqueue":
				err = w.Enqueue(ctx, "order", "charge", pay(1))
			case "Recover":
				_, err = w.Recover(ctx, "order")
			case "Plan":
				_, err = w.Plan(ctx, "order")
			case "Resolve":
				err = w.Resolve(ctx, "order/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/3", intentlog.Confirm, "ada", "asked")
			default:
				err = w.Job(ctx, "order", func(ctx context.Context, j *intentlog.Job) (err error) {
					if log.silent.Store(true); call == "Job/Compute" {
						_, err = intentlog.Compute(ctx, j, "price", func(context.Context) (int, error) { return 1, nil })
					}
					return err
				})
			}
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Less(t, time.Since(begun), 2*time.Second)
		})
	}
}

// The caller leaves while the job's end is about to send an open action.
func TestJobCanceledBeforeSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, log := &fakeService{}, newHookStore(memstore.New())
		target := svc.target(receipt.Contract{})
		target.Parallel = 1
		w := open(t, log, "w", target)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		log.onAppend(func(_ []store.Event, do func() error) error { defer leave(); return do() })
		require.Error(t, w.Job(ctx, "order", func(context.Context, *intentlog.Job) error { return nil }))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for _, job := range []string{"other", "order"} {
			_, err := w.Do(ctx, job, "charge", pay(1))
			require.NoError(t, err)
		}
	})
}

// Callers that leave don't count as failures of the service.
func TestDoManyCallersLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(time.Minute))
		target := slowTarget(svc)
		target.Parallel = 1
		w := open(t, memstore.New(), "w", target)
		for i := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err := w.Do(ctx, fmt.Sprint("order-", i), "charge", pay(1))
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.Equal(t, 1, svc.sent())
		for i := range 20 {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1))
			require.NoError(t, err)
		}
		require.Equal(t, 20, svc.sent())
	})
}

// The worker's next process finishes and deletes the job while a request is in flight.
func TestJobDeletedDuringRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := (&fakeService{}).next(respondLate("tx", func() { time.Sleep(5 * time.Second) })), memstore.New()
		run := func() error {
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}))
			return w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) (err error) {
				if _, err = j.Do(ctx, "charge", pay(1)); err == nil {
					_, err = j.Do(ctx, "ship", pay(1))
				}
				return err
			})
		}
		first := make(chan error, 1)
		go func() { first <- run() }()
		time.Sleep(time.Second)
		require.NoError(t, run())
		deleteJobs(t, st, "order")
		err := <-first
		require.Equal(t, 1, svc.effectCount("order/ship"))
		require.ErrorIs(t, err, intentlog.ErrJobDeleted)
		require.Zero(t, countEvents(t, st, ""))
	})
}

// An errgroup cancels its context with the first error as the cause. That error is the outcome
// of another action.
func TestDoCanceledByRefusal(t *testing.T) {
	cause := &intentlog.RejectedError{Action: "other/charge"}
	for _, call := range []string{"Do", "Call", "Call/returns_cause", "Call/ignores_error"} {
		runBubble(t, call, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				cancel(cause)
				time.Sleep(time.Second)
				return status(201), nil
			})})
			var err error
			if call == "Do" {
				_, err = w.Do(ctx, "order", "charge", pay(1))
			} else {
				err = w.Call(ctx, "order", "charge", func(ctx context.Context) error {
					_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=1")
					return map[string]error{"Call": err, "Call/returns_cause": context.Cause(ctx)}[call]
				})
			}
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			if call != "Call/returns_cause" {
				require.ErrorIs(t, err, context.Canceled)
				require.False(t, intentlog.Permanent(err))
			}
			time.Sleep(time.Minute)
			_, err = w.Receipt(t.Context(), "order", "charge")
			require.NoError(t, err)
		})
	}
}

// A goroutine of the function starts its request after the function has returned a refusal, while
// Call reads the log.
func TestCallRequestAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		log := memstore.NewWith(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Load" {
				time.Sleep(time.Second)
			}
			return nil, nil
		}})
		w := open(t, log, "w", intentlog.Target{
			Base: "https://bank.example", Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}},
			Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				if sent.Add(1) == 1 {
					return status(402), nil
				}
				return status(201), nil
			}),
		})
		late := make(chan error, 1)
		err := w.Call(t.Context(), "order", "charge", func(ctx context.Context) error {
			_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=1")
			go func() {
				time.Sleep(time.Millisecond)
				_, _, _, err := post(ctx, w.Client(), "https://bank.example/payments", "a=2")
				late <- err
			}()
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Error(t, <-late)
		require.Equal(t, int32(1), sent.Load())
	})
}

func TestClientForDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			time.Sleep(time.Minute)
			return status(201), nil
		})})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, w.Call(ctx, "order", "charge", func(ctx context.Context) error {
			_, _, _, err := post(t.Context(), w.ClientFor(ctx), "https://bank.example/payments", "a=1")
			return err
		}), context.DeadlineExceeded)
	})
}
