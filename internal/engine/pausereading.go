package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// readingLifetime is how long after a reading began a later check may still use it.
const readingLifetime = 1500 * time.Millisecond

// A reading is one read of the pauses. It doesn't change once it has ended.
type reading struct {
	number int // in the order in which the readings began
	begun  time.Time

	isAbandoned bool // its caller has left; guarded by the mutex of the readings

	err     error
	head    store.Head
	all     history.Pauses
	lasting history.Pauses
	clock   clock
}

// timeLeft returns for how long a new check can still use the reading. r may be nil.
func (r *reading) timeLeft() time.Duration {
	if r == nil || time.Now().Before(r.begun) { // The latter happens in a test with a fake clock.
		return 0
	}
	return readingLifetime - elapsed(r.begun)
}

// pauseOf returns the pause that covers a target, or nil.
func (r *reading) pauseOf(target string) *history.Pause {
	return r.lasting.At(r.clock.earliest()).Of(target)
}

// readings is what the calls on one handle of a store know about the pauses.
type readings struct {
	mu      sync.Mutex
	count   int           // of the readings that have begun
	running *reading      // the latest, unless it has ended
	last    *reading      // the latest that has succeeded
	failed  *reading      // the latest that has failed, unless its caller had left
	ended   chan struct{} // closed when any reading ends; nil unless a call is waiting for that
}

func (e *Engine) readings() *readings {
	for {
		if shared := e.sharedReadings.Load(); shared != nil {
			return (*shared).(*readings)
		}
		e.sharedReadings.CompareAndSwap(nil, new(any(&readings{})))
	}
}

// ForgetPauses makes the next check on the store's handle read the pauses again.
func (e *Engine) ForgetPauses() { e.sharedReadings.Store(nil) }

// readPauses returns a reading that is younger than [readingLifetime], or one that began during this
// call. The latter may have taken any time, or nothing could be sent through a slow log.
func (e *Engine) readPauses(ctx context.Context) (*reading, error) {
	all := e.readings()
	all.mu.Lock()
	defer all.mu.Unlock()

	before := all.count
	isNew := func(r *reading) bool { return r != nil && r.number > before }

	// On a slow log, callers with short deadlines could take turns at readings that they never finish.
	// So a call waits for no further reading once one was abandoned.
	for mayWait := !e.readsAlone; ; {
		var err error
		switch running := all.running; {
		case isNew(all.last) || all.last.timeLeft() > 0:
			return all.last, nil
		case isNew(all.failed):
			return nil, all.failed.err
		case running.timeLeft() > 0 && mayWait:
			err = all.await(ctx, e)
			mayWait = !running.isAbandoned
		default:
			err = all.read(ctx, e)
		}
		if err != nil {
			return nil, err
		}
	}
}

// await waits until a reading ends, or the one that is running gets old. It releases mu meanwhile.
func (all *readings) await(ctx context.Context, e *Engine) error {
	if all.ended == nil {
		all.ended = make(chan struct{})
	}
	ended := all.ended
	left := all.running.timeLeft()

	all.mu.Unlock()
	defer all.mu.Lock()
	return e.sleep(ctx, left, ended)
}

// read makes a new reading. It releases mu meanwhile.
func (all *readings) read(ctx context.Context, e *Engine) error {
	all.count++
	r := &reading{number: all.count, begun: time.Now(), err: ErrGoexit}
	previous := all.last
	all.running = r

	all.mu.Unlock()
	defer func() {
		all.mu.Lock()
		all.end(r)
	}()
	r.err = r.read(storeadmin.AsPauseCheck(ctx), e, previous)
	return r.err
}

// end shares the result of a reading with the calls that wait for one.
func (all *readings) end(r *reading) {
	switch {
	case r.err == nil && (all.last == nil || all.last.number < r.number):
		all.last = r
	case isInterruption(r.err):
		r.isAbandoned = true
	case r.err != nil:
		all.failed = r
	}

	if all.running == r {
		all.running = nil
	}
	if all.ended != nil {
		close(all.ended)
		all.ended = nil
	}
}

// read fills r from the store. The job has an event for each pause and resume that there ever was,
// so it is loaded only if it has changed since the previous reading, which may be nil.
func (r *reading) read(ctx context.Context, e *Engine, previous *reading) error {
	if previous != nil {
		var now time.Time
		err := e.CallStore(ctx, func(ctx context.Context) (err error) {
			now, err = e.store.Append(ctx, ids.Pauses, previous.head, nil, store.Index{})
			return err
		})
		if err == nil {
			r.set(previous.head, previous.all, now)
			return nil
		}
		if !errors.Is(err, store.ErrConflict) {
			// The call won't get to its own append, so alerts need this one. Only a failure gets a
			// span, because a success stores nothing, and would hide that other appends fail.
			_, end := e.Options.Trace(ctx, Span{Kind: "append"})
			end(err)
			return fmt.Errorf("read job %q: %w", ids.Pauses, err)
		}
	}

	j := e.newJournal(ids.Pauses)
	if err := j.read(ctx); err != nil {
		return err
	}
	r.set(j.state.Head, j.state.Pauses, j.clock.earliest())
	return nil
}

func (r *reading) set(head store.Head, all history.Pauses, now time.Time) {
	r.head = head
	r.all = all
	r.lasting = all.At(now)
	r.clock.set(now, r.begun)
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
