package flussstore

import (
	"context"
	"errors"
	"log/slog"
	"strconv"

	"github.com/intentlog/intentlog/internal/faillog"
)

// failureLogs has a log for each kind of work that the store keeps retrying, and whose errors no
// caller receives.
type failureLogs struct {
	polls, barriers, indexing, checkpoints, spills faillog.Log // by bucket
	maintenance, properties                        faillog.Log
}

func newFailureLogs(logger *slog.Logger) *failureLogs {
	byBucket := func(message string) faillog.Log {
		return faillog.Log{Logger: logger, Message: message, Subject: "bucket"}
	}
	return &failureLogs{
		polls:       byBucket("could not read a bucket; its jobs are not being recovered"),
		barriers:    byBucket("could not read a bucket's clock; its jobs are not being recovered"),
		indexing:    byBucket("could not read the jobs that other workers have changed"),
		checkpoints: byBucket("checkpoint not written"),
		spills:      byBucket("could not write to the table of ended jobs; keeping them in memory"),
		maintenance: faillog.Log{Logger: logger, Message: "could not renew checkpoints or delete expired jobs; will retry"},
		properties:  faillog.Log{Logger: logger, Message: "could not check whether the tables were altered"},
	}
}

// note passes the result of work on a bucket to one of the failure logs.
func (s *Store) note(ctx context.Context, log *faillog.Log, b *bucket, err error) {
	switch {
	case err == nil:
		log.Succeeded(ctx, b.name())
	case errors.Is(ctx.Err(), context.Canceled) || s.closed.Load():
		// The error says nothing about the cluster.
	case needsOperator(err):
		log.FailedBadly(ctx, b.name(), "error", err)
	default:
		log.Failed(ctx, b.name(), "error", err)
	}
}

// name returns the bucket's name in log lines.
func (b *bucket) name() string { return strconv.Itoa(b.id) }
