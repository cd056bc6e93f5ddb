// Package explorer tests the library's decision rules exhaustively, up to a small bound.
//
// The explorer runs the real engine against a model of a service, and tries every order in which
// things can happen to one action: requests and responses are lost or delayed, objects succeed or
// fail, webhooks arrive late, workers crash, time passes, and operators decide. The search is
// breadth-first, so a failure prints the shortest sequence of steps that breaks a rule.
//
//	go test ./internal/test/explorer                       # the quick setups
//	go test ./internal/test/explorer -long -timeout 30m    # all 48 contracts, and more options
//
// The contracts are tried through Do, Run and package recovery. Fifteen are large, because a retry
// can create a second object. Without -long, two of those are covered, and only if
// INTENTLOG_REQUIRE=time asks for the slow setups, as CI does. The race detector covers only two
// contracts in all.
//
// Seven variants each add one possibility to a contract that isn't large: two calls overlap, an
// operator forces a retry, pauses the target or stops the action, the intent expires, some workers
// lack ParseObject, or the target is AtLeastOnce. Without -long, only a sample is explored. To keep
// the search finite, logs that differ only in IDs, counters and exact times count as one state.
//
// An action must not need manual review if the evidence determines its outcome, except in these
// cases:
//
//   - The service reports a success for an action that was already rejected.
//   - A refusal arrives after another call has taken over the job. A refusal that only a webhook
//     has overtaken must still be recorded.
//   - A stale webhook or response says "pending", and the action may have created two objects.
//   - Two requests were sent, and each failed separately.
//   - An object is reported as returned, and only afterward as paid.
//
// TestExploreWrapped is a second, smaller search, for an action of Worker.Wrap, which
// docs/contributing/testing.md describes.
//
// The package contains only tests:
//
//   - setups_test.go chooses the contracts and options to explore.
//   - model_test.go is the service, the network and the clock.
//   - library_test.go runs the engine on a log in memory.
//   - rules_test.go checks what must be true after every step.
//   - explorer_test.go is the search.
//   - wrapped_test.go and the other wrapped_*_test.go do the same for a wrapped action.
//
// docs/contributing/testing.md lists what the model leaves out.
package explorer
