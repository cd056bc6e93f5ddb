package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// This file appends a journal's events, and handles appends that fail.
//
// An append ends in one of three ways, and callers need to distinguish no others:
//
//   - nil: the events are in the log, even if the store's acknowledgment was lost.
//   - errStartOver: they weren't found in the log, so read the job and decide again.
//   - Any other error: the call can't use the log, and the events may or may not be stored.
//
// After an error the journal has forgotten its state, so j.state is nil until the next read.

// errStartOver means that the job has changed, or may have, so the call must decide again. The
// loops that read a job act on it, and it never leaves the engine. It is distinct from
// [store.ErrConflict], which the errors of user code may wrap.
var errStartOver = errors.New("the job has changed")

// event is an event to append, without its position.
type event struct {
	typ            string
	action, digest string
	detail         string
}

// eventAbout returns an event about an action. detail is encoded as JSON, unless it is a string.
func eventAbout(a *history.Action, typ string, detail any) event {
	return event{typ: typ, action: a.ID, digest: a.Digest, detail: encode(detail)}
}

func encode(detail any) string {
	text, ok := detail.(string)
	if !ok {
		text, _ = history.Encode(detail) // strings and numbers always encode
	}
	return text
}

// workerClaim returns the claim under which the call may send requests.
func (j *journal) workerClaim() history.Claim {
	claim := history.Claim{Worker: j.engine.Options.Worker, Incarnation: j.engine.Options.Incarnation, Program: j.program, Sends: j.sends}
	if lease := cmp.Or(j.lease, j.engine.Options.Lease); lease != history.DefaultLease {
		claim.LeaseMS = max(lease.Milliseconds(), 1)
	}
	return claim
}

// append stores events for this call. It prepends claim if the call doesn't hold the job's claim.
// Without events, it always appends claim. That is how a call gets a new grant for a retry, or
// gives up the one that it has.
//
// After errStartOver, the caller must read the job and decide again. append also returns
// errStartOver if the store failed and the events aren't in the log, although they may still be
// stored later. After a nil error, the state may already include later events from other calls.
func (j *journal) append(ctx context.Context, claim history.Claim, events ...event) error {
	if !j.hasClaim() || len(events) == 0 {
		return j.appendWithClaim(ctx, claim, events)
	}
	return j.appendAsIs(ctx, events)
}

// appendWithClaim is like append, but always prepends claim.
func (j *journal) appendWithClaim(ctx context.Context, claim history.Claim, events []event) error {
	claim.Unsent = j.hasUnusedGrant(j.state.Open())
	return j.appendAsIs(ctx, slices.Insert(events, 0, event{typ: store.Started, detail: encode(claim)}))
}

// appendUnclaimed appends a claim that names no worker, followed by events. The call's next event
// then needs a new claim.
func (j *journal) appendUnclaimed(ctx context.Context, claim history.Claim, events ...event) error {
	if err := j.appendWithClaim(ctx, claim, events); err != nil {
		return err
	}
	j.formerIDs = append(j.formerIDs, j.id)
	j.id = ids.Random()
	return nil
}

// appendAsIs is like append, but adds no claim.
func (j *journal) appendAsIs(ctx context.Context, events []event) error {
	after := j.state.Head
	batch, err := j.applyLocally(events)
	if err != nil {
		return err
	}

	ctx, end := j.engine.Options.Trace(ctx, Span{Kind: "append", Events: len(batch)})
	j.appended = true
	err = j.write(ctx, after, batch, j.state.IndexAt(j.clock.earliest().UnixMilli()))
	end(err)
	if err != nil {
		return j.checkFailedAppend(ctx, batch[0], err)
	}

	j.seen = j.state.Head
	j.appendedAt = time.Now()
	j.hasStrayAppend = false
	if j.engine.Options.Appended != nil {
		j.engine.Options.Appended(j.job, j.state.Last, j.clock.reading)
	}
	return nil
}

// verify asks the store whether the job is unchanged, by making an empty append. It returns the
// same errors as append.
func (j *journal) verify(ctx context.Context) error {
	if err := j.write(ctx, j.state.Head, nil, store.Index{}); err != nil {
		return j.checkFailedAppend(ctx, store.Event{}, err) // There is no event to find, so this never returns nil.
	}
	return nil
}

