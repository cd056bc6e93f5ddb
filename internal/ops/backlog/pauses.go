package backlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Pause is a pause that lasts, as operators see it.
type Pause struct {
	history.Pause
	Waiting int // jobs whose next request waits for it

	isUnused bool      // no open job is at its target
	now      time.Time // by the log's clock
}

// Name returns the display name of the pause's target, for the middle of a sentence.
func (p Pause) Name() string { return explain.PatternName(p.Target) }

// Doubt asks whether the target is misspelled if the index suggests that, and is otherwise empty.
func (p Pause) Doubt() string {
	if !p.isUnused || p.Target == "*" {
		return ""
	}
	return "No open job is at this target. Is the name right?"
}

// Text says what is paused, by whom and why, and how many jobs wait.
func (p Pause) Text() string {
	period := " since " + display.Clock(p.Since, p.now)
	if !p.End.IsZero() {
		period += ", until " + display.Clock(p.End, p.now)
	}
	return display.Sentence(explain.Signed(explain.WithVerb(p.Target, "is", "are")+" paused", period, p.Owners)) + " " + display.Count(p.Waiting, "job waits", "jobs wait") + " for it."
}

// IsForgotten reports whether the pause would never end by itself, and has lasted for over an hour.
func (p Pause) IsForgotten() bool { return p.End.IsZero() && p.now.Sub(p.Since) > forgottenAfter }

// readPauses adds the pauses that last to the overview. If their job is damaged or unreachable, the
// rest of the overview is still worth showing.
func (o *Overview) readPauses(ctx context.Context, log store.WorkerStore) error {
	switch t := jobs.Read(ctx, log, ids.Pauses); {
	case errors.Is(t.Err, jobs.ErrNoJob):
	case t.State() == jobs.Unread && ctx.Err() != nil:
		return t.Err
	case t.State() == jobs.Unread:
		o.pausesErr = fmt.Errorf("A target may be paused, but the pauses cannot be read now: %w", t.Err)
	case t.Err != nil:
		o.pausesErr = fmt.Errorf("Nothing is sent, because the pauses cannot be read: %w", engine.PauseError(t.Err))
	default:
		o.pauses = t.Job.Pauses.At(t.Now)
		o.now = t.Now
	}
	return nil
}

// Pauses returns the pauses that cover some of the targets that a [Query] would select.
func (o *Overview) Pauses(target string) (all []Pause) {
	selected := history.Pause{Target: target}
	for _, p := range o.pauses {
		if !p.Covers(target) && !selected.Covers(p.Target) {
			continue
		}

		shown := Pause{Pause: p, isUnused: true, now: o.now}
		for _, g := range o.counts {
			if !p.Covers(g.Target) {
				continue
			}

			shown.isUnused = false
			if decide.WaitsToBeSent(g) {
				shown.Waiting += g.Jobs
			}
		}
		all = append(all, shown)
	}
	return all
}

// pauseWarnings returns a warning for each pause that may have been forgotten, and one if the
// pauses can't be read.
func (o *Overview) pauseWarnings(target string) (warnings []string) {
	if o.pausesErr != nil {
		warnings = append(warnings, display.Sentence(display.Line(o.pausesErr.Error(), 750)))
	}
	for _, p := range o.Pauses(target) {
		if p.IsForgotten() {
			warnings = append(warnings, explain.WithVerb(p.Target, "has", "have")+" been paused for "+display.Age(p.now.Sub(p.Since))+
				". Resume or, if the pause must last, pause again with an end.")
		}
	}
	return warnings
}

// MissesEveryTarget returns a warning if no request in the log is for a target that a pause covers.
// It may read the whole log.
func (o *Overview) MissesEveryTarget(ctx context.Context, log store.WorkerStore, pattern string) (warning string, _ error) {
	if pattern == "*" {
		return "", nil
	}

	_, err := filters.FindTarget(ctx, log, o.counts, pattern)
	if !errors.Is(err, filters.ErrUnknownTarget) {
		return "", err
	}
	return "THIS PAUSE STOPS NOTHING SO FAR: " + display.Plain(err.Error()) + ". If the name is wrong, pause the right one, and resume this one.", nil
}
