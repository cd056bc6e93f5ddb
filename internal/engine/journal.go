package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// journal reads and appends the events of one job on behalf of one call. It is not safe for
// concurrent use.
//
// A journal only ever holds a complete history, never the result of [store.WorkerStore.View]. That
// history can be out of date, and each of its three uses is protected in one place:
//
//   - Before events are stored, the store checks that the job is unchanged.
//   - Before a request is sent, [resolver.secureClaim] has the store make the same check.
//   - Before an outcome is returned, the store must have confirmed the history during the call. A
//     read does that, and [transact] sees to it if the call began without one.
//
// So code that waits doesn't have to remember that the job may change in the meantime.
type journal struct {
	engine  *Engine
	job     string
	program bool // the call runs the function of a Worker.Job
	begun   time.Time
	lease   time.Duration // of the call's claims; zero for Options.Lease
	// isImpatient keeps the call from waiting for another worker. A wrapped program has its own
	// timeouts and retries.
	isImpatient bool
	sends       string // of the call's claims; see [history.Claim]

	// id identifies the call, and is part of its event IDs. After an unacknowledged append the call
	// takes a new ID, so that its later events can't be confused with those that may still be
	// stored.
	id        string
	formerIDs []string
	usedGrant int32 // the last grant under which a request of this call may have been processed

	state     *history.Job // including the call's own appends; nil if it must be read
	isAssumed bool         // state is a guess that the store hasn't confirmed yet; see [journal.assume]
	seen      store.Head   // the end of the last history that was read or written
	readAt    time.Time    // when the last read began; initially the same as begun
	clock     clock

	appended   bool      // the call has tried to append, so it may have a claim to release
	appendedAt time.Time // when the store acknowledged the call's last append
	failures   failedAppends

	// hasStrayAppend reports that a failed append may be stored without the call noticing. Only a
	// later append that adds events rules that out, because it takes the same position or follows
	// it.
	hasStrayAppend bool
	// mayRestartJob reports that such an append would be the job's first, and that nothing keeps
	// the job from being deleted before it arrives. See [journal.postponeDeletion].
	mayRestartJob bool
}

// newJournal starts a call's journal.
//
// It copies the job's ID, because the library must copy whatever it keeps after a call has
// returned. Go's strings are meant to be immutable, but web frameworks such as Fiber only lend
// theirs, and overwrite the bytes when the handler returns. By then the ID can be in a cache, in a
// write that outlives its caller's deadline, or in a span or a log record that isn't exported yet.
// A value that is only encoded into an event's detail needs no copy.
func (e *Engine) newJournal(job string) *journal {
	now := time.Now()
	return &journal{engine: e, job: strings.Clone(job), id: ids.Random(), begun: now, readAt: now}
}

// assume starts a call from a guess about its job, so that the common case needs no read. The guess
// is an empty job, or the state that an earlier call left behind. If it is nil, the job will be
// read.
func (j *journal) assume(state *history.Job, c clock) {
	j.state = state
	j.clock = c
	j.isAssumed = state != nil
}

// resume prepares the journal for reuse. A [Program] or a [Claim] keeps one journal across several
// calls, and the job may change between them, so the state from the last call counts only as a
// guess.
func (j *journal) resume() {
	j.assume(j.state, j.clock)
	j.failures.reset()
}

// forget discards the known state, so that the next read goes to the store.
func (j *journal) forget() {
	j.state = nil
	j.isAssumed = false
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
	case j.state.Idle() || j.madeClaim() || j.engine.Options.Alone:
		return true
	case claim.Incarnation == "" || j.engine.Options.Ended == nil:
		return j.clock.earliest().Sub(time.UnixMilli(j.state.LastMS)) >= claim.Lease()
	case claim.Incarnation == j.engine.Options.Incarnation:
		return true
	}
	return j.engine.Options.Ended(claim, j.clock.localTimeOf(j.state.CallMS), j.clock.localTimeOf(j.state.LastMS))
}

