// Package console provides a web UI in which operators review and resolve holds: requests that
// intentlog holds back because it can't safely continue, for example when a payment may or may not
// have gone through. The console also shows pending requests and open circuit breakers, and lets
// operators cancel unsent requests, stop those that may have arrived, and give up jobs that will
// never finish.
//
// Mount the handler in the program that runs the worker, at a path that ends with a slash:
//
//	http.Handle("/holds/", http.StripPrefix("/holds", console.Handler(w, &console.Options{User: signedIn})))
//
// Every router needs that StripPrefix, including those that can mount a handler under a path.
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
// The console rejects cross-site form submissions by itself, and its forms have no CSRF token, so
// middleware that requires one must exempt it. Without HTTPS, it recognizes its own forms by the
// headers Host and Origin, which a reverse proxy must then pass on unchanged, including the port.
//
// The console works without JavaScript. To use it without changing your program, run
// "intentctl serve".
package console

import (
	"cmp"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/worker"
)

// Options configures [Handler]. A nil or zero Options selects the defaults.
type Options struct {
	// User returns the name of the signed-in user, or an empty string for read-only access. The
	// name must be printable, contain a letter or a digit, and be at most 256 bytes long; a user
	// with any other name can't make decisions. If User is nil, the console is read-only.
	User func(*http.Request) string

	// HidePayloads hides request and response bodies, error messages from services and from
	// OnOutcome, and the values that jobs returned. Set it if operators must not see the customer
	// data in them. Job IDs, paths, headers, status codes and kinds of failure, references (the
	// services' IDs for effects), operators' reasons and the hint from a contract's Where are still
	// shown.
	HidePayloads bool

	// Name is shown at the top of each page, for example "billing". Defaults to "Requests".
	Name string

	// Logger receives errors, such as a failure to read the log. If nil, they go to [slog.Default].
	// To silence them, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
}

// Handler returns the console for the log of w. Decisions are recorded through w, which also runs a
// check or a retry as soon as an operator asks for it on a job's page. So if you mount the console
// in a separate program, open its worker with the same targets as the others. It doesn't have to
// call [worker.Worker.Run], but the checks and retries of a whole list wait for a worker that does.
// On Fluss, the console can check a list only if its own process calls Run.
func Handler(w *worker.Worker, opts *Options) http.Handler {
	return webui.Handler(w.Log(), w, webui.Options(*cmp.Or(opts, &Options{})))
}
