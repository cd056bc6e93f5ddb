package recovery

import (
	"context"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/store"
)

// Pause stops all requests to a target, in every process that uses the log, until [Resume] is called
// or until passes. A zero until sets no limit. c says who pauses, and why.
//
// Pause takes two seconds. Once it has returned nil, no Worker, [Send], [Record] or [Recover]
// starts a request to the target. One exception: if the log takes over half a second to answer, a
// request that it already shows in flight may still go out.
//
// Requests that have begun still finish. Pause also can't stop a program from using a claim that it
// already has, if it sends the request itself and then calls [Claim.Finish]. After an error the
// pause may or may not hold, so call Pause again.
//
// target is a name or its leading parts, in any case: "bank" covers bank and bank/tenant-17, but not
// banking. A trailing * matches any rest, so "*" covers all targets, including that of intent.New.
//
// A second pause with the same target joins the first, and the later end applies to both. Only
// somebody who is the sole owner of a pause, by the name in c.By, can shorten it.
//
// A call for a paused target records its request, and returns an [intentlog.HeldError] with
// [receipt.ReasonPaused]. Recovery sends that request after the pause, unless you [Cancel] it. A
// Worker.Call whose target has no Auth must be repeated instead. Lookups go on, and so does time:
// intents expire, and a request that may have arrived can outlive its idempotency key and then need
// a review.
func Pause(ctx context.Context, log store.Store, target string, c intentlog.Cancellation, until time.Time) error {
	return engine.New(log, engine.Options{}).Pause(ctx, target, c.By, c.Why, until)
}

// Resume ends the [Pause] that was given the same target, whoever has asked for it, and does nothing
// if there is none. c says who resumes, and why. A Worker starts on the backlog within two seconds.
//
// If a wider pause, such as "*", still covers the target, Resume returns an error that names it.
// Narrower pauses stay, so each needs a Resume of its own.
func Resume(ctx context.Context, log store.Store, target string, c intentlog.Cancellation) error {
	_, err := engine.New(log, engine.Options{}).Resume(ctx, target, c.By, c.Why)
	return err
}
