package worker_test

import (
	"context"
	"fmt"
	"io"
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
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// holdRecorder records the calls of OnHold.
type holdRecorder struct {
	mu   sync.Mutex
	seen [][]intentlog.Hold
}

func (p *holdRecorder) option(o *worker.Options) {
	o.OnHold = func(_ context.Context, all []intentlog.Hold) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.seen = append(p.seen, all)
	}
}

// messages returns the holds of each call so far.
func (p *holdRecorder) messages() [][]intentlog.Hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.seen)
}

// counts returns the number of notifications for each action or corrupt job.
func (p *holdRecorder) counts() map[string]int {
	n := map[string]int{}
	for _, all := range p.messages() {
		for _, h := range all {
			if h.Intent.Action == "" {
				n[h.Job]++
			} else {
				n[h.Intent.Action]++
			}
		}
	}
	return n
}

func TestOnHold(t *testing.T) {
	t.Parallel()
	held := func(t *testing.T, w *worker.Worker, job string) *intentlog.HeldError {
		t.Helper()
		_, err := w.Do(t.Context(), job, "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		return held
	}
	down := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errReset }

	runBubble(t, "needs_decision", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(3 * time.Second)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		for range 5 {
			held(t, w, "order")
			time.Sleep(time.Hour)
		}
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
	runBubble(t, "auto_resolves", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		var mu sync.Mutex
		var lookup receipt.Lookup = down
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			mu.Lock()
			defer mu.Unlock()
			return lookup(ctx, r)
		}}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "short")
		time.Sleep(20 * time.Second)
		mu.Lock()
		lookup = svc.lookup
		mu.Unlock()
		time.Sleep(time.Hour)
		_, err := w.Receipt(t.Context(), "short", "charge")
		require.NoError(t, err)
		require.Empty(t, p.counts())

		mu.Lock()
		lookup = down
		mu.Unlock()
		svc.next(loseResponse)
		held(t, w, "long")
		time.Sleep(30 * time.Second)
		require.Empty(t, p.counts())
		time.Sleep(2 * time.Hour)
		require.Equal(t, map[string]int{"long/charge": 1}, p.counts())
	})
	runBubble(t, "lookup_cannot_tell", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		st := memstore.New(nil)
		var listed atomic.Bool
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if !listed.Load() {
				return nil, receipt.ReasonNoLookup
			}
			return svc.lookup(ctx, r)
		}}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(3 * time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		require.Equal(t, receipt.ReasonNoLookup, p.messages()[0][0].Reason)
		require.False(t, p.messages()[0][0].AutoResolves)
		require.Equal(t, 1, countEvents(t, st, store.HoldUnknown))

		listed.Store(true)
		time.Sleep(2 * time.Hour)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err, "the worker keeps asking")
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "key_expires", func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		p := &holdRecorder{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{KeyTTL: time.Hour}), p.option)
		startRun(t, w)
		for range 1000 {
			svc.next(loseRequest)
		}
		held(t, w, "order")
		time.Sleep(30 * time.Minute)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		time.Sleep(5 * time.Hour) // the service has forgotten the key
		require.Equal(t, map[string]int{"order/charge": 2}, p.counts())
		require.False(t, p.messages()[1][0].AutoResolves)
	})
	runBubble(t, "resolved_early", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		h := held(t, w, "order")
		require.NoError(t, w.Resolve(t.Context(), h.ID, byAda(intentlog.Confirm)))
		time.Sleep(time.Hour)
		require.Empty(t, p.counts())
	})
	runBubble(t, "retry_held_again", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse, loseResponse)
		h := held(t, w, "order")
		time.Sleep(time.Minute)
		require.NoError(t, w.Resolve(t.Context(), h.ID, byAda(intentlog.Resend)))
		time.Sleep(time.Hour)
		require.Equal(t, 2, svc.sent())
		require.Equal(t, map[string]int{"order/charge": 2}, p.counts())
	})
	runBubble(t, "outage_is_batched", func(t *testing.T) {
		svc := &fakeService{}
		p := &holdRecorder{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", withoutBreaker(svc.target(receipt.Contract{})), p.option)
		startRun(t, w)
		const jobs = 100
		for i := range jobs { // for ten minutes
			svc.next(loseResponse)
			held(t, w, fmt.Sprint("order-", i))
			time.Sleep(6 * time.Second)
		}
		time.Sleep(2 * time.Hour)
		people := map[string]int{}
		for _, all := range p.messages() {
			for _, h := range all {
				if !h.AutoResolves {
					people[h.Intent.Action]++
				}
			}
		}
		require.Len(t, people, jobs)
		for action, n := range people {
			require.Equal(t, 1, n, action)
		}
		require.Less(t, len(p.messages()), 20)
		require.LessOrEqual(t, countEvents(t, st, store.HoldResolved), svc.sent(), "a hold ends only if a request is sent")
	})
	runBubble(t, "owner_closes", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		here := &holdRecorder{}
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}), here.option)
		stop := startRun(t, w)
		_, there := alerting(t, st, "there", svc.target(receipt.Contract{}))
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, here.counts())
		require.Empty(t, there.counts())
		stop()
		require.NoError(t, w.Close())
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, there.counts())
	})
	runBubble(t, "callback_panics", func(t *testing.T) {
		svc := &fakeService{}
		calls := 0
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
			o.OnHold = func(context.Context, []intentlog.Hold) {
				calls++
				if calls < 3 {
					panic("no network")
				}
			}
		})
		stop := startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(time.Hour)
		stop()
		require.Equal(t, 3, calls)
	})
	runBubble(t, "corrupt_history", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		p := &holdRecorder{}
		corruptJob(t, st, "broken")
		startRun(t, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), p.option))
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"broken": 1}, p.counts())
	})
	runBubble(t, "clock_ahead", func(t *testing.T) {
		p := &holdRecorder{}
		log := newHookStore(memstore.New(nil))
		log.onAppend(func(events []store.Event, do func() error) error {
			for i := range events {
				events[i].EmittedAtMS += (24 * time.Hour).Milliseconds()
			}
			return do()
		})
		w := open(t, log, "w", intentlog.Target{Send: down, Contract: receipt.Contract{Lookup: down}}, p.option)
		startRun(t, w)
		held(t, w, "order")
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
	runBubble(t, "after_restart", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		p := &holdRecorder{}
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(loseResponse)
		held(t, w, "order")
		require.NoError(t, w.Close())
		startRun(t, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), p.option))
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
}

