package worker_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/alloctest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// Run retries for as long as the service keeps the key (guarantee 9).
func TestRunServiceOutage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		inDoubt intentlog.InDoubt
	}{{"default", 0}, {"AtLeastOnce", intentlog.AtLeastOnce}, {"AtMostOnce", intentlog.AtMostOnce}} {
		runBubble(t, "InDoubt="+c.name, func(t *testing.T) {
			svc := &fakeService{dedupes: true}
			st := memstore.New(nil)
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
	testenv.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		contract receipt.Contract
		response *http.Response
		most     int32
	}{
		"500/keys":             {contract: keysForDay, response: status(500), most: 50},
		"409/keys":             {contract: keysForDay, response: status(409), most: 50},
		"401":                  {response: status(401), most: 500},
		"403/nothing_promised": {response: status(403), most: 1},
		"403/keys":             {contract: keysForDay, response: status(403), most: 30},
		"429_for_an_hour":      {response: status(429, "Retry-After", "3600"), most: 25},
	} {
		runBubble(t, name, func(t *testing.T) {
			var sent atomic.Int32
			w := open(t, memstore.New(nil), "w", intentlog.Target{}, func(o *worker.Options) {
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

// After a 401, a target with Auth gets an extra try. The breaker refuses that, which must not make
// the action due any sooner.
func TestRunBackoffWithRevokedKey(t *testing.T) {
	testenv.Long(t)
	testenv.Sweep(t)
	t.Parallel()
	requests := func(auth func(*http.Request) error) int {
		svc := answering(reply(401, ""))
		synctest.Test(t, func(t *testing.T) {
			target := svc.target(receipt.Contract{})
			target.Auth = auth
			w := open(t, memstore.New(nil), "w", target)
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
			startRun(t, w)
			time.Sleep(12 * time.Hour)
		})
		return len(svc.received())
	}
	require.InEpsilon(t, requests(nil), requests(intentlog.Bearer("revoked")), 0.2)
}

// Services that don't respond do not delay the jobs of other services.
func TestRunUnresponsiveServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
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
		w := open(t, st, "w", intentlog.Target{}, func(o *worker.Options) { o.Targets = targets })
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
	svc := &fakeService{dedupes: true}
	st := memstore.New(nil)
	first := open(t, st.Reopen(), "w", withoutBreaker(svc.target(keysForDay)))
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
		svc := &fakeService{dedupes: false}
		st := memstore.New(nil)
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
		svc := &fakeService{}
		st := memstore.New(nil)
		newer := open(t, st.Reopen(), "new", svc.target(receipt.Contract{}))
		restore := svc.throttleAll()
		_, err := newer.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		require.NoError(t, newer.Close())
		startRun(t, open(t, st.Reopen(), "old", intentlog.Target{}, func(o *worker.Options) { o.Targets = nil }))
		time.Sleep(10 * time.Minute)
		restore()
		startRun(t, open(t, st.Reopen(), "new-2", svc.target(receipt.Contract{})))
		time.Sleep(10 * time.Minute)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// A later version of this library has written an event of a type that this one does not know.
func TestRunUnknownEventType(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		st := memstore.New(nil)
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

// olderVersion is a log as an older version sees it: the job "order" has an event that it doesn't
// know.
type olderVersion struct{ store.WorkerStore }

func (s olderVersion) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.WorkerStore.Load(ctx, job)
	if job == "order" && err == nil {
		h.Records = slices.Clone(h.Records)
		h.Records[0].Type = "SOMETHING_NEW"
	}
	return h, err
}

// Busy replicas ask for due jobs all the time, and so get nearly all of them.
func TestRunBesideOlderVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		newer := open(t, st.Reopen(), "new", svc.target(receipt.Contract{}))
		require.NoError(t, newer.Enqueue(t.Context(), "order", "charge", pay(1)))
		var older []*worker.Worker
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
				log := memstore.New(nil)
				asked := make(chan time.Time, 1000)
				w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "here", TakeoverAfter: 4 * time.Second, Targets: intentlog.Targets{"bank": {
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

func backlog(t *testing.T, jobs int) *memstore.Store {
	st := memstore.New(nil)
	for n := range jobs {
		enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n)}, "charge")
	}
	return st
}

func TestRunRetryAfter(t *testing.T) {
	t.Parallel()
	third := func(n int) *http.Response {
		if n == 3 {
			return respondWith(429, "Retry-After", "600.0", "")()
		}
		return status(201)
	}
	for name, slow := range map[string]time.Duration{"requests_wait_for_their_turn": 0, "earlier_requests_succeed": 2500 * time.Millisecond} {
		runBubble(t, name, func(t *testing.T) {
			c := &countingService{slow: slow, respond: third}
			startRun(t, open(t, backlog(t, 30), "w", intentlog.Target{Base: "http://pay.test", Transport: c, PerSecond: 1}))
			time.Sleep(10 * time.Minute)
			require.Equal(t, 3+int(slow.Seconds()), c.requests())
			time.Sleep(10 * time.Minute)
			require.Equal(t, 31, c.requests())
		})
	}
}

func TestRunEnqueued(t *testing.T) {
	runBubble(t, "second_action_has_a_slow_target", func(t *testing.T) {
		b := &fakeService{}
		st := memstore.New(nil)
		var mails atomic.Int32
		slow := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			mails.Add(1)
			return nil, nil
		}
		for n := range 200 {
			enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n), "mail": intent.POST("mail", "/", nil)}, "charge", "mail")
		}
		startRun(t, open(t, st, "w", b.target(keysForDay), func(o *worker.Options) { o.Targets["mail"] = intentlog.Target{Send: slow} }))
		time.Sleep(15 * time.Second)
		require.Equal(t, 200, b.sent())
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 200, mails.Load())
	})
	runBubble(t, "wake", func(t *testing.T) {
		b := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", b.target(keysForDay))
		startRun(t, w)
		enqueue(t, st, "order", map[string]intent.Intent{"charge": pay(1)}, "charge")
		w.Wake()
		synctest.Wait()
		require.Equal(t, 1, b.sent())
	})
}

func TestRunKeepsNothingForWaitingJobs(t *testing.T) {
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const jobs = 1000
		log := openFile(t, filepath.Join(t.TempDir(), "log.db")) // not on the heap
		inFlight := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, receipt.ErrInFlight
		}
		w := open(t, log, "w", intentlog.Target{Send: inFlight, Contract: receipt.Contract{Lookup: inFlight}})
		var wg sync.WaitGroup
		for i := range jobs {
			wg.Go(func() { _ = w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)) })
		}
		wg.Wait()
		used := func() (goroutines, heap int) {
			synctest.Wait()
			heap = alloctest.Live()
			return runtime.NumGoroutine(), heap
		}
		goroutines, heap := used()
		startRun(t, w)
		time.Sleep(2 * time.Second)
		goroutinesNow, heapNow := used()
		require.Len(t, mustHolds(t, w), jobs)
		require.Less(t, goroutinesNow-goroutines, jobs/10)
		require.Less(t, heapNow-heap, jobs<<10)
	})
}

