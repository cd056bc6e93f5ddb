package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// world is one run.
type world struct {
	*testing.T
	*rng
	*service
	log     *log
	seed    uint64
	callers sync.WaitGroup
	over    chan struct{} // closed at the end

	mu       sync.Mutex
	windows  map[string]int // requests of a process that froze after its last read
	rejected map[string]bool
	results  map[string]string // of computations, by job
	deleted  map[string]bool   // jobs that must not be called again
	sends    int
}

func newWorld(t *testing.T, c contract, seed uint64) *world {
	r := &rng{rand: rand.New(rand.NewPCG(seed, 1))}
	ahead := []time.Duration{0, 0, time.Hour, -5 * time.Minute, 8766 * time.Hour, -8766 * time.Hour}[r.intN(6)]
	clock := func() time.Time { return time.Now().Add(ahead) }
	return &world{
		T: t, seed: seed, rng: r, service: &service{contract: c, rng: r, ledger: map[string]*entry{}},
		log:     &log{rng: r, truth: memstore.NewWith(&memstore.Options{Now: clock}), partial: r.intN(2) == 0, allowed: map[string]int{}},
		over:    make(chan struct{}),
		windows: map[string]int{}, rejected: map[string]bool{}, results: map[string]string{}, deleted: map[string]bool{},
	}
}

// process is one incarnation of a worker.
type process struct {
	*engine.Engine
	*world
	log *handle
}

func (w *world) process(worker string, dies bool) *process {
	id, err := ids.NewOwner()
	require.NoError(w, err)
	p := &process{world: w, log: newHandle(w.log, w.over, dies)}
	svc := w.target(p.checkSend)
	p.Engine = engine.New(p.log, engine.Options{
		Worker: worker, Incarnation: id, Closing: w.over,
		Services: func(context.Context, string) (*remote.Service, error) {
			if w.chance(20) { // the process freezes before it has read the job
				time.Sleep(w.upTo(5 * time.Minute))
			}
			return svc, nil
		},
		Ended: func(detail.Claim) bool { return w.isCalm() || w.intN(4) == 0 }, // it is often wrong
	})
	return p
}

// checkSend checks a request before it is sent. The process may have frozen after its last
// read of the log, and no log can close that window. Any other stale view is an error.
func (p *process) checkSend(r receipt.Request) {
	now, err := p.world.log.truth.Load(context.Background(), r.Job)
	require.NoError(p, err)
	p.log.mu.Lock()
	last := p.log.looks[r.Job]
	p.log.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sends++
	switch {
	case now.Head == last.head:
	case last.at.Equal(time.Now()):
		p.windows[r.Key]++
	default:
		p.Errorf("%s was sent %s after the last read, and the job has changed since", r.Key, time.Since(last.at))
	}
}

// checkOutcome checks an outcome against the ledger.
func (w *world) checkOutcome(out engine.Outcome) engine.Outcome {
	a := &out.Action
	made := w.effects(a.ID)
	switch {
	case a.By != "":
	case a.Status == history.Confirmed && made == 0:
		w.Errorf("%s is confirmed, and the service has not done it", a.ID)
	case a.Status == history.Rejected && made > 0:
		w.Errorf("%s is rejected, and the service has done it", a.ID)
	case a.Status == history.Rejected:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.rejected[a.ID] = true
	}
	return out
}

func request(name string) engine.Request {
	return engine.Request{Name: name, Intent: intent.POST("payments", "/"+name, map[string]int{"amount": 1})}
}

// do makes one call.
func (p *process) do(ctx context.Context, job, name string) {
	if out, err := p.Do(ctx, job, request(name)); err == nil {
		p.checkOutcome(out)
	}
}

// program runs a job's function and reports whether it has finished.
func (p *process) program(ctx context.Context, job string) (finished bool) {
	ctx, run, err := p.Begin(ctx, job)
	if err != nil {
		return false
	}
	defer run.End(ctx)
	if _, over, err := run.Ended(); over || err != nil {
		return over
	}
	for _, name := range []string{"charge", "mail"} {
		out, err := run.Do(ctx, request(name))
		if err != nil || p.checkOutcome(out).Action.Status.Open() {
			return false
		}
		result, known, err := run.Computed(ctx, name)
		if err == nil && !known {
			p.pause(time.Second)
			result, err = run.Record(ctx, name, fmt.Appendf(nil, "%d", p.intN(1000)))
		}
		if err != nil {
			return false
		}
		p.mu.Lock()
		before, again := p.results[job+name]
		p.results[job+name] = string(result)
		p.mu.Unlock()
		if again && before != string(result) {
			p.Errorf("computation %s of %s had the result %s, and has %s", name, job, before, result)
		}
	}
	return run.Finish(ctx, "") == nil
}

