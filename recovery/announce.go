package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides what a loop tells people, and keeps it from saying the same on every pass.

// stalledAfter is how long a hold may take to resolve by itself, also after a pause or an operator's
// retry.
const stalledAfter = time.Hour

// stallsAfter returns the age from which a request counts as stalled. One that is lost has to wait
// for SettlesWithin, and so may its retry.
func stallsAfter(c receipt.Contract) time.Duration {
	return max(stalledAfter, 2*min(c.SettlesWithin, receipt.Forever/2))
}

type eventKind uint8

const (
	needsReview eventKind = iota
	stalled
	panicked
	tooNew
	lookupFailed
)

// An event is something that a loop mentions once. It doesn't contain the ID of an ordinary hold,
// which changes whenever a lookup fails or works again.
type event struct {
	kind            eventKind
	action          string
	recordedMS      int64 // distinguishes the action from one of a deleted job
	operatorRetries int
	contradiction   string // the ID of its hold
}

func eventOf(d Decision, kind eventKind) event {
	e := event{kind: kind, action: d.Intent.Action, recordedMS: d.Recorded.UnixMilli(), operatorRetries: d.plan.OperatorRetries}
	if history.IsContradiction(d.Reason) {
		e.contradiction = d.plan.HoldID
	}
	return e
}

func (l *loop) hasSeen(d Decision, kind eventKind) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen[d.Job][eventOf(d, kind)]
}

func (l *loop) forget(d Decision, kind eventKind) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.seen[d.Job], eventOf(d, kind))
}

// isFirst notes an event, and reports whether it is new. It is forgotten once its job has ended.
func (l *loop) isFirst(d Decision, kind eventKind) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	e := eventOf(d, kind)
	if l.seen[d.Job][e] {
		return false
	}
	if l.seen[d.Job] == nil {
		l.seen[d.Job] = map[event]bool{}
	}
	l.seen[d.Job][e] = true
	return true
}

// announce logs the outcome of a decision, and raises an alert if it needs a person. now is the
// log's time.
func (l *loop) announce(ctx context.Context, d Decision, outcome error, wasSent bool, now time.Time) {
	level := slog.LevelInfo
	if errors.Is(outcome, intentlog.ErrNoEffect) { // No caller is waiting for it.
		level = slog.LevelWarn
	}
	if l.logger.Enabled(ctx, level) {
		l.logger.Log(ctx, level, "recovery", "decision", d, "error", describe(outcome))
	}

	held, isHeld := errors.AsType[*intentlog.HeldError](outcome)
	switch {
	case errors.Is(outcome, receipt.ErrPending): // That has ended any review, and a later one asks something else.
		l.forget(d, needsReview)
	case !isHeld || held.Reason == receipt.ReasonPaused:
	case history.IsContradiction(held.Reason) && held.ID != d.plan.HoldID: // The next pass finds it under its own ID.
	case !held.AutoResolves && !wasSent:
		l.review(ctx, d, held.Hold)
	case !held.AutoResolves && d.plan.AutoResolves: // The next pass looks the retry up, and asks for a review if that doesn't help.
	case l.hasStalled(ctx, d, now) && l.isFirst(d, stalled):
		hint := "fix the cause, and leave the request to recovery"
		if d.plan.Wrapped {
			hint = "only its program sends it, so queue its message again, or cancel it"
		}
		l.logger.ErrorContext(ctx, "stalled", "decision", d, "error", describe(outcome), "hint", hint)
		hold := held.Hold
		hold.AutoResolves = true // Whatever the reason of a retry's hold is, recovery keeps retrying.
		l.alerts.add(hold)
	}
}

func (l *loop) review(ctx context.Context, d Decision, hold intentlog.Hold) {
	if l.isFirst(d, needsReview) {
		l.logger.ErrorContext(ctx, "needs manual review", "hold", hold, "decision", d, "hint", "intentctl trace "+d.Job)
		l.alerts.add(hold)
	}
}

