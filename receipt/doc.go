// Package receipt describes what a service guarantees, and what it reports about the
// effect of a request.
//
// A [Contract] declares the service's guarantees: how long it keeps idempotency keys, how
// to look up what it did, and how to read its responses.
//
//	receipt.Contract{KeyTTL: 24 * time.Hour}
//
// The zero Contract declares no guarantees. The worker then never repeats a request that
// may have arrived. The worker relies on the contract and doesn't verify it; package
// receipttest tests a service against it.
//
// A function that performs or looks up an action returns a [Receipt] and an error. A nil
// error means that the request took effect. The errors of this package report other known
// outcomes, such as [ErrPending] and [ErrRejected]. After any other error the outcome is
// unknown.
package receipt
