// Package intentlog makes requests with side effects, such as charging a card or sending an email,
// safe across crashes. It records each request in a log before sending it. After a crash, a timeout
// or a lost response, it finds out whether the request took effect, and sends it again only if that
// is safe.
//
// Most programs use a [Worker], which sends the requests and recovers them in the background:
//
//	w, err := worker.Open(ctx, log, &worker.Options{Targets: targets})
//	go w.Run(ctx)
//	r, err := w.Do(ctx, "order-1729", "charge", intent.POST("payments", "/charges", charge))
//
// A Worker is built on three parts: an [intent.Intent], a [store.Store], and Recover with a ReceiptLookup.
// To keep your own loop and your own HTTP client, call them yourself. That low-level API is described in
// package [github.com/intentlog/intentlog/recovery], and returns the same errors as a Worker.
//
// The log is a SQLite file (package sqlitestore), a PostgreSQL schema (pgstore) or an Apache Fluss
// table (flussstore).
//
// The [guides] explain how to choose a contract, and how to deploy and operate a worker.
//
// # Terms
//
// A job is a unit of your work, such as order-1729. An action is one side effect within a job, such
// as charge, and its intent is the request that performs it. A target is a service that you call, and
// its contract declares what that service guarantees. A receipt is the service's confirmation of an
// effect. A hold is an action that is paused, because it isn't safe or possible to continue. An
// action is open until it has a final outcome, so held and pending actions are open too.
//
// The service receives the action's ID, order-1729/charge, as the idempotency key. A job's actions
// run one at a time: the next one isn't sent until the previous one has an outcome.
//
// Job IDs and action names may contain the characters A-Z a-z 0-9 . _ : and -, and job IDs may also
// contain slashes. A job ID can be up to 200 bytes long, and an action name up to 100.
//
// # Errors
//
// A nil error means that the request took effect. [ErrNoEffect] means that it didn't and never will,
// so it is safe to try again under a new name. [receipt.ErrPending] means that the service has
// accepted the request and will report the result later. After any other error the outcome may be
// unknown: call again with the same names. [Worker.Run] also continues the action, but only if it was
// recorded before the error. [IsPermanent] reports whether calling again is pointless.
//
// # Recovery
//
// If a request's outcome is unknown, the worker asks the service about it, provided that the contract
// has a lookup. It then makes one of three decisions:
//
//   - Reconcile: the service has processed the request, so the worker records the receipt.
//   - Retry: the [receipt.Contract] makes another request safe, so the worker sends the same bytes
//     with the same key.
//   - HoldUnknown: the outcome can't be known yet. The worker sends nothing, keeps checking if it
//     can, and alerts an operator.
//
// The worker doesn't deduplicate retries. The service does, by the idempotency key, for as long as
// its contract says.
//
// # Entry points
//
//   - [Worker.Do] performs one action, and [Worker.Enqueue] leaves it for Run to perform.
//   - [Worker.Call] performs one action through an existing SDK.
//   - [Worker.Job] runs a function with several actions, which can be resumed after a crash.
//   - [Worker.Report] records the result of a pending action from a webhook.
//   - [Worker.Cancel] withdraws an action that the service hasn't processed.
//   - [Worker.Resolve] records an operator's decision about a hold.
//
// [guides]: https://github.com/intentlog/intentlog/blob/main/docs/README.md
package intentlog
