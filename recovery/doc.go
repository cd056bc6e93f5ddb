// Package recovery makes the requests that your program already sends survive a crash, and leaves
// your program in charge of when to send and when to recover. If you would rather have that done
// for you, use a Worker from package [github.com/intentlog/intentlog/worker].
//
// You need three things:
//
//   - A log, which is a [store.Store], such as the one that sqlitestore.Open returns, or your own.
//   - An [intent.Intent] for each request. It is recorded as an action, such as "charge", within a
//     job, which is your unit of work, such as "order-1729". An action is open until it has an
//     outcome, and a job's next action must wait until then.
//   - An [intentlog.Target] for each service, whose [receipt.Contract] declares what the service
//     guarantees.
//
// # Sending a request
//
// [Send] writes the intent to the log, sends it once, and records the result:
//
//	payments := intentlog.Target{
//		Base: "https://payments.example",
//		Auth: intentlog.Bearer(token), // Credentials aren't recorded.
//		Contract: receipt.Contract{
//			KeyTTL:    24 * time.Hour,
//			Reference: "id",                                    // the field that identifies a charge
//			HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // a declined card
//			// A lookup finds declined charges too.
//			ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
//		},
//	}
//	in := intent.POST("payments", "/charges", charge).WithAction("order-1729", "charge")
//
//	paid, err := recovery.Send(ctx, log, in, payments, nil) // Nil means that the card was charged.
//
// To keep your own HTTP client, call [Record] instead. It returns a [Claim], which is permission to
// send one request, and [Claim.Do] takes the place of client.Do. For other protocols, set the
// target's Send function, or send the request yourself and pass the result to [Claim.Finish].
//
// # Recovering
//
// A repeated Send never sends the request again, so call [Run], in a goroutine that lasts as long as
// your program. Once a minute it recovers the open actions, passes each safe retry to your function,
// and logs what needs a person. A cron job calls [RunOnce] instead.
//
//	err := recovery.Run(ctx, log, lookup, &recovery.Options{
//		Targets: intentlog.Targets{"payments": payments},
//		Retry: func(ctx context.Context, claim *recovery.Claim) error {
//			_, err := claim.Send(ctx) // the same way as the first request
//			return err
//		},
//	})
//
// Each pass of Run decides as [Recover] does, which you can also call yourself. It reads the log,
// asks the service through your [ReceiptLookup], and returns a [Decision] for each job that has an
// open action and wasn't claimed recently. The main kinds are [Retry], [Reconcile] (record the
// receipt that the lookup found) and [HoldUnknown] (send nothing). Apply every decision, whatever
// its kind: if the lookup finds a declined request, for example, the decision is [Rejected].
//
// If the contract allows no retry, each request that is sent during an outage can need manual
// review. If it allows one, the retries fill the log. So set the target's Ready, for example to an
// [intentlog.HealthCheck], and requests wait unsent instead.
//
// If the lookup of a request in doubt fails, the decision is HoldUnknown, unless the contract
// declares the request Repeatable or an operator has asked to resend it.
//
// You write the lookup. Only the service's own "not found" is an absence: an empty list, or a 404
// with its error code. And the object must belong to this request, so compare its key and its
// content. See the example of [ReceiptLookup].
//
// # Outcomes
//
// Send, Claim.Send, Claim.Do and Claim.Finish report an action's outcome as an error, and so does
// Decision.Apply when it returns no claim:
//
//   - nil: the request took effect.
//   - [intentlog.ErrNoEffect]: the action had no effect and never will.
//   - [intentlog.PendingError]: the service has accepted the request, and the result comes later.
//     Recover polls for it, or you can pass it to [Report].
//   - [intentlog.HeldError]: the action is on hold, and Recover will check it again. If Apply
//     returns one whose AutoResolves is false, Run alerts an operator, who checks with the service
//     and records the answer with [Resolve] or the command intentctl. A later lookup may still
//     resolve the hold first.
//
// [intentlog.IsPermanent] reports whether trying again is pointless.
//
// Your program can crash after an outcome is recorded but before it has updated its own data, and
// Recover doesn't return finished actions. So before you call Send, save your own row with a state
// such as "charging", and periodically call [Receipt] for the rows in that state. If the error is
// [intentlog.ErrNotRecorded], call Send again. With SQLite or PostgreSQL, the store's OnOutcome
// callback can update your rows instead.
//
// This package and a Worker use the same log format and rules, so either can usually finish what
// the other started. Finished jobs stay in the log until you remove them, for example with
// "intentctl expire". To remove only a customer's data, call [Erase], and to stop all sending, call
// [Pause]. The command intentctl works only with the stores of this module.
package recovery
