package main

import (
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// A testCase is a failure scenario and the outcome that it must have.
type testCase struct {
	name    string
	summary string

	// usesRecover makes the workers run followup.go instead of package ticket. See [withRecover].
	usesRecover bool
	// needsCompute marks a case about the classification, which only a Worker can record.
	needsCompute bool
	// sendFails marks a case in which the worker lives to see its first request fail.
	sendFails bool
	// lease is how long the first worker's rivals have to wait if usesRecover is set.
	lease time.Duration

	// proxyLog makes the workers reach the log through a [logProxy], which is needed to catch them
	// in the middle of an append. Otherwise each worker opens the log itself.
	proxyLog bool
	// noContract removes the promise that the service deduplicates requests by their key.
	noContract bool
	// timeout limits each request of a worker. It defaults to a minute.
	timeout time.Duration

	steps []step
	want  outcome
}

// An outcome is the state of the log and of the service's ledger at the end of a case.
type outcome struct {
	decision      string // what the workers decided, in order
	holdReason    string // why the action was held, if it was
	effectsBefore int    // follow-ups that existed before recovery
	effects       int    // follow-ups that exist in the end
	computations  int    // how often the ticket was classified
	sends         int    // requests for a follow-up that reached the service
	events        string // the types of the job's events in the log
}

// These are the building blocks of outcome.events. A worker appends STARTED to claim the job.
const (
	claimed    = "STARTED "
	computing  = "COMPUTE_STARTED "
	computed   = "COMPUTE_FINISHED "
	requested  = claimed + computing + computed + "ACTION_REQUESTED "
	reconciled = "RECONCILED "
	held       = "HOLD_UNKNOWN "
	resolved   = "HOLD_RESOLVED "
	confirmed  = "ACTION_CONFIRMED "
	completed  = confirmed + "COMPLETED "
)

// allCases returns the cases in the order in which they run: first with Recover, and then with a
// Worker.
func allCases() []testCase {
	var all []testCase
	for _, c := range workerCases {
		if !c.needsCompute {
			all = append(all, withRecover(c))
		}
	}
	return append(all, workerCases...)
}

const recoverPrefix = "recover-"

// withRecover returns the same case for a program that uses package recovery. Its decisions,
// effects and requests must be those of the Worker, and only its events differ.
func withRecover(c testCase) testCase {
	c.name = recoverPrefix + c.name
	c.usesRecover = true
	c.want.computations = 0

	if c.sendFails {
		// A Worker continues by itself. Send records a hold, which a later decision then resolves.
		c.want.events = strings.NewReplacer(
			requested+reconciled, requested+held+claimed+reconciled,
			requested+claimed, requested+held+claimed+resolved,
		).Replace(c.want.events)
	}
	withoutJobFunction := strings.NewReplacer(computing+computed, "", completed, confirmed)
	c.want.events = withoutJobFunction.Replace(c.want.events)
	return c
}

var workerCases = []testCase{
	// The three places where a crash can leave work half done.
	{
		name:         "A",
		summary:      "the worker dies before it records the result of a computation",
		needsCompute: true,
		steps:        []step{killWorker(awaitingComputation, store.ComputeStarted), runWorkerToEnd},
		want: outcome{
			decision: "Resume", effects: 1, computations: 2, sends: 1,
			events: claimed + computing + requested + completed,
		},
	},
	{
		name:     "B1",
		summary:  "the worker dies after recording the request, but before sending it",
		proxyLog: true,
		steps:    []step{killWorker(beforeSending, store.ActionRequested), runWorkerToEnd},
		want: outcome{
			decision: "Retry", effects: 1, computations: 1, sends: 1,
			events: requested + claimed + completed,
		},
	},
	{
		name:     "B2",
		summary:  "the worker dies after getting the receipt, but before recording it",
		proxyLog: true,
		steps:    []step{killWorker(holdingReceipt, store.ActionRequested), runWorkerToEnd},
		want: outcome{
			decision: "Reconcile", effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + claimed + reconciled + completed,
		},
	},

	// Without evidence that sending is safe, the action is held.
	{
		name:       "no-contract",
		summary:    "like B1, but the service doesn't promise to deduplicate requests",
		proxyLog:   true,
		noContract: true,
		steps:      []step{killWorker(beforeSending, store.ActionRequested), runWorkerToEnd},
		want: outcome{
			decision: "HoldUnknown", holdReason: "unsafe_retry", computations: 1,
			events: requested + claimed + held,
		},
	},
	lookupOutage("hold-503", fakeservice.Unavailable, "503 Service Unavailable", "transport"),
	lookupOutage("hold-404", fakeservice.ProxyNotFound, "a proxy's 404 page", "unexpected_response"),
	lookupOutage("hold-401", fakeservice.Unauthorized, "401 Unauthorized", "auth"),
	lookupOutage("hold-contract", fakeservice.UnknownContract, "an unknown protocol version", "unexpected_response"),
	wrongReceipt("bad-receipt-action", fakeservice.WrongReceiptAction, "another action's receipt"),
	wrongReceipt("bad-receipt-digest", fakeservice.WrongReceiptDigest, "a receipt for another body"),
	{
		name:    "payload-conflict",
		summary: "the idempotency key was already used with a different body",
		steps:   []step{useKeyForAnotherBody, runWorkerToEnd, runWorkerToEnd},
		want: outcome{
			decision: "HoldUnknown", holdReason: "conflict", effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + held,
		},
	},

	// The worker survives, but the network fails.
	{
		name:      "lost-response",
		summary:   "the service creates the follow-up, but its response is lost",
		sendFails: true,
		steps:     []step{loseResponse},
		want: outcome{
			decision: "Reconcile", effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + reconciled + completed,
		},
	},
	{
		name:      "timeout-late-effect",
		summary:   "a request times out, and arrives just before its retry",
		sendFails: true,
		timeout:   2 * time.Second,
		steps:     []step{deliverBeforeRetry},
		want: outcome{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			events: requested + claimed + completed,
		},
	},
	{
		name:      "timeout-latest-effect",
		summary:   "a request times out, and arrives after its retry",
		sendFails: true,
		timeout:   2 * time.Second,
		steps:     []step{deliverAfterRetry},
		want: outcome{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			events: requested + claimed + completed,
		},
	},

	// Recovery itself is interrupted.
	{
		name:    "crash-in-recovery",
		summary: "the worker dies, and so do the next two that try to recover",
		steps: []step{
			killWorker(awaitingResponse, store.ActionRequested),
			killWorker(startingLookup, store.ActionRequested),
			killWorker(awaitingLookup, store.ActionRequested),
			runWorkerToEnd,
		},
		want: outcome{
			decision: "Reconcile", effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + claimed + reconciled + completed,
		},
	},
	{
		name:     "crash-in-retry",
		summary:  "the worker dies, and the next one dies just after its retry",
		proxyLog: true,
		steps: []step{
			killWorker(beforeSending, store.ActionRequested),
			killWorker(holdingReceipt, store.Started),
			runWorkerToEnd,
		},
		want: outcome{
			decision: "Reconcile", effects: 1, computations: 1, sends: 1,
			events: requested + claimed + claimed + reconciled + completed,
		},
	},

	// Two workers are alive at the same time.
	{
		name:     "two-recoverers",
		summary:  "two workers try to recover the same job at the same moment",
		lease:    time.Second,
		proxyLog: true,
		steps:    []step{killWorker(beforeSending, store.ActionRequested), raceTwoWorkers},
		want: outcome{
			decision: "Retry", effects: 1, computations: 1, sends: 1,
			events: requested + claimed + completed,
		},
	},
	{
		name:     "zombie",
		summary:  "a worker freezes just before sending, and wakes up after a takeover",
		lease:    time.Second,
		proxyLog: true,
		steps:    []step{freezeWorker(beforeSending, false)},
		want: outcome{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			events: requested + claimed + completed,
		},
	},
	{
		name:         "zombie-fenced",
		summary:      "like zombie, but the worker freezes before recording the request",
		needsCompute: true,
		proxyLog:     true,
		steps:        []step{freezeWorker(awaitingComputation, false)},
		want: outcome{
			decision: "Resume", effects: 1, computations: 2, sends: 1,
			events: claimed + computing + requested + completed,
		},
	},
}

// lookupOutage returns a case in which the receipt lookup fails for a while after a crash. The
// action is held until the lookup works again.
func lookupOutage(name string, fault fakeservice.Fault, response, holdReason string) testCase {
	return testCase{
		name:    name,
		summary: "the worker dies, and for a while the receipt lookup fails",
		steps: []step{
			killWorker(awaitingResponse, store.ActionRequested),
			breakLookup(fault, response),
			runWorkerToEnd,
			repairLookup,
			runWorkerToEnd,
		},
		want: outcome{
			decision: "HoldUnknown then Reconcile", holdReason: holdReason,
			effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + claimed + held + claimed + reconciled + completed,
		},
	}
}

// wrongReceipt returns a case in which the lookup returns a receipt that doesn't match the request.
// The action stays held, however many workers try to recover it.
func wrongReceipt(name string, fault fakeservice.Fault, response string) testCase {
	return testCase{
		name:    name,
		summary: "the worker dies, and the lookup returns the wrong receipt",
		steps: []step{
			killWorker(awaitingResponse, store.ActionRequested),
			breakLookup(fault, response),
			runWorkerToEnd,
			runWorkerToEnd,
		},
		want: outcome{
			decision: "HoldUnknown", holdReason: "unexpected_response",
			effectsBefore: 1, effects: 1, computations: 1, sends: 1,
			events: requested + claimed + held,
		},
	}
}
