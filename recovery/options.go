package recovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Options configures [Send], [Record], [Recover], [Run] and [RunOnce]. A nil *Options and zero fields
// select the defaults, except that Run and RunOnce need Targets and Retry.
type Options struct {
	// Lease is how long recovery skips a job after this program has claimed it, because the request
	// may still be in flight. It defaults to the target's Timeout plus 30 seconds, and is shortened
	// if that leaves time for a safe retry before the idempotency key or the intent expires. The
	// default is never under a minute. Lease doesn't affect whether a retry is considered safe.
	//
	// The target's Timeout doesn't bound a streamed response, or a request that you send with
	// [Claim.Do] or by yourself, so set Lease for those, wherever you pass Options. It must be at
	// least a second. Unless it exceeds your longest request plus its Target.Ready, Recover may ask
	// for a review of a request that is still running. Recover reads no heartbeats, so the same
	// goes for a Worker's request that outlasts its TakeoverAfter.
	Lease time.Duration

	// Alone declares that nothing else is using the log right now, neither another process nor
	// another goroutine. That is typically true at the startup of a single-instance program.
	// Recover then examines every open job at once, and doesn't back off. Otherwise it skips jobs
	// whose lease hasn't ended. RunOnce accepts it too, but Run doesn't.
	Alone bool

	// Targets describes each service, under the name that its intents use ("" for intent.New). Send
	// and Record don't use it. Run and RunOnce need it. So do most calls of Recover, for a lookup's
	// [receipt.Request.Get], and for a retry with [Claim.Send] or [Claim.Do]. If a contract has changed
	// since an action was recorded, only the guarantees that both versions declare apply.
	//
	// An action whose target isn't listed gets HoldUnknown with [receipt.ReasonUnknownTarget].
	// Nothing is looked up or recorded for it, because another program may own that target.
	// Run and RunOnce only log a warning for each such target.
	//
	// If Targets is nil, Recover decides on all actions by the guarantees that were recorded with
	// them. The rest of a contract isn't in the log, so the lookup must set the receipt's Reference
	// itself. An action whose contract has a ParseObject, or that was enqueued and never started,
	// can't be decided that way, and gets HoldUnknown with [receipt.ReasonUnknownTarget].
	Targets intentlog.Targets

	// LookupTimeout limits each call of a lookup by Recover, including all the pages that it reads.
	// It defaults to 10 seconds. The target's Timeout also applies to each HTTP request of a
	// lookup.
	//
	// Recover runs eight lookups at once. So for a small server that answers one request at a time,
	// allow eight times what a lookup takes alone, and more if several processes are recovering.
	LookupTimeout time.Duration

	// The remaining fields are only for Run and RunOnce.

	// Retry sends the request of a claim, and returns the error of [Claim.Send], [Claim.Do] or
	// [Claim.Finish]. It has no default, because it must send the same way as the first request was
	// sent. If that was with [Send], use:
	//
	//	func(ctx context.Context, claim *recovery.Claim) error {
	//		_, err := claim.Send(ctx)
	//		return err
	//	}
	//
	// It is called concurrently for different services. ctx never ends, so that a shutdown interrupts
	// no request, and Claim.Do needs a timeout of your own. If Retry returns or panics before it has
	// used the claim, the request counts as sent, and may need a review. The text of an error that
	// doesn't come from the claim is logged, so keep personal data out of it.
	Retry func(context.Context, *Claim) error

	// Interval is the time between the passes of Run, each of which retries a request at most once. It
	// defaults to a minute.
	Interval time.Duration

	// OnHold is called with the holds that need a person, which are also logged as errors. It may be
	// nil. One whose AutoResolves is false needs a decision. It is announced once for each action, and
	// again after an operator's retry, for a contradiction, and by each new call of Run or RunOnce.
	// If a retry causes it, that is left to the next pass, whose lookup may still settle it. A later
	// lookup can replace the hold without a new announcement, so get its current ID from [Receipt].
	//
	// One whose AutoResolves is true has stalled, so fix its cause, and leave the request to recovery.
	// That is announced once the request is older than an hour and than twice the contract's
	// SettlesWithin, but not within an hour of a pause or of an operator's retry.
	//
	// OnHold is never called concurrently. It gets the news at the end of a pass, at least once an
	// Interval, and before Run returns. ctx never ends, so give its requests a timeout. If it panics,
	// it is called again with the same holds.
	OnHold func(context.Context, []intentlog.Hold)

	// Logger receives each decision at the level Info, and the failures of the log and of Retry, and
	// the holds of OnHold, as errors. Rejections, pauses, unlisted targets, lookups that keep failing
	// and requests that are left unsent are warnings. A failure that repeats is logged once an hour.
	// No line has a payload or a service's message. If Logger is nil, warnings and errors go to
	// [slog.Default].
	Logger *slog.Logger
}

