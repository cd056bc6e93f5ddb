package simulation

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
)

// TestWorkers simulates each contract through the public API, with Run, takeovers and
// retention.
func TestWorkers(t *testing.T) {
	simulate(t, testenv.Sample(t, max(1, *runs/3)), func(w *world) {
		var all []*incarnation
		w.run(func(i int) func(job string) {
			all = append(all, w.worker(fmt.Sprint("worker-", i), w.intN(3) == 0))
			return all[i].call
		})
		all = append(all, w.worker("last", false))
		for round := 0; len(w.open()) > 0; round++ {
			require.Less(w, round, 100, "still open: %v", w.open())
			for _, f := range all {
				w.callers.Go(func() { f.finish(w.autoResolves()) })
			}
			time.Sleep(5 * time.Minute)
		}
	})
}

// incarnation is one incarnation of a running worker.
type incarnation struct {
	*intentlog.Worker
	*world
}

func (w *world) worker(name string, dies bool) *incarnation {
	log := newHandle(w.log, w.over, false)
	p := &process{world: w, log: log}
	target := intentlog.Target{
		Contract: receipt.Contract{KeyTTL: w.keyTTL, Replays: w.replays, SettlesWithin: w.settles},
		InDoubt:  intentlog.InDoubt(w.inDoubt),
		Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			p.checkSend(r)
			return sendResult(w.send(ctx, r))
		},
	}
	if w.lookup {
		target.Contract.Lookup = w.find
	}
	if w.repeatable {
		target.Contract.Repeatable = func(intent.Intent) bool { return true }
	}
	var worker *intentlog.Worker
	for err := errors.New("not yet"); err != nil; { // the log may fail
		worker, err = intentlog.Open(w.Context(), log, &intentlog.Options{
			WorkerID: name, TakeoverAfter: 20 * time.Second, Retention: 6 * time.Minute, Targets: intentlog.Targets{"payments": target},
		})
	}
	log.mu.Lock()
	log.dies = dies
	log.mu.Unlock()
	w.callers.Go(func() {
		run, stop := context.WithCancel(context.Background())
		w.callers.Go(func() { _ = worker.Run(run) })
		<-w.over
		stop()
		_ = worker.Close()
	})
	return &incarnation{worker, w}
}

// sendResult converts a response to the results of Target.Send.
func sendResult(r decide.Response) (*receipt.Receipt, error) {
	switch r.Result {
	case decide.Accepted:
		return r.Receipt, nil
	case decide.Refused:
		return nil, receipt.ErrRejected
	case decide.Unsent, decide.Unprocessed:
		return nil, receipt.ErrUnprocessed
	case decide.InFlight:
		return nil, receipt.ErrInFlight
	}
	return nil, r.Err
}

func (f *incarnation) call(job string) {
	ctx, leave := context.WithTimeout(f.Context(), f.upTo(time.Minute))
	defer leave()
	switch f.intN(8) {
	case 0:
		f.finish(false)
	case 1, 2:
		f.program(ctx, job)
	case 3:
		_, _ = f.Recover(ctx, job)
	default:
		f.do(ctx, job, []string{"charge", "mail"}[f.intN(2)])
	}
}

// do makes one call and checks its result against the ledger.
func (f *incarnation) do(ctx context.Context, job, name string) error {
	_, err := f.Do(ctx, job, name, request(name).Intent)
	made := f.effects(job + "/" + name)
	switch {
	case err == nil && made == 0:
		f.Errorf("%s/%s is done, and the service has not done it", job, name)
	case errors.Is(err, intentlog.ErrNoEffect) && made > 0:
		f.Errorf("%s/%s had no effect, and the service has done it", job, name)
	case errors.Is(err, intentlog.ErrNoEffect):
		f.mu.Lock()
		defer f.mu.Unlock()
		f.rejected[job+"/"+name] = true
	}
	return err
}

func (f *incarnation) program(ctx context.Context, job string) {
	_ = f.Job(ctx, job, func(ctx context.Context, j *intentlog.Job) error {
		_, err := intentlog.Compute(ctx, j, "price", func(context.Context) (int, error) { f.pause(time.Second); return f.intN(1000), nil })
		for _, name := range []string{"charge", "mail"} {
			if err == nil {
				_, err = j.Do(ctx, name, request(name).Intent)
			}
		}
		return err
	})
}

// finish resolves holds as an operator, and runs the unfinished jobs.
func (f *incarnation) finish(alone bool) {
	holds, _ := f.Holds(f.Context())
	for _, h := range holds {
		if !alone && h.ID != "" {
			_ = f.Resolve(f.Context(), h.ID, intentlog.Retry, "ada", "asked")
		}
	}
	jobs, _ := f.Unfinished(f.Context())
	for _, job := range jobs {
		f.program(f.Context(), job)
	}
}
