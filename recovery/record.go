package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Send writes an intent to the log, sends its request once, and records the result. It is [Record]
// followed by [Claim.Send], and takes the same arguments as Record.
//
// A nil error always means that the request took effect, and [intentlog.ErrNoEffect] means that it
// never will. After any other error, such as an [intentlog.HeldError], it may have taken effect, or
// still may.
//
// It is safe to call Send again with the same intent, as after a redelivery. If the action is
// already confirmed, Send returns the recorded receipt. For any other recorded action, it sends
// nothing and returns a [*RecordedError], which unwraps to the outcome.
//
// Send never retries, so your program must also call [Run], which looks up the requests that are in
// doubt and retries them if that is safe. [RunOnce] and [Recover] are for a loop of your own.
//
// Send reads all earlier actions of the intent's job, so give each item of a batch a job of its own.
//
// If ctx has already ended, Send records nothing and returns the context's error. Otherwise,
// neither cancellation nor a deadline interrupts Send, because an interrupted request may need
// manual review. The target's Timeout and MaxDuration limit the request instead. Its Ready can add
// 10 seconds, and a log that hangs can add about a minute. If the log stays down for 30 seconds
// after the response, that response counts as lost. For more control, call Record yourself.
func Send(ctx context.Context, log store.Store, in intent.Intent, target intentlog.Target, opts *Options) (*receipt.Receipt, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("send %s: %w", ids.QuoteID(in.Action), err)
	}
	ctx = context.WithoutCancel(ctx)

	claim, err := Record(ctx, log, in, target, opts)
	if before, ok := errors.AsType[*RecordedError](err); ok && before.Err == nil {
		return before.Receipt, nil
	}
	if err != nil {
		return nil, err
	}
	return claim.Send(ctx)
}

// Record writes an intent to the log, and returns the claim for its first request. in.Action must
// be set; see [intent.Intent.WithAction]. opts may be nil, and only its Lease and Alone are used.
//
// target describes the service that in.Target names. Pass the same one to [Recover]. [Claim.Do] and
// [Claim.Finish] need only its Contract.
//
// Unless you need the claim, use [Send]. Canceling Record or the claim's request can leave the
// outcome unknown, so check that ctx hasn't ended, and then detach it with [context.WithoutCancel].
//
// If the target has Ready, Record calls it between writing the intent and claiming it, which costs
// one more commit. A crash during the check then leaves the request to recovery, and not in doubt.
// [Claim.Send] and [Claim.Do] use its result for one second, and check again after that.
//
// A nil error means that the intent is durably recorded, and that you should send the request now.
// After an error, don't send it:
//
//   - If the action is already recorded, a [*RecordedError] holds its outcome, even if it
//     succeeded. The same goes for one that recovery has taken during the target's Ready.
//   - If it is recorded with a different request, the error matches [intentlog.ErrMismatch].
//   - If an earlier action of the job is still open, the error is that action's
//     [intentlog.HeldError] or [intentlog.PendingError], with Waiting set.
//   - If a [Pause] covers its target, it is recorded, and the error is an [intentlog.HeldError].
//   - If the intent is invalid or has expired, the error matches [intentlog.ErrNoEffect].
//   - If an operator has given up the job, the error matches [intentlog.ErrGivenUp].
//   - If the store failed, the intent may have been recorded anyway. Call Record again. If that
//     returns a RecordedError, leave the action to [Recover].
func Record(ctx context.Context, log store.Store, in intent.Intent, target intentlog.Target, opts *Options) (*Claim, error) {
	svc, err := opts.service(target)
	if err := cmp.Or(checkContract(target.Contract), err, opts.check(), checkLog(log)); err != nil {
		return nil, fmt.Errorf("record %s: %w", ids.QuoteID(in.Action), err)
	}

	claim, before, err := opts.engine(log, nil).Record(ctx, in, svc)
	switch {
	case err != nil:
		return nil, err
	case before != nil:
		return nil, &RecordedError{Request: before.Request, Receipt: before.Receipt, Err: before.Err()}
	}
	return claimOf(claim), nil
}

// checkContract is like [receipt.Contract.Check], but doesn't require a Lookup, because the program
// may pass its lookup to [Recover] instead.
func checkContract(c receipt.Contract) error {
	if c.Lookup == nil {
		c.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ReasonNoLookup }
	}
	return c.Check()
}

// checkLog returns an error if the log deletes jobs too soon.
func checkLog(log store.Store) error {
	if checker, ok := store.As[store.RetentionChecker](log); ok {
		return checker.CheckRetention(0)
	}
	return nil
}

// RecordedError is the error that [Record] returns if the action is already recorded with the same
// request. Don't send it again. If the action is still open, [Recover] decides what happens next.
// [Send] returns it too, but never for a confirmed action.
type RecordedError struct {
	// Request is the recorded request.
	Request receipt.Request `json:"request"`

	// Receipt is set if the request took effect or is pending.
	Receipt *receipt.Receipt `json:"receipt,omitempty"`

	// Err is the action's outcome, as [Claim.Finish] would return it. It is nil if the request
	// took effect.
	Err error `json:"error,omitempty"`
}