// OnHold is called for each held action of a job.
func TestOnHoldSecondAction(t *testing.T) {
	t.Parallel()
	for _, how := range []intentlog.Verdict{intentlog.Confirm, intentlog.Reject} {
		runBubble(t, string(how), func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			var mu sync.Mutex
			var reported []string
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
				o.OnHold = func(_ context.Context, all []intentlog.Hold) {
					mu.Lock()
					defer mu.Unlock()
					for _, h := range all {
						reported = append(reported, h.Intent.Action)
					}
				}
			})
			startRun(t, w)
			var held *intentlog.HeldError
			svc.next(loseResponse)
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, &held)
			time.Sleep(10 * time.Minute)
			require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(how)))
			svc.next(loseResponse)
			_, err = w.Do(t.Context(), "order", "refund", pay(2))
			require.ErrorAs(t, err, &held)
			time.Sleep(testenv.Sample(t, 24*time.Hour))
			mu.Lock()
			defer mu.Unlock()
			require.Equal(t, []string{"order/charge", "order/refund"}, reported)
		})
	}
}

// Run never revisits a hold that needs a decision, so OnHold must get it despite any fault.
func TestOnHoldAfterFault(t *testing.T) {
	t.Parallel()
	type world struct {
		*worker.Worker
		svc  *fakeService
		log  *hookStore
		down atomic.Bool
	}
	run := func(name string, within time.Duration, hold func(*testing.T, *world)) {
		runBubble(t, name, func(t *testing.T) {
			w := &world{svc: &fakeService{}}
			notified := new(atomic.Int32)
			w.log = newHookStore(failingLog(&w.down))
			w.Worker = open(t, w.log, "w", w.svc.target(receipt.Contract{}), func(o *worker.Options) {
				o.OnHold = func(_ context.Context, all []intentlog.Hold) { notified.Add(int32(len(all))) }
			})
			startRun(t, w.Worker)
			time.Sleep(time.Millisecond)
			hold(t, w)
			for _, d := range []time.Duration{within, 20 * time.Minute} {
				time.Sleep(d)
				require.EqualValues(t, 1, notified.Load())
			}
		})
	}
	run("caller_left", 5*time.Second, func(t *testing.T, w *world) {
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		w.svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			leave()
			return nil, errReset
		})
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
	})
	run("held_at_end_of_job", 5*time.Second, func(t *testing.T, w *world) {
		w.svc.next(loseResponse)
		require.NoError(t, open(t, w.log, "other", slowTarget(w.svc)).Enqueue(t.Context(), "order", "charge", pay(1)))
		require.True(t, isHeld(w.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil })))
	})
	run("log_unreadable", 5*time.Second, func(t *testing.T, w *world) {
		leaveOpen(t, w.Worker, w.svc, "order")
		w.down.Store(true)
		time.Sleep(5 * time.Second)
		w.down.Store(false)
	})
	run("append_not_acknowledged", 10*time.Minute, func(t *testing.T, w *world) {
		w.log.onAppend(func(events []store.Event, do func() error) error {
			if err := do(); !hasEvent(events, store.HoldUnknown) {
				return err
			}
			w.down.Store(true)
			return errReset
		})
		leaveOpen(t, w.Worker, w.svc, "order")
		time.Sleep(time.Minute)
		w.down.Store(false)
	})
	run("short-lived_worker", 10*time.Minute, func(t *testing.T, w *world) {
		other := open(t, w.log, "other", slowTarget(w.svc))
		leaveOpen(t, other, w.svc, "order")
		require.NoError(t, other.Close())
	})
}