// Several workers run while callers cancel, operators decide, the service loses
// requests and responses, and the store fails. Each action takes effect once, plus once
// for each retry that an operator or InDoubt allowed (guarantee 4).
func TestRunRandomFaults(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		contract func(svc *fakeService) receipt.Contract
		dedupes  bool
		inDoubt  intentlog.InDoubt
		most     int
	}{
		{name: "nothing_promised", contract: func(*fakeService) receipt.Contract { return receipt.Contract{} }, most: 1},
		{name: "lookup", contract: func(svc *fakeService) receipt.Contract { return receipt.Contract{Lookup: svc.lookup} }, most: 1},
		{name: "keys", contract: func(*fakeService) receipt.Contract { return keysForDay }, dedupes: true, most: 1},
		{name: "keys_and_lookup", contract: func(svc *fakeService) receipt.Contract {
			return receipt.Contract{KeyTTL: 24 * time.Hour, Lookup: svc.lookup}
		}, dedupes: true, most: 1},
		{name: "at_least_once", contract: func(*fakeService) receipt.Contract { return receipt.Contract{} }, inDoubt: intentlog.AtLeastOnce, most: 11},
		{name: "at_most_once", contract: func(*fakeService) receipt.Contract { return receipt.Contract{} }, inDoubt: intentlog.AtMostOnce, most: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range testenv.Sample(t, uint64(15)) {
				runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
					x := &faultRun{T: t, st: memstore.New(nil), service: &fakeService{dedupes: c.dedupes}, rng: newRNG(seed, 1), allowed: map[string]int{}, requests: map[string][]string{}}
					x.target = x.service.target(c.contract(x.service))
					x.target.Send = x.send
					x.target.InDoubt = c.inDoubt
					x.run(c.most)
				})
			}
		})
	}
}

