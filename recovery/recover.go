package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// maxLookups limits the concurrent lookups.
const maxLookups = 8

// Options configures [Recover]. Zero fields select the defaults.
type Options struct {
	// Audit also looks up confirmed actions, and returns a HoldUnknown for each one that the
	// lookup doesn't find. Defaults to open actions only.
	Audit bool
	// Timeout limits each lookup. Defaults to 10 seconds.
	Timeout time.Duration
}

// Recover returns a decision for the first open action of each job, sorted by action ID.
// Enqueued actions behind it must wait for its outcome. Recover reads a consistent snapshot of
// the log, taken after the call started.
//
// The decision is [Retry] only if the request was never sent, or if the contract recorded with
// it allows a repetition. The contract's permission ends at Decision.Deadline, if that is set.
// Recover ignores retries that an operator has requested: only a worker carries them out.
//
// If lookup is nil, Recover decides by the log alone. If the log can't be read completely, or
// if ctx ends, Recover returns an error and no decisions.
func Recover(ctx context.Context, log store.Store, lookup receipt.Lookup, opts *Options) ([]Decision, error) {
	r := &recovering{lookup: lookup}
	if opts != nil {
		r.Options = *opts
	}
	if r.Timeout <= 0 {
		r.Timeout = 10 * time.Second
	}
	r.begun = time.Now()
	var all []subject
	err := log.Scan(ctx, r.Audit, func(h store.History) error {
		all = append(all, r.subjects(&h)...)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	decisions := make([]*Decision, len(all))
	slots := make(chan struct{}, maxLookups)
	var wg sync.WaitGroup
	for i, s := range all {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			decisions[i] = r.decide(ctx, s)
		})
	}
	wg.Wait()
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	var out []Decision
	for _, d := range decisions {
		if d != nil {
			out = append(out, *d)
		}
	}
	slices.SortFunc(out, func(a, b Decision) int {
		return cmp.Or(cmp.Compare(a.Intent.Action, b.Intent.Action), cmp.Compare(a.Job, b.Job))
	})
	return out, nil
}

type recovering struct {
	Options
	lookup receipt.Lookup
	begun  time.Time // before the snapshot
}

// subject is an action that needs a decision, or a job that can't be read.
type subject struct {
	job     string
	attempt int32
	action  history.Action
	age     time.Duration // time since the first request may have been sent, by the log's clock
	broken  error         // why the job can't be read
}

// subjects returns the subjects of a job.
func (r *recovering) subjects(h *store.History) (all []subject) {
	j, err := history.Read(h)
	if err != nil {
		return []subject{{job: h.Job, broken: err}}
	}
	for i, a := range j.Actions {
		if &j.Actions[i] == j.Open() || a.Conflict != "" || r.Audit && a.Status == history.Confirmed {
			s := subject{job: h.Job, attempt: j.Attempt, action: a}
			if a.SendableMS != 0 {
				s.age = h.Now.Sub(time.UnixMilli(a.SendableMS))
			}
			if s.age < 0 || a.SendableMS != 0 && j.SetBack(h.Now) { // the log's clock was set back: the age is unknown
				s.age = receipt.Forever
			}
			all = append(all, s)
		}
	}
	return all
}

// decide calls the lookup and returns the decision about one action. It returns nil for a
// confirmed action that the lookup finds.
func (r *recovering) decide(ctx context.Context, s subject) *Decision {
	d := &Decision{}
	d.Job, d.Attempt = s.job, s.attempt
	if s.broken != nil {
		d.Reason, d.Message = receipt.ReasonCorruptHistory, decide.Clip(s.broken.Error())
		return d
	}
	d.Name, _ = ids.Name(s.job, s.action.ID)
	req, err := s.action.Request()
	if err != nil {
		d.Reason, d.Message = receipt.ReasonCorruptHistory, decide.Clip(err.Error())
		return d
	}
	d.Intent, d.Key = req.Intent, cmp.Or(req.Terms.Key, s.action.ID)
	if s.action.Conflict != "" {
		d.Reason, d.Message = receipt.ReasonDuplicateEffect, decide.Clip(s.action.Conflict)
		return d
	}
	e := decide.Evidence{
		Conflicted: s.action.Reason.Reason == string(receipt.ReasonConflict),
		Refused:    s.action.Reason.Reason == string(receipt.ReasonUnclearRefusal) && s.action.Status == history.Held,
		// A worker sends nothing while the action is held or has no claim.
		Unsent: s.action.FreeNext() && !s.action.Sent && s.action.Decisions == 0,
	}
	if kept := req.Terms.Kept(); kept > 0 {
		e.Guarantee, e.Holds = decide.Keys, s.age < kept
		if s.age != receipt.Forever && kept != receipt.Forever {
			d.Deadline = r.begun.Add(kept - s.age)
		}
	}
	if req.Terms.Repeatable {
		e.Guarantee, e.Holds = decide.Repeatable, true
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	found := decide.Ask(ctx, r.lookup, d.Request)
	if e.Guarantee == decide.Keys && !d.Deadline.IsZero() {
		e.Holds = time.Now().Before(d.Deadline) // the key has aged since the snapshot
	}
	if s.action.Status == history.Confirmed {
		return audited(d, found, e)
	}
	e.Find, e.Reason = found.Kind, found.Reason
	choice, reason := decide.Decide(e)
	d.Kind, d.Reason, d.Receipt = Kind(choice), reason, found.Receipt
	if d.Kind == HoldUnknown {
		d.Message = cmp.Or(found.Message(), s.action.Reason.Message)
	}
	return d
}

// audited returns the decision about a confirmed action, or nil if the lookup finds it.
func audited(d *Decision, found decide.LookupResult, e decide.Evidence) *Decision {
	switch {
	case found.Kind == decide.Committed:
		return nil
	case found.Kind == decide.Absent && e.Guarantee == decide.Keys && !e.Holds:
		d.Reason, d.Message = receipt.ReasonKeyExpired, "no record: the service may have deleted the idempotency key"
	case found.Kind == decide.Absent:
		d.Reason, d.Message = receipt.ReasonUnexpectedResponse, "the log has a receipt, but the service has no record of the action"
	default:
		d.Reason, d.Message = cmp.Or(found.Reason, receipt.ReasonUnexpectedResponse), found.Message()
	}
	return d
}