// Error returns the action's ID and its outcome.
func (e *RecordedError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("action %q is already recorded: confirmed", e.Request.Intent.Action)
	}
	return fmt.Sprintf("action %q is already recorded: %v", e.Request.Intent.Action, e.Err)
}

// LogValue returns the text of Error without the service's message, which may quote the payload.
func (e *RecordedError) LogValue() slog.Value {
	short := *e
	if e.Err != nil {
		short.Err = errors.New(safelog.Error(e.Err).String())
	}
	return slog.StringValue(short.Error())
}

// Unwrap returns Err.
func (e *RecordedError) Unwrap() error { return e.Err }

// A Claim is the permission to send one request of an action. It comes from [Record] or
// [Decision.Apply]. Its Intent is the request to send, and its Key is the idempotency key.
//
// There are three ways to use a claim:
//
//   - [Claim.Send] sends the request with the target's URL and credentials.
//   - [Claim.Do] sends it with your own http.Client and http.Request.
//   - [Claim.Finish] records the result of a request that you have sent by other means.
//
// Call one of them promptly, because recovery assumes that an unfinished claim has sent its
// request.
//
// Send a retry the same way as the first request. The log doesn't keep the URL or the credentials
// that you passed to Do, so a retry with Send might reach another account, where the key is
// unknown. A lookup must ask that account too. It uses the target's Base and Auth and the intent's
// headers, and not the request that you passed to Do.
type Claim struct {
	receipt.Request
	claim *engine.Claim
}

func claimOf(c *engine.Claim) *Claim {
	if c == nil {
		return nil
	}
	return &Claim{c.Request, c}
}

// Send sends the recorded request once, applies the contract to the response, and records the
// result. It uses the target that you passed to [Record] or [Recover], including its Send function
// if it has one.
//
// If the request took effect, Send returns a receipt that holds the response. Otherwise it returns
// one of the errors listed at [Claim.Finish]. The receipt includes a body of up to 16 MiB, but the
// log keeps only bodies of up to about 1 MiB (750 KiB if they are binary), so save a larger one
// yourself.
//
// Send follows no redirects and never retries, even after a 401. It sends nothing if ctx has
// already ended, if Ready or Auth fails, if the target is paused or has no Base, or if the claim is
// no longer valid. Unless the action has expired or been taken over, it then returns an
// [intentlog.HeldError] and records that nothing was sent, so Recover can offer the request again.
//
// Canceling ctx interrupts an HTTP request, which leaves its outcome unknown. It doesn't interrupt
// a target's Send function, which only Timeout limits.
//
// If the result couldn't be recorded because the log is unavailable, call Send again. A second call
// records the result of the first, and never sends.
func (c *Claim) Send(ctx context.Context) (*receipt.Receipt, error) {
	return receiptOf(c.claim.Send(ctx))
}

// Do is like [Claim.Send], but takes the place of client.Do(req) in a program that builds its own
// requests. If client is nil, Do uses [http.DefaultClient]. The client's Transport must not retry.
//
// req supplies the URL, the credentials and the context. Do uses only the target's Contract and
// Ready, and never calls its Auth. It adds the idempotency key, the recorded headers and the
// recorded payload, so req.Body may be nil, unless you sign the request, as for AWS: a signature
// must cover the real body and headers. The receipt holds the response, and there is no body to
// close.
//
// req must [match the intent]. If it doesn't, Do sends nothing, the error matches
// [intentlog.ErrMismatch], and the action stays open. To use an idempotency key of your own, put it
// in the intent's Header before you call [Record].
//
// [match the intent]: https://github.com/intentlog/intentlog/blob/main/docs/http-clients.md#how-a-request-must-match-its-intent
func (c *Claim) Do(client *http.Client, req *http.Request) (*receipt.Receipt, error) {
	if req.Body != nil {
		// The body is read to compare it with the record. If it is a pipe whose writer has stalled,
		// that must not outlast the context.
		req = req.WithContext(req.Context())
		httpcall.MakeInterruptible(req)
		defer req.Body.Close()
	}

	return receiptOf(c.claim.Do(cmp.Or(client, http.DefaultClient), req))
}

// receiptOf returns the receipt of an action that took effect, and otherwise its outcome as an
// error.
func receiptOf(out engine.Outcome, err error) (*receipt.Receipt, error) {
	if err != nil {
		return nil, err
	}
	if err := out.Err(); err != nil {
		return nil, err
	}
	return out.Receipt, nil
}

