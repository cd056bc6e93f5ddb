package intentlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
)

// result combines the error of fn with the recorded outcome.
func (c *sdkCall) result(ctx context.Context, err error) error {
	select {
	case c.turn <- struct{}{}:
	default: // a request is still in progress
		if err != nil {
			return whole(err)
		}
		select {
		case c.turn <- struct{}{}:
		case <-ctx.Done():
			return canceled(ctx, ids.Action(c.job, c.name))
		}
	}
	defer c.end()
	if !c.requested.Load() {
		c.w.logger.WarnContext(ctx, "call made no request with Worker.Client", "action", ids.Action(c.job, c.name))
	}
	var known error // outcome of the last request
	some, missing := false, false
	for _, n := range slices.Sorted(maps.Keys(c.parts)) {
		if p := c.parts[n]; !p.login {
			known, some, missing = p.err, some || p.err == nil, missing || p.err == nil && p.missing.Load()
		}
	}
	failure := c.failure()
	if some && failure != nil {
		c.omit(ctx)
	}
	switch {
	case err == nil && known != nil:
		err = known
	case err == nil:
		err = failure // fn has ignored it, or has not waited for it
	case missing && !errors.Is(err, ErrBodyNotStored): // many SDKs report only that they can't parse the response
		err = fmt.Errorf("%w: %w", ErrBodyNotStored, err)
	case known != nil && !errors.Is(err, known):
		err = fmt.Errorf("%w: %w", err, known)
	}
	if some || errors.Is(err, ErrNoEffect) && c.before(ctx) {
		return whole(err)
	}
	return err
}

// omit records that a request of the call failed, if the log doesn't have that request.
// Otherwise the requests before it would pass for the whole call.
func (c *sdkCall) omit(ctx context.Context) {
	n := 1
	for c.parts[n] != nil && (c.parts[n].delivered || c.parts[n].login) {
		n++
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := c.w.engine.Omit(ctx, c.job, ids.Part(c.name, n)); err != nil {
		c.w.logger.WarnContext(ctx, "incomplete call not recorded", "action", ids.Action(c.job, c.name), "error", err)
	}
}

// before reports whether a request of an earlier call may have taken effect.
func (c *sdkCall) before(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	outs, _, err := c.w.actions(ctx, c.job)
	return err != nil || slices.ContainsFunc(outs, func(out engine.Outcome) bool {
		name, _ := ids.Whole(out.Request.Name)
		return name == c.name && out.Action.Status != history.Rejected
	})
}

// isLogin reports whether the action was a login, which has no effect.
func isLogin(out engine.Outcome) bool {
	return out.Action.Status == history.Rejected && out.Action.Reason.Reason == string(httpcall.ReasonLogin)
}
