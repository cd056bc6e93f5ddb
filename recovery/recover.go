package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// A ReceiptLookup asks a service whether an action took effect. It returns a receipt if so, and
// [receipt.ErrAbsent] if the service has no record of the action. Only the service's own "not
// found" is an absence, and the object must belong to this request. [receipt.Lookup] explains how
// to write one:
//
//	func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error)
type ReceiptLookup = receipt.Lookup

// Options configures [Send], [Record] and [Recover]. A nil *Options and zero fields select the
// defaults.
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
	// whose lease hasn't ended.
	Alone bool

	// Targets describes each service, under the name that its intents use ("" for intent.New). Only
	// Recover uses it. Most programs must set it, because a lookup's [receipt.Request.Get] needs
	// it, and so does a retry with [Claim.Send] or [Claim.Do]. If a contract has changed since an
	// action was recorded, only the guarantees that both versions declare apply.
	//
	// An action whose target isn't listed gets HoldUnknown with [receipt.ReasonUnknownTarget].
	// Nothing is looked up or recorded for it, because another program may own that target.
	// Programs or loops that share a log should ignore that reason for each other's targets. Give
	// each service its own loop, because in a shared one, retries that hang delay those of every
	// other service.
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

// Recover decides what to do about the unfinished actions in a log. It reads the bounded prefix [0,
// H), where H is the end of the log when the call begins, and returns a decision for the first open
// action of each job. Apply the decisions in the order returned. Recover skips recently claimed
// jobs (see [Options.Lease]), so an empty result doesn't mean that nothing is in doubt. To learn an
// action's outcome, call [Receipt].
//
// Recover records no events and sends nothing but lookups and health checks, so it is safe to call
// at any time. On Fluss it still needs write permission. Use [Decision.Apply] to carry out each
// decision.
//
// lookup is called concurrently for the actions whose requests may have arrived. If it is nil, each
// contract's own Lookup is used, and without one Recover decides from the log alone. It is an error
// to pass a lookup together with several targets, or with a contract that has its own.
//
// Without opts.Targets, lookup is called for the actions of every target in the log. It must then
// check the request's Intent.Target, and return [receipt.ReasonNoLookup] for a service that it
// can't ask. Returning [receipt.ErrAbsent] instead could cause a second effect.
//
// Recover also returns HoldUnknown for each action that may have taken effect twice, and, with
// [receipt.ReasonCorruptHistory], for each open job whose events are damaged. If the log can't be
// read completely, or ctx is canceled, it returns an error and no decisions. A damaged job doesn't
// keep the others from being decided, but Recover can fail with [store.ErrCorrupt] if the store has
// no List method.
//
// For each [Pause], Recover returns one HoldUnknown with [receipt.ReasonPaused], in place of the
// retries that wait for it. Its Message says how many there are. Lookups go on.
//
// # Outages and rate limits
//
// Recover never sleeps. It decides HoldUnknown instead of Retry while the target's Ready fails, and
// while it backs off from an action whose retries keep failing. A backoff lasts at most 15 minutes,
// and less if the intent, or an idempotency key that the retry relies on, is about to expire.
// Apply's [intentlog.HeldError] says when it ends. [Options.Alone] and an operator's
// [intentlog.Resend] skip the backoff.
//
// If a target's lookups keep timing out or being throttled, Recover may leave the rest for the next
// call, so don't rely on a single call at startup. The next call asks again regardless of a
// lookup's Retry-After. If lookups use up a rate limit that they share with writes,
// [pace the target].
//
// [pace the target]: https://github.com/intentlog/intentlog/blob/main/docs/rate-limits.md#rate-limits-that-count-lookups
func Recover(ctx context.Context, log store.Store, lookup ReceiptLookup, opts *Options) ([]Decision, error) {
	opts = cmp.Or(opts, &Options{})
	if err := opts.check(); err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}

	services, err := opts.services(lookup)
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}

	found, err := readLog(ctx, log, opts.engine(log, services))
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}

	decisions, err := found.decideAll(ctx, opts.LookupTimeout)
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}

	decisions = append(decisions, found.damaged...)
	slices.SortFunc(decisions, func(a, b Decision) int {
		return cmp.Or(
			a.plan.WaitingSince().Compare(b.plan.WaitingSince()),
			cmp.Compare(a.Intent.Action, b.Intent.Action),
			cmp.Compare(a.Job, b.Job),
		)
	})

	inOrder := make([]*engine.Plan, len(decisions))
	for i, d := range decisions {
		inOrder[i] = d.plan
	}
	found.engine.SharePostponements(inOrder)
	return decisions, nil
}

