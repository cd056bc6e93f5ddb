package worker_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestRecoverSlowLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &fakeService{}
		quick := &fakeService{}
		st := memstore.New(nil)
		targets := func(o *worker.Options) {
			lookupAfter := func(svc *fakeService, wait time.Duration) receipt.Lookup {
				return func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
					select {
					case <-time.After(wait):
						return svc.lookup(ctx, r)
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
			}
			o.Targets = intentlog.Targets{
				"slow": withoutBreaker(slow.target(receipt.Contract{Lookup: lookupAfter(slow, time.Hour)})),
				"bank": withoutBreaker(quick.target(receipt.Contract{Lookup: lookupAfter(quick, time.Second)})),
			}
		}
		first := open(t, st.Reopen(), "w", intentlog.Target{}, targets)
		for i := range 40 {
			for _, target := range []string{"slow", "bank"} {
				slow.next(loseResponse)
				quick.next(loseResponse)
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				_, err := first.Do(ctx, fmt.Sprint(target, "-", i), "charge", intent.POST(target, "/", nil))
				cancel()
				require.Error(t, err)
			}
			time.Sleep(time.Minute)
		}
		require.NoError(t, first.Close())
		w := open(t, st.Reopen(), "w", intentlog.Target{}, targets)
		open := func() (n int) {
			all, err := w.Holds(t.Context())
			require.NoError(t, err)
			for _, h := range all {
				if h.Intent.Target == "bank" {
					n++
				}
			}
			return n
		}
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			_, _ = w.RunOnce(ctx)
			cancel()
			time.Sleep(time.Minute) // the lookups in flight end
		}
		require.Zero(t, open())
		for i := range 40 {
			_, err := w.Receipt(t.Context(), fmt.Sprint("bank-", i), "charge")
			require.NoError(t, err)
		}
	})
}

func TestRecoverJobFinishedElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		first := open(t, st.Reopen(), "w", svc.target(keysForDay))
		const jobs = 100 // more than Recover handles concurrently
		for i := range jobs {
			svc.next(loseRequest)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := first.Do(ctx, fmt.Sprint("job-", i), "charge", pay(1))
			cancel()
			require.Error(t, err)
		}
		require.NoError(t, first.Close())
		svc.faults = nil
		other := open(t, st.Reopen(), "w", svc.target(keysForDay))
		var begun atomic.Bool
		settled := make(chan struct{})
		slow := svc.target(keysForDay)
		slow.Send = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if begun.CompareAndSwap(false, true) { // another worker recovers the last job first
				_, err := other.RunOnce(ctx, "job-99")
				require.NoError(t, err)
				close(settled)
			}
			<-settled
			return svc.send(ctx, r)
		}
		w := open(t, st.Reopen(), "w", slow)
		before := svc.sent()
		_, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.Equal(t, jobs, svc.sent()-before, "no job is sent twice")
		for i := range jobs {
			require.Equal(t, 1, svc.effectCount(fmt.Sprint("job-", i)+"/charge"))
		}
	})
}

func TestRecoverRepeatedAppendsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		here := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
		leaveOpen(t, here, svc, "a", "b", "c")
		there := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		recover := func() {
			for _, w := range []*worker.Worker{here, there} {
				_, err := w.RunOnce(t.Context(), "a", "b", "c")
				require.NoError(t, err)
				_, err = w.Do(t.Context(), "a", "charge", pay(1))
				require.ErrorAs(t, err, new(*intentlog.HeldError))
			}
		}
		recover()
		before := countEvents(t, st, "")
		for range 20 {
			recover()
		}
		ctx, stop := context.WithTimeout(t.Context(), testenv.Sample(t, 24*time.Hour))
		defer stop()
		go func() { _ = here.Run(ctx) }()
		_ = there.Run(ctx)
		require.Equal(t, before, countEvents(t, st, ""))
	})
}

func TestRecoverCorruptHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "broken", "charge", pay(1))
		require.NoError(t, err)
		corruptJob(t, st, "broken")
		corruptJob(t, st, "strange")
		for _, w := range []*worker.Worker{w, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))} {
			all, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Len(t, all, 2)
			require.Equal(t, "broken", all[0].Job)
			require.ErrorIs(t, all[0].Err, history.ErrMalformed)
			_, err = w.Do(t.Context(), "broken", "refund", pay(1))
			require.Error(t, err)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			_, err = w.Do(t.Context(), "other", "charge", pay(1))
			require.NoError(t, err)
		}
	})
}

// queries is a service that notes each query, and throttles the first request.
type queries []string

func (q *queries) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	*q = append(*q, r.URL.RawQuery)
	if len(*q) == 1 {
		return respondWith(429, "Retry-After", "1", "")(), nil
	}
	return status(201), nil
}