type faultRun struct {
	*testing.T
	*rng
	st      *memstore.Store
	service *fakeService
	target  intentlog.Target

	mu       sync.Mutex
	allowed  map[string]int // retries that an operator allowed, by action
	healthy  bool
	deleted  int
	requests map[string][]string // the requests of each action
}

func (x *faultRun) intN(n int) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.healthy {
		return n - 1
	}
	return x.rng.intN(n)
}

func (x *faultRun) sleep() { time.Sleep(time.Duration(x.intN(300)) * time.Millisecond) }

func (x *faultRun) send(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	x.sleep()
	switch x.intN(6) {
	case 0:
		x.service.next(loseResponse)
	case 1:
		x.service.next(loseRequest)
	case 2:
		x.service.next(throttle)
	}
	before := x.service.effectCount(r.Key)
	got, err := x.service.send(ctx, r)
	x.mu.Lock()
	x.requests[r.Key] = append(x.requests[r.Key], fmt.Sprintf("%s attempt %d: %d -> %d, %v, %v", time.Now().Format("05.000"), r.Attempt, before, x.service.effectCount(r.Key), err, ctx.Err()))
	x.mu.Unlock()
	x.sleep()
	return got, err
}

// log returns a store whose appends fail or stall at random.
func (x *faultRun) log() store.WorkerStore {
	log := newHookStore(x.st)
	log.onAppend(func(_ []store.Event, do func() error) error {
		switch x.intN(12) {
		case 0, 1:
			return errReset
		case 2:
			_ = do()
			return errReset
		case 3, 4:
			x.sleep()
		}
		return do()
	})
	return log
}

func (x *faultRun) run(most int) {
	ctx := x.Context()
	var wg sync.WaitGroup
	for n := range 3 {
		wg.Go(func() {
			for range 3 { // incarnations
				w, err := worker.Open(ctx, x.log(), &worker.Options{
					WorkerID: fmt.Sprint("w", n%2), Targets: intentlog.Targets{"bank": x.target}, Logger: slog.New(failOnError{t: x.T}),
				})
				if err != nil {
					continue
				}
				run, stop := context.WithTimeout(ctx, time.Minute)
				var callers sync.WaitGroup
				callers.Go(func() { _ = w.Run(run) })
				for range 4 {
					callers.Go(func() {
						for range 4 {
							x.sleep()
							x.call(w)
						}
					})
				}
				callers.Wait()
				stop()
				require.NoError(x, w.Close())
			}
		})
	}
	wg.Wait()
	x.mu.Lock()
	x.healthy = true
	x.mu.Unlock()
	x.verify(most)
}

// call makes one random call with a random timeout.
func (x *faultRun) call(w *worker.Worker) {
	ctx, leave := context.WithTimeout(x.Context(), time.Duration(x.intN(3000))*time.Millisecond)
	defer leave()
	id := fmt.Sprint("job-", x.intN(3))
	switch x.intN(8) {
	case 0:
		_, _ = w.RunOnce(ctx)
	case 1:
		holds, _ := w.Holds(ctx)
		for _, h := range holds {
			if x.intN(3) == 0 {
				x.mu.Lock()
				x.allowed[h.Intent.Action]++
				x.mu.Unlock()
				_ = w.Resolve(ctx, h.ID, byAda(intentlog.Resend))
			}
		}
	case 2:
		_, _ = w.Actions(ctx, id)
	case 3: // a new job that is then deleted
		x.mu.Lock()
		x.deleted++
		id = fmt.Sprint("over-", x.deleted)
		x.mu.Unlock()
		if _, err := w.Do(ctx, id, "charge", pay(1)); err == nil {
			_ = x.st.Reopen().Delete(x.Context(), id)
		}
	case 4:
		_ = w.Job(ctx, id+"-long", func(ctx context.Context, j *worker.Job) error {
			for i := range 3 {
				if _, err := worker.Compute(ctx, j, fmt.Sprint(i), func(context.Context) (int, error) { x.sleep(); return i, nil }); err != nil {
					return err
				}
				if _, err := j.Do(ctx, fmt.Sprint("step-", i), pay(i)); err != nil {
					return err
				}
			}
			return nil
		})
	default:
		i := x.intN(3)
		_, err := w.Do(ctx, id, fmt.Sprint("charge-", i), pay(i))
		if errors.Is(err, intentlog.ErrNoEffect) {
			x.Error(err)
		}
	}
}