// readLog finds the actions that need a decision.
func readLog(ctx context.Context, log store.Store, e *engine.Engine) (*findings, error) {
	found := &findings{engine: e, begun: time.Now()}
	scanErr := log.Scan(ctx, false, func(h store.History) error {
		found.add(h)
		return nil
	})
	lister, canList := store.As[engine.Lister](log)
	if !errors.Is(scanErr, store.ErrCorrupt) || !canList {
		return found, scanErr
	}

	// A scan stops at the first damaged job, which must not block the recovery of all the others.
	// Start over, and load the open jobs one at a time.
	found = &findings{engine: e, begun: time.Now()}
	if err := found.loadEach(ctx, log, lister); err != nil {
		return nil, err
	}
	if len(found.damaged) == 0 {
		// The damage isn't in any job that is listed as open, so the list itself may be incomplete.
		return nil, scanErr
	}
	return found, nil
}

// decideAll runs the lookups of the plans concurrently, and returns their decisions.
func (r *findings) decideAll(ctx context.Context, timeout time.Duration) ([]Decision, error) {
	plans := r.plans

	// A rate limit lets only the first lookups through. In a fixed order, those could be the same
	// old holds on every pass.
	rand.Shuffle(len(plans), func(i, j int) { plans[i], plans[j] = plans[j], plans[i] })

	const maxLookups = 8
	var group errgroup.Group
	group.SetLimit(maxLookups)

	lookups := engine.NewLookups(timeout)
	for _, p := range plans {
		group.Go(func() error {
			if ctx.Err() == nil {
				p.Decide(ctx, lookups)
			}
			return nil
		})
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return nil, err
	}

	plans = engine.HoldPaused(plans, r.pauses, r.pausesAt)

	// The checks come last, so that one that hangs takes no time from the lookups.
	engine.HoldUnready(ctx, plans)
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	var decisions []Decision
	for _, p := range plans {
		decisions = append(decisions, decisionOf(p))
	}
	return decisions, nil
}

// findings collects what [Recover] finds in the log.
type findings struct {
	engine *engine.Engine
	begun  time.Time

	plans   []*engine.Plan
	damaged []Decision

	pauses   history.Pauses // Apply checks again, so they may be out of date.
	pausesAt time.Time      // by the store's clock
}

// add collects the plans for one job.
func (r *findings) add(h store.History) {
	plans, err := r.engine.Plans(&h, r.begun)
	if err != nil {
		r.addDamaged(h.Job, err)
	}
	r.plans = append(r.plans, plans...)

	if h.Job == ids.Pauses && err == nil {
		all, _ := history.ReadPauses(&h) // Plans has validated it.
		r.pauses = all.At(h.Now)
		r.pausesAt = h.Now
	}
}

func (r *findings) addDamaged(job string, err error) {
	message := err.Error()
	if job == ids.Pauses { // The advice must survive Clip.
		message = engine.PauseError(decide.Mark(errors.New("nothing is sent, because the pauses can't be read"), err)).Error()
	}
	r.damaged = append(r.damaged, decisionOf(&engine.Plan{Outcome: engine.Outcome{
		Request: receipt.Request{Job: job, MayHaveArrived: true}, Reason: history.ReasonOf(err), Message: decide.Clip(message),
	}}))
}

// loadEach reads the open jobs one at a time. Unlike a scan, this shows which ones are damaged.
func (r *findings) loadEach(ctx context.Context, log store.Store, lister engine.Lister) error {
	jobs := map[string]bool{ids.Pauses: true}
	if err := engine.List(ctx, lister, store.Filter{}, func(e store.Entry) { jobs[e.Job] = true }); err != nil {
		return err
	}

	for job := range jobs {
		switch h, err := log.Load(ctx, job); {
		case errors.Is(err, store.ErrCorrupt):
			r.addDamaged(job, err)
		case err != nil:
			return err
		default:
			r.add(h)
		}
	}
	return nil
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
			return nil, fmt.Errorf("target %q has its own lookup; set Contract.Lookup to the one that you want, and pass a nil lookup", name)
		}

		svc, err := opts.service(t)
		if err := cmp.Or(t.Contract.Check(), err); err != nil {
			return nil, fmt.Errorf("target %.320q: %w", name, err)
		}
		all[name] = svc
	}

	// Without Targets, only the recorded guarantees are known. They don't say which rejections the
	// service stores, so none counts as stored unless Contract.Judge has marked it.
	byLog := &engine.Service{Contract: receipt.Contract{Lookup: lookup}, TrustLog: true}
	byLog.Contract.HTTP.Stored = func(receipt.Response) bool { return false }
	return func(_ context.Context, target string) (*engine.Service, error) {
		if opts.Targets != nil && all[target] == nil {
			return nil, fmt.Errorf("%w %q: add it to Options.Targets, unless another program recovers it", intentlog.ErrUnknownTarget, target)
		}
		return cmp.Or(all[target], byLog), nil
	}, nil
}