// The worker forgets a resolved hold: a new job with the same ID is reported again.
func TestOnHoldAfterJobDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		notified := make(chan intentlog.Hold, 10)
		w := open(t, st, "w", slowTarget(svc), func(o *worker.Options) {
			o.OnHold = func(_ context.Context, all []intentlog.Hold) { notified <- all[0] }
		})
		startRun(t, w)
		for range 2 {
			leaveOpen(t, w, svc, "order")
			time.Sleep(time.Minute)
			require.Len(t, notified, 1)
			require.NoError(t, operator{st}.resolve(t, (<-notified).ID, intentlog.Confirm))
			deleteJobs(t, st, "order")
			time.Sleep(10 * time.Minute)
		}
	})
}

func TestHolds(t *testing.T) {
	runBubble(t, "read_fails", func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
			if op == "View" && job == "order" {
				return errReset, nil
			}
			return nil, nil
		}}), "w", slowTarget(svc))
		leaveOpen(t, w, svc, "order", "other")
		all, err := w.Holds(t.Context())
		require.ErrorIs(t, err, errReset)
		require.Len(t, all, 1)
	})
	runBubble(t, "behind_duplicate_effect", func(t *testing.T) {
		svc := (&fakeService{}).next(slowly(5 * time.Second))
		st := memstore.New(nil)
		go open(t, st.Reopen(), "w", svc.target(keysForDay)).Do(t.Context(), "order", "reserve", pay(1))
		time.Sleep(time.Second)
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		_, err := w.Do(t.Context(), "order", "reserve", pay(1))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		leaveOpen(t, w, svc, "order")
		all := mustHolds(t, w)
		require.Len(t, all, 2)
		require.Equal(t, receipt.ReasonDuplicateEffect, all[0].Reason)
		require.NoError(t, w.Resolve(t.Context(), all[1].ID, byAda(intentlog.Confirm)))
	})
}

// An operator's Retry allows one request (guarantee 4).
func TestResolveRetrySendsOnce(t *testing.T) {
	for _, c := range []struct {
		name  string
		after func(t *testing.T, st *memstore.Store, w *worker.Worker) *worker.Worker
	}{
		{"same_process", func(_ *testing.T, _ *memstore.Store, w *worker.Worker) *worker.Worker { return w }},
		{"after_restart", func(t *testing.T, st *memstore.Store, w *worker.Worker) *worker.Worker {
			require.NoError(t, w.Close())
			return nil
		}},
		{"other_job_deleted", func(t *testing.T, st *memstore.Store, w *worker.Worker) *worker.Worker {
			deleteJobs(t, st, "over")
			return w
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc := &fakeService{}
			st := memstore.New(nil)
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			_, err := w.Do(t.Context(), "over", "charge", pay(1))
			require.NoError(t, err)
			svc.next(loseResponse, loseResponse)
			_, err = w.Do(t.Context(), "order", "charge", pay(1))
			held := (*intentlog.HeldError)(nil)
			require.ErrorAs(t, err, &held)
			require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Resend)))
			require.Equal(t, 2, svc.sent())
			w = c.after(t, st, w)
			if w == nil {
				w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			}
			for range 3 {
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, &held)
				_, err = w.RunOnce(t.Context())
				require.NoError(t, err)
			}
			require.Equal(t, 3, svc.sent())
		})
	}
}

