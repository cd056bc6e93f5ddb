// Package intentlog makes requests with side effects, such as charging a card or sending an email,
// safe across crashes. The library has three parts:
//
//   - An [intent.Intent] describes a request: a stable action ID, the exact bytes and their
//     SHA-256.
//   - A [github.com/intentlog/intentlog/store.Store] keeps it in SQLite, PostgreSQL, Apache Fluss
//     or a database of your own. [github.com/intentlog/intentlog/recovery.Send] records it there,
//     and then sends it.
//   - After a crash or a lost response, [github.com/intentlog/intentlog/recovery.Recover] reads
//     that log, asks the service what happened, and decides what to do.
//
// To protect a program that you already have, wrap its HTTP client with
// [github.com/intentlog/intentlog/worker.Worker.Wrap], and give each write an ID with
// [github.com/intentlog/intentlog/worker.WithID]. Recovery never sends a wrapped write, so your
// queue must redeliver its message after an error.
//
// The example calls the parts, and [github.com/intentlog/intentlog/recovery.Run] keeps recovering
// for as long as your program runs. For rate limits, SDKs and jobs of several steps, use a Worker
// from package [github.com/intentlog/intentlog/worker]. This package defines what the two share:
// the errors that report an outcome, and the [Target] that describes a service. The [guides]
// explain how to choose a contract, and how to deploy and operate your program.
//
// # Decisions
//
// Recovery is done by recovery.Run or a Worker's Run. If a request's outcome is unknown, it usually
// makes one of these decisions:
//
//   - Reconcile: the request took effect, so record its receipt.
//   - Retry: the [receipt.Contract] makes another request safe, so send the same bytes with the
//     same key.
//   - HoldUnknown: the outcome can't be known yet, so send nothing, and check again later.
//
// A lookup may also find that the request was declined (Rejected) or is still being processed
// (Pending). If you call Recover yourself, apply every decision, whatever its kind, because Recover
// records nothing.
//
// The library doesn't deduplicate retries. The service does, by the idempotency key, for as long as
// its contract says.
//
// # Terms
//
// A job is a unit of your work, such as order-1729. An action is one side effect within a job, such
// as charge, and its intent is the request that performs it. A target is a service that you call,
// and its contract declares what that service guarantees. A receipt is the service's confirmation
// of an effect. A hold is an action that is set aside, because it isn't safe or possible to continue.
// An action is open until it has a final outcome, so held and pending actions are open too.
//
// By default, the service receives the action's ID, order-1729/charge, as the idempotency key (with
// Worker.Wrap, only if the contract uses keys). A job's actions run one at a time: the next one
// isn't sent until the previous one has an outcome.
//
// A job ID must be unique in the log, whatever its actions' targets, so if you have tenants,
// include the tenant, as in acme/order-1729. Otherwise one tenant can get another's outcome, or
// cancel its action. An action's key must also be unique in your account at the service.
//
// Job IDs and action names may contain the characters A-Z a-z 0-9 . _ : and -, and job IDs may also
// contain slashes. A job ID can be up to 200 bytes long, and an action name up to 100.
//
// # Errors
//
// recovery.Send, recovery.Receipt and Worker.Do report the outcome of an action as an error. Nil
// means that the request took effect. [ErrNoEffect] means that it didn't and never will, so it is
// safe to try again under a new name. [receipt.ErrPending] means that the service has accepted the
// request and will report the result later. After any other error the outcome may be unknown: call
// again with the same names. Recovery also continues the action, but only if it was recorded before
// the error, and isn't wrapped. [IsPermanent] reports whether calling again is pointless.
//
// [guides]: https://github.com/intentlog/intentlog/blob/main/README.md#guides
package intentlog