// verify recovers the open jobs without faults and checks the effects.
func (x *faultRun) verify(most int) {
	time.Sleep(10 * time.Minute)
	w := open(x.T, x.st.Reopen(), "last", x.target, func(o *worker.Options) { o.Logger = slog.New(failOnError{t: x.T}) })
	time.Sleep(2 * time.Minute)
	run, stop := context.WithTimeout(x.Context(), time.Hour)
	defer stop()
	_ = w.Run(run)
	x.mu.Lock()
	allowed := maps.Clone(x.allowed)
	requests := maps.Clone(x.requests)
	x.mu.Unlock()
	for action, n := range x.service.effectCounts() {
		if n > most+allowed[action] {
			x.Errorf("%s has %d effects:\n%s", action, n, strings.Join(requests[action], "\n"))
			for _, line := range formatHistory(x.T, x.st, action) {
				x.Log(line)
			}
		}
	}
	holds, err := w.Holds(x.Context())
	require.NoError(x, err)
	for _, h := range holds {
		require.NoError(x, w.Resolve(x.Context(), h.ID, byAda(intentlog.Confirm)))
	}
	all, err := w.RunOnce(x.Context())
	require.NoError(x, err)
	require.Empty(x, all, "nothing stays open")
	for id := range 3 {
		for i := range 3 {
			r, err := w.Do(x.Context(), fmt.Sprint("job-", id), fmt.Sprint("charge-", i), pay(i))
			if !errors.Is(err, intentlog.ErrAbandoned) {
				require.NoError(x, err)
				require.NotNil(x, r)
			}
		}
	}
}

// The store, the service and FindTarget fail in turns while callers time out. Once all
// are back, every job finishes (guarantee 9).
func TestRunRandomOutages(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Sample(t, uint64(30)) {
		runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			o := &outages{rng: newRNG(seed, 5)}
			st := memstore.New(nil)
			workers := []*worker.Worker{o.worker(t, st, "a"), o.worker(t, st, "b")}
			for _, w := range workers {
				startRun(t, w)
			}
			var calls sync.WaitGroup
			for range 60 {
				time.Sleep(time.Duration(o.intN(60)) * time.Second)
				o.toggle(o.intN(3))
				for range o.intN(3) {
					w := workers[o.intN(2)]
					job := fmt.Sprint("order-", o.intN(8))
					patience := time.Duration(o.intN(40_000)) * time.Millisecond
					calls.Go(func() {
						ctx, leave := context.WithTimeout(t.Context(), patience)
						defer leave()
						_ = o.order(ctx, w, job)
					})
				}
			}
			o.toggle(-1)
			calls.Wait()
			time.Sleep(20 * time.Minute)
			holds, err := workers[0].Holds(t.Context())
			require.NoError(t, err)
			require.Empty(t, holds)
			for i := range 8 { // either worker can continue each job
				ctx, leave := context.WithTimeout(t.Context(), 30*time.Second)
				require.NoError(t, o.order(ctx, workers[i%2], fmt.Sprint("order-", i)))
				leave()
			}
		})
	}
}

type outages struct {
	*rng
	mu   sync.Mutex
	down [3]bool // the store, the service, FindTarget
}

// toggle starts or ends one outage. A negative argument ends all.
func (o *outages) toggle(which int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if which < 0 {
		o.down = [3]bool{}
		return
	}
	o.down[which] = !o.down[which]
}

func (o *outages) err(which int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.down[which] {
		return errReset
	}
	return nil
}

func (o *outages) worker(t *testing.T, st *memstore.Store, name string) *worker.Worker {
	log := newHookStore(st)
	log.onAppend(func(_ []store.Event, do func() error) error {
		if err := o.err(0); err != nil {
			return err
		}
		return do()
	})
	target := intentlog.Target{Contract: receipt.Contract{KeyTTL: 1000 * time.Hour}, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, o.err(1)
	}}
	return open(t, log, name, target, func(opts *worker.Options) {
		opts.FindTarget = func(context.Context, string) (intentlog.Target, error) { return target, o.err(2) }
	})
}