// transact runs an optimistic transaction on the job. It calls try, which examines j.state and may
// append to it, and calls it again with the new state for as long as it returns errStartOver.
//
// A result never rests on an assumed state. If try has appended or read, the store has confirmed
// the state along the way. If it hasn't, transact asks the store before it lets the result stand.
// Otherwise a call could report a rejection that an operator overturned before the call began, and
// the program would charge a second card.
func transact[T any](ctx context.Context, j *journal, try func() (T, error)) (T, error) {
	var none T
	for {
		if j.state == nil {
			if err := j.read(ctx); err != nil {
				return none, err
			}
		}

		result, err := try()
		if j.isAssumed && !isInterruption(err) {
			if unconfirmed := j.verify(ctx); unconfirmed != nil {
				result = none
				err = unconfirmed
			}
		}

		if !errors.Is(err, errStartOver) {
			return result, err
		}
		if ctx.Err() != nil {
			return none, j.withAppendError(ctx.Err())
		}
	}
}

// update is like [transact] for a function whose only result is an error.
func (j *journal) update(ctx context.Context, try func() error) error {
	_, err := transact(ctx, j, func() (struct{}, error) { return struct{}{}, try() })
	return err
}

// read loads the job, unless the store has already confirmed its state during this call. After an
// error the journal has no state.
func (j *journal) read(ctx context.Context) error {
	if j.state != nil && !j.isAssumed {
		return nil
	}

	j.forget()
	h, asked, err := j.load(ctx)
	if err != nil {
		return fmt.Errorf("read job %q: %w", j.job, err)
	}
	return j.adopt(&h, asked)
}

// load calls Store.Load, and checks that the history is complete. asked is when the read began.
func (j *journal) load(ctx context.Context) (h store.History, asked time.Time, err error) {
	asked = time.Now()
	err = j.callStore(ctx, func(ctx context.Context) (err error) {
		h, err = j.engine.store.Load(ctx, j.job)
		return err
	})
	switch {
	case err != nil:
		return h, asked, err
	case h.Job != j.job:
		return h, asked, fmt.Errorf("%w: Store.Load returned a History whose Job is %q", store.ErrCorrupt, h.Job)
	}
	return h, asked, h.CheckComplete()
}

// adopt replaces the journal's state with a complete history. asked is when the read of h began.
func (j *journal) adopt(h *store.History, asked time.Time) error {
	j.forget()
	state, err := history.Read(h)
	if err != nil {
		return fmt.Errorf("read history: %w", err)
	}
	if j.lostEvents(h) {
		return j.deletedError()
	}

	j.state = state
	j.seen = state.Head
	j.readAt = asked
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

func (j *journal) deletedError() error {
	return fmt.Errorf("job %q: %w during the call, or a backup was restored; check with the service before you try again", j.job, intentlog.ErrJobDeleted)
}

// await waits until the job has changed, or can be taken over from another worker, and then returns
// errStartOver. If neither happens in time, it returns [intentlog.ErrJobBusy].
func (j *journal) await(ctx context.Context) error {
	head := j.state.Head
	begun := time.Now()
	for wait := minBackoff / 5; !j.isImpatient && elapsed(begun) < maxOtherWorker; wait = min(2*wait, maxBackoff/2) {
		if err := j.engine.sleep(ctx, backoff.Jitter(wait), nil); err != nil {
			return err
		}

		j.forget()
		if err := j.read(ctx); err != nil {
			return err
		}
		if j.state.Head != head || j.free() {
			return errStartOver
		}
	}
	return j.busyError()
}

func (j *journal) busyError() error {
	return fmt.Errorf("%w: %s is processing %q; try again later", intentlog.ErrJobBusy, j.claimant(), j.job)
}

// claimant names the holder of the job's claim, for a message. Only a Worker has a name worth
// showing.
func (j *journal) claimant() string {
	if j.state.Claim.Incarnation == "" {
		return "another call"
	}
	return "worker " + j.state.Claim.Worker
}
