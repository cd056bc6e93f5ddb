// Package console provides a web UI in which operators review and resolve holds: requests that
// intentlog has paused because it can't safely continue, for example when a payment may or may not
// have gone through. The console also shows pending requests and open circuit breakers, and lets
// operators cancel unsent requests and give up jobs that will never finish.
//
// Mount the handler in the program that runs the worker, at a path that ends with a slash:
//
//	http.Handle("/holds/", http.StripPrefix("/holds", console.Handler(w, &console.Options{User: signedIn})))
//
// The console has no authentication of its own. Put it behind yours, because it displays request
// bodies and its buttons can cause requests to be sent. Anyone who can reach it can view it. Users
// for whom [Options.User] returns a name can also run checks and make decisions, and each decision
// is recorded in the log under that name.
//
// Requests are grouped by service, which is the part of a target's name before the first / or :.
// An outage therefore appears as one group, even if each tenant has its own target, such as
// bank/tenant-17.
//
// The console works without JavaScript and rejects cross-site form submissions. To use it without
// changing your program, run "intentctl serve".
package console

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/store"
)

// Options configures [Handler]. A nil or zero Options selects the defaults.
type Options struct {
	// User returns the name of the signed-in user, or an empty string for read-only access. The
	// name must be printable, contain a letter or a digit, and be at most 256 bytes long; a user
	// with any other name can't make decisions. If User is nil, the console is read-only.
	User func(*http.Request) string

	// HidePayloads hides request and response bodies, error messages from services, and the values
	// that jobs returned. Set it if operators must not see the customer data in them. Job IDs, paths,
	// headers, references (the services' IDs for effects) and operators' reasons are still shown.
	HidePayloads bool

	// Name is shown at the top of each page, for example "billing". Defaults to "Requests".
	Name string

	// Logger receives errors, such as a failure to read the log. If nil, nothing is logged.
	Logger *slog.Logger
}

// Handler returns the console for the log of w.
//
// If w is an [*intentlog.Worker], as it usually is, the worker runs checks and retries as soon as an
// operator asks for them. With any other w, the console only writes to the log, and a worker in
// another process picks up the changes.
func Handler(w interface{ Log() store.Store }, opts *Options) http.Handler {
	srv := &server{Options: *cmp.Or(opts, &Options{}), log: w.Log(), longReads: make(chan struct{}, 2)}
	srv.Name = cmp.Or(srv.Name, "Requests")
	srv.Logger = safelog.New(srv.Logger)

	if worker, ok := w.(*intentlog.Worker); ok {
		srv.writeThrough(worker)
	} else {
		srv.writeDirectly()
	}
	return srv.handler()
}

// writeThrough makes the console record decisions through a worker in this process.
func (srv *server) writeThrough(w *intentlog.Worker) {
	srv.worker = w
	srv.cancel = func(ctx context.Context, job, name, by, why string) error {
		return w.Cancel(ctx, job, name, intentlog.Cancellation{By: by, Reason: why})
	}
	srv.giveUp = func(ctx context.Context, job, by, why string) error {
		return w.GiveUp(ctx, job, intentlog.Cancellation{By: by, Reason: why})
	}
	srv.resolve = func(ctx context.Context, r history.Resolution) error {
		return w.Resolve(ctx, r.Hold, intentlog.Resolution{Verdict: intentlog.Verdict(r.Decision), By: r.By, Reason: r.Reason, Reference: r.Reference})
	}
}

// writeDirectly makes the console record decisions with an engine of its own, which has no targets
// and never sends a request.
func (srv *server) writeDirectly() {
	e := engine.New(srv.log, engine.Options{})
	srv.resolve = e.Resolve
	srv.giveUp = e.GiveUp
	srv.cancel = func(ctx context.Context, job, name, by, why string) error {
		_, err := e.Cancel(ctx, job, name, by, why)
		return err
	}
}
