package engine

import (
	"context"
	"fmt"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides when a call checks for a pause, and for how long it tries.
//
// A call checks before its claim, so that a crash during a pause leaves no unsent request in doubt.
// It checks again after the claim, so that a request which misses a pause is at least shown as in
// flight by the time that the pause returns.

const (
	// slowAnswer is how long an answer of the log must take for a request to miss a pause.
	slowAnswer = pauseDelay - readingLifetime
	// maxBriefCheck limits a check whose answer isn't worth a longer wait.
	maxBriefCheck = time.Second
)

// checkPause sets s.pause, and returns nil only if the action's target isn't paused.
func (s *resolver) checkPause(ctx context.Context) (err error) {
	s.pause, err = s.journal.pauseOf(ctx, s.req.Target)
	switch {
	case s.pause != nil:
		return errPaused
	case err == nil:
		s.checkedAt = time.Now()
	}
	return err
}

// pauseOf returns the pause that covers a target, or nil. If the pauses can't be read, it keeps
// trying, and that counts toward the time that the call waits for a failing log.
func (j *journal) pauseOf(ctx context.Context, target string) (*history.Pause, error) {
	e := j.engine
	limited, cancel := context.WithTimeout(ctx, maxStoreCall)
	defer cancel()

	for tries := 0; ; tries++ {
		begun := time.Now()
		r, err := e.readPauses(limited)
		if err == nil {
			return r.pauseOf(target), nil
		}

		failure := fmt.Errorf("nothing is sent until the pauses can be read: %w", PauseError(err))
		if !isTransient(err) {
			return nil, failure
		}
		if e.interruption(ctx) == nil {
			e.appendErr.Store(&failure)
		}

		_ = e.sleep(limited, backoff.Exponential(minBackoff/10, time.Second, tries), nil)
		j.failures.addReading(elapsed(begun))
		switch cause := e.interruption(ctx); {
		case cause != nil:
			return nil, e.ExplainDelay(cause)
		case limited.Err() != nil || j.hasFailedTooLong():
			return nil, failure
		}
	}
}

// checkAfterClaim checks for a pause, and has the store confirm the claim if that is no longer fresh.
// confirmedAt is when the store last did so, or zero if that doesn't count.
//
// Each of the two can go stale while the call waits for the other. The claim comes last, because a
// stale one can repeat an effect or send a stopped request, whereas a stale reading only misses a
// pause. One slow answer may have been a hiccup, so both are then done once more. If both were
// slow, so is the log, and another round would gain nothing.
func (s *resolver) checkAfterClaim(confirmedAt time.Time, check, confirm func() error) error {
	for range 2 {
		begun := time.Now()
		if err := check(); err != nil {
			return err
		}
		if elapsed(confirmedAt) <= moment {
			break
		}

		checked := time.Now()
		if err := confirm(); err != nil {
			return err
		}
		confirmedAt = time.Now()
		if between(begun, checked) > slowAnswer && between(checked, confirmedAt) > slowAnswer {
			break
		}
	}
	s.clearedAt = confirmedAt
	return nil
}

// sendUnlessPaused is like [Service.send], but checks for a pause once more if the request has to
// wait for its connection. If a pause keeps the request from being sent, it sets s.pause and returns
// a nil result.
func (s *resolver) sendUnlessPaused(ctx context.Context, svc *Service, p *httpcall.Prepared, r receipt.Request) (*decide.Result, *url.URL) {
	var found atomic.Pointer[history.Pause]
	if clearedAt := s.clearedAt; p != nil {
		p.OnlyIf = func() error {
			if elapsed(clearedAt) <= moment {
				return nil
			}
			pause, err := s.engine.checkAfterDial(ctx, r.Intent.Target)
			if pause != nil {
				found.Store(pause)
				return errPaused
			}
			return err
		}
	}

	result, redirect := svc.send(ctx, p, r)
	if pause := found.Load(); pause != nil && result.Is(decide.Unprocessed) {
		s.pause = pause
		return nil, nil
	}
	return result, redirect
}

// checkAfterDial returns the pause that covers a target, or nil if there is none or the log doesn't
// answer in time.
//
// The request already has its connection, which the server may close if it stays silent. And a log
// that hangs couldn't record that the request wasn't sent. Either way, refusing would cost a review.
func (e *Engine) checkAfterDial(ctx context.Context, target string) (*history.Pause, error) {
	ctx, cancel := context.WithTimeout(ctx, maxBriefCheck)
	defer cancel()

	type answer struct {
		pause *history.Pause
		err   error
	}
	answered := make(chan answer, 1)
	go func() { // A store may ignore its context.
		for tries := 0; ctx.Err() == nil; tries++ {
			switch r, err := e.readPauses(ctx); {
			case err == nil:
				answered <- answer{pause: r.pauseOf(target)}
				return
			case !isTransient(err):
				answered <- answer{err: PauseError(err)}
				return
			}
			_ = backoff.Sleep(ctx, backoff.Exponential(minBackoff/10, maxBriefCheck, tries))
		}
	}()

	select {
	case a := <-answered:
		return a.pause, a.err
	case <-ctx.Done():
		return nil, nil
	}
}
