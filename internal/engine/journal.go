package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// journal reads and appends the events of one job on behalf of one call. It is not safe for
// concurrent use.
type journal struct {
	*Engine
	job     string
	program bool // the call runs the function of a Worker.Job
	begun   time.Time

	// id identifies the call, and is part of its event IDs. After an unacknowledged append the call
	// takes a new ID, so that its later events can't be confused with those that may still be
	// stored.
	id        string
	formerIDs []string
	usedGrant int32 // the last grant under which a request of this call may have been processed

	state     *history.Job // including the call's own appends; nil if it must be read
	certainty certainty
	seen      store.Head // the end of the last history that was read or written
	clock     clock

	// appended reports that the call has tried to append, or has met a conflict. From then on it may
	// have a claim to release, and its reads must be complete.
	appended   bool
	appendedAt time.Time // when the store acknowledged the call's last append
	failures   failedAppends
}

// certainty is how well a journal knows its job.
//
// It describes the moment of the last read or append, and doesn't decay while the call waits. That is
// safe for appends and requests: the store refuses an append that is based on an old state, and
// [resolver.secureClaim] checks the state before a request is sent. But code that only reads the state
// after a wait must forget it or lower its certainty first, as [journal.await] and [Program] do.
type certainty uint8

const (
	assumed  certainty = iota // empty or cached; the first append fails if that is wrong
	recent                    // may be missing the latest events of other processes
	complete                  // included every acknowledged event when it was read
)

func (e *Engine) newJournal(job string) *journal {
	return &journal{Engine: e, job: job, id: uuid.NewString(), begun: time.Now()}
}

// assume starts from the cached job, or from an empty one, so that the common case needs no read.
func (j *journal) assume(k *cache) { j.state, j.clock = k.take(j.job) }

// forget discards the known state, so that the next read goes to the store.
func (j *journal) forget() {
	j.state = nil
	j.certainty = assumed
}

// hasClaim reports whether the job's latest claim was made under the call's current ID.
func (j *journal) hasClaim() bool { return j.state.Call == j.id }

// madeClaim reports whether this call made the current claim, under any of its IDs. It differs from
// hasClaim only after a failed append: a claim under a former ID still shows that no other call has
// taken the job, but the call needs a new claim before it appends or sends.
func (j *journal) madeClaim() bool { return j.hasClaim() || slices.Contains(j.formerIDs, j.state.Call) }

// hasUnusedGrant reports whether this call holds the action's grant, and the service can't have
// processed a request under it.
func (j *journal) hasUnusedGrant(a *history.Action) bool {
	hasGrant := a != nil && a.Grant != 0 && j.madeClaim()
	return hasGrant && a.Grant != j.usedGrant
}

// free reports whether no other process appears to be working on the job. The answer only affects
// when a call takes the job over. Whether a request is safe to send never depends on it.
func (j *journal) free() bool {
	claim := j.state.Claim
	switch {
	case j.state.Idle() || j.madeClaim() || j.Alone:
		return true
	case claim.Incarnation == "" || j.Ended == nil:
		return j.clock.earliest().Sub(time.UnixMilli(j.state.LastMS)) >= claim.Lease()
	}
	return claim.Incarnation == j.Incarnation || j.Ended(claim)
}

// read loads the job, unless its state is already known with the given certainty. After an error the
// journal has no state, so that nobody can report an outcome from one that wasn't certain enough.
func (j *journal) read(ctx context.Context, need certainty) error {
	if j.state != nil && j.certainty >= need {
		return nil
	}
	if j.appended { // A view may be missing the events that caused a conflict.
		need = complete
	}

	h, asked, err := j.fetch(ctx, need)
	if err == nil && need < complete && j.lostEvents(&h) { // The view may just be stale.
		need = complete
		h, asked, err = j.fetch(ctx, need)
	}
	if err != nil {
		j.forget()
		return fmt.Errorf("read job %q: %w", j.job, err)
	}
	return j.adopt(&h, max(need, recent), asked)
}

