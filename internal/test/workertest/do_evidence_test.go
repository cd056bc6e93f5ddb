package workertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// A service replays the first response only while it has the key.
func TestDoRefusedAfterKeyExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		target := svc.target(receipt.Contract{KeyTTL: time.Hour, Replays: true})
		target.InDoubt = intentlog.AtLeastOnce
		w := open(t, memstore.New(), "w", target)
		leaveOpen(t, w, svc, "order")
		time.Sleep(2 * time.Hour)
		svc.next(refuse)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrAbandoned)
		require.Equal(t, 2, svc.sent())
	})
}

// The log and the worker share a clock, as with SQLite. Each bubble starts at the same time.
func TestDoSharedClockSetBack(t *testing.T) {
	svc, st := &fakeService{}, memstore.New()
	expired := func(t *testing.T) {
		_, err := open(t, st.Reopen(), "w", svc.target(keysForHour)).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, receipt.ReasonKeyExpired)
	}
	synctest.Test(t, func(t *testing.T) {
		leaveOpen(t, open(t, st.Reopen(), "first", svc.target(keysForHour)), svc, "order")
		time.Sleep(2 * time.Hour)
		expired(t)
	})
	runBubble(t, "recovery", func(t *testing.T) {
		time.Sleep(time.Minute)
		all, err := recovery.Recover(t.Context(), st, nil, nil)
		require.NoError(t, err)
		require.Equal(t, "[order/charge: HoldUnknown (key_expired)]", fmt.Sprint(all))
	})
	runBubble(t, "worker", func(t *testing.T) {
		time.Sleep(time.Minute)
		expired(t)
	})
}

// A worker without the target must not make the others forget that the card was declined.
func TestDoRefusalOutlastsUnknownTarget(t *testing.T) {
	for _, refusal := range []error{receipt.ReasonUnclearRefusal, receipt.ErrConflict} {
		synctest.Test(t, func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { return nil, refusal })
			w := open(t, st.Reopen(), "new", svc.target(keysForDay))
			old := open(t, st.Reopen(), "old", intentlog.Target{}, func(o *intentlog.Options) { o.Targets = nil })
			for _, w := range []*intentlog.Worker{w, old, w} {
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.True(t, isHeld(err), err)
			}
			require.Equal(t, 1, svc.sent())
		})
	}
}

// The log fails briefly, just before a throttled request is retried.
func TestDoOutageBeforeSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, away := &fakeService{}, new(atomic.Bool)
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			away.Store(true)
			time.AfterFunc(5*time.Second, func() { away.Store(false) })
			return nil, receipt.ErrUnprocessed
		})
		_, err := open(t, failingLog(away), "w", slowTarget(svc)).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoEnqueuedAfterJobFinished(t *testing.T) {
	w := open(t, memstore.New(), "w", slowTarget(&fakeService{}))
	require.NoError(t, w.Job(t.Context(), "order", func(context.Context, *intentlog.Job) error { return nil }))
	require.NoError(t, w.Enqueue(t.Context(), "order", "refund", pay(1)))
	_, err := w.Do(t.Context(), "order", "refund", pay(1))
	require.NoError(t, err)
}

// A key starts to age with the first request that may have arrived.
func TestRunUnreachableBeyondKeyTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, sent := time.Now(), new(atomic.Int32)
		down := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}}
		w := open(t, memstore.New(), "w", intentlog.Target{
			Base: "https://bank.example", Contract: keysForHour,
			Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				switch {
				case time.Since(begun) < 2*time.Hour:
					return down.RoundTrip(r)
				case sent.Add(1) == 1:
					return status(500), nil
				}
				return status(201), nil
			}),
		})
		startRun(t, w)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(3 * time.Hour)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}

// An enqueued request that fails the contract's check doesn't delay the target's other jobs.
func TestRunInvalidRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{Check: func(r receipt.Request) error {
			if r.Job == "invalid" {
				return intent.ErrInvalid
			}
			return nil
		}}}))
		startRun(t, w)
		for _, job := range []string{"invalid", "order"} {
			require.NoError(t, w.Enqueue(t.Context(), job, "charge", pay(1)))
			time.Sleep(5 * time.Second)
		}
		require.Equal(t, 1, svc.effectCount("order/charge"))
		require.Len(t, mustHolds(t, w), 1)
	})
}

// Failures of Auth don't count as failures of the service, which would pause the target.
func TestDoAuthKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bank.example", Auth: func(*http.Request) error { panic("no token") }})
		begun := time.Now()
		for i := range 20 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.ErrorIs(t, err, receipt.ReasonAuth)
		}
		require.Zero(t, time.Since(begun))
	})
}

