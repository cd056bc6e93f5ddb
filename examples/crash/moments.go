package main

import (
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// A moment is a point in a worker's run at which the supervisor can catch it.
//
// Workers have no test hooks. Instead, the service or the log proxy blocks one of the worker's
// requests at a barrier. While the worker waits for the response, the supervisor knows exactly what
// it has and hasn't done.
type moment struct {
	// description completes the sentence "The worker is killed ...".
	description string

	// Exactly one of these says where the barrier is.
	inService fakeservice.Point
	inLog     appendPoint
}

// The moments that the cases use, in the order in which a worker reaches them.
var (
	awaitingComputation = moment{description: "while waiting for the classification", inService: fakeservice.Computed}
	beforeSending       = moment{description: "just before sending the request", inLog: afterAppend(store.ActionRequested)}
	requestInFlight     = moment{description: "while its request is in flight", inService: fakeservice.Arrived}
	awaitingResponse    = moment{description: "while the response is in flight", inService: fakeservice.Done}
	holdingReceipt      = moment{description: "just before recording the receipt", inLog: beforeAppend(store.ActionConfirmed)}

	// Only a worker that is recovering the request reaches these.
	startingLookup = moment{description: "as it asks for the receipt", inService: fakeservice.BeforeLookup}
	awaitingLookup = moment{description: "while the lookup's response is in flight", inService: fakeservice.AfterLookup}
	beforeClaiming = moment{description: "just before claiming the job", inLog: appendPoint{eventType: store.Started, takeover: true}}
)

// never lets a worker run without being caught.
var never moment
