package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/sdkcall"
)

// Wrap returns a transport that makes the writes of an existing HTTP client or SDK durable. Mark
// each write with [WithID], and leave the rest of the program as it is:
//
//	desk.HTTP.Transport = w.Wrap(desk.HTTP.Transport)
//	ticket, err := desk.CreateTicket(worker.WithID(ctx, order.ID+"/ticket"), request)
//
// A wrapped program sends no write that it wouldn't have sent unwrapped, never repeats one that may
// have taken effect unless that is safe, and its own error handling keeps working. If next is nil,
// [http.DefaultTransport] is used. next must not retry or fetch tokens, so wrap the transport below
// one that does, as in t.Base = w.Wrap(t.Base).
//
// # What is recorded
//
// A write under an ID is an action of the target that has the longest matching Base, among those in
// Options.Targets and the one that [WithTarget] names. If there is none, or there are several, it is
// refused with [intentlog.ErrUnknownTarget]. A body that appears to hold a password is refused too,
// with [intent.ErrInvalid].
//
// Writes without an ID, safe methods such as GET, the contract's HTTP.NoEffect and [logins] go to
// next untouched. The worker logs a warning for the first write without an ID to each target.
// Inside [Worker.Call], a request belongs to that Call, unless its function has added an ID.
//
// # Who sends
//
// Only a call for that very action sends it, at most once for each RoundTrip, apart from redirects
// and from HTTP/2 connections that the server has retired. It has the call's own credentials, and
// goes through next, unless the target has a Transport. [Worker.Run] never sends it. If a retry is
// safe, the action is held as [receipt.ReasonAwaitingCall] until the program calls again, or
// someone cancels it. Run can look it up or poll it only if the target has Auth or a Transport.
//
// # What the program gets
//
// The program gets the service's response, whatever its status, or the recorded one if nothing is
// sent. It gets the error that [Worker.Do] would return if there is no response, or if that would
// mislead it.
//
// [receipt.ErrNoBody] means that the write took effect, but that its response is lost. An operator
// can supply that; see [intentlog.Resolution].
//
// See https://github.com/intentlog/intentlog/blob/main/docs/adopting.md.
//
// [logins]: https://github.com/intentlog/intentlog/blob/main/docs/clients.md#logins
func (w *Worker) Wrap(next http.RoundTripper) http.RoundTripper {
	wrapper := &sdkcall.Wrapper{
		Next: next, Targets: w.targets.named, Find: w.findTarget, Perform: w.performWrapped, Go: w.goroutines.start,
		Unprotected: w.targets.warnUnprotected, GuessedLogin: w.targets.warnGuessedLogin,
	}
	return wrapper.Init()
}

// WithID returns a context that names one write of a client whose transport comes from
// [Worker.Wrap]. Derive id from the work itself, such as order.ID+"/ticket", so that it is the same
// after a crash or a redelivery, and differs between tenants.
//
// The write is a job of its own, whose ID is [intent.ID] of id, and whose one action is named
// "call". Pass those two to [Worker.Receipt], [Worker.Report] and [Worker.Cancel].
//
// The context allows any number of attempts, but only one success. After that, a write gets
// [intentlog.ErrActionReused]. A write that differs from the one recorded under its ID gets
// [intentlog.ErrMismatch], unless only its body or query differs and the recorded one had no effect.
// It then replaces that one. If id is empty, or begins or ends with a slash, as it does when a
// variable is empty, writes get [intent.ErrInvalid].
func WithID(ctx context.Context, id string) context.Context { return sdkcall.WithID(ctx, id) }

// WithTarget returns a context that adds a target to those that a write under [WithID] is matched
// with. Use it for a target of Options.FindTarget, such as a tenant with its own host, or to choose
// between targets that have the same Base:
//
//	ctx = worker.WithTarget(worker.WithID(ctx, tenant+"/"+order.ID+"/ticket"), "desk/"+tenant)
//
// The write's URL must still be under a Base, and a target in Options.Targets with a longer one wins.
// FindTarget is asked once for each write, with a context that has neither the ID nor the target. If
// it fails, the write is refused with [intentlog.ErrUnknownTarget].
//
// If a Base is a whole URL, as for a webhook, both the name and the ID must identify that endpoint,
// because the log doesn't record a Base. See
// https://github.com/intentlog/intentlog/blob/main/docs/clients.md#webhooks.
func WithTarget(ctx context.Context, name string) context.Context {
	return sdkcall.WithTarget(ctx, name)
}

// findTarget returns a target's service. An error of FindTarget proves nothing about the action.
func (w *Worker) findTarget(ctx context.Context, name string) (*engine.Service, error) {
	svc, err := w.engine.Service(ctx, name)
	if err != nil && !errors.Is(err, intentlog.ErrUnknownTarget) { // The target is invalid.
		err = fmt.Errorf("%w: %w", intentlog.ErrUnknownTarget, err)
	}
	return svc, withoutNoEffect(err)
}

func (w *Worker) performWrapped(ctx context.Context, job string, want engine.Request) (engine.Outcome, error) {
	leave, err := w.enter()
	if err != nil {
		return engine.Outcome{}, err
	}
	defer leave()

	if err := checkUse(ctx, nil); err != nil {
		return engine.Outcome{}, err
	}
	return w.perform(ctx, nil, job, want)
}
