// Package recovery makes the requests that your program already sends survive a crash, and leaves your
// program in charge of when to send and when to recover. If you would rather have that done for you, use a
// Worker from package [github.com/intentlog/intentlog/worker].
//
// You need three things:
//
//   - A log, which is a [store.Store], such as the one that sqlitestore.Open returns, or your own.
//   - An [intent.Intent] for each request. It is recorded as an action, such as "charge", within a
//     job, which is your unit of work, such as "order-1729". A job has one open action at a time.
//   - A [receipt.Contract], which declares what the service guarantees.
//
// # Sending a request
//
// [Record] writes the intent to the log and returns a [Claim], the permission to send one request.
// [Claim.Do] then takes the place of client.Do:
//
//	contract := receipt.Contract{
//		KeyTTL:    24 * time.Hour,
//		Reference: "id",                                    // the field that identifies a charge
//		HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // a declined card
//		// A lookup finds declined charges too.
//		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
//	}
//	in := intent.POST("payments", "/charges", charge).WithAction("order-1729", "charge")
//
//	claim, err := recovery.Record(ctx, log, in, intentlog.Target{Contract: contract}, nil)
//	if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
//		return before.Err // An earlier call recorded it. Nil means that it took effect.
//	}
//	if err != nil {
//		return err
//	}
//	return send(ctx, claim)
//
// The send function builds the request from the claim, so that recovery can use it too:
//
//	req, err := http.NewRequestWithContext(ctx, claim.Intent.Method, paymentsURL+claim.Intent.Path, nil)
//	if err != nil {
//		return err
//	}
//	req.Header.Set("Authorization", "Bearer "+token)  // Credentials aren't recorded.
//	client := &http.Client{Timeout: 30 * time.Second} // A retry that hung would stall recovery.
//	_, err = claim.Do(client, req)                    // Do adds the key and the recorded body.
//	return err
//
// For protocols other than HTTP, send the request yourself and pass the result to [Claim.Finish].
//
// # Recovering
//
// Nothing in this package runs in the background, and nothing retries by itself. Call [Recover] at
// startup, and then periodically, such as once a minute. It reads the log, asks the service through
// your [ReceiptLookup], and returns a [Decision] for each open action: [Retry], [Reconcile] (record
// the receipt that the lookup found) or [HoldUnknown] (send nothing).
//
//	lookup := receipt.LookupByKey("/charges/lookup?key={key}", http.StatusNotFound)
//	decisions, err := recovery.Recover(ctx, log, lookup, &recovery.Options{
//		Targets: intentlog.Targets{
//			"payments": {Base: paymentsURL, Auth: intentlog.Bearer(token), Contract: contract},
//		},
//	})
//	if err != nil {
//		return err
//	}
//	for _, d := range decisions {
//		claim, err := d.Apply(ctx)
//		if claim != nil {
//			err = send(ctx, claim)
//		}
//		slog.Info("recovery", "decision", d, "error", err) // Nil means that the action took effect.
//	}
//
// If you call several services, set the Contract.Lookup of each target, and pass a nil lookup.
//
// A failure never causes a Retry. If a lookup fails, or returns a receipt whose Key or Digest isn't the
// action's, the decision is HoldUnknown, unless the request would be safe to send whatever the lookup said.
//
// [receipt.LookupByKey] sets neither field, so it trusts the service to return the right object: a 200
// with the object of another action leads to Reconcile. If the service's objects name their key or
// payload, write a lookup that passes those on, as the example of [ReceiptLookup] does.
//
// # Outcomes
//
// Claim.Do, Claim.Finish and Decision.Apply report an action's outcome as an error:
//
//   - nil: the request took effect.
//   - [intentlog.ErrNoEffect]: the action had no effect and never will.
//   - [intentlog.PendingError]: the service has accepted the request, and the result comes later.
//     Recover polls for it, or you can pass it to [Report].
//   - [intentlog.HeldError]: the action is still open, and Recover will decide on it. If it keeps
//     deciding HoldUnknown, an operator must check at the service, and record the answer with
//     [Resolve], or with "intentctl confirm" or "intentctl reject".
//
// [intentlog.IsPermanent] reports whether trying again is pointless.
//
// Your program can die after an outcome is recorded and before it has updated its own data, and Recover
// doesn't list actions that have ended. So mark your own row as unfinished before you call Record. After
// every pass of the recovery loop, poll [Receipt] for each such row. If the error is
// [intentlog.ErrNotRecorded], call Record again. Keep polling even if that returns [intentlog.ErrMismatch],
// which means that another call has recorded the action in the meantime.
//
// The log's format and the rules are the same as a Worker's, so either can finish what the other
// started. Finished jobs stay in the log until you remove them, for example with "intentctl expire".
// The command intentctl works only with the stores of this module.
package recovery
