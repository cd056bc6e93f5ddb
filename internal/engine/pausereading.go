package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// readingLifetime is how long after a read of the pauses began its result may allow a request.
const readingLifetime = 1500 * time.Millisecond

// A reading is one read of the pauses, which all calls on the store's handle share.
type reading struct {
	begun time.Time
	done  chan struct{} // The fields below are set before it is closed.

	isComplete bool
	pauses     history.Pauses
	clock      clock
}

// timeLeft returns for how long the reading can still be used. r may be nil.
func (r *reading) timeLeft() time.Duration {
	if r == nil || time.Now().Before(r.begun) { // The latter happens in a test with a fake clock.
		return 0
	}
	return readingLifetime - elapsed(r.begun)
}

// state reports whether the read has ended, and whether it has succeeded.
func (r *reading) state() (hasEnded, isComplete bool) {
	select {
	case <-r.done:
		return true, r.isComplete
	default:
		return false, false
	}
}

// ForgetPauses makes the next call on the store's handle read the pauses again.
func (e *Engine) ForgetPauses() { e.reading.Store(&reading{}) }

// pauseOf returns the pause that covers a target, or nil. If the pauses can't be read, it keeps
// trying for as long as an append would.
func (e *Engine) pauseOf(ctx context.Context, target string) (*history.Pause, error) {
	begun := time.Now()
	for tries := 0; ; {
		r, err := e.readPauses(ctx)
		switch {
		case r != nil:
			return r.pauses.At(r.clock.earliest()).Of(target), nil
		case err == nil && e.interruption(ctx) == nil && elapsed(begun) < maxStoreCall:
			continue
		case err == nil:
			err = errSlowReading
		}

		failure := fmt.Errorf("nothing is sent until the pauses can be read: %w", PauseError(err))
		if !isTransient(err) {
			return nil, failure
		}
		if e.interruption(ctx) == nil {
			e.appendErr.Store(&failure)
		}
		if elapsed(begun) >= maxStoreCall {
			return nil, failure
		}
		if err := e.sleep(ctx, backoff.Exponential(minBackoff/10, time.Second, tries), nil); err != nil {
			return nil, e.ExplainDelay(err)
		}
		tries++
	}
}

var errSlowReading = fmt.Errorf("the log takes more than %v to read job %q", readingLifetime, ids.Pauses)

// readPauses returns a reading that is still good. It returns neither a reading nor an error if
// another call's read was of no use. That call's error may not apply to this one.
func (e *Engine) readPauses(ctx context.Context) (*reading, error) {
	shared := e.reading.Load()
	r, _ := shared.(*reading)
	if left := r.timeLeft(); left > 0 {
		switch hasEnded, isComplete := r.state(); {
		case isComplete:
			return r, nil
		case !hasEnded:
			_ = e.sleep(ctx, left, r.done) // The caller notices an interruption.
			return nil, nil
		}
	}

	ctx = storeadmin.AsPauseCheck(ctx)
	j := e.newJournal(ids.Pauses)
	r, err := e.share(shared, j, func() error { return j.read(ctx) })
	if !errors.Is(err, errSlowReading) {
		return r, err
	}

	// It is quicker to ask whether the job has changed since.
	return e.share(e.reading.Load(), j, func() error { return j.write(ctx, j.state.Head, nil, store.Index{}) })
}

// share replaces the shared reading with the one that read leaves in j, unless another call has
// replaced it first.
func (e *Engine) share(shared any, j *journal, read func() error) (*reading, error) {
	r := &reading{begun: time.Now(), done: make(chan struct{})}
	if !e.reading.CompareAndSwap(shared, r) {
		return nil, nil
	}
	defer close(r.done)

	if err := read(); err != nil {
		return nil, err
	}
	if r.timeLeft() <= 0 {
		return nil, errSlowReading
	}

	r.isComplete = true
	r.pauses = j.state.Pauses.At(j.clock.earliest())
	r.clock = j.clock
	return r, nil
}

// PauseError adds advice to an error of reading [ids.Pauses], if that job is damaged or too new. The
// result then doesn't wrap err, which would pass for a fault of the caller's own job.
func PauseError(err error) error {
	switch {
	case errors.Is(err, history.ErrMalformed), errors.Is(err, store.ErrCorrupt):
		return fmt.Errorf("%v; remove the job with intentctl delete %s --damaged, which ends all pauses, "+
			"so if one must last, stop all senders until you have paused again", err, ids.Pauses)
	case errors.Is(err, history.ErrUnsupported):
		return fmt.Errorf("%v; upgrade this program", err)
	}
	return err
}

// Viewer is the part of a [store.WorkerStore] that reads a job for display.
type Viewer interface {
	View(ctx context.Context, job string) (store.History, error)
}

// ViewPauses returns all pauses for display, including those that have ended, and the store's time.
// It may miss the latest ones, so it must never allow a request.
func ViewPauses(ctx context.Context, log Viewer) (_ history.Pauses, now time.Time, _ error) {
	h, err := log.View(ctx, ids.Pauses)
	var all history.Pauses
	if err == nil {
		all, err = history.ReadPauses(&h)
	}
	if err != nil {
		return nil, h.Now, fmt.Errorf("read the pauses: %w", PauseError(err))
	}
	return all, h.Now, nil
}
