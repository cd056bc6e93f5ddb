package intentlog

import (
	"errors"
	"slices"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// These errors are for use with errors.Is. Package recovery and a Worker return the same error for
// the same outcome. After any other error, such as a [HeldError] or a context's error, the request
// may have taken effect: call again with the same names. Recovery also continues the action, but
// only if it was recorded before the error.
//
// These errors describe an action as a whole, however many requests it took. The errors of package
// receipt are evidence about one request or lookup, and an outcome doesn't match them: a rejected
// retry, for example, doesn't mean that the action had no effect. The exception is
// [receipt.ErrPending], which means the same for both.
var (
	// ErrNoEffect reports that the action had no effect and never will, so it is safe to try again
	// under a new name. Every [RejectedError] matches it, and so does the error for an invalid
	// request, if the call has established that the action isn't recorded.
	ErrNoEffect = errors.New("the action had no effect")
	// ErrMismatch reports that a different request is already recorded under this name. The new
	// request wasn't sent, but the recorded one may have been, even earlier in the same
	// Worker.Call. recovery.Receipt or Worker.Receipt returns its outcome. Try again under a new
	// name only if every attempt so far has ended in ErrNoEffect. Claim.Do also returns it for an
	// http.Request that doesn't match its claim, and the action then stays open.
	//
	// A call through Worker.Wrap gets it only if it can't replace the recorded request. The error
	// says what to do.
	//
	// If the targets differ, or a header that names an account, two tenants may be using the same
	// ID. Receipt and Cancel would then act on the other tenant's action. Put the tenant in the job
	// ID of this and future actions, but not of earlier ones, because a job whose ID changes is
	// sent again.
	ErrMismatch = errors.New("already recorded with a different request")
	// ErrJobDeleted reports that the job may have been deleted during the call, or may have lost
	// events because an older copy of the log was restored.
	//
	// It doesn't prove either. A call that stalls for over a minute before it records anything also
	// gets this error if another job that was active in that time has been deleted, because the log
	// doesn't remember which one it was.
	ErrJobDeleted = errors.New("job may have been deleted")
	// ErrJobDone reports that the job has already finished, as it does when the function of
	// Worker.Job returns nil. The call sent nothing. Unless the error also matches [ErrGivenUp],
	// use a new job ID for the new action only, because rerunning the whole job under it would
	// repeat its effects.
	ErrJobDone = errors.New("job has finished")
	// ErrGivenUp reports that the job was ended for good, by "intentctl give-up", worker.GiveUp or
	// Worker.GiveUp. Some of its actions may have taken effect, including ones that a restored log
	// has lost, so don't repeat them under another job ID. Such an error also matches [ErrJobDone].
	ErrGivenUp = errors.New("the job was given up")
)

// If Resolve, Cancel or Report returns one of these errors, it hasn't changed the action. Package
// recovery has those functions, and a Worker has them as methods.
var (
	// ErrNotRecorded reports that the action is not in the log. Receipt returns it too, and so does
	// recovery.Erase for a name that matches no job. It doesn't match [ErrNoEffect], because another
	// call may record the action at any time.
	ErrNotRecorded = errors.New("the action is not recorded")
	// ErrNotHeld reports that the hold has already been resolved or replaced, or never existed.
	ErrNotHeld = errors.New("no such hold")
	// ErrTooLate reports that an action can't be canceled, because a request may have arrived.
	// Recovery may send it again, unless [Cancellation.Stop] was set.
	ErrTooLate = errors.New("a request may have arrived")
	// ErrJobBusy reports that another caller has been processing the job for a minute. Try again.
	ErrJobBusy = errors.New("job is busy")
	// ErrContradicted reports that the object passed to Report contradicts the log. Either the
	// action's request was never sent, or the action is waiting for a different object (such as
	// another payout), or the object has failed although the action is confirmed.
	ErrContradicted = errors.New("report contradicts the log")
)

// These errors occur only if a Worker uses the log.
var (
	// ErrAbandoned reports that the outcome can't be determined, and that the worker has stopped
	// trying. It occurs only if the target sets [InDoubt].
	ErrAbandoned = errors.New("abandoned; the request may have taken effect")
	// ErrActionReused reports that the name was already used for an effect in the
	// same run of a job, in the same Worker.Call, or under the same context from worker.WithID. Use
	// a new name only for a separate effect.
	ErrActionReused = errors.New("action name already used in this run")
	// ErrActionRenamed reports that an action's name seems to have changed between two runs of a
	// job, because an earlier run recorded an equal request under another name. The new request was
	// neither recorded nor sent, but the earlier one may have taken effect. See Job.Do.
	ErrActionRenamed = errors.New("an equal request is already recorded under another name")
	// ErrUnexpectedRequest reports that Worker.Client refused to send a request, because it may
	// have an effect and isn't the action of a Worker.Call. The Call's own action may still have
	// been sent.
	ErrUnexpectedRequest = errors.New("unexpected request")
	// ErrNoRequest reports that the function of a Worker.Call returned nil without making
	// its request. The SDK may have sent it with another HTTP client.
	ErrNoRequest = errors.New("the function made no matching request with the worker's client")
	// ErrJobCycle reports a deadlock: the functions of two jobs call each other's
	// jobs.
	ErrJobCycle = errors.New("jobs wait for each other")
	// ErrMisplaced reports a call that isn't allowed where it was made: in the function of
	// worker.Compute, or in a goroutine that has outlived its job's function. Worker.Job also
	// returns it if a job's function runs its own job. It indicates a bug in the program. The call
	// sent nothing, but an earlier one may have performed the action.
	ErrMisplaced = errors.New("call not allowed here")
	// ErrUnknownTarget reports that the worker has no target with this name, or that
	// worker.Options.FindTarget failed, or that a write through Worker.Wrap fits no single target.
	// Nothing was recorded. [IsPermanent] is false for it, because FindTarget or another worker may
	// find the target later.
	ErrUnknownTarget = errors.New("unknown target")
	// ErrClosed reports that the worker is shutting down or already closed. The request may have
	// taken effect, so call again with the same names on another worker. If the action is known to
	// be recorded and may still have to be sent, the error is a [HeldError] that also matches
	// ErrClosed.
	ErrClosed = errors.New("worker is closed")
)

// IsPermanent reports whether calling again with the same arguments can't succeed.
//
// It is true for [ErrNoEffect], [ErrAbandoned], [ErrMismatch], [ErrJobDone] and
// [intent.ErrInvalid], for example. It is false for nil, for the errors of a context or a store,
// and for a [HeldError] or [PendingError] that isn't combined with a permanent error. If
// recovery.Record returns a RecordedError, go by its Err field, which is nil for a success.
//
// After a permanent error, a queue consumer should acknowledge or dead-letter the message, unless
// the error is also a HeldError or a PendingError. After any other error the queue should redeliver
// the message after a delay, however many attempts that takes. If the message is dropped, a write
// of Worker.Wrap is never sent. Recovery still sends any other recorded request, but nothing
// performs the rest of the job. To stop earlier, cancel the action first. See the [queue example].
//
// A permanent error doesn't mean that the action had no effect: [receipt.ErrNoBody] is permanent
// too. To find that out, test for ErrNoEffect.
//
// [queue example]: https://github.com/intentlog/intentlog/tree/main/examples/queue
func IsPermanent(err error) bool {
	if _, ok := errors.AsType[*RejectedError](err); ok {
		return true
	}
	return slices.ContainsFunc([]error{
		ErrNoEffect, ErrAbandoned, ErrMismatch, ErrActionReused, ErrUnexpectedRequest, ErrNoRequest, ErrJobDone, ErrJobDeleted, ErrJobCycle,
		ErrActionRenamed, ErrGivenUp, ErrTooLate, ErrContradicted, intent.ErrInvalid, receipt.ErrNoBody, ErrMisplaced,
	}, func(final error) bool { return errors.Is(err, final) })
}
