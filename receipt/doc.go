// Package receipt describes what a service guarantees, and how to read what it reports about a
// request.
//
// When a connection breaks or a process crashes, nobody knows whether the last request took effect.
// What is safe to do next depends on the service. A [Contract] is where you declare that: how long
// the service remembers idempotency keys, how to look up what it did, and which of its errors are
// final.
//
//	receipt.Contract{
//		KeyTTL:    24 * time.Hour, // a retry with the same key is safe for a day
//		Reference: "id",           // the response's field "id" identifies the charge
//		HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // a declined card isn't charged
//	}
//
// The zero Contract declares no guarantees, so a request that may have arrived isn't safe to send
// again. By default, the action (one named request of a job) is instead put on hold, which means
// that nothing more is sent until an operator has reviewed it. The more a contract declares, the
// fewer failures need manual review.
//
// Even the zero Contract trusts some statuses. It treats a 2xx as a success unless it looks like a
// failure, and a 401, 407 or 429 as proof that the request wasn't processed and can be sent again.
// A Worker also follows some 307s and 308s. If your service reports errors with status 200, set
// HTTP.ParseResponse, and if it can answer 401, 407 or 429 after doing the work, set
// HTTP.RetryStatuses.
//
// The library trusts the contract, so declare only what the service documents. Package
// [github.com/intentlog/intentlog/receipt/provider] has built-in contracts for common services, and
// package [github.com/intentlog/intentlog/receipt/receipttest] tests a service against yours.
//
// # Receipts and evidence
//
// A [Receipt] is the evidence that a request took effect, usually the service's response. Functions
// that you write to send a request or to look one up return a Receipt and an error:
//
//   - A nil error means that the request took effect.
//   - The errors of this package, such as [ErrRejected] and [ErrAbsent], report other known
//     results.
//   - Any other error means that the result is unknown.
package receipt
