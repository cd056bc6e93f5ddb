package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
)

// This file records pauses. pausereading.go reads them, and paused.go heeds them.

// pauseDelay is how long after its append a pause holds in every process. It exceeds
// [readingLifetime], to leave a call time between its last check and the start of its request.
const pauseDelay = 2 * time.Second

// Pause stops the requests to the targets that match a pattern, until the given time unless that is
// zero. It replaces a pause with the same pattern, and returns once the pause holds.
func (e *Engine) Pause(ctx context.Context, pattern, by, why string, until time.Time) error {
	change := history.PauseChange{Target: pattern, By: by, Why: why}
	if !until.IsZero() {
		change.UntilMS = until.UnixMilli()
	}

	// Even a repeated pause is recorded. The append of a resume that has failed may still arrive, and
	// only another event keeps it from ending the pause.
	_, err := e.changePause(ctx, change, func(_ *history.Pause, now time.Time) (isNews bool, _ error) {
		if !until.IsZero() && !until.After(now) {
			return false, fmt.Errorf("%w: the pause would end at %s, which has passed", intent.ErrInvalid, until.UTC().Format(time.RFC3339))
		}
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("pause %.320q: %w", pattern, err)
	}

	if err := e.awaitPause(ctx, strings.TrimSpace(pattern)); err != nil {
		return fmt.Errorf("pause %.320q: it is recorded, but may not hold, so pause again: %w", pattern, err)
	}
	return nil
}

// awaitPause waits until no process can have a reading without a pause.
func (e *Engine) awaitPause(ctx context.Context, pattern string) error {
	// Readings need only show what an empty append has confirmed. See [storeadmin.AsPauseCheck].
	j := e.newJournal(ids.Pauses)
	if err := j.update(ctx, func() error { return j.verify(ctx) }); err != nil {
		return PauseError(err)
	}
	before := j.state.Pauses.Named(pattern)

	if err := backoff.Sleep(ctx, pauseDelay); err != nil {
		return err
	}
	j.forget()
	if err := j.read(ctx); err != nil {
		return PauseError(err)
	}

	// If somebody has resumed and paused again, a process may have a reading from in between.
	if p := j.state.Pauses.Named(pattern); before == nil || p == nil || p.Resume || p.ID != before.ID {
		return fmt.Errorf("%q was resumed in the meantime", pattern)
	}
	return nil
}

// Resume ends the pause with the given pattern, if there is one. It returns an error if another
// pause still covers the pattern.
func (e *Engine) Resume(ctx context.Context, pattern, by, why string) error {
	change := history.PauseChange{Target: pattern, Resume: true, By: by, Why: why}
	lasting, err := e.changePause(ctx, change, func(last *history.Pause, now time.Time) (isNews bool, _ error) {
		return last != nil && !last.IsOver(now), nil
	})
	if err == nil && len(lasting) == 0 {
		err = e.ClosePauses(ctx)
	}
	if err != nil {
		return fmt.Errorf("resume %.320q: %w", pattern, err)
	}

	if wider := lasting.Of(strings.TrimSpace(pattern)); wider != nil {
		return fmt.Errorf("resume %.320q: nothing is sent until you resume %q too, because %s", pattern, wider.Target, wider)
	}
	return nil
}

// changePause records a change if isNews says so, and returns the pauses that last after it. isNews
// gets the last pause with the same pattern, which may be nil.
func (e *Engine) changePause(ctx context.Context, c history.PauseChange,
	isNews func(last *history.Pause, now time.Time) (bool, error),
) (history.Pauses, error) {
	c.Target = strings.TrimSpace(c.Target)
	c.Why = decide.Clip(c.Why)
	if err := ids.CheckPattern(c.Target); err != nil {
		return nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	if err := checkOptionalOperator(c.By); err != nil {
		return nil, err
	}

	defer e.ForgetPauses()
	j := e.newJournal(ids.Pauses)
	err := j.update(ctx, func() error {
		if isNews, err := isNews(j.state.Pauses.Named(c.Target), j.clock.earliest()); !isNews {
			return err
		}
		return j.append(ctx, history.Claim{Pause: &c})
	})
	if err != nil {
		return nil, PauseError(err)
	}
	return j.state.Pauses.At(j.clock.earliest()), nil
}

// ClosePauses ends the job of the pauses if the last of them has run out, which is no event.
func (e *Engine) ClosePauses(ctx context.Context) error {
	j := e.newJournal(ids.Pauses)
	return j.update(ctx, func() error {
		// If a pause ran out during the append of the last change, the stored index still shows it.
		index := j.state.Index()
		someRanOut := slices.ContainsFunc(j.state.Pauses, func(p history.Pause) bool { return !p.Resume })
		mayBeOpen := history.IsPauseEntry(index.State, index.Reason) || (someRanOut && j.state.Claim.Pause != nil)
		if !mayBeOpen || len(j.state.Pauses.At(j.clock.earliest())) > 0 {
			return nil
		}
		return j.append(ctx, history.Claim{})
	})
}