// applyLocally assigns the events their IDs and positions, and applies them to the in-memory state.
func (j *journal) applyLocally(events []event) ([]store.Event, error) {
	batch := make([]store.Event, len(events))
	for i, ev := range events {
		attempt := j.state.Attempt
		step := j.state.Events + 1
		if ev.typ == store.Started {
			attempt++
		}

		batch[i] = store.Event{
			JobID: j.job, EventID: ids.Event(j.job, attempt, j.id, step), Attempt: attempt, Step: step, Type: ev.typ,
			ActionID: ev.action, PayloadDigest: ev.digest, EmittedAtMS: time.Now().UnixMilli(), Detail: ev.detail,
		}

		var err error
		batch[i], err = j.state.ToStore(batch[i])
		if err == nil {
			err = j.state.Apply(&store.Record{CommitMS: history.Unstamped, Event: batch[i]})
		}
		if err != nil {
			j.forget()
			return nil, err // Storing the event would make the history unreadable.
		}
	}
	return batch, nil
}

// nextID returns the ID that the first event of the next append will get, not counting a claim.
func (j *journal) nextID() string {
	attempt := j.state.Attempt
	step := j.state.Events + 1
	if !j.hasClaim() {
		attempt++
		step++
	}
	return ids.Event(j.job, attempt, j.id, step)
}

// write calls Store.Append. A success confirms the journal's state, and updates its clock.
func (j *journal) write(ctx context.Context, after store.Head, batch []store.Event, index store.Index) error {
	// The store can't tell a job that is still empty from one that was performed and deleted while
	// this call was stalled. A read can: see [journal.lostEvents].
	if after.Events == 0 && elapsed(j.readAt) > store.MaxAppendDelay {
		return store.ErrConflict
	}

	asked := time.Now()
	var now time.Time
	err := j.callStore(ctx, func(ctx context.Context) (err error) {
		now, err = j.engine.store.Append(ctx, j.job, after, batch, index)
		return err
	})
	if err != nil {
		return err
	}

	j.state.Stamp(now.UnixMilli())
	j.clock.set(now, asked)
	j.isAssumed = false
	j.failures.reset()
	if len(batch) > 0 {
		j.engine.appendErr.Store(nil)
	}
	return nil
}

// callStore is like [Engine.CallStore], but the time that the pauses have taken to fail counts
// toward its limit. A little is always left, so that the call can give its grant back.
func (j *journal) callStore(ctx context.Context, call func(context.Context) error) error {
	if spent := j.failures.onPauses; spent > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(maxStoreCall-spent, maxAfterCancel))
		defer cancel()
	}
	return j.engine.CallStore(ctx, call)
}

// checkFailedAppend finds out what became of an append that returned an error. first is its first
// event.
//
// Unless the error is a conflict, the events may have been stored and only the acknowledgment lost,
// so checkFailedAppend reads the job to see. It returns nil if they are there. If they aren't, it
// returns errStartOver, which makes the caller decide again. Any other error means that the log is
// unavailable.
func (j *journal) checkFailedAppend(ctx context.Context, first store.Event, failure error) error {
	j.forget()
	if errors.Is(failure, store.ErrConflict) {
		return errStartOver
	}

	// Note the failure, for the time limit of this call and for [Engine.ExplainDelay].
	failure = fmt.Errorf("the log didn't acknowledge the write: %w", failure)
	j.failures.add()
	if isTransient(failure) && ctx.Err() == nil {
		j.engine.appendErr.Store(&failure)
	}

	// An append is atomic, so if its first event is in the log, only the acknowledgment was lost.
	h, asked, err := j.loadAfterFailure(ctx, failure)
	isStored := err == nil && slices.ContainsFunc(h.Records, func(r store.Record) bool { return r.EventID == first.EventID })
	if isStored {
		j.hasStrayAppend = false
		j.failures.reset()
		j.engine.appendErr.Store(nil)
		j.appendedAt = time.Time{} // The time of the append is unknown, so it must not count as recent.
		return j.adopt(&h, asked)
	}

	// The events may still be stored later, for up to store.MaxAppendDelay. If the call appended
	// other events under the same IDs, it couldn't tell which of the two it finds in the log.
	j.formerIDs = append(j.formerIDs, j.id)
	j.id = ids.Random()
	j.hasStrayAppend = true

	// If the job is still empty, any events that it gets will be recent enough.
	isEmpty := err == nil && h.Events == 0
	j.mayRestartJob = j.mayRestartJob || (first.Step == 1 && !isEmpty)
	if err != nil {
		return err
	}
	if err := j.postponeDeletion(ctx); err != nil {
		return err
	}

	_ = backoff.Sleep(ctx, backoff.Exponential(minBackoff/10, time.Second, j.failures.count))
	return errStartOver
}