// Finish records the result of a request that you sent yourself, for example by SMTP or gRPC. For
// HTTP prefer [Claim.Send] or [Claim.Do], because an http.Client may silently resend a request.
//
// Call the target's Ready before you send, and send nothing if it fails. Send only one request per
// claim, even with an idempotency key, and turn off your client's retries. Otherwise a second
// request's rejection could be taken as proof that the action had no effect.
//
// sendErr says what happened:
//
//   - nil: the request took effect. r is its receipt, and may be nil.
//   - An error of package receipt, such as [receipt.ErrRejected], or [receipt.ErrUnprocessed] if
//     Ready failed or the request was never sent.
//   - For a rate limit, a [*receipt.ResponseError] with the status code 429 and ErrUnprocessed as
//     its Err.
//   - Any other error: the result is unknown.
//
// Finish returns the outcome of the action:
//
//   - nil: the request took effect.
//   - [intentlog.ErrNoEffect]: the action had no effect and never will. A rejected retry usually
//     doesn't prove that, since the first request may have arrived.
//   - [intentlog.PendingError]: the service will report the result later.
//   - [intentlog.HeldError]: the action stays open until [Recover] decides on it.
//   - Any other error: the result couldn't be recorded. Finish may be called again.
//
// Finish records the result even if ctx is canceled, and gives up within 30 seconds. If another
// process has taken over the job and is sending a request, your result is recorded only if it is a
// receipt.
func (c *Claim) Finish(ctx context.Context, r *receipt.Receipt, sendErr error) error {
	out, err := c.claim.Finish(ctx, r, sendErr)
	if err != nil {
		return err
	}
	return out.Err()
}

// Receipt returns an action's recorded outcome: a receipt if the request took effect, and otherwise
// one of the errors listed at [Claim.Finish]. It records no events, and sends nothing.
//
// [Recover] lists only open actions, so use Receipt if your program may have died after an action
// ended, and before it updated its own data. If the action isn't recorded, the error matches
// [intentlog.ErrNotRecorded]. In that case no request was sent, unless its job has since been
// deleted, or the log has lost events.
func Receipt(ctx context.Context, log store.Store, job, name string) (*receipt.Receipt, error) {
	return receiptOf(engine.New(log, engine.Options{}).Action(ctx, job, name))
}

// Report records a result that a service has sent on its own, typically in a webhook about a
// pending action. object is the service's object, such as a payout, and the contract's ParseObject
// decides what it means. Verify the webhook's signature first. Reports may be late, repeated or out
// of order.
//
// A nil error means that the report is recorded or adds nothing new, and not that the action
// succeeded: use [Receipt] for that. Report returns [intentlog.ErrContradicted] if the object
// doesn't fit the log, and [intentlog.ErrNotRecorded] if the action isn't recorded. For the
// details, see [github.com/intentlog/intentlog/worker.Worker.Report].
func Report(ctx context.Context, log store.Store, job, name string, contract receipt.Contract, object []byte) error {
	svc := &engine.Service{Contract: contract}
	services := func(context.Context, string) (*engine.Service, error) { return svc, nil }
	_, err := engine.New(log, engine.Options{Services: services}).Report(ctx, job, name, object)
	return err
}

// Cancel withdraws an action, so that it is never sent. A nil error means that the action had no
// effect and never will.
//
// If one of the action's requests may have arrived, Cancel returns [intentlog.ErrTooLate], and
// [Recover] may still retry it unless c.Stop is set. If the action isn't recorded, the error matches
// [intentlog.ErrNotRecorded]. While a claim for the action is outstanding, Cancel waits for up to a
// minute.
func Cancel(ctx context.Context, log store.Store, job, name string, c intentlog.Cancellation) error {
	_, err := engine.New(log, engine.Options{}).Cancel(ctx, job, name, c)
	return err
}

// Resolve records an operator's decision about a hold. hold is the ID of the [intentlog.HeldError]
// that [Decision.Apply] or [Receipt] returned. Some holds have no ID, and can't be resolved here,
// such as those of damaged jobs, and often those whose target is missing from Options.Targets.
//
// Check with the service first, and allow for a request that may still be on its way, because
// decisions are final. If the hold has been resolved or replaced in the meantime, Resolve does
// nothing and returns [intentlog.ErrNotHeld]. If a field of r is invalid, the error matches
// [intent.ErrInvalid].
//
// Resolve itself sends nothing. After [intentlog.Resend], the next [Recover] normally decides
// Retry, unless its lookup finds the request at the service. A Resend that is chosen while the
// idempotency key is valid lapses if the key expires before the request is sent.
//
// Resend is refused for an action that the service has accepted, that has expired, or whose
// evidence is contradictory. A hold with [receipt.ReasonDuplicateEffect] can only be closed with
// [intentlog.Confirm].
func Resolve(ctx context.Context, log store.Store, hold string, r intentlog.Resolution) error {
	detail, err := engine.ResolutionOf(hold, r)
	if err != nil {
		return err
	}
	return engine.New(log, engine.Options{}).Resolve(ctx, detail)
}
