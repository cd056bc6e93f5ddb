package pgstore

import (
	"encoding/base64"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/sqlstore"
)

// Enqueue returns a statement that records an intent as an action of a job. An empty schema means
// [DefaultSchema]. Execute the statement in your own transaction:
//
//	query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, "order-1729", "charge",
//		intent.POST("payments", "/charges", charge))
//	...
//	_, err = tx.ExecContext(ctx, query, args...) // database/sql; with pgx, tx.Exec
//
// If the transaction rolls back, nothing is sent. If it commits, an idle Worker.Run picks the
// action up within a second (see Worker.Wake). Without a Worker, recovery.Run sends it, provided
// that you list its target. A job's actions are sent one at a time, in the order in which they were
// enqueued.
//
// Enqueueing the same request again has no effect, so it is safe to retry the transaction. That
// succeeds even if the action has since been canceled, and doesn't revive it.
//
// Enqueueing a different request under the same name fails with SQLSTATE 23505. Bodies are compared
// byte for byte. If the arguments are invalid, Enqueue itself returns an error that wraps
// [intent.ErrInvalid].
//
// The job stays locked until the transaction ends, so keep the transaction short, or use a separate
// job for each intent.
//
// The statement needs the privileges granted to [MigrateOptions.Role]. A role without them, or a
// program in another language, calls the SQL function enqueue instead:
//
//	SELECT intentlog.enqueue('order-1729', 'charge', 'payments', 'POST', '/charges', '{"amount":1799}')
func Enqueue(schema, job, name string, in intent.Intent) (query string, args []any, err error) {
	request, err := sqlstore.Request(job, name, in)
	if err != nil {
		return "", nil, err
	}

	// As text, the request would be converted to the database's encoding, or mistaken for it. Base64
	// passes through every driver and encoding unchanged.
	query = qualify("SELECT {schema}.enqueue_request($1, $2, $3, $4, pg_catalog.decode($5, 'base64'))", schema)
	return query, []any{job, name, in.Target, intent.Digest(in.Payload), base64.StdEncoding.EncodeToString([]byte(request))}, nil
}