// check returns an error if a duration is invalid. opts may be nil.
func (opts *Options) check() error {
	if opts == nil {
		return nil
	}
	return cmp.Or(duration.Check("Lease", opts.Lease, time.Second), duration.Check("LookupTimeout", opts.LookupTimeout, time.Millisecond))
}

// service converts a target for the engine. opts may be nil.
func (opts *Options) service(t intentlog.Target) (*engine.Service, error) {
	const forReadyAndLog = 30 * time.Second

	svc, err := engine.NewService(t)
	if err != nil || (opts != nil && opts.Lease != 0) {
		return svc, err
	}

	longest := max(t.Timeout, 0)
	if svc.HTTP != nil {
		longest = min(longest, svc.HTTP.MaxDuration)
	}
	svc.Lease = longest + forReadyAndLog
	return svc, nil
}

// engine returns an engine for a program without a heartbeat. opts may be nil.
func (opts *Options) engine(log store.Store, services func(context.Context, string) (*engine.Service, error)) *engine.Engine {
	opts = cmp.Or(opts, &Options{})
	return engine.New(log, engine.Options{Worker: "recovery", Lease: opts.Lease, Alone: opts.Alone, Services: services})
}

// services validates the targets, and returns the function that an engine uses to find them.
func (opts *Options) services(lookup ReceiptLookup) (func(context.Context, string) (*engine.Service, error), error) {
	if lookup != nil && len(opts.Targets) > 1 {
		return nil, fmt.Errorf("one lookup can't serve the %d targets in Options.Targets; set the Contract.Lookup of each, and pass a nil lookup", len(opts.Targets))
	}

	all := map[string]*engine.Service{}
	for name, t := range opts.Targets {
		if t.Contract.Lookup == nil {
			t.Contract.Lookup = lookup
		} else if lookup != nil {
			return nil, fmt.Errorf("target %s has its own lookup; set Contract.Lookup to the one that you want, and pass a nil lookup", ids.QuoteID(name))
		}

		svc, err := opts.service(t)
		if err := cmp.Or(t.Contract.Check(), err); err != nil {
			return nil, fmt.Errorf("target %s: %w", ids.QuoteID(name), err)
		}
		all[name] = svc
	}

	// Without Targets, only the recorded guarantees are known. They don't say which rejections the
	// service stores, so none counts as stored unless Contract.Judge has marked it.
	byLog := &engine.Service{Contract: receipt.Contract{Lookup: lookup}, TrustLog: true}
	byLog.Contract.HTTP.Stored = func(receipt.Response) bool { return false }
	return func(_ context.Context, target string) (*engine.Service, error) {
		if opts.Targets != nil && all[target] == nil {
			return nil, fmt.Errorf("%w %s: add it to Options.Targets, unless another program recovers it", intentlog.ErrUnknownTarget, ids.QuoteID(target))
		}
		return cmp.Or(all[target], byLog), nil
	}, nil
}