func (j *journal) fetch(ctx context.Context, need certainty) (h store.History, asked time.Time, err error) {
	load := j.store.View
	if need >= complete {
		load = j.store.Load
	}
	asked = time.Now()
	err = j.callStore(ctx, func(ctx context.Context) (err error) {
		h, err = load(ctx, j.job)
		return err
	})
	return h, asked, err
}

// adopt replaces the journal's state with a history. asked is when the read of h began.
func (j *journal) adopt(h *store.History, c certainty, asked time.Time) error {
	j.forget()
	state, err := history.Read(h)
	if err != nil {
		return fmt.Errorf("read history: %w", err)
	}
	if j.lostEvents(h) {
		return fmt.Errorf("job %q: %w during the call, or a backup was restored; check with the service before you try again", j.job, ErrJobDeleted)
	}

	j.state = state
	j.certainty = c
	j.seen = state.Head
	j.clock.set(h.Now, asked)
	j.clock.setBack = j.clock.setBack || state.SetBack(h.Now)
	return nil
}

// lostEvents reports whether h may be missing events that existed during this call. That happens
// when the job is deleted or the log is restored from a backup. Continuing would make a finished
// action look new, and send it again.
func (j *journal) lostEvents(h *store.History) bool {
	if n := int(j.seen.Events); n > 0 {
		return n > len(h.Records) || h.Records[n-1].EventID != j.seen.Last
	}
	// The call has seen no events yet. If it was stalled for long, another call may have performed
	// the job in the meantime, and the job may already have been deleted.
	age := elapsed(j.begun)
	return h.Events == 0 && age > store.MaxAppendDelay && !h.Deleted.Before(h.Now.Add(-age))
}

// await waits until the job has changed, or can be taken over from another worker.
func (j *journal) await(ctx context.Context) error {
	head := j.state.Head
	begun := time.Now()
	for pause := minBackoff / 5; elapsed(begun) < maxOtherWorker; pause = min(2*pause, maxBackoff/2) {
		if err := j.sleep(ctx, backoff.Jitter(pause), nil); err != nil {
			return err
		}

		j.forget()
		if err := j.read(ctx, recent); err != nil {
			return err
		}
		if j.state.Head != head {
			// The view may show an outcome, but not yet the evidence that has overturned it.
			return j.read(ctx, complete)
		}
		if j.free() {
			return nil
		}
	}
	return j.busyError()
}

func (j *journal) busyError() error {
	return fmt.Errorf("%w: worker %s is processing %q; try again later", ErrJobBusy, j.state.Claim.Worker, j.job)
}

// update reads the job if necessary and calls change, and repeats both for as long as change returns
// errStartOver.
func (j *journal) update(ctx context.Context, need certainty, change func() error) error {
	for {
		if err := j.read(ctx, need); err != nil {
			return err
		}
		if err := change(); !errors.Is(err, errStartOver) {
			return err
		}

		if ctx.Err() != nil {
			return j.withAppendError(ctx.Err())
		}
	}
}

// release replaces the call's claim with one that names no worker, so that others can take the job.
// It does nothing if the call's claim isn't blocking anyone.
func (j *journal) release(ctx context.Context, claim history.Claim) error {
	return j.update(ctx, recent, func() error {
		if !j.madeClaim() || j.state.Idle() {
			return nil
		}
		return j.append(ctx, claim)
	})
}

// close ends the call. If its claim may still be in force, close queues the job for
// [Engine.Release].
func (j *journal) close() {
	isUnsure := j.state == nil || j.failures.count > 0
	mayHaveClaim := isUnsure || j.madeClaim() && !j.state.Idle()
	if j.appended && mayHaveClaim {
		j.forget()
		j.queueRelease()
	}
}

func (j *journal) queueRelease() {
	select {
	case j.unreleased <- j:
	default:
	}
}
