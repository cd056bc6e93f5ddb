package main

import (
	"time"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// testCase is a failure scenario with its expected outcome.
type testCase struct {
	name   string
	what   string // description
	killed string // column KILLED of the table
	served bool   // workers reach the log through the supervisor

	noContract bool          // the contract does not make a second request safe
	timeout    time.Duration // request timeout; defaults to a minute

	scenario step
	want     want
}

// want is the expected final state of the log and of the service's ledger.
type want struct {
	decision     string // the decisions, in order
	reason       string // of the holds
	before       int    // effects before recovery
	effects      int
	computations int
	sends        int    // requests for the effect that reached the service
	log          string // the types of the job's events
}

// Sequences of event types.
const (
	requested = "STARTED COMPUTE_STARTED COMPUTE_FINISHED ACTION_REQUESTED"
	confirmed = " ACTION_CONFIRMED COMPLETED"
	retried   = " STARTED" + confirmed
	found     = " RECONCILED" + confirmed
	held      = " STARTED HOLD_UNKNOWN"
)

var cases = []testCase{
	{
		name: "A", what: "the worker dies after a computation, before it records the result",
		killed:   "worker, before the response",
		scenario: script(crash(computed, store.ComputeStarted), finish),
		want: want{
			decision: "Resume", effects: 1, computations: 2, sends: 1,
			log: "STARTED COMPUTE_STARTED " + requested + confirmed,
		},
	},
	{
		name: "B1", what: "the worker dies after it records the request, before it sends it",
		killed: "worker, before the request", served: true,
		scenario: script(crash(unsent, store.ActionRequested), finish),
		want:     want{decision: "Retry", effects: 1, computations: 1, sends: 1, log: requested + retried},
	},
	{
		name: "B2", what: "the worker dies after it gets the receipt, before it records it",
		killed: "worker, receipt in hand", served: true,
		scenario: script(crash(received, store.ActionRequested), finish),
		want:     want{decision: "Reconcile", before: 1, effects: 1, computations: 1, sends: 1, log: requested + " STARTED" + found},
	},
	{
		name: "no-contract", what: "as B1, but the contract does not make a second request safe",
		killed: "worker, before the request", served: true, noContract: true,
		scenario: script(crash(unsent, store.ActionRequested), finish),
		want:     want{decision: "HoldUnknown", reason: "unsafe_retry", computations: 1, log: requested + held},
	},
	hold("hold-503", "returns 503", fakeservice.Unavailable, "transport"),
	hold("hold-404", "is hidden by a proxy's 404 page", fakeservice.ProxyNotFound, "unexpected_response"),
	hold("hold-401", "returns 401", fakeservice.Unauthorized, "auth"),
	hold("hold-contract", "returns an unknown version", fakeservice.UnknownContract, "unexpected_response"),
	badReceipt("bad-receipt-action", "another action", fakeservice.WrongReceiptAction),
	badReceipt("bad-receipt-digest", "another payload", fakeservice.WrongReceiptDigest),
	{
		name: "payload-conflict", what: "the service has already seen the key with another payload",
		killed:   "none; the key is taken",
		scenario: script(takeKey, finish, finish),
		want: want{
			decision: "HoldUnknown", reason: "conflict", before: 1, effects: 1, computations: 1, sends: 1,
			log: requested + " HOLD_UNKNOWN",
		},
	},
	{
		name: "lost-response", what: "the service commits and the connection is cut before the response",
		killed:   "none; response lost",
		scenario: lostResponse,
		want: want{
			decision: "Reconcile", before: 1, effects: 1, computations: 1, sends: 1,
			log: requested + found,
		},
	},
	{
		name: "timeout-late-effect", what: "a request times out, the lookup finds nothing, and then the request arrives",
		killed: "none; request timed out", timeout: 2 * time.Second,
		scenario: lateEffect(false),
		want: want{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			log: requested + retried,
		},
	},
	{
		name: "timeout-latest-effect", what: "as before, but the first request arrives after its retry",
		killed: "none; request timed out", timeout: 2 * time.Second,
		scenario: lateEffect(true),
		want: want{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			log: requested + retried,
		},
	},
	{
		name: "crash-in-recovery", what: "two recoveries die as well, one before and one after the lookup",
		killed:   "worker, 2 recoveries",
		scenario: script(crash(done, store.ActionRequested), crash(beforeLookup, store.ActionRequested), crash(afterLookup, store.ActionRequested), finish),
		want: want{
			decision: "Reconcile", before: 1, effects: 1, computations: 1, sends: 1,
			log: requested + " STARTED" + found,
		},
	},
	{
		name: "crash-in-retry", what: "a recovery retries and dies before it records the receipt",
		killed: "worker, 1 recovery", served: true,
		scenario: script(crash(unsent, store.ActionRequested), crash(received, store.Started), finish),
		want: want{
			decision: "Reconcile", effects: 1, computations: 1, sends: 1,
			log: requested + " STARTED STARTED" + found,
		},
	},
	{
		name: "two-recoverers", what: "two workers recover the same job at the same moment",
		killed: "worker, before the request", served: true,
		scenario: script(crash(unsent, store.ActionRequested), twoRecoverers),
		want:     want{decision: "Retry", effects: 1, computations: 1, sends: 1, log: requested + retried},
	},
	{
		name: "zombie", what: "a worker freezes before it sends, another recovers the job, and the first resumes",
		killed: "none; worker stopped", served: true,
		scenario: zombie(unsent, false),
		want: want{
			decision: "Retry", effects: 1, computations: 1, sends: 2,
			log: requested + retried,
		},
	},
	{
		name: "zombie-fenced", what: "a worker freezes before it records the request, another finishes the job, and the first resumes",
		killed: "none; worker stopped", served: true,
		scenario: zombie(computed, false),
		want: want{
			decision: "Resume", effects: 1, computations: 2, sends: 1,
			log: "STARTED COMPUTE_STARTED " + requested + confirmed,
		},
	},
}

// hold returns a case in which the lookup fails for a while.
func hold(name, how string, fault fakeservice.Fault, reason string) testCase {
	return testCase{
		name: name, what: "the worker dies before it has the response, and the lookup " + how + " for a while",
		killed:   "worker, before the response",
		scenario: script(crash(done, store.ActionRequested), lookup(fault), finish, lookup(fakeservice.Healthy), finish),
		want: want{
			decision: "HoldUnknown then Reconcile", reason: reason, before: 1, effects: 1, computations: 1, sends: 1,
			log: requested + held + " STARTED" + found,
		},
	}
}

// badReceipt returns a case in which the lookup returns the wrong receipt. The action
// stays held, however often it is recovered.
func badReceipt(name, of string, fault fakeservice.Fault) testCase {
	return testCase{
		name: name, what: "the worker dies before it has the response, and the service shows a receipt of " + of,
		killed:   "worker, before the response",
		scenario: script(crash(done, store.ActionRequested), lookup(fault), finish, finish),
		want: want{
			decision: "HoldUnknown", reason: "unexpected_response", before: 1, effects: 1, computations: 1, sends: 1,
			log: requested + held,
		},
	}
}
