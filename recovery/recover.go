package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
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

// Recover decides what to do about the unfinished actions in a log. It reads the bounded prefix [0,
// H), where H is the end of the log when the call begins, and returns a decision for the first open
// action of each job. Apply the decisions in the order returned. Recover skips recently claimed
// jobs (see [Options.Lease]), so an empty result doesn't mean that nothing is in doubt. To learn an
// action's outcome, call [Receipt].
//
// Most programs should call [Run] instead, which also applies the decisions, and repeats that.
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

	found, err := readLog(ctx, log, opts.engine(log, services), func() {})
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}

	decisions, err := found.decide(ctx, opts.LookupTimeout)
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	return decisions, nil
}

// readLog finds the actions that need a decision. It calls progress for each job.
func readLog(ctx context.Context, log store.Store, e *engine.Engine, progress func()) (*findings, error) {
	found := newFindings(e, progress)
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
	found = newFindings(e, progress)
	if err := found.loadEach(ctx, log, lister); err != nil {
		return nil, err
	}
	if len(found.damaged) == 0 {
		// The damage isn't in any job that is listed as open, so the list itself may be incomplete.
		return nil, scanErr
	}
	return found, nil
}

// decide runs the lookups of the plans concurrently, and returns all decisions in the order in which
// to apply them.
func (r *findings) decide(ctx context.Context, timeout time.Duration) ([]Decision, error) {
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
	decisions = append(decisions, r.damaged...)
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
	r.engine.SharePostponements(inOrder)
	return decisions, nil
}

// findings collects what [Recover] finds in the log.
type findings struct {
	engine   *engine.Engine
	begun    time.Time
	progress func()

	jobs    map[string]bool // all that are open, including those that have no plan
	plans   []*engine.Plan
	damaged []Decision
	ahead   time.Duration // of the store's clock, compared with ours

	pauses   history.Pauses // Apply checks again, so they may be out of date.
	pausesAt time.Time      // by the store's clock
}

func newFindings(e *engine.Engine, progress func()) *findings {
	return &findings{engine: e, begun: time.Now(), progress: progress, jobs: map[string]bool{}}
}

// only returns findings that have some of the plans, and no damaged jobs.
func (r *findings) only(plans []*engine.Plan) *findings {
	return &findings{engine: r.engine, plans: plans, ahead: r.ahead, pauses: r.pauses, pausesAt: r.pausesAt}
}

// now returns about the store's time.
func (r *findings) now() time.Time { return time.Now().Add(r.ahead) }

// add collects the plans for one job.
func (r *findings) add(h store.History) {
	r.progress()
	if len(r.jobs) == 0 { // A store may give all jobs of a long scan the time at which it began.
		r.ahead = time.Until(h.Now)
	}
	r.jobs[strings.Clone(h.Job)] = true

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
	r.jobs[strings.Clone(job)] = true
	message := err.Error()
	if job == ids.Pauses { // The advice must survive Clip.
		message = engine.PauseError(decide.Mark(errors.New("nothing is sent, because the pauses can't be read"), err)).Error()
	}
	r.damaged = append(r.damaged, decisionOf(&engine.Plan{
		Request: receipt.Request{Job: job, MayHaveArrived: true}, Reason: history.ReasonOf(err), Message: decide.Clip(message),
	}))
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
