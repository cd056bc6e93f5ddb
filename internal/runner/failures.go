package runner

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/history"
)

// failures logs the failures of background work that cause no hold, and that nothing else would
// report.
type failures struct {
	logger     *slog.Logger
	recoveries faillog.Log // by job
	expiry     faillog.Log
	onHold     faillog.Log
	unpolled   faillog.Log // by target
	polls      sync.Map    // a *faillog.Log for each target that has had a failed poll
}

func newFailures(logger *slog.Logger) *failures {
	return &failures{
		logger:     logger,
		recoveries: faillog.Log{Logger: logger, Message: "job not recovered", Subject: "job"},
		expiry:     faillog.Log{Logger: logger, Message: "expired jobs not deleted"},
		onHold:     faillog.Log{Logger: logger, Message: "holds not reported"},
		unpolled:   faillog.Log{Logger: logger, Message: "pending action not polled", Subject: "target", Patience: time.Hour},
	}
}

// noteRecovery notes the result of an attempt to resolve a job's open action.
func (f *failures) noteRecovery(ctx context.Context, job string, out engine.Outcome, err error) {
	switch {
	case err == nil:
		f.recoveries.Succeeded(ctx, job)
	case ctx.Err() != nil, errors.Is(err, intentlog.ErrClosed), errors.Is(err, intentlog.ErrJobBusy), errors.Is(err, engine.ErrNoRoom):
	case errors.Is(err, history.ErrUnsupported), isDamage(err): // See [Runner.unreadable].
	default:
		f.recoveries.Failed(ctx, job, "error", err)
	}

	// Shutdown cancels lookups, and a lookup that finds nothing is routine unless the service has
	// accepted the request.
	if out.Lookup != nil && out.Request.Pending != nil && ctx.Err() == nil {
		f.notePoll(ctx, out)
	}
}

// notePoll notes the result of a lookup for an action that the service has accepted.
//
// A failed poll leaves the action pending, because a hold would turn one outage into an alert for
// each payout. Without these lines, a revoked API key would go unnoticed until the actions are
// overdue.
func (f *failures) notePoll(ctx context.Context, out engine.Outcome) {
	in := out.Request.Intent
	poll := out.Lookup

	if !poll.Failed() && !poll.Is(decide.Absent) {
		if polls, ok := f.polls.Load(in.Target); ok {
			polls.(*faillog.Log).Succeeded(ctx, in.Action)
		}
		return
	}
	if out.Status != history.Pending {
		return // It is reported as a hold.
	}

	reason := string(poll.Reason)
	if poll.Is(decide.Absent) {
		reason = "absent"
	}
	polls, _ := f.polls.LoadOrStore(in.Target, &faillog.Log{
		Logger: f.logger.With("target", in.Target), Message: "poll failed", Subject: "action", Patience: time.Hour,
	})

	// The lookup's error is left out, because the service may have quoted the payload in it.
	polls.(*faillog.Log).Failed(ctx, in.Action,
		"reference", out.Request.Pending.Reference, "reason", reason, "status", poll.Response.StatusCode,
		"hint", "check the target's credentials and the object at the service; intentctl report records a result by hand")
}

// noteTarget notes whether this worker has the target of a pending action, without which it can't
// poll. If other workers are running, one of them may have it, and this worker would never learn of
// its polls. So the failure becomes an error only while this worker is alone.
func (f *failures) noteTarget(ctx context.Context, out engine.Outcome, isAlone bool) {
	in := out.Request.Intent
	if out.NoTarget == nil {
		f.unpolled.Succeeded(ctx, in.Target)
		return
	}

	if !isAlone {
		f.unpolled.Restart(in.Target)
	}
	f.unpolled.Failed(ctx, in.Target, "action", in.Action, "hint", "unless another worker has this target, add it to Options.Targets")
}