func (o *outages) order(ctx context.Context, w *worker.Worker, job string) error {
	return w.Job(ctx, job, func(ctx context.Context, j *worker.Job) error {
		for i, target := range []string{"bank", "customer", "bank"} {
			if _, err := j.Do(ctx, fmt.Sprint("step-", i), intent.POST(target, "/", nil)); err != nil {
				return err
			}
			time.Sleep(time.Duration(o.intN(5)) * time.Second)
		}
		return nil
	})
}

// slowTarget returns a target whose service may take hours.
func slowTarget(svc *fakeService) intentlog.Target {
	t := svc.target(receipt.Contract{})
	t.Timeout = 24 * time.Hour
	return t
}

// slowly returns a fault that delays the effect by d.
func slowly(d time.Duration) fault {
	return func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
		time.Sleep(d)
		do()
		return &receipt.Receipt{Reference: "slow"}, nil
	}
}

// Without idempotency keys, taking over a job from a running worker would cause a hold.
func TestTakeover(t *testing.T) {
	runBubble(t, "log_outage", func(t *testing.T) {
		svc := &fakeService{}
		down := new(atomic.Bool)
		st := failingLog(down)
		owner := open(t, st.Reopen(), "owner", slowTarget(svc))
		svc.next(slowly(25 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Minute)
		down.Store(true)
		time.Sleep(10 * time.Minute)
		down.Store(false)
		startRun(t, open(t, st.Reopen(), "other", slowTarget(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "owner_closing", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		owner := open(t, st.Reopen(), "owner", slowTarget(svc))
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		go owner.Shutdown(context.Background())
		startRun(t, open(t, st.Reopen(), "other", slowTarget(svc)))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
	runBubble(t, "owner_closed", func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		log := newHookStore(st)
		owner := open(t, log, "owner", svc.target(keysForDay))
		require.Error(t, owner.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.NoError(t, err)
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed }) // the claim stays
			return errReset
		}))
		require.NoError(t, owner.Close())
		jobs, err := open(t, st.Reopen(), "other", svc.target(keysForDay)).Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"order"}, jobs)
	})
	runBubble(t, "same_host_name", func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc := &fakeService{}
		st := memstore.New(nil)
		unnamed := func(o *worker.Options) { o.WorkerID = "" }
		owner := open(t, st.Reopen(), "", slowTarget(svc), unnamed)
		svc.next(slowly(10 * time.Minute))
		done := make(chan error)
		go func() { _, err := owner.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		startRun(t, open(t, st.Reopen(), "", slowTarget(svc), unnamed))
		require.NoError(t, <-done)
		require.Zero(t, countEvents(t, st, store.HoldUnknown), "another process on the host")
	})
	runBubble(t, "log_for_one_process", func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc := (&fakeService{dedupes: true}).next(slowly(time.Second))
		dir := t.TempDir()
		log := openFile(t, filepath.Join(dir, "log.db"))
		go open(t, log, "", svc.target(keysForDay)).Do(t.Context(), "order", "charge", pay(1))
		synctest.Wait() // the copy is what a process leaves if it is killed during the request
		require.NoError(t, log.Backup(t.Context(), filepath.Join(dir, "killed.db")))
		killed := openFile(t, filepath.Join(dir, "killed.db"))
		storeadmin.Of(killed).IgnoreLoss()
		w := open(t, killed, "", svc.target(keysForDay))
		startRun(t, w)
		time.Sleep(3 * time.Second)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "same_worker_ID", func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		dead := newHookStore(st)
		w := open(t, dead, "w", svc.target(keysForDay))
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			<-ctx.Done() // as if the process was killed
			return nil, errReset
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		startRun(t, open(t, st.Reopen(), "w", svc.target(keysForDay)))
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

// failingLog returns a log whose methods all fail while down is true.
func failingLog(down *atomic.Bool) *memstore.Store {
	return memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		if down.Load() {
			return errReset, nil
		}
		return nil, nil
	}})
}