// FindTarget is slow after a read of the log. Meanwhile an operator rejects the action.
func TestDoRejectedDuringFindTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st, finds := &fakeService{}, memstore.New(), 0
		log := newHookStore(st)
		log.onAppend(func(_ []store.Event, do func() error) error { return errors.Join(do(), errReset) })
		w, err := intentlog.Open(t.Context(), log, &intentlog.Options{WorkerID: "w", FindTarget: func(ctx context.Context, _ string) (intentlog.Target, error) {
			if finds++; finds == 2 {
				next := open(t, st.Reopen(), "w", slowTarget(svc))
				_, _ = next.Recover(ctx)
				require.NoError(t, next.Resolve(ctx, mustHolds(t, next)[0].ID, intentlog.Reject, "ada", "asked"))
			}
			return slowTarget(svc), nil
		}})
		require.NoError(t, err)
		defer w.Close()
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.Zero(t, svc.sent())
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
	})
}

// A refusal says nothing about a request that an operator has allowed since.
func TestDoRetriedDuringRefusal(t *testing.T) {
	// retry sends the request once more. It takes effect, and its response is lost.
	retry := func(t *testing.T, svc *fakeService, w *intentlog.Worker) {
		_, err := w.Recover(t.Context(), "order")
		require.NoError(t, err)
		svc.next(loseResponse)
		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, intentlog.Retry, "ada", "the card has money"))
	}
	check := func(t *testing.T, svc *fakeService, w *intentlog.Worker) {
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, 1, svc.effectCount("order/charge"))
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	}
	for name, inFlight := range map[string]time.Duration{"held": 0, "owner_returns": time.Second} {
		runBubble(t, "by_lookup/"+name, func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
				time.Sleep(inFlight)
				return nil, errReset
			})
			owner := open(t, st.Reopen(), "owner", svc.target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return nil, errReset
			}}))
			go owner.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(time.Second / 2)
			log := &takesOver{Store: st.Reopen()}
			check(t, svc, open(t, log, "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if svc.effectCount(r.Key) > 0 {
					return svc.lookup(ctx, r)
				}
				log.sees.Store(true)
				time.Sleep(3 * time.Second) // for a heartbeat
				retry(t, svc, owner)
				return nil, receipt.ErrRejected
			}}), func(o *intentlog.Options) { o.TakeoverAfter = 8 * time.Second }))
		})
	}
	runBubble(t, "by_response", func(t *testing.T) {
		svc, log := (&fakeService{}).next(refuse), newHookStore(memstore.New())
		target := svc.target(receipt.Contract{KeyTTL: time.Hour, Replays: true})
		log.onAppend(func(events []store.Event, do func() error) error {
			if hasEvent(events, store.ActionRejected) {
				log.onAppend(nil)
				time.Sleep(time.Hour) // the key expires
				retry(t, svc, open(t, &takesOver{Store: log.Reopen()}, "other", target))
			}
			return do()
		})
		check(t, svc, open(t, log, "w", target))
	})
}

// The first response is lost, and the service refuses the retry.
func TestDoRetryRefused(t *testing.T) {
	for _, code := range []int{400, 402} {
		for _, replays := range []bool{false, true} {
			runBubble(t, fmt.Sprint(code, "/Replays=", replays), func(t *testing.T) {
				sent := 0
				w := open(t, memstore.New(), "w", intentlog.Target{
					Base:     "https://bank.example",
					Contract: receipt.Contract{KeyTTL: time.Hour, Replays: replays, HTTP: receipt.HTTP{FinalStatuses: []int{code}}},
					Transport: roundTrip(func(*http.Request) (*http.Response, error) {
						if sent++; sent == 1 {
							return nil, errReset
						}
						return status(code), nil
					}),
				})
				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, 2, sent)
				require.Equal(t, replays, errors.Is(err, intentlog.ErrNoEffect), err)
				require.Equal(t, !replays, isHeld(err), err)
			})
		}
	}
}

// An enqueued action is held before any request. The same run of the job still sends it.
func TestJobEnqueuedActionHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, found := &fakeService{}, false
		target := slowTarget(svc)
		target.InDoubt = intentlog.AtMostOnce
		w := open(t, memstore.New(), "w", target, func(o *intentlog.Options) {
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
				if !found {
					return intentlog.Target{}, errReset
				}
				return target, nil
			}
		})
		svc.next(respondLate("tx", func() { _ = w.Enqueue(t.Context(), "order", "mail", intent.POST("mailer", "/", nil)) }))
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			_, err = j.Do(ctx, "ship", pay(1))
			require.ErrorIs(t, err, receipt.ReasonUnknownTarget)
			found = true
			_, err = j.Do(ctx, "ship", pay(1))
			return err
		}))
		require.Equal(t, 1, svc.effectCount("order/mail"))
	})
}