// decide resolves a hold, as an operator would.
func (p *process) decide(job string) error {
	h, err := p.log.View(context.Background(), job)
	if err != nil {
		return err
	}
	j, err := history.Read(&h)
	if err != nil || j.Open() == nil || j.Open().Status != history.Held {
		return err
	}
	decision := detail.Retry
	if p.effects(j.Open().ID) > 0 && p.intN(2) == 0 {
		decision = detail.Confirm
	}
	return p.Resolve(context.Background(), j.Open().Hold, decision, "ada", "asked")
}

// deleteJob deletes an ended job, possibly during calls. No new calls start, because they
// would create a new job with the same ID.
func (p *process) deleteJob(job string) {
	over := func() bool {
		h, err := p.world.log.truth.Load(context.Background(), job)
		require.NoError(p, err)
		j, err := history.Read(&h)
		return err == nil && j.Over()
	}
	if !over() {
		return
	}
	p.mu.Lock()
	p.deleted[job] = true
	p.mu.Unlock()
	time.Sleep(store.Landing + 30*time.Second)
	if over() {
		_ = p.Delete(context.Background(), job)
	}
}

func (w *world) isDeleted(job string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.deleted[job]
}

// recoverAll recovers all actions after the faults have ended.
func (w *world) recoverAll() {
	p := w.process("last", false)
	for round := 0; ; round++ {
		open := w.open()
		if len(open) == 0 {
			return
		}
		if round == 10 {
			w.Errorf("still open after %d rounds: %v", round, open)
			return
		}
		for _, e := range open {
			out, ok, err := settle(w.Context(), p.Engine, e.Job, true)
			require.NoError(w, err)
			switch {
			case !ok:
				require.Equal(w, store.Waiting, e.State)
				p.program(w.Context(), e.Job)
			case p.checkOutcome(out).Action.Status == history.Held && !w.autoResolves():
				require.NoError(w, p.decide(e.Job))
			}
		}
		time.Sleep(time.Minute)
	}
}

// open returns the open jobs, except those that no operator can resolve.
func (w *world) open() []store.Entry {
	open, err := w.log.truth.List(w.Context(), store.Filter{})
	require.NoError(w, err)
	return slices.DeleteFunc(open, func(e store.Entry) bool { return e.Reason == string(receipt.ReasonDuplicateEffect) })
}

// verify compares the ledger with the log. Each action may have one effect, plus one
// for each retry that was allowed.
func (w *world) verify() {
	require.NoError(w, w.log.truth.Scan(w.Context(), true, func(h store.History) error {
		j, err := history.Read(&h)
		if err = errors.Join(err, h.CheckWhole()); err == nil && !j.Over() && j.Conflicted() == nil {
			err = fmt.Errorf("%s has not ended", j)
		}
		return err
	}))
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, effects := range w.allEffects() {
		if limit := 1 + w.log.retries(key) + w.windows[key]; effects > limit {
			w.Errorf("%s was done %d times, and allowed %d times", key, effects, limit)
		}
		if w.rejected[key] && effects > w.windows[key] {
			w.Errorf("%s was done after a caller was told that it was rejected", key)
		}
	}
}

// counts returns the number of requests, and of actions with a request in the open window.
func (w *world) counts() (sends, windows int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sends, len(w.windows)
}

// end unblocks the crashed processes, because synctest waits for all goroutines.
func (w *world) end() {
	w.stopFaults()
	close(w.over)
	w.callers.Wait()
	time.Sleep(store.Landing)
	if w.Failed() {
		w.logHistories()
	}
}

// logHistories logs all histories.
func (w *world) logHistories() {
	w.Logf("seed %d", w.seed)
	_ = w.log.truth.Scan(context.Background(), true, func(h store.History) error {
		for i := range h.Records {
			r := &h.Records[i]
			w.Logf("%s %s %s %.200s", time.UnixMilli(r.CommitMS).UTC().Format("15:04:05.000"), r.EventID, r.Type, r.Detail)
		}
		return nil
	})
}

// settle resolves a job's first open action.
func settle(ctx context.Context, e *engine.Engine, job string, waits bool) (out engine.Outcome, ok bool, err error) {
	ctx, open, err := e.Open(ctx, job, waits)
	if err != nil {
		return out, false, err
	}
	defer open.End()
	return open.Settle(ctx)
}
