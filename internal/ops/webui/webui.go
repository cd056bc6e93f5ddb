// Package webui implements the console. Programs mount it with package worker/console, which takes
// a worker. "intentctl serve" uses it directly, because it has no worker and may only be able to
// read the log.
package webui

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Options has the same fields as console.Options, which documents them.
type Options struct {
	User         func(*http.Request) string
	HidePayloads bool
	Name         string
	Logger       *slog.Logger
}

// Handler returns the console for a log. w is a worker on that log, which runs checks and retries
// as soon as an operator asks for them. If w is nil, the console only writes to the log, and a
// worker in another process picks up the changes.
func Handler(log store.WorkerStore, w *worker.Worker, opts Options) http.Handler {
	srv := &server{Options: opts, log: log, longReads: make(chan struct{}, 2)}
	srv.Name = cmp.Or(srv.Name, "Requests")
	srv.Logger = safelog.New(srv.Logger)

	srv.writer = rulings.NewWriter(context.Background(), log)
	if w != nil {
		srv.writeThrough(w)
	}
	return srv.handler()
}

// writeThrough makes the console record decisions through a worker in this process.
func (srv *server) writeThrough(w *worker.Worker) {
	srv.worker = w
	srv.writer.Cancel = w.Cancel
	srv.writer.GiveUp = func(ctx context.Context, job, by, why string) error {
		return w.GiveUp(ctx, job, intentlog.Cancellation{By: by, Why: why})
	}
	srv.writer.Resolve = func(ctx context.Context, r history.Resolution) error {
		resolution := intentlog.Resolution{Verdict: intentlog.Verdict(r.Decision), By: r.By, Why: r.Reason, Reference: r.Reference}
		if r.Response != nil {
			response, err := r.Response.Response()
			if err != nil {
				return err
			}
			resolution.Response = &response
		}
		return w.Resolve(ctx, r.Hold, resolution)
	}
}
