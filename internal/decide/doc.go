// Package decide contains the rules that determine what happens to an action. It does no I/O and
// reads no clock, so every rule can be tested as a plain function.
//
// [Next] takes the [Facts] about an action and returns the next [Step]. The worker,
// recovery.Recover and the console all call it, which is why they always agree.
// testdata/decide.golden lists its answers as a table, and internal/test/explorer checks them in
// every order of events.
//
// Three terms recur. An object is what a request creates at the service, such as a payment; it is
// pending, has succeeded or has failed. A [Result] is what one response, lookup or report (a
// webhook) proves. The caller is whoever asks for a decision, and may know results that aren't
// recorded yet.
//
// Start with decide.go, which chooses the step. It relies on:
//
//   - requests.go, for what is known about the action's requests;
//   - evidence.go, which weighs what the service says about their objects;
//   - hold.go and retryafter.go, for the reason of a hold and the time of its next check;
//   - throttle.go, for a service whose rate limit counts lookups too;
//   - unexpected.go, for a response that the contract doesn't describe;
//   - indoubt.go, for what happens if no retry is known to be safe.
//
// report.go and operator.go contain the rules for webhooks and for operators.
package decide