func TestDoAfterOutage(t *testing.T) {
	runBubble(t, "waits_for_running_worker", func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(time.Hour))
		down := new(atomic.Bool)
		log := failingLog(down)
		owner := open(t, log.Reopen(), "owner", slowTarget(svc))
		other := open(t, log.Reopen(), "other", slowTarget(svc))
		go owner.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Second)
		down.Store(true)
		time.Sleep(10 * time.Minute)
		down.Store(false) // before the next heartbeat of either worker
		_, err := other.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonInFlight, heldFor(err))
		require.Empty(t, mustHolds(t, other))
	})
	runBubble(t, "continues_job_whose_hold_was_not_recorded", func(t *testing.T) {
		svc := &fakeService{}
		down := new(atomic.Bool)
		log := failingLog(down)
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do()
			down.Store(true)
			return nil, errReset
		})
		_, err := open(t, log.Reopen(), "without-run", slowTarget(svc)).Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, errReset)
		time.Sleep(time.Hour)
		down.Store(false)
		other := open(t, log.Reopen(), "other", svc.target(receipt.Contract{Lookup: svc.lookup}))
		_, err = other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}

// takesOver is a log whose worker takes all others for dead, until sees is true.
type takesOver struct {
	store.WorkerStore
	sees atomic.Bool
}

func (s *takesOver) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if s.sees.Load() {
		return s.WorkerStore.Heartbeat(ctx, me)
	}
	return nil, nil
}

// A worker without Run records a late receipt. That must not keep others from the next action.
func TestTakeoverAfterLateReceipt(t *testing.T) {
	for _, next := range []string{"enqueued", "in_flight"} {
		runBubble(t, next, func(t *testing.T) {
			svc := (&fakeService{}).next(slowly(time.Second))
			st := memstore.New(nil)
			target := slowTarget(svc)
			target.InDoubt = intentlog.AtMostOnce
			go open(t, st.Reopen(), "without-run", target).Do(t.Context(), "order", "charge", pay(1))
			synctest.Wait()
			hasty := open(t, &takesOver{WorkerStore: st.Reopen()}, "hasty", target)
			_, err := hasty.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorIs(t, err, intentlog.ErrAbandoned)
			var want error
			if next == "enqueued" {
				require.NoError(t, hasty.Enqueue(t.Context(), "order", "mail", pay(2)))
			} else {
				want = intentlog.ErrAbandoned
				svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
					<-t.Context().Done() // as if the process was killed
					return nil, errReset
				})
				go hasty.Do(t.Context(), "order", "mail", pay(2))
			}
			time.Sleep(2 * time.Second)
			other := open(t, st.Reopen(), "other", target)
			startRun(t, other)
			time.Sleep(2 * time.Minute)
			_, err = other.Receipt(t.Context(), "order", "mail")
			require.ErrorIs(t, err, want)
		})
	}
}

// Processes on one host share the default worker ID. One of them ends, and two go on.
func TestTakeoverOnOneHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		svc := &fakeService{}
		st := memstore.New(nil)
		notified := make(chan string, 10)
		log := newHookStore(st)
		ended := open(t, log, "", slowTarget(svc))
		sibling := open(t, st.Reopen(), "", slowTarget(svc))
		job := func(w *worker.Worker, id string, then func()) {
			_ = w.Job(t.Context(), id, func(ctx context.Context, j *worker.Job) error {
				_, _ = j.Do(ctx, "charge", pay(1))
				then()
				return errReset
			})
		}
		leaveOpen(t, ended, svc, "held")
		leaveOpen(t, sibling, svc, "held-by-sibling")
		job(ended, "left", func() {
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed })
		})
		require.NoError(t, ended.Close())
		go job(sibling, "running", func() { <-t.Context().Done() })
		w := open(t, st.Reopen(), "", slowTarget(svc), func(o *worker.Options) {
			o.OnHold = func(_ context.Context, all []intentlog.Hold) {
				for _, h := range all {
					notified <- h.Job
				}
			}
		})
		startRun(t, w)
		time.Sleep(time.Minute)

		jobs, err := w.Unfinished(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"left"}, jobs)
		require.Len(t, notified, 2, "the sibling has no OnHold")
		require.ElementsMatch(t, []string{"held", "held-by-sibling"}, []string{<-notified, <-notified})
	})
}