// hasStalled reports whether an action has been open for too long, and nobody was told of it yet.
func (l *loop) hasStalled(ctx context.Context, d Decision, now time.Time) bool {
	target := d.Intent.Target
	isOld := now.Sub(d.Recorded) > l.targets[target].stallsAfter && now.Sub(d.plan.OperatorRetryAt) > stalledAfter
	return isOld && !l.hasSeen(d, needsReview) && !l.hasSeen(d, stalled) &&
		!l.engine.WasPaused(ctx, target, stalledAfter)
}

// noteLookup warns if an action's lookup has failed in two passes in a row. A pending action isn't
// held for that, so a revoked token would otherwise go unnoticed until the action is overdue.
func (l *loop) noteLookup(ctx context.Context, d Decision) {
	failure := d.plan.LookupFailure
	if d.plan.FoundNothing {
		failure = decide.NoRecord
	}

	switch {
	case failure == "":
		l.forget(d, lookupFailed)
	case l.isFirst(d, lookupFailed) && !l.isOnce: // RunOnce can't know about the pass before.
	default:
		l.warnHourly(ctx, "lookups are failing", d.Intent.Target, "failure", failure, "action", d.Intent.Action,
			"hint", "check the target's credentials and its lookup")
	}
}

// warnOfBacklog reports that a pass has left n requests of a target unsent.
func (l *loop) warnOfBacklog(ctx context.Context, target string, n int) {
	const hint = "fix the service or Options.Retry, and pause the target or set its Ready meanwhile, because each pass tries that many again"
	l.failures.keep(fmt.Errorf("%d requests of target %q are left unsent, because %d in a row got no answer; %s", n, target, maxLost, hint))
	l.warnHourly(ctx, "requests are left unsent", target, "waiting", n, "unanswered", maxLost, "hint", hint)
}

// warnHourly logs a warning, unless it has been logged for that target within the last hour.
func (l *loop) warnHourly(ctx context.Context, message, target string, attrs ...any) {
	key := [2]string{message, target}
	l.mu.Lock()
	isDue := time.Since(l.warnedAt[key]) >= time.Hour
	if isDue {
		l.warnedAt[key] = time.Now()
	}
	l.mu.Unlock()

	if isDue {
		l.logger.With("target", target).WarnContext(ctx, message, attrs...)
	}
}

// A warning is about the whole log, and is given once.
type warning struct{ pause, target string }

func (l *loop) isFirstWarning(w warning) bool {
	isFirst := !l.warned[w]
	l.warned[w] = true
	return isFirst
}

// announceLog announces what belongs to no service: the pauses, and the jobs that can't be read.
func (l *loop) announceLog(ctx context.Context, found *findings) {
	for _, p := range found.pauses {
		if l.isFirstWarning(warning{pause: p.ID}) {
			l.logger.WarnContext(ctx, "target paused", "pause", p.String(), "hint", "intentctl list shows what waits, and intentctl resume ends the pause")
		}
	}

	for _, d := range found.damaged {
		switch {
		case d.Job == ids.Pauses && l.isFirst(d, needsReview):
			l.logger.ErrorContext(ctx, "needs manual review", "hold", d.plan.Hold(), "hint", d.Message)
			l.alerts.add(d.plan.Hold())
		case d.Job == ids.Pauses:
		case d.Reason != receipt.ReasonNewerVersion:
			l.review(ctx, d, d.plan.Hold())
		case l.isFirst(d, tooNew):
			l.logger.WarnContext(ctx, "job written by a newer version", "job", d.Job, "hint", "finish the upgrade")
		}
	}
}

func (l *loop) warnOfTarget(ctx context.Context, target string) {
	if l.isFirstWarning(warning{target: target}) {
		l.logger.WarnContext(ctx, "target is not recovered", "target", target, "hint", "add it to Options.Targets, unless another program recovers it")
	}
}
