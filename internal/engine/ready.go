package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// This file calls Target.Ready. A check only delays a request, and has no bearing on whether it is
// safe.

// checkReady returns nil if a request may be sent now, and otherwise a result that says why it
// wasn't.
//
// The check gets at most half of the time that ctx has left. Otherwise a slow one would pass just
// before the deadline, and the request would be cut off and need a review.
func (s *Service) checkReady(ctx context.Context) (notSent *decide.Result) {
	if s.Ready == nil {
		return nil
	}

	timeout := ready.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}

	err := s.callReady(ctx, timeout)
	switch {
	case ctx.Err() != nil: // The check isn't to blame.
		return decide.NotSent(receipt.ReasonUnreachable, ctx.Err())
	case err != nil:
		return decide.NotSent(receipt.ReasonUnreachable, fmt.Errorf("%s: %w", ready.Failed, err))
	}
	return nil
}

// callReady calls the user's function, and returns after timeout even if that ignores its context.
// Unlike [callWithTimeout], it accepts no late success, which would leave the request less time. It
// keeps only the text of an error, so that nothing in its chain can be taken for evidence about the
// action.
func (s *Service) callReady(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	done := make(chan error, 1)
	go func() {
		err := ErrGoexit
		defer func() { done <- err }()
		err = protect.Call("the function", func() error {
			if err := s.Ready(ctx); err != nil {
				return errors.New(decide.ErrorText(err, ""))
			}
			return nil
		})
	}()

	select {
	case err := <-done:
		if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("no answer within %v", timeout.Round(time.Millisecond))
}

// isNotReady reports whether a result is that of a check that has failed. r may be nil.
func isNotReady(r *decide.Result) bool { return r != nil && ready.IsFailure(r.Reason, r.Message()) }

// HoldUnready checks each target for which the decided plans have a retry, and turns the retries
// into holds if that check fails. Those record nothing, so an outage neither grows the log nor
// costs a check for each action.
func HoldUnready(ctx context.Context, plans []*Plan) {
	retries := map[string][]*Plan{}
	for _, p := range plans {
		if p.Decision == decide.Send && p.s.svc.Ready != nil {
			retries[p.s.req.Target] = append(retries[p.s.req.Target], p)
		}
	}

	// A program may have a target for each of hundreds of tenants, and their checks may all hang.
	const maxChecks = 64
	var checks errgroup.Group
	checks.SetLimit(maxChecks)
	for _, plans := range retries {
		checks.Go(func() error {
			if notSent := plans[0].s.svc.checkReady(ctx); notSent != nil {
				for _, p := range plans {
					p.holdUnrecorded(notSent.Reason, notSent.Message())
					p.AutoResolves = true
				}
			}
			return nil
		})
	}
	_ = checks.Wait()
}
