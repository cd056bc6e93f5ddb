package engine

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// This file releases the claims of calls that have ended.

// release replaces the call's claim with one that names no worker, so that others can take the job.
// It does nothing if the call's claim isn't blocking anyone.
func (j *journal) release(ctx context.Context, claim history.Claim) error {
	return j.update(ctx, func() error {
		if !j.madeClaim() || j.state.Idle() {
			return nil
		}
		return j.append(ctx, claim)
	})
}

// mayHaveClaim reports whether a claim of this call may be blocking other workers, now or once a
// delayed append is stored.
func (j *journal) mayHaveClaim() bool {
	isUnsure := j.state == nil || j.hasStrayAppend
	return j.appended && (isUnsure || (j.madeClaim() && !j.state.Idle()))
}

// close ends the call. If its claim may still be in force, close queues the job for
// [Engine.Release].
func (j *journal) close() {
	if j.mayHaveClaim() {
		j.forget()
		j.queueRelease()
	}
}

func (j *journal) queueRelease() {
	select {
	case j.engine.unreleased <- j:
	default:
	}
}

// Release releases the claims that calls couldn't release themselves, because the log was
// unavailable. Otherwise other workers would leave those jobs alone for as long as this worker
// runs. It also does what those calls left undone of [journal.postponeDeletion]. Release stops at
// the first transient error, and the next call continues from there.
func (e *Engine) Release(ctx context.Context) {
	for range len(e.unreleased) {
		j := <-e.unreleased
		if e.Busy(j.job) || e.Running(j.job) {
			j.queueRelease()
			continue
		}

		// Only a read that begins after the longest delay shows whether a delayed claim was stored.
		mayStillBeStored := time.Since(j.failures.last) < store.MaxAppendDelay
		j.forget()
		err := errors.Join(j.postponeDeletion(ctx), j.release(ctx, history.Claim{}))
		if isTransient(err) || mayStillBeStored {
			j.queueRelease()
		}
		if isTransient(err) {
			return
		}
	}
}