// postponeDeletion keeps the job in the log for as long as a failed append could start it again.
//
// Suppose that a queue redelivers a job that ended yesterday. The call assumes that the job is new,
// and its append times out. If the job were deleted now, that append could still be stored, and Run
// would send the request a second time. So the call appends an empty claim, which restarts
// [history.MinRetention]. An open job needs none, because its last event is still to come.
func (j *journal) postponeDeletion(ctx context.Context) error {
	if !j.mayRestartJob {
		return nil
	}

	// The claim has a journal of its own, because this call would take it for a sign that its
	// append was stored.
	other := j.engine.newJournal(j.job)
	err := other.update(ctx, func() error {
		if other.state.Index().State != store.Ended {
			return nil
		}
		return other.append(ctx, history.Claim{})
	})
	j.mayRestartJob = err != nil
	return err
}

// loadAfterFailure reads the job after an append has failed. The log is probably unavailable, so it
// keeps trying for a while. If it gives up, or if the failure is permanent, it returns the failure
// of the append.
func (j *journal) loadAfterFailure(ctx context.Context, failure error) (h store.History, asked time.Time, err error) {
	for tries := 0; isTransient(failure) && !j.hasFailedTooLong(); tries++ {
		h, asked, err = j.load(ctx)
		if !isTransient(err) {
			return h, asked, err
		}
		if backoff.Sleep(ctx, backoff.Exponential(minBackoff/10, time.Second, tries)) != nil {
			break
		}
	}
	return h, asked, failure
}

// hasFailedTooLong reports whether the log has been failing for so long that the call should give
// up.
func (j *journal) hasFailedTooLong() bool {
	patience := maxStoreCall
	if j.engine.Options.Lifetime.Open.Err() != nil {
		patience = maxWhileClosing
	}
	return j.failures.duration() >= patience
}

// failedAppends counts the appends that have failed since the last one that succeeded.
type failedAppends struct {
	count       int
	first, last time.Time
	onPauses    time.Duration // spent on failed readings of the pauses, before the first of them
}

// duration returns for how long the log has been failing.
func (f *failedAppends) duration() time.Duration {
	if f.count == 0 {
		return f.onPauses
	}
	return f.onPauses + time.Since(f.first)
}

// addReading counts the time of a failed reading of the pauses.
func (f *failedAppends) addReading(took time.Duration) {
	if f.count == 0 { // Otherwise the clock is already running.
		f.onPauses += took
	}
}

func (f *failedAppends) add() {
	f.last = time.Now()
	if f.count == 0 {
		f.first = f.last
	}
	f.count++
}

// reset clears the count, so that the next failure starts a new timeout.
func (f *failedAppends) reset() {
	f.count = 0
	f.onPauses = 0
}

// isTransient reports whether err is a store error that may go away on a retry.
func isTransient(err error) bool {
	return err != nil && !slices.ContainsFunc([]error{
		store.ErrClosed, store.ErrReadOnly, store.ErrTooLarge, store.ErrCorrupt, store.ErrLogRegressed, store.ErrWrongLog, store.ErrVersion,
		intentlog.ErrClosed, intentlog.ErrJobDeleted, history.ErrMalformed, history.ErrUnsupported,
	}, func(final error) bool { return errors.Is(err, final) })
}

// withAppendError adds the last append error to a context's error, if failing appends are what
// delayed the call.
func (j *journal) withAppendError(err error) error {
	if err != nil && j.failures.count > 0 {
		return j.engine.ExplainDelay(err)
	}
	return err
}
