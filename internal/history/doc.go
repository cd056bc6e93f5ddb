// Package history encodes the events of a job, and derives the job's state from them.
//
// A [Job] holds the latest claim and the state of each [Action]. Every event was appended by a call
// that had read all earlier ones, so an event that doesn't fit its predecessors means that the
// history is damaged. Such an event is never skipped: it makes its job unreadable, and affects no
// other job.
//
// # May a request have arrived?
//
// Whether a retry is safe depends on how many requests the service may have processed. The history
// counts them by grants. A grant is the permission to send one request. It begins with an event
// after which a worker holds the job's claim and the job's first open action is ready to be sent,
// and it ends with the next claim or the next event about that action.
//
// Each grant counts as a request that may have arrived, unless the event that ends it says
// "unsent". Only the call that held the grant may say so, and only if it knows that nothing was
// processed. A crash therefore always counts as a request. Use [Action.MayHaveArrived] for the
// answer, and don't derive it elsewhere.
//
// # Compatibility
//
// Decoders ignore unknown fields. A later version that changes the meaning of an event must use a
// new event type or document version.
package history
