package workertest

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// Run retries for as long as the service keeps the key (guarantee 9).
func TestRunServiceOutage(t *testing.T) {
	for _, c := range []struct {
		name    string
		inDoubt intentlog.InDoubt
	}{{"default", 0}, {"AtLeastOnce", intentlog.AtLeastOnce}, {"AtMostOnce", intentlog.AtMostOnce}} {
		runBubble(t, "InDoubt="+c.name, func(t *testing.T) {
			svc, st := &fakeService{dedupes: true}, memstore.New()
			target := svc.target(keysForDay)
			target.InDoubt = c.inDoubt
			w := open(t, st.Reopen(), "w", target)
			for range 10 {
				svc.next(loseRequest)
			}
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			ctx, stop := context.WithTimeout(t.Context(), 3*time.Hour)
			defer stop()
			_ = w.Run(ctx)
			r, err := w.Receipt(t.Context(), "order", "charge")
			require.NoError(t, err)
			require.NotNil(t, r)
		})
	}
}

// A service that returns the same error for a day gets few requests.
func TestRunBackoff(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		contract receipt.Contract
		response *http.Response
		most     int32
	}{
		"500/keys":             {contract: keysForDay, response: status(500), most: 50},
		"409/keys":             {contract: keysForDay, response: status(409), most: 50},
		"401/nothing_promised": {response: status(401), most: 1},
		"401/keys":             {contract: keysForDay, response: status(401), most: 30},
		"429_for_an_hour":      {response: status(429, "Retry-After", "3600"), most: 25},
	} {
		runBubble(t, name, func(t *testing.T) {
			var sent atomic.Int32
			w := open(t, memstore.New(), "w", intentlog.Target{}, func(o *intentlog.Options) {
				o.Targets = intentlog.Targets{"bank": {Base: "https://bank.example", Contract: c.contract, Transport: roundTrip(func(*http.Request) (*http.Response, error) {
					sent.Add(1)
					resp := *c.response
					return &resp, nil
				})}}
			})
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			ctx, stop := context.WithTimeout(t.Context(), testenv.Sample(t, 20*time.Hour))
			defer stop()
			_ = w.Run(ctx)
			require.LessOrEqual(t, sent.Load(), c.most)
			require.Positive(t, sent.Load())
		})
	}
}

// Services that don't respond do not delay the jobs of other services.
func TestRunUnresponsiveServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		silent := func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		targets := intentlog.Targets{"bank": svc.target(receipt.Contract{})}
		for n := range 6 {
			name := fmt.Sprint("slow-", n)
			targets[name] = intentlog.Target{Contract: keysForDay, Timeout: time.Hour, Send: silent}
			for k := range 200 {
				enqueue(t, st, fmt.Sprint(name, "-", k), map[string]intent.Intent{"call": intent.POST(name, "/", nil)}, "call")
			}
		}
		w := open(t, st, "w", intentlog.Target{}, func(o *intentlog.Options) { o.Targets = targets })
		startRun(t, w)
		time.Sleep(10 * time.Second)
		for n := range 50 {
			enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n)}, "charge")
		}
		time.Sleep(5 * time.Second)
		require.Len(t, svc.effectCounts(), 50)
	})
}

func TestRunManyOpenJobs(t *testing.T) {
	const jobs = 2000
	svc, st := &fakeService{dedupes: true}, memstore.New()
	first := open(t, st.Reopen(), "w", svc.target(keysForDay))
	for i := range jobs {
		ctx, leave := context.WithCancel(t.Context())
		svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			leave()
			return nil, receipt.ReasonUnexpectedResponse
		})
		_, err := first.Do(ctx, fmt.Sprint("order-", i), "charge", pay(1))
		require.Error(t, err)
	}
	require.NoError(t, first.Close())
	target := svc.target(keysForDay)
	target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		time.Sleep(5 * time.Millisecond)
		return svc.lookup(ctx, r)
	}
	w := open(t, st.Reopen(), "w", target)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	go w.Run(t.Context())
	require.Eventually(t, func() bool {
		if svc.sent() < 2*jobs { // Stats allocates too, and a slow machine would call it more often
			return false
		}
		s, err := w.Stats(t.Context())
		return err == nil && s.Held+s.Active == 0
	}, time.Minute, 50*time.Millisecond)
	runtime.ReadMemStats(&after)
	require.Less(t, (after.TotalAlloc-before.TotalAlloc)/jobs, uint64(100<<10), "Run must not read all jobs whenever one finishes")
}

