package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/store"
)

// This file has one pass of a loop. announce.go says what it tells people.

// hangsAfter is how long a scan may find no further job, or the user's functions may take, before
// that counts as a failure. The first scan of a large Fluss log can begin with a long silence.
const hangsAfter = 5 * time.Minute

// pass reads the log, and starts a goroutine for each service that has work and isn't busy.
func (l *loop) pass(ctx context.Context) {
	// A service that gets free during the scan may have changed its jobs since they were read.
	l.mu.Lock()
	wasBusy := maps.Clone(l.busy)
	l.mu.Unlock()

	found, err := l.read(ctx)
	if err != nil {
		l.failures.add(ctx, logFailure, "", err)
		return
	}
	l.failures.end(ctx, logFailure, "")
	l.announceLog(ctx, found)

	byService := map[string][]*engine.Plan{}
	for _, p := range found.plans {
		if t, isListed := l.targets[p.Request.Intent.Target]; !isListed {
			l.warnOfTarget(ctx, p.Request.Intent.Target)
		} else if !wasBusy[t.service] {
			byService[t.service] = append(byService[t.service], p)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.seen, func(job string, _ map[event]bool) bool { return !found.jobs[job] })
	for service, plans := range byService {
		own := found.only(plans)
		l.busy[service] = true
		l.working.Go(func() {
			defer l.free(service)
			l.recoverService(ctx, own)
		})
	}
	if len(l.busy) == 0 {
		l.alerts.flush()
	}
}

// free ends a service's part of a pass. The news of a whole pass make one alert, unless some service
// takes too long.
func (l *loop) free(service string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, service)
	if len(l.busy) == 0 {
		l.alerts.flush()
	}
}

// read is [readLog], but gives up on a store that hangs, even if that ignores its context.
func (l *loop) read(ctx context.Context) (*findings, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(hangsAfter, func() { cancel(fmt.Errorf("the log hasn't answered for %v", hangsAfter)) })
	defer silence.Stop()

	var found *findings
	done := make(chan error, 1)
	go func() {
		done <- protect.Call("the store", func() (err error) {
			found, err = readLog(ctx, l.log, l.engine, func() { silence.Reset(hangsAfter) })
			return err
		})
	}()

	select {
	case err := <-done:
		if ctx.Err() == nil {
			return found, err
		}
	case <-ctx.Done():
	}
	return nil, context.Cause(ctx)
}

// recoverService decides on the actions of one service, and applies the decisions in turn.
func (l *loop) recoverService(ctx context.Context, found *findings) {
	decisions, err := found.decide(ctx, l.opts.LookupTimeout)
	if err != nil {
		l.failures.add(ctx, logFailure, "", err)
		return
	}

	waiting := applyInTurn(decisions, func(d Decision) (_ engine.Fate, ok bool) {
		switch {
		case d.plan.Pause != nil:
			return engine.Unprocessed, true
		case ctx.Err() != nil:
			l.failures.add(ctx, logFailure, "", ctx.Err())
			return engine.Unprocessed, false
		}
		l.noteLookup(ctx, d)
		return l.apply(ctx, d, found.now), true
	})
	for target, n := range waiting {
		l.warnOfBacklog(ctx, target, n)
	}
}

// apply applies a decision, and sends its request if it has one. now returns the log's time.
func (l *loop) apply(ctx context.Context, d Decision, now func() time.Time) engine.Fate {
	claim, outcome := d.Apply(ctx)
	switch {
	case claim != nil:
		l.retry(context.WithoutCancel(ctx), d, claim)
		if isRecorded, outcome := claim.claim.Result(); isRecorded {
			l.announce(ctx, d, outcome, true, now())
		}
		return claim.claim.Fate()
	case errors.Is(outcome, store.ErrConflict): // Another process was faster, or the next pass will decide again.
	case isOutcome(outcome):
		l.failures.end(ctx, applyFailure, d.Intent.Action)
		l.announce(ctx, d, outcome, false, now())
	default:
		l.failures.add(ctx, applyFailure, d.Intent.Action, outcome)
	}
	return engine.Unprocessed
}

// isOutcome reports whether an error describes the state of an action, and not a failure to get one.
func isOutcome(err error) bool {
	_, isHeld := errors.AsType[*intentlog.HeldError](err)
	_, isPending := errors.AsType[*intentlog.PendingError](err)
	return err == nil || isHeld || isPending || errors.Is(err, intentlog.ErrNoEffect) || errors.Is(err, intentlog.ErrAbandoned)
}

// retry passes a claim to the user's function, and notes if that fails. The claim is never given
// back, because the function may have sent its request by any means.
func (l *loop) retry(ctx context.Context, d Decision, claim *Claim) {
	action := d.Intent.Action
	defer l.failures.watch(ctx, "Retry", max(hangsAfter, l.opts.Lease), "action", action)()

	var stack []byte
	err := protect.Call("Options.Retry", func() error {
		hasReturned := false
		defer func() {
			if !hasReturned {
				stack = debug.Stack()
			}
		}()
		err := l.opts.Retry(ctx, claim)
		hasReturned = true
		return err
	})

	isRecorded, outcome := claim.claim.Result()
	if refusal := refusalIn(outcome); refusal != nil && isOutcome(err) {
		err = refusal
	}

	switch {
	case stack != nil && l.isFirst(d, panicked):
		l.logger.ErrorContext(ctx, "Retry panicked", "action", action, "error", err, "stack", string(stack))
		l.failures.keep(fmt.Errorf("retry of %q: %w", action, err))
		return
	case !isOutcome(err):
	case !isRecorded:
		err = errors.New("Options.Retry has returned before a result was recorded, so the request counts as sent; " +
			"call Claim.Send, Claim.Do or Claim.Finish, and return its error")
	default:
		l.failures.end(ctx, retryFailure, action)
		return
	}
	l.failures.add(ctx, retryFailure, action, err)
}

// refusalIn returns why a claim has refused to send what it was given, or nil.
func refusalIn(outcome error) error {
	held, isHeld := errors.AsType[*intentlog.HeldError](outcome)
	if !isHeld || errors.Is(held.Cause, context.DeadlineExceeded) || errors.Is(held.Cause, context.Canceled) {
		return nil
	}
	return held.Cause
}
