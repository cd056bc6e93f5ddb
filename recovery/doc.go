// Package recovery makes a program's own requests durable. It is for a program that keeps its own
// loop and its own HTTP code. With an intent and a store it is a complete worker.
//
// [Record] writes the intent to the log before the program sends the request:
//
//	claim, err := recovery.Record(ctx, log, in, contract, nil) // with any error, don't send
//	r, err := send(ctx, claim.Key, claim.Intent)               // the program's own code
//	err = claim.Finish(ctx, r, err)
//
// After a crash, and from time to time, [Recover] reads the log, asks the service through a
// [ReceiptLookup], and decides about each open action: [Retry], [Reconcile] or [HoldUnknown].
//
//	decisions, err := recovery.Recover(ctx, log, lookup, nil)
//	for _, d := range decisions {
//		claim, err := d.Apply(ctx) // records the receipt, the hold, or a claim for the retry
//		if err == nil && d.Kind == recovery.Retry {
//			r, err := send(ctx, claim.Key, claim.Intent)
//			err = claim.Finish(ctx, r, err)
//		}
//	}
//
// The program sends one request for each claim, and at once. Its HTTP client must not retry: see
// [Claim].
//
// An error never leads to a Retry. If a lookup fails, or returns a receipt that doesn't match the
// request, the decision is HoldUnknown, unless the request is safe to send whatever the service
// says. If the log can't be read completely, Recover returns an error.
//
// The events and the rules are those of an intentlog.Worker. Either can finish what the other
// began, and the operator's page and intentctl work on both.
package recovery
