package engine

import (
	"cmp"
	"context"
	"errors"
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

// This file records pauses. pausereading.go reads them, pausecheck.go checks for them before a
// request, and paused.go leaves that request waiting.

// pauseDelay is how long after its append a pause holds in every process. It exceeds
// [readingLifetime], to leave a call time between its last check and the start of its request.
const pauseDelay = 2 * time.Second

// Pause stops the requests to the targets that match a pattern, until the given time unless that is
// zero. It returns once the pause holds. If a pause with the same pattern lasts, the later end
// applies, unless [history.Pause.MayShorten] says otherwise.
func (e *Engine) Pause(ctx context.Context, pattern, by, why string, until time.Time) error {
	// Even a repeated pause is recorded. The append of a resume that has failed may still arrive, and
	// only another event keeps it from ending the pause.
	change := history.PauseChange{Target: pattern, By: by, Why: why}
	_, err := e.changePause(ctx, change, func(c *history.PauseChange, lasting *history.Pause, now time.Time) (isNews bool, _ error) {
		if !until.IsZero() && !until.After(now) {
			return false, fmt.Errorf("%w: the pause would end at %s, which has passed", intent.ErrInvalid, until.UTC().Format(time.RFC3339))
		}

		end := until
		if lasting != nil && !lasting.MayShorten(by) && !end.IsZero() && !lasting.IsOver(end) {
			end = lasting.End
		}
		if !end.IsZero() {
			c.UntilMS = end.UnixMilli()
		}
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("pause %s: %w", ids.QuoteID(pattern), err)
	}

	if err := e.awaitPause(ctx, strings.TrimSpace(pattern)); err != nil {
		return fmt.Errorf("pause %s: it is recorded, but may not hold, so pause again: %w", ids.QuoteID(pattern), err)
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

// Resume ends the pause with the given pattern, and returns it, or nil if there was none. It also
// returns an error if another pause still covers the pattern.
func (e *Engine) Resume(ctx context.Context, pattern, by, why string) (*history.Pause, error) {
	ended, lasting, err := e.endPause(ctx, pattern, by, why, func(*history.Pause) bool { return true })
	if wider := lasting.Of(strings.TrimSpace(pattern)); wider != nil {
		err = fmt.Errorf("resume %s: nothing is sent until you resume %q too, because %s", ids.QuoteID(pattern), wider.Target, wider)
	}
	return ended, err
}

// ErrPauseChanged means that [Engine.ResumeSeen] has left a pause as it is.
var ErrPauseChanged = errors.New("the pause has changed in the meantime")

// ResumeSeen is like [Engine.Resume], but ends the pause only if its owners, reasons and end are
// still those of seen, which is nil if the caller saw no pause. It returns the pauses that remain,
// and takes none of them for an error.
func (e *Engine) ResumeSeen(ctx context.Context, pattern, by, why string, seen *history.Pause) (ended *history.Pause, lasting history.Pauses, _ error) {
	return e.endPause(ctx, pattern, by, why, func(p *history.Pause) bool {
		return seen != nil && p.ID == seen.ID && p.End.Equal(seen.End) && slices.Equal(p.Owners, seen.Owners)
	})
}

// endPause ends a pause if mayEnd accepts it. That is asked within the transaction, so nobody can
// join the pause between the check and the append.
func (e *Engine) endPause(ctx context.Context, pattern, by, why string, mayEnd func(*history.Pause) bool) (*history.Pause, history.Pauses, error) {
	var ended *history.Pause
	change := history.PauseChange{Target: pattern, Resume: true, By: by, Why: why}
	lasting, err := e.changePause(ctx, change, func(_ *history.PauseChange, lasting *history.Pause, _ time.Time) (isNews bool, _ error) {
		if lasting != nil && !mayEnd(lasting) {
			return false, ErrPauseChanged
		}
		ended = cmp.Or(lasting, ended) // An append that seemed to fail may have ended it.
		return lasting != nil, nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("resume %s: %w", ids.QuoteID(pattern), err)
	}

	if len(lasting) == 0 {
		if err := e.ClosePauses(ctx); err != nil {
			return ended, nil, fmt.Errorf("resume %s: %w", ids.QuoteID(pattern), err)
		}
	}
	return ended, lasting, nil
}

// changePause records a change if complete says that it is news, and returns the pauses that last
// after it. complete also gets the pause with the same pattern, or nil if none lasts.
func (e *Engine) changePause(ctx context.Context, c history.PauseChange,
	complete func(c *history.PauseChange, lasting *history.Pause, now time.Time) (isNews bool, _ error),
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
		change := c
		now := j.clock.earliest()
		if isNews, err := complete(&change, j.state.Pauses.At(now).Named(c.Target), now); !isNews {
			return err
		}
		return j.append(ctx, history.Claim{Pause: &change})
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
