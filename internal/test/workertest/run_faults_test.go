package workertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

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
		{name: "at_least_once", contract: func(*fakeService) receipt.Contract { return receipt.Contract{} }, inDoubt: intentlog.AtLeastOnce, most: 2},
		{name: "at_most_once", contract: func(*fakeService) receipt.Contract { return receipt.Contract{} }, inDoubt: intentlog.AtMostOnce, most: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range testenv.Sample(t, uint64(15)) {
				runBubble(t, fmt.Sprint(seed), func(t *testing.T) {
					x := &faultRun{T: t, st: memstore.New(), service: &fakeService{dedupes: c.dedupes}, rng: newRNG(seed, 1), allowed: map[string]int{}, requests: map[string][]string{}}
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

func (x *faultRun) pause() { time.Sleep(time.Duration(x.intN(300)) * time.Millisecond) }

func (x *faultRun) send(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	x.pause()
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
	x.pause()
	return got, err
}

// log returns a store whose appends fail or stall at random.
func (x *faultRun) log() store.Store {
	log := newHookStore(x.st)
	log.onAppend(func(_ []store.Event, do func() error) error {
		switch x.intN(12) {
		case 0, 1:
			return errReset
		case 2:
			_ = do()
			return errReset
		case 3, 4:
			x.pause()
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
				w, err := intentlog.Open(ctx, x.log(), &intentlog.Options{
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
							x.pause()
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
func (x *faultRun) call(w *intentlog.Worker) {
	ctx, leave := context.WithTimeout(x.Context(), time.Duration(x.intN(3000))*time.Millisecond)
	defer leave()
	id := fmt.Sprint("job-", x.intN(3))
	switch x.intN(8) {
	case 0:
		_, _ = w.Recover(ctx)
	case 1:
		holds, _ := w.Holds(ctx)
		for _, h := range holds {
			if x.intN(3) == 0 {
				x.mu.Lock()
				x.allowed[h.Intent.Action]++
				x.mu.Unlock()
				_ = w.Resolve(ctx, h.ID, intentlog.Retry, "ada", "asked")
			}
		}
	case 2:
		_, _ = w.Plan(ctx)
	case 3: // a new job that is then deleted
		x.mu.Lock()
		x.deleted++
		id = fmt.Sprint("over-", x.deleted)
		x.mu.Unlock()
		if _, err := w.Do(ctx, id, "charge", pay(1)); err == nil {
			_ = x.st.Reopen().Delete(x.Context(), id)
		}
	case 4:
		_ = w.Job(ctx, id+"-long", func(ctx context.Context, j *intentlog.Job) error {
			for i := range 3 {
				if _, err := intentlog.Compute(ctx, j, fmt.Sprint(i), func(context.Context) (int, error) { x.pause(); return i, nil }); err != nil {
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
	w := open(x.T, x.st.Reopen(), "last", x.target, func(o *intentlog.Options) { o.Logger = slog.New(failOnError{t: x.T}) })
	time.Sleep(2 * time.Minute)
	run, stop := context.WithTimeout(x.Context(), time.Hour)
	defer stop()
	_ = w.Run(run)
	x.mu.Lock()
	allowed, requests := maps.Clone(x.allowed), maps.Clone(x.requests)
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
		require.NoError(x, w.Resolve(x.Context(), h.ID, intentlog.Confirm, "ada", "seen"))
	}
	all, err := w.Recover(x.Context())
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
