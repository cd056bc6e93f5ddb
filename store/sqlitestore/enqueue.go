package sqlitestore

import (
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// enqueueSQL runs the trigger intentlog_enqueue_request. 2440587.5 is the Julian day of the
// Unix epoch.
const enqueueSQL = `INSERT INTO intentlog_enqueue (job_id, action_id, target, call, digest, request, head, erased_head, started_sum, request_sum, now_ms)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER))`

// Enqueue returns a statement that records an intent as an action of a job. Execute it in your own
// transaction, on the database that contains the log:
//
//	query, args, err := sqlitestore.Enqueue("order-1729", "charge", intent.POST("payments", "/charges", charge))
//	...
//	_, err = tx.ExecContext(ctx, query, args...)
//
// After the transaction commits, an idle Worker.Run picks the action up within a second, or
// immediately if you call Worker.Wake. Without a Worker, recovery.Run sends it, provided that you
// list its target.
//
// If the transaction rolls back, nothing is sent. A job's actions are sent one at a time, in the
// order in which they were enqueued.
//
// Enqueueing the same request again has no effect, so it is safe to retry the transaction. That
// succeeds even if the action has since been canceled, and doesn't revive it.
//
// Enqueueing a different request under the same name fails with SQLITE_CONSTRAINT. Bodies are
// compared byte for byte. If the arguments are invalid, Enqueue itself returns an error that wraps
// [intent.ErrInvalid].
//
// If your transaction reads before it writes, begin it as IMMEDIATE (_txlock=immediate in most
// drivers). Otherwise its first write fails with SQLITE_BUSY whenever intentlog has written since
// the read.
func Enqueue(job, name string, in intent.Intent) (query string, args []any, err error) {
	request, err := sqlstore.Request(job, name, in)
	if err != nil {
		return "", nil, err
	}

	call := ids.Random()
	started := store.Event{JobID: job, Type: store.Started, Detail: "{}"}
	requested := store.Event{
		JobID: job, Type: store.ActionRequested, ActionID: ids.Action(job, name), PayloadDigest: intent.Digest(in.Payload), Detail: request,
	}
	return enqueueSQL, []any{
		job, requested.ActionID, in.Target, call, requested.PayloadDigest, request, headOf(request), history.ErasedHead(in),
		textSum(started, call), textSum(requested, call),
	}, nil
}

// headOf returns the part of a recorded request that, together with the body, defines its identity:
// the first line and the significant headers.
func headOf(request string) string {
	for _, next := range []string{"\n\n", "\n~", "\nintentlog-"} {
		request, _, _ = strings.Cut(request, next)
	}
	return request + "\n"
}