// Kind says what a [Decision] is. [Retry], [Reconcile] and [HoldUnknown] are the main decisions
// about an action whose response was lost. The zero Kind is HoldUnknown.
//
// If the lookup finds an unfinished or a declined request, the decision is [Pending] or [Rejected].
// Those only record what is known, as Reconcile does, but still need [Decision.Apply]. They are
// separate kinds so that they can't be mistaken for a success.
type Kind uint8

// The constants are declared one by one, because go doc lists only the first of a group. Their
// values are those of decide.Verb.

// HoldUnknown means that nothing may be sent now. Usually the outcome is unknown and a retry isn't
// safe, but the service may also have asked you to wait.
const HoldUnknown Kind = 0

// Retry means that the recorded request may be sent with the same key, because that is safe or an
// operator has asked for it.
const Retry Kind = 1

// Reconcile means that the request took effect. Record its receipt.
const Reconcile Kind = 2

// Pending means that the service has accepted the request, and that the result comes later.
const Pending Kind = 3

// Rejected means that the action has failed or expired, and will never take effect.
const Rejected Kind = 4

// String returns the name of the constant, such as "Retry".
func (k Kind) String() string {
	if k > Rejected {
		return fmt.Sprintf("Kind(%d)", uint8(k))
	}
	return decide.Verb(k).String()
}

// MarshalText encodes the kind as its name.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText decodes the name that MarshalText returns.
func (k *Kind) UnmarshalText(text []byte) error {
	for _, kind := range []Kind{HoldUnknown, Retry, Reconcile, Pending, Rejected} {
		if kind.String() == string(text) {
			*k = kind
			return nil
		}
	}
	return fmt.Errorf("unknown kind of decision %.320q", text)
}

// A Decision is what [Recover] has decided about one action. Nothing changes until you call
// [Decision.Apply].
type Decision struct {
	// Request is the action's recorded request. For a damaged job it has only Job and
	// MayHaveArrived, and for a pause only Job and Recorded.
	receipt.Request

	// Kind says what to do.
	Kind Kind `json:"kind"`

	// Receipt is what the lookup found, for Reconcile and Pending. It is nil if the log already
	// records the action as pending.
	Receipt *receipt.Receipt `json:"receipt,omitempty"`

	// Reason says why the decision is HoldUnknown or Rejected. Message adds details for a person to
	// read, in at most 256 bytes. For HoldUnknown and Pending, it also shows a lookup that has
	// failed or found no record. It may quote the payload.
	Reason  receipt.Reason `json:"reason,omitempty"`
	Message string         `json:"message,omitempty"`

	plan *engine.Plan
}

func decisionOf(p *engine.Plan) Decision {
	return Decision{Request: p.Request, Kind: Kind(p.Decision), Receipt: p.Receipt, Reason: p.Reason, Message: p.Message, plan: p}
}

// Apply records the decision in the log, if there is anything to record. For [Retry] it returns a
// claim, and you must then send the request. Otherwise the error is the action's outcome: nil for
// [Reconcile], an [intentlog.HeldError] for [HoldUnknown], and so on. A confirmed action stays
// confirmed despite a hold.
//
// Test the claim, not the Kind, to know whether to send. Apply returns an error for a Retry if the
// idempotency key or the intent has since expired, or if Worker.Call left the request's credentials
// out of the log, in which case a Worker must send it.
//
// If the decision is out of date or already applied, the error matches [store.ErrConflict]; call
// Recover again. So if two processes recover at once, only one gets a claim. A receipt that the
// lookup found is recorded even if the job has changed.
//
// If ctx ends while a Retry is being recorded, Apply records that the request wasn't sent and
// returns the context's error. A later Recover offers the request again. But if the log takes more
// than a few seconds, the request may count as sent.
func (d Decision) Apply(ctx context.Context) (*Claim, error) {
	if d.plan == nil {
		return nil, errors.New("this Decision didn't come from recovery.Recover, so it can't be applied; call Recover again")
	}

	claim, err := d.plan.Apply(ctx)
	return claimOf(claim), err
}

// String returns the action ID, the kind and the reason. It also says if the target's Ready has
// failed, and describes a pause.
func (d Decision) String() string {
	s := fmt.Sprintf("%s: %s", cmp.Or(d.Intent.Action, d.Job), d.Kind)
	if d.Reason != "" {
		s += " (" + string(d.Reason) + ")"
	}
	if ready.IsFailure(d.Reason, d.Message) {
		s += ": " + ready.Failed
	}
	if d.Reason == receipt.ReasonPaused {
		s += ": " + d.Message
	}
	return s
}

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (d Decision) LogValue() slog.Value { return slog.StringValue(d.String()) }

// GoString implements [fmt.GoStringer], so that %#v omits the payload too.
func (d Decision) GoString() string { return "recovery.Decision{" + d.String() + "}" }
