package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
)

// TestEngine simulates each contract against the engine alone, whose idea of which workers have
// ended is often wrong (guarantees 4, 6 and 9).
func TestEngine(t *testing.T) {
	simulate(t, testenv.Sample(t, *runs), func(w *world) {
		calls := w.run(func(i int) func(job string) { return w.process(fmt.Sprint("worker-", i%3), w.intN(3) == 0).call })
		w.checkQuietPause(calls)
		w.recoverAll()
	})
}

// process is one incarnation of a worker.
type process struct {
	*engine.Engine
	*world
	log *handle
}

func (w *world) process(worker string, dies bool) *process {
	p := &process{world: w, log: newHandle(w.log, w.over, dies)}
	svc := &engine.Service{
		Contract: w.contract(), InDoubt: w.inDoubt,
		HTTP: &httpcall.Service{Contract: w.contract(), Transport: network{w, p.log}},
	}
	require.NoError(w, svc.HTTP.Check())
	p.Engine = engine.New(p.log, engine.Options{
		Worker: worker, Incarnation: uuid.New().String(),
		Lifetime: engine.Lifetime{Open: w.running, Requests: w.running, Log: w.running},
		Services: func(context.Context, string) (*engine.Service, error) {
			if w.chance(20) { // the process freezes
				time.Sleep(w.upTo(5 * time.Minute))
			}
			return svc, nil
		},
		Ended: func(history.Claim, time.Time, time.Time) bool { return w.isCalm() || w.intN(4) == 0 },
	})
	return p
}

// call makes one random call.
func (p *process) call(job string) {
	ctx, leave := context.WithTimeout(p.Context(), p.upTo(time.Minute))
	defer leave()
	if p.isDeleted(job) {
		return
	}
	switch name := p.anyName(); p.intN(12) {
	case 0:
		p.deleteJob(job)
	case 1, 2:
		p.decide(job)
	case 3, 4:
		p.program(ctx, job)
	case 5, 6:
		p.settle(ctx, job, false)
	case 7:
		_ = p.Enqueue(ctx, job, name, p.request(name))
	case 8:
		out, err := p.Cancel(ctx, job, name, p.cancellation())
		p.checkCancel(ids.Action(job, name), err)
		p.checkOutcome(out)
	default:
		out, _ := p.Do(ctx, job, p.want(name))
		p.checkOutcome(out)
	}
}

func (p *process) want(name string) engine.Request {
	return engine.Request{Name: name, Intent: p.request(name)}
}

// settle takes a job's first open action as far as it goes.
func (p *process) settle(ctx context.Context, job string, waits bool) {
	if ctx, recovery, err := p.BeginRecovery(ctx, job, waits); err == nil {
		defer recovery.End()
		out, _ := recovery.ResolveNext(ctx)
		p.checkOutcome(out)
	}
}

// program runs a job's function.
func (p *process) program(ctx context.Context, job string) {
	ctx, run, err := p.Begin(ctx, job)
	if err != nil {
		return
	}
	defer run.End(ctx)
	if run.Claim(ctx) != nil {
		return
	}
	if _, finished := run.Ended(); finished {
		return
	}
	for _, name := range []string{"charge", "mail"} {
		out, err := run.Do(ctx, p.want(name))
		if err != nil || p.checkOutcome(out).Status.Open() {
			return
		}
		result, known, err := run.Computed(ctx, name)
		if err == nil && !known {
			p.sleep(time.Second)
			result, err = run.Record(ctx, name, fmt.Appendf(nil, "%d", p.intN(1000)))
		}
		if err != nil {
			return
		}
		p.mu.Lock()
		before, again := p.results[job+name]
		p.results[job+name] = string(result)
		p.mu.Unlock()
		if again && before != string(result) {
			p.Errorf("computation %s of %s had the result %s, and has %s", name, job, before, result)
		}
	}
	_, _ = run.Finish(ctx, history.End{})
}

// decide resolves a hold, as an operator would.
func (p *process) decide(job string) {
	h, err := p.log.View(context.Background(), job)
	if err != nil {
		return
	}
	j, err := history.Read(&h)
	if err != nil || j.Open() == nil || j.Open().Status != history.Held {
		return
	}
	out := engine.Recorded(j, j.Open())
	if decision, ok := p.judge(out.Request, out.Reason); ok {
		_ = p.Resolve(context.Background(), history.Resolution{Hold: out.HoldID, Decision: decision, By: "ada", Reason: "asked"})
	}
}

// deleteJob deletes an ended job, possibly during calls. No new calls start, because they
// would create a new job with the same ID.
func (p *process) deleteJob(job string) {
	if !p.truth(job).Over() {
		return
	}
	p.mu.Lock()
	p.deleted[job] = true
	p.mu.Unlock()
	time.Sleep(store.MaxAppendDelay + 30*time.Second)
	if !p.truth(job).Over() {
		return
	}
	if exists, _ := p.PrepareDelete(context.Background(), job); exists {
		_ = p.log.Delete(context.Background(), job)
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
	for round := 0; len(w.open()) > 0; round++ {
		require.Less(w, round, 20, "still open: %v", w.open())
		for _, e := range w.open() {
			if e.State == store.Waiting {
				p.program(w.Context(), e.Job)
			}
			p.settle(w.Context(), e.Job, true)
			p.decide(e.Job)
		}
		time.Sleep(time.Duration(1+round) * time.Minute) // The waits of AtLeastOnce grow.
	}
}
