// Package flussstore keeps the log in an Apache Fluss table, for fleets of workers.
//
// Create the log once, with "intentctl --log fluss://fluss:9123 create" or [Options.Create], and
// then open it in each process:
//
//	st, err := flussstore.Open(ctx, "fluss:9123", nil)
//
// Pass the store to package recovery or worker. The next two paragraphs describe how it works,
// which most programs don't need to know.
//
// Fluss has no conditional append, so conflicts between workers are resolved by the order of the
// log. An event counts if it has the next step number of its job, and either is a STARTED event or
// belongs to the same call as the last STARTED that counts. Every reader ignores all other rows,
// which are called void. A [Store] follows the buckets that it uses, and an append returns only
// after the store has seen every row before it, and so knows whether the append counts.
//
// A store starts from the last checkpoint of each bucket, which any store may have written. It
// keeps the events of open jobs in memory, and reads those of ended jobs on demand.
//
// An acknowledged append survives as long as one server with a copy keeps running; see
// [Durability]. A new log has three replicas. With one, killing the server loses the last few
// seconds of events. All writers of the table must use acks=all. A server that is frozen for longer
// than store.MaxAppendDelay may still store an append that has timed out.
//
// See the [Fluss guide] for access control, buckets, retention, remote storage and server settings.
//
// [Fluss guide]: https://github.com/intentlog/intentlog/blob/main/docs/fluss.md
package flussstore
