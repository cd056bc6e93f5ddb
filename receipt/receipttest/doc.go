// Package receipttest checks whether a service keeps the promises in its [receipt.Contract]. The
// library relies on the contract without verifying it, so a wrong one can lead to duplicate
// effects.
//
// [Probe] sends repeated, concurrent and delayed requests, calls the contract's lookup, and reports
// what it observed. Pass it the same target that your program uses, with your lookup in its
// contract:
//
//	target.Contract.Lookup = lookup
//	report, err := receipttest.Probe(t.Context(), target, &receipttest.Options{Effects: countTickets})
//	if err != nil || len(report.Failed) > 0 || !report.Lookup {
//		t.Fatalf("error: %v\n%s", err, report)
//	}
//
// The probe causes up to a few dozen real effects. Run it against a test installation that nobody
// else is using at the time.
//
// Some checks need help from the service, such as a count of its effects or a way to crash it. They
// are skipped unless you set the corresponding field of [Options].
//
// A failed check usually means that the contract is wrong, but passing doesn't prove that it is
// right: the probe sends too few requests to find a rare bug. It covers KeyTTL and Lookup, and
// doesn't check Replays, Repeatable or SettlesWithin, or what the lookup makes of a gateway's 404
// or of an object that was closed or deleted.
package receipttest