// A parameter that was not recorded may have been no credential. Without it, the request
// would be another one.
func TestRecoverSecretInQuery(t *testing.T) {
	secret := strings.Repeat("k", 54)
	add := func(r *http.Request) error { r.URL.RawQuery = "code=" + secret; return nil }
	for name, row := range map[string]struct {
		query string
		auth  func(*http.Request) error
		sends int
	}{
		"auth_adds_it":      {"code=" + secret, add, 2},
		"no_auth":           {"code=" + secret, nil, 1},
		"auth_adds_another": {"key=" + secret, intentlog.Bearer("t"), 1},
		"coupon":            {"code=SAVE10", nil, 2},
	} {
		runBubble(t, name, func(t *testing.T) {
			var sent queries
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "http://pay.test", Transport: &sent, Auth: row.auth})
			callSDK(t.Context(), w, "purge", "http://pay.test/purge?"+row.query, "{}")
			time.Sleep(time.Minute)
			all, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Len(t, sent, row.sends)
			require.Equal(t, row.query, sent[len(sent)-1])
			require.Equal(t, row.sends == 1, isHeld(all[0].Err), "%v", all[0].Err)
			for _, e := range eventsOf(t, w, all[0].Job) {
				require.NotContains(t, e.Detail, secret)
			}
			require.NoError(t, callSDK(t.Context(), w, "purge", "http://pay.test/purge?"+row.query, "{}").err)
			_, err = w.Do(t.Context(), "other", "purge", intent.POST("bank", "/purge?code="+secret, 1))
			require.ErrorIs(t, err, intent.ErrInvalid)
		})
	}
}

// stallingLog is a log whose Load calls stall before it reads.
type stallingLog struct {
	store.WorkerStore
	stall time.Duration
}

func (l *stallingLog) Load(ctx context.Context, job string) (store.History, error) {
	time.Sleep(l.stall)
	return l.WorkerStore.Load(ctx, job)
}

// The time that a read takes must not count twice towards SettlesWithin.
func TestRecoverSlowRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &stallingLog{WorkerStore: memstore.New(nil)}
		sends := 0
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
			MaxSends: 1,
			Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				sends++
				return nil, io.ErrUnexpectedEOF
			},
			Contract: receipt.Contract{SettlesWithin: 20 * time.Second, Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return nil, receipt.ErrAbsent
			}},
		}}})
		require.NoError(t, err)
		defer w.Close()
		_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
		require.ErrorAs(t, err, new(*intentlog.HeldError))

		log.stall = 12 * time.Second
		_, err = w.RunOnce(t.Context(), "j")
		require.NoError(t, err)
		require.Equal(t, 1, sends, "after 12 s, the first request may still arrive")
		_, err = w.RunOnce(t.Context(), "j")
		require.NoError(t, err)
		require.Equal(t, 2, sends, "after 24 s, it can't")
	})
}

// The lookup finds a payout that has failed. Only the contract's ParseObject can tell.
func TestOwnLoopNeedsParseObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		contract := payouts()
		lookup := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "po_1", Body: []byte(payout("po_1", "failed"))}, nil
		}
		_, err := recovery.Record(t.Context(), st, pay(1).WithAction("order", "charge"), intentlog.Target{Contract: contract}, nil)
		require.NoError(t, err)
		decisions, err := recovery.Recover(t.Context(), st, lookup, &recovery.Options{Alone: true})
		require.NoError(t, err)
		require.Equal(t, "[order/charge: HoldUnknown (unknown_target)]", fmt.Sprint(decisions))
		require.Contains(t, decisions[0].Message, "Options.Targets")
		_, err = decisions[0].Apply(t.Context())
		require.Equal(t, receipt.ReasonUnknownTarget, heldFor(err))

		decisions, err = recovery.Recover(t.Context(), st, lookup, &recovery.Options{Alone: true, Targets: intentlog.Targets{"bank": {Contract: contract}}})
		require.NoError(t, err)
		require.Equal(t, "[order/charge: Rejected (rejected)]", fmt.Sprint(decisions))
	})
}

// Without its parameter, the request would purge everything.
func TestOwnLoopLacksSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		w := open(t, st, "w", answering(reply(429, "")).target(receipt.Contract{}))
		require.Error(t, w.Call(t.Context(), "cache", "purge", anyPOST, func(ctx context.Context) error { return send(ctx, w, "POST /purge?key=a", "{}") }))
		decisions, err := recovery.Recover(t.Context(), st, nil, nil)
		require.NoError(t, err)
		claim, err := decisions[0].Apply(t.Context())
		require.ErrorContains(t, err, "Target.Auth")
		require.Nil(t, claim)
	})
}