// A duplicate effect does not block the recovery of the job's later actions.
func TestRunAfterDuplicateEffect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{dedupes: false}, memstore.New()
		release := make(chan struct{})
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			<-release
			return &receipt.Receipt{Reference: "tx-old"}, nil
		})
		log := newHookStore(st)
		target := svc.target(receipt.Contract{KeyTTL: time.Hour}) // a service that breaks its promise
		target.Timeout = time.Hour
		old := open(t, log, "old", target)
		lost := make(chan error, 1)
		go func() { _, err := old.Do(t.Context(), "order", "charge", pay(1)); lost <- err }()
		time.Sleep(time.Second)
		next := open(t, st.Reopen(), "old", target) // the next process of the worker
		_, err := next.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		close(release)
		<-lost
		require.Equal(t, 1, len(mustHolds(t, next)))
		startRun(t, next)
		// The next request is lost, and its retry is throttled.
		svc.next(loseRequest, throttle)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err = next.Do(ctx, "order", "mail", pay(2))
		require.Error(t, err)
		time.Sleep(testenv.Sample(t, 24*time.Hour))
		_, err = next.Receipt(t.Context(), "order", "mail")
		require.NoError(t, err)
	})
}

// During a rolling update an old replica can get a job whose target only the new ones have.
func TestRunTargetOnOtherReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		newer := open(t, st.Reopen(), "new", svc.target(receipt.Contract{}))
		restore := svc.throttleAll()
		_, err := newer.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		require.NoError(t, newer.Close())
		startRun(t, open(t, st.Reopen(), "old", intentlog.Target{}, func(o *intentlog.Options) { o.Targets = nil }))
		time.Sleep(10 * time.Minute)
		restore()
		startRun(t, open(t, st.Reopen(), "new-2", svc.target(receipt.Contract{})))
		time.Sleep(10 * time.Minute)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// A later version of this library has written an event of a type that this one does not know.
func TestRunUnknownEventType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := (&fakeService{}).next(loseResponse), memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}))
		startRun(t, w)
		h := store.Head{Events: 1, Last: "order/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/1"}
		for i, typ := range []string{store.Started, "SOMETHING_NEW"} {
			e := store.Event{JobID: "order", EventID: fmt.Sprint("order/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/", i+1), Attempt: 1, Step: int32(i + 1), Type: typ, Detail: "{}"}
			after := store.Head{}
			if i > 0 {
				after = h
			}
			_, err := st.Reopen().Append(t.Context(), "order", after, []store.Event{e}, store.Index{Target: "bank"})
			require.NoError(t, err)
		}
		time.Sleep(time.Hour)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Error(t, err)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		require.Equal(t, 2, countEvents(t, st, ""))
		require.Zero(t, svc.sent())
		holds, err := w.Holds(t.Context())
		require.NoError(t, err)
		require.Empty(t, holds)
	})
}

// olderVersion is a log as an older version sees it: the job "order" has an event that it doesn't know.
type olderVersion struct{ store.Store }

func (s olderVersion) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.Store.Load(ctx, job)
	if job == "order" && err == nil {
		h.Records = slices.Clone(h.Records)
		h.Records[0].Type = "SOMETHING_NEW"
	}
	return h, err
}

// Busy replicas ask for due jobs all the time, and so get nearly all of them.
func TestRunBesideOlderVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		newer := open(t, st.Reopen(), "new", svc.target(receipt.Contract{}))
		require.NoError(t, newer.Enqueue(t.Context(), "order", "charge", pay(1)))
		var older []*intentlog.Worker
		for _, name := range []string{"old-1", "old-2"} {
			older = append(older, open(t, olderVersion{st.Reopen()}, name, svc.target(receipt.Contract{})))
			startRun(t, older[len(older)-1])
		}
		busy := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
				older[0].Wake()
				older[1].Wake()
			}
		}
		busy(10 * time.Second)
		require.NoError(t, older[0].Enqueue(t.Context(), "other", "charge", pay(1)))
		busy(time.Second)
		require.Equal(t, map[string]int{"other/charge": 1}, svc.effectCounts())
		startRun(t, newer)
		busy(time.Minute)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// An operator requests a check through the store. Run looks the action up soon.
func TestRunCheckRequested(t *testing.T) {
	for name, at := range map[string]time.Duration{"between_lookups": 20 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New()
				asked := make(chan time.Time, 1000)
				w, err := intentlog.Open(t.Context(), log, &intentlog.Options{WorkerID: "here", TakeoverAfter: 4 * time.Second, Targets: intentlog.Targets{"bank": {
					MaxSends: 1,
					Send:     func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errReset },
					Contract: receipt.Contract{Lookup: func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
						asked <- time.Now()
						select {
						case <-time.After(9 * time.Second):
							return nil, receipt.ErrAbsent
						case <-ctx.Done():
							return nil, ctx.Err()
						}
					}},
				}}})
				require.NoError(t, err)
				defer w.Close()
				_, err = w.Do(t.Context(), "order", "pay", intent.POST("bank", "/", nil))
				require.ErrorAs(t, err, new(*intentlog.HeldError))
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go func() { _ = w.Run(ctx) }()
				for range 3 { // the console can request several checks
					time.Sleep(at)
					for len(asked) > 0 {
						<-asked
					}
					noted := time.Now()
					require.NoError(t, operator{log.Reopen()}.requestCheck(t, "order"))
					require.Less(t, (<-asked).Sub(noted), 15*time.Second)
				}
			})
		})
	}
}
