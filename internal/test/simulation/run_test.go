package simulation

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// TestRun simulates programs that leave all recovery to recovery.Run and recovery.RunOnce. Once the
// faults have ended, each job must end, although the operator resolves only what OnHold announces.
func TestRun(t *testing.T) {
	simulate(t, testenv.Sample(t, max(5, *runs/6)), func(w *world) {
		w.inDoubt = 0 // Package recovery has no such setting.
		w.run(func(int) func(job string) { return w.shippedLoop(w.intN(3) == 0).call })

		last := &shippedLoop{w.ownLoop(false)}
		for round := 0; len(w.open()) > 0; round++ {
			require.Less(w, round, 100, "still open: %v", w.open())
			require.NoError(w, last.recoverWith(w.Context(), "RunOnce", recovery.RunOnce, last.options()))
			time.Sleep(5 * time.Minute)
		}
	})
}

// shippedLoop is a program that recovers with Run and RunOnce.
type shippedLoop struct{ *ownLoop }

// shippedLoop starts a program that calls Run until the end, and restarts it while there are faults.
func (w *world) shippedLoop(dies bool) *shippedLoop {
	p := &shippedLoop{w.ownLoop(dies)}
	w.callers.Go(func() {
		for w.running.Err() == nil {
			p.runForAWhile()
		}
	})
	return p
}

func (p *shippedLoop) runForAWhile() {
	ctx, stop := context.WithCancel(p.running)
	defer stop()
	if !p.isCalm() {
		defer time.AfterFunc(p.upTo(3*time.Minute), stop).Stop()
	}

	opts := p.options()
	opts.Alone = false
	opts.Interval = 5*time.Second + p.upTo(time.Minute)
	if err := p.recoverWith(ctx, "Run", recovery.Run, opts); err == nil || !errors.Is(err, ctx.Err()) {
		p.Errorf("Run has returned %v, and its context has %v", err, ctx.Err())
		<-ctx.Done()
	}
}

// call makes one random call.
func (p *shippedLoop) call(job string) {
	ctx, leave := context.WithTimeout(p.Context(), p.upTo(time.Minute))
	defer leave()
	if p.intN(4) != 0 {
		p.record(ctx, job)
	} else if p.recoverWith(ctx, "RunOnce", recovery.RunOnce, p.options()) != nil {
		p.count("RunOnce: errors")
	}
}

// loopFunc is Run or RunOnce.
type loopFunc func(context.Context, store.Store, recovery.ReceiptLookup, *recovery.Options) error

// recoverWith calls a loop, and checks how that calls Retry and OnHold.
func (p *shippedLoop) recoverWith(ctx context.Context, name string, loop loopFunc, opts *recovery.Options) error {
	var hasReturned, isRetrying, isAlerting atomic.Bool
	defer hasReturned.Store(true)

	enter := func(own context.Context, function string, isBusy *atomic.Bool) (leave func()) {
		p.count(name + ": " + function)
		if isBusy.Swap(true) {
			p.Errorf("%s has called %s concurrently", name, function)
		}
		return func() {
			isBusy.Store(false)
			if own.Err() != nil || hasReturned.Load() {
				p.Errorf("%s hasn't waited for %s, whose context has %v", name, function, own.Err())
			}
			if ctx.Err() != nil {
				p.count(name + ": " + function + " after the context")
			}
		}
	}

	opts.Retry = func(ctx context.Context, claim *recovery.Claim) error {
		defer enter(ctx, "Retry", &isRetrying)()
		if p.intN(3) != 0 {
			return p.send(ctx, claim)
		}
		_, err := claim.Send(ctx)
		p.checkError(claim.Intent.Action, err)
		return err
	}
	opts.OnHold = func(ctx context.Context, holds []intentlog.Hold) {
		defer enter(ctx, "OnHold", &isAlerting)()
		for _, h := range holds {
			p.sleep(time.Minute)
			if decision, ok := p.judge(h.Request, h.Reason); ok && h.ID != "" {
				_ = recovery.Resolve(ctx, p.log, h.ID, intentlog.Resolution{Verdict: intentlog.Verdict(decision), By: "ada", Why: "asked"})
			}
		}
	}
	return loop(ctx, p.log, nil, opts)
}
