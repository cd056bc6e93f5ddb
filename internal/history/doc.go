// Package history encodes the events of a job, and derives the job's state from them.
//
// A [Job] has the last claim and the state of each [Action]. Every event was appended by a call
// that had read all earlier events. So an event that doesn't fit its predecessors is an error
// and never skipped. It affects only its own job.
//
// # May a request have arrived?
//
// A request is sent only under a grant: an event after which the job's first open action is
// requested and a worker has the claim. A grant covers one request that the service may
// process. It ends with the next claim, or with the next event about the action. That event
// says "unsent" if its writer made the grant and knows that no request under it was processed.
// Every other grant counts as a request that may have arrived, and so does one that has not
// ended. [Action.MayHaveArrived] is the only answer to the question.
//
// # Compatibility
//
// Decoders ignore unknown fields. If a later version changes the meaning of an event, it uses
// a new event type or document version.
package history
