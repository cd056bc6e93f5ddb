package workertest

import (
	"context"
	"fmt"
	"io"
	"sync"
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
)

// An operator's Retry allows one request (guarantee 4).
func TestResolveRetrySendsOnce(t *testing.T) {
	for _, c := range []struct {
		name  string
		after func(t *testing.T, st *memstore.Store, w *intentlog.Worker) *intentlog.Worker
	}{
		{"same_process", func(_ *testing.T, _ *memstore.Store, w *intentlog.Worker) *intentlog.Worker { return w }},
		{"after_restart", func(t *testing.T, st *memstore.Store, w *intentlog.Worker) *intentlog.Worker {
			require.NoError(t, w.Close())
			return nil
		}},
		{"other_job_deleted", func(t *testing.T, st *memstore.Store, w *intentlog.Worker) *intentlog.Worker {
			deleteJobs(t, st, "over")
			return w
		}},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			_, err := w.Do(t.Context(), "over", "charge", pay(1))
			require.NoError(t, err)
			svc.next(loseResponse, loseResponse)
			_, err = w.Do(t.Context(), "order", "charge", pay(1))
			held := (*intentlog.HeldError)(nil)
			require.ErrorAs(t, err, &held)
			require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Retry, "ada", "not on the statement"))
			require.Equal(t, 3, svc.sent())
			if w = c.after(t, st, w); w == nil {
				w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			}
			for range 3 {
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
				require.ErrorAs(t, err, &held)
				_, err = w.Recover(t.Context())
				require.NoError(t, err)
			}
			require.Equal(t, 3, svc.sent())
		})
	}
}

// A decision that was recorded is never reported as too late.
func TestResolveInDoubtAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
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
		require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Confirm, "ada", "why"))
	})
}

// An operator's decision is slow to reach the store. A worker that reads the job in the
// meantime still follows the decision.
func TestResolveSlowAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}), func(o *intentlog.Options) { o.TakeoverAfter = 4 * time.Second })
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
		require.NoError(t, operator{slow}.resolve(t, held.Hold.ID, intentlog.Retry))
		time.Sleep(10 * time.Second)
		require.Equal(t, 2, svc.sent())
	})
}

// Workers restart and appends stall while an operator checks and resolves holds. Each
// Retry decision leads to a request within two minutes.
func TestResolveDuringRestarts(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Sample(t, uint64(25)) {
		runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			o := &restartRun{T: t, st: memstore.New(), rng: newRNG(seed, 3), sent: map[string]int{}}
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

func (o *restartRun) log() store.Store {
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
	if o.sent[r.Key]++; o.intN(4) > 0 {
		return nil, errReset
	}
	return &receipt.Receipt{Reference: "ch_1"}, nil
}

// work keeps restarting a worker. Half of its incarnations are not closed.
func (o *restartRun) work(ctx context.Context, name string) {
	for ctx.Err() == nil {
		w := open(o.T, o.log(), name, intentlog.Target{Send: o.send}, func(o *intentlog.Options) { o.TakeoverAfter = 4 * time.Second })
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
		if op.resolve(o.T, a.Hold, intentlog.Retry) == nil {
			time.Sleep(2 * time.Minute)
			if o.sends(action) == before {
				for _, line := range formatHistory(o.T, o.st, action) {
					o.Log(line)
				}
				o.Fatalf("%s: no worker retried %s", time.Now().Format("05.000"), a.Hold)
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
type laggingLog struct{ store.Store }

func (laggingLog) View(_ context.Context, job string) (store.History, error) {
	return store.History{Job: job}, nil
}

func TestConfirm(t *testing.T) {
	for name, log := range map[string]store.Store{"current_view": memstore.New(), "lagging_view": laggingLog{memstore.New()}} {
		t.Run(name, func(t *testing.T) {
			w, err := intentlog.Open(t.Context(), log, &intentlog.Options{Targets: intentlog.Targets{"bank": {
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
			}}})
			require.NoError(t, err)
			defer w.Close()
			_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)

			require.ErrorContains(t, w.Confirm(t.Context(), held.ID, "tx\n7", "ada", "seen"), "one line")
			require.NoError(t, w.Confirm(t.Context(), held.ID, "tx_7", "ada", "seen"))
			require.ErrorIs(t, w.Confirm(t.Context(), held.ID, "tx_8", "bob", "seen"), intentlog.ErrNotHeld)
			r, err := w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
			require.NoError(t, err)
			require.Equal(t, "tx_7", r.Reference)
			require.Equal(t, "ada", r.By)
		})
	}
}

// The operator leaves while the retry is in flight. Close waits for its receipt.
func TestResolveCanceledInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", slowTarget(svc))
		leaveOpen(t, w, svc, "order")
		svc.next(slowly(time.Minute))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, w.Resolve(ctx, mustHolds(t, w)[0].ID, intentlog.Retry, "ada", "not on the statement"))
		require.Zero(t, countEvents(t, st, store.ActionConfirmed))
		require.NoError(t, w.Close())
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
	})
}