// A decision that was recorded is never reported as too late.
func TestResolveInDoubtAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), "order", "mail", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		log.onAppend(func(events []store.Event, do func() error) error {
			if err := do(); err != nil {
				return err
			}
			return errReset
		})
		require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
	})
}

// An operator's decision is slow to reach the store. A worker that reads the job in the
// meantime still follows the decision.
func TestResolveSlowAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}), func(o *worker.Options) { o.TakeoverAfter = 4 * time.Second })
		svc.next(loseRequest)
		_, err := w.Do(t.Context(), "order", "pay", pay(1))
		held := new(intentlog.HeldError)
		require.ErrorAs(t, err, &held)
		startRun(t, w)
		slow := newHookStore(st)
		slow.onAppend(func(events []store.Event, do func() error) error {
			if hasEvent(events, store.HoldResolved) {
				time.Sleep(20 * time.Second)
			}
			return do()
		})
		require.NoError(t, operator{slow}.resolve(t, held.Hold.ID, intentlog.Resend))
		time.Sleep(10 * time.Second)
		require.Equal(t, 2, svc.sent())
	})
}

// Workers restart and appends stall while an operator checks and resolves holds. Each
// Retry decision leads to a request within two minutes.
func TestResolveDuringRestarts(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for seed := range testenv.Sample(t, uint64(25)) {
		runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			o := &restartRun{T: t, st: memstore.New(nil), rng: newRNG(seed, 3), sent: map[string]int{}}
			o.run()
		})
	}
}

type restartRun struct {
	*testing.T
	*rng
	st *memstore.Store

	mu   sync.Mutex
	sent map[string]int // by key
}

func (o *restartRun) log() store.WorkerStore {
	log := newHookStore(o.st)
	log.onAppend(func(_ []store.Event, do func() error) error {
		if o.intN(4) == 0 {
			time.Sleep(time.Duration(o.intN(10_000)) * time.Millisecond)
		}
		return do()
	})
	return log
}

func (o *restartRun) sends(action string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sent[action]
}

// send loses three of four responses.
func (o *restartRun) send(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sent[r.Key]++
	if o.intN(4) > 0 {
		return nil, errReset
	}
	return &receipt.Receipt{Reference: "ch_1"}, nil
}

// work keeps restarting a worker. Half of its incarnations are not closed.
func (o *restartRun) work(ctx context.Context, name string) {
	for ctx.Err() == nil {
		w := open(o.T, o.log(), name, intentlog.Target{Send: o.send}, func(o *worker.Options) { o.TakeoverAfter = 4 * time.Second })
		run, end := context.WithTimeout(ctx, time.Duration(1+o.intN(600))*time.Second)
		_ = w.Run(run)
		end()
		if o.intN(2) == 0 {
			_ = w.Close()
		}
	}
}

func (o *restartRun) run() {
	ctx, stop := context.WithCancel(o.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	first := open(o.T, o.st.Reopen(), "first", intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errReset }})
	for i := range 4 {
		_, err := first.Do(ctx, fmt.Sprint("job-", i), "charge", pay(1))
		require.ErrorAs(o, err, new(*intentlog.HeldError))
	}
	require.NoError(o, first.Close())
	for i := range 1 + o.intN(3) {
		workers.Go(func() { o.work(ctx, fmt.Sprint("w", i)) })
	}
	for range 25 {
		time.Sleep(time.Duration(o.intN(60)) * time.Second)
		job := fmt.Sprint("job-", o.intN(4))
		action := ids.Action(job, "charge")
		a := o.read(job).Action(action)
		if a.Status != history.Held {
			continue
		}
		op := operator{o.log()}
		if o.intN(2) == 0 {
			_ = op.requestCheck(o.T, job)
			continue
		}
		before := o.sends(action)
		if op.resolve(o.T, a.HoldID, intentlog.Resend) == nil {
			time.Sleep(2 * time.Minute)
			if o.sends(action) == before {
				for _, line := range formatHistory(o.T, o.st, action) {
					o.Log(line)
				}
				o.Fatalf("%s: no worker retried %s", time.Now().Format("05.000"), a.HoldID)
			}
		}
	}
}