// Only a job's claim tells which process on the host has it.
func TestUnfinishedClaimUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Setenv("POD_NAME", "")
		var broken atomic.Bool
		svc := &fakeService{}
		st := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "View" && broken.Load() {
				return errDisk, nil
			}
			return nil, nil
		}})
		log := newHookStore(st)
		ended := open(t, log, "", slowTarget(svc))
		open(t, st.Reopen(), "", slowTarget(svc))
		_ = ended.Job(t.Context(), "left", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "charge", pay(1))
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed })
			return errReset
		})
		require.NoError(t, ended.Close())
		broken.Store(true)
		_, err := open(t, st.Reopen(), "", slowTarget(svc)).Unfinished(t.Context())
		require.ErrorIs(t, err, errDisk)
	})
}

var long = flag.Bool("long", false, "simulate outages of a day, and run TestRetentionUnderLoad for ten minutes")

// expiringAfter is a log that expires jobs sooner than a worker may ask for.
type expiringAfter struct {
	store.WorkerStore
	age time.Duration
}

func (l expiringAfter) Expire(ctx context.Context, _ time.Duration) (int, error) {
	return l.WorkerStore.Expire(ctx, l.age)
}

// Retention deletes all jobs of a log that takes 10,000 calls a second. With -long, the
// files must also stay below twice the size of the retained jobs.
func TestRetentionUnderLoad(t *testing.T) {
	testenv.Long(t)
	const perSecond = 10_000
	lasts := 5 * time.Second
	keep := 4 * time.Second // a call may take half of it
	if *long {
		lasts = 10 * time.Minute
		keep = time.Minute
	}
	path := filepath.Join(t.TempDir(), "intents.db")
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer st.Close()
	var sent atomic.Int64
	w, err := worker.Open(t.Context(), expiringAfter{st, keep}, &worker.Options{Retention: history.MinRetention, Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: fmt.Sprint(sent.Add(1))}, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	ctx, stop := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- w.Run(ctx) }()
	defer func() {
		stop()
		require.ErrorIs(t, <-ran, context.Canceled)
	}()

	begun := time.Now()
	var calls atomic.Int64
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for time.Since(begun) < lasts {
				n := calls.Add(1)
				time.Sleep(time.Duration(n)*time.Second/perSecond - time.Since(begun))
				if _, err := w.Do(t.Context(), fmt.Sprint("order-", n), "charge", pay(int(n))); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	whole := int64(0)
	most := int64(0)
	early := int64(0) // bytes, and the calls until then
	for time.Since(begun) < lasts {
		time.Sleep(100 * time.Millisecond)
		now := logSize(t, path)
		most = max(most, now)
		if time.Since(begun) <= keep {
			whole = now
			early = calls.Load()
		}
	}
	wg.Wait()
	require.Equal(t, calls.Load(), sent.Load())
	if *long {
		t.Log("calls:", calls.Load())
		t.Log("megabytes of a minute:", whole>>20)
		t.Log("megabytes at most:", most>>20)
		bytes := float64(whole) / float64(early) * float64(calls.Load()) * keep.Seconds() / lasts.Seconds()
		require.Less(t, float64(most), 2*bytes, "twice the size of the retained jobs")
	}
	errLeft := errors.New("a job is left")
	require.Eventually(t, func() bool {
		err := st.Scan(t.Context(), true, func(store.History) error { return errLeft })
		if !errors.Is(err, errLeft) {
			require.NoError(t, err)
		}
		return err == nil
	}, 10*keep+time.Minute, 100*time.Millisecond, "all are deleted")
}

// logSize returns the total size of a log's files.
func logSize(t *testing.T, path string) (bytes int64) {
	for _, end := range []string{"", "-wal"} {
		info, err := os.Stat(path + end)
		require.NoError(t, err)
		bytes += info.Size()
	}
	return bytes
}

// Run skips a job that a call is using. That call may end without an append that makes it due
// again.
func TestRunReturnsToBusyJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := newHookStore(memstore.New(nil))
		w := open(t, st, "w", svc.target(receipt.Contract{}))
		st.onAppend(func(events []store.Event, do func() error) error {
			if hasEvent(events, store.ActionRejected) {
				defer time.Sleep(5 * time.Second) // a late acknowledgment
			}
			return do()
		})
		require.NoError(t, w.Enqueue(t.Context(), "order", "withdrawn", pay(1)))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.AfterFunc(time.Second, func() { _ = w.Run(t.Context()) })
		require.NoError(t, w.Cancel(t.Context(), "order", "withdrawn", intentlog.Cancellation{}))
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, svc.sent())
	})
}