// read loads a job.
func (o *restartRun) read(job string) *history.Job {
	h, err := o.st.Reopen().Load(o.Context(), job)
	require.NoError(o, err)
	j, err := history.Read(&h)
	require.NoError(o, err)
	return j
}

// laggingLog is a log whose View has seen no events yet.
type laggingLog struct{ store.WorkerStore }

func (laggingLog) View(_ context.Context, job string) (store.History, error) {
	return store.History{Job: job}, nil
}

func TestConfirm(t *testing.T) {
	for name, log := range map[string]store.WorkerStore{"current_view": memstore.New(nil), "lagging_view": laggingLog{memstore.New(nil)}} {
		t.Run(name, func(t *testing.T) {
			w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
			}}})
			require.NoError(t, err)
			defer w.Close()
			_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)

			require.ErrorContains(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, Reference: "tx\n7", By: "ada", Why: "seen"}), "one printable line")
			require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, Reference: "tx_7", By: "ada", Why: "seen"}))
			require.ErrorIs(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, Reference: "tx_8", By: "bob", Why: "seen"}), intentlog.ErrNotHeld)
			r, err := w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			require.NoError(t, err)
			require.Equal(t, "tx_7", r.Reference)
			require.Equal(t, "ada", r.By)
		})
	}
}

func TestResolveOperatorName(t *testing.T) {
	w := open(t, memstore.New(nil), "w", (&fakeService{}).next(loseResponse).target(receipt.Contract{}))
	_, _ = w.Do(t.Context(), "order", "charge", pay(1))
	hold := mustHolds(t, w)[0].ID
	for _, by := range []string{"", " ", "\u00a0", "\u200b", "\u3164", "ada\n", "\x1b[2J", "ada\u202e", "\xff", "lookup", " setting", strings.Repeat("a", 257)} {
		err := w.Resolve(t.Context(), hold, intentlog.Resolution{Verdict: intentlog.Confirm, By: by, Why: "seen"})
		require.ErrorIs(t, err, intent.ErrInvalid, "%q", by)
		require.ErrorContains(t, err, "operator's name", "%q", by)
	}
	require.NoError(t, w.Resolve(t.Context(), hold, intentlog.Resolution{Verdict: intentlog.Confirm, By: "Zoë Ådahl <zoe@example.com>", Why: "seen"}))
}

// Each redelivery of a job passes its confirmed action on the way to the held one.
func TestOnHoldOnceDespiteRedelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var alerts atomic.Int32
		w := open(t, memstore.New(nil), "w", answering(reply(201, ""), nil).target(receipt.Contract{}), func(o *worker.Options) {
			o.OnHold = func(_ context.Context, holds []intentlog.Hold) { alerts.Add(int32(len(holds))) }
		})
		startRun(t, w)
		for range 5 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			_, err = w.Do(t.Context(), "order", "mail", pay(2))
			require.True(t, isHeld(err))
			time.Sleep(10 * time.Minute)
		}
		require.EqualValues(t, 1, alerts.Load())
	})
}

// The intent expires before its absence is final. Nobody has to decide that.
func TestExpiryBeforeAbsenceIsFinal(t *testing.T) {
	for _, inDoubt := range []intentlog.InDoubt{0, intentlog.AtLeastOnce, intentlog.AtMostOnce} {
		runBubble(t, fmt.Sprint(inDoubt), func(t *testing.T) {
			svc := new(fakeService).next(loseRequest)
			target := svc.target(receipt.Contract{SettlesWithin: 30 * time.Second, Lookup: svc.lookup})
			target.InDoubt = inDoubt
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
				o.OnHold = func(_ context.Context, holds []intentlog.Hold) {
					if !holds[0].AutoResolves {
						t.Error("an operator was asked to decide:", holds)
					}
				}
			})
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", expiring(5*time.Second)))
			startRun(t, w)

			time.Sleep(25 * time.Second)
			require.Equal(t, "in doubt: in_flight", recorded(t, w))
			time.Sleep(time.Minute)
			require.Equal(t, "expired", recorded(t, w))
			require.Equal(t, 1, svc.sent())
		})
	}
}
