package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// urgency says when a hold is reported. Each action is reported at most once for each urgency.
type urgency uint8

const (
	mayResolve    urgency = iota // after a minute, because it may resolve automatically
	lacksTarget                  // after a minute, because another worker may know the target
	needsDecision                // at once
)

func urgencyOf(reason receipt.Reason, autoResolves bool) urgency {
	switch {
	case autoResolves:
		return mayResolve
	case reason == receipt.ReasonUnknownTarget:
		return lacksTarget
	}
	return needsDecision
}

// notice tracks the alerts about the held action of a job. Successive holds of the action share a
// notice even if their reasons differ, so that operators aren't alerted repeatedly. An operator's
// retry starts a new one.
//
// A notice can outlast its job. So it has copies of the IDs, which may share memory with a request.
type notice struct {
	job     string
	target  string
	subject subject // zero until the hold was read
	hold    string  // ID of the last hold that a call in this process returned; may be empty

	isHeld      bool
	isWrapped   bool // unknown, and so false, until the hold was read
	urgency     urgency
	since       time.Time // when the grace period began
	lackedSince time.Time // by the log's clock, when the reason last changed to unknown_target
	reported    [needsDecision + 1]bool

	listed  version // the job's entry in the last sweep
	isStale bool    // the job has changed since it was last read
	leftTo  string  // the incarnation that reports the hold instead; may be empty
}

// subject is what a notice is about.
type subject struct {
	action          string
	requested       time.Time
	operatorRetries int
}

// replaces reports whether s needs a notice of its own. An action that was requested much later
// belongs to a new job with the ID of a deleted one.
func (s subject) replaces(old subject) bool {
	return s.action != old.action || s.operatorRetries > old.operatorRetries || s.requested.Sub(old.requested) >= store.MaxAppendDelay
}

// version changes with each append to a job.
type version struct {
	events  int32
	sinceMS int64
}

// isDue reports whether to report the hold now.
func (n *notice) isDue() bool {
	grace := time.Minute
	if n.isWrapped && n.urgency == mayResolve {
		grace = time.Hour // It waits for a redelivery, and queues back off for longer than a worker does.
	}
	if !n.isHeld || n.leftTo != "" || n.reported[n.urgency] || n.reported[needsDecision] {
		return false
	}
	return n.urgency == needsDecision || time.Since(n.since) >= grace
}

// update brings the notice up to date with a hold.
func (n *notice) update(h engine.Outcome) {
	current := subject{strings.Clone(h.Request.Intent.Action), h.Requested, h.OperatorRetries}
	switch {
	case n.subject.action == "":
		n.subject = current
	case current.replaces(n.subject):
		*n = notice{job: n.job, subject: current, listed: n.listed}
	}

	n.target = strings.Clone(h.Request.Intent.Target)
	urgency := urgencyOf(h.Reason, h.AutoResolves)
	switch {
	case urgency == lacksTarget && h.ReasonSince.After(n.lackedSince):
		// The grace period starts over whenever the reason changes to unknown_target. Only the log
		// shows that: between two holds of this worker, one that knows the target may have tried
		// the action.
		n.lackedSince = h.ReasonSince
		n.since = notAfterNow(h.Since)
	case n.since.IsZero():
		n.since = notAfterNow(h.Since)
	}
	n.isHeld = true
	n.isWrapped = h.Wrapped
	n.urgency = urgency
}

// notAfterNow corrects a time from the log, whose clock may be ahead of ours.
func notAfterNow(t time.Time) time.Time {
	if now := time.Now(); t.After(now) {
		return now
	}
	return t
}

// notices tracks the holds that this worker reports. The zero value is ready to use.
type notices struct {
	mu         sync.Mutex
	byJob      map[string]*notice        // a job has at most one open action
	damaged    map[string]engine.Outcome // jobs whose events can't be read
	unreported []engine.Outcome          // damaged jobs that OnHold hasn't received yet

	warnedAt map[cause]time.Time // when a hold that may resolve by itself was last logged as a warning
	prunedAt time.Time           // when old entries were last removed from warnedAt
}

// A cause groups the holds for which one warning says as much as all of them.
type cause struct {
	target string
	reason receipt.Reason
}

// allowWarning reports true at most once a minute for each cause.
func (all *notices) allowWarning(c cause) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if time.Since(all.warnedAt[c]) < time.Minute {
		return false
	}

	if time.Since(all.prunedAt) >= time.Minute { // With FindTarget, there is no limit to the targets.
		maps.DeleteFunc(all.warnedAt, func(_ cause, at time.Time) bool { return time.Since(at) >= time.Minute })
		all.prunedAt = time.Now()
	}
	if all.warnedAt == nil {
		all.warnedAt = map[cause]time.Time{}
	}
	all.warnedAt[c] = time.Now()
	return true
}

// of returns the notice of a job, which it creates if necessary. The caller holds mu.
func (all *notices) of(job string) *notice {
	if all.byJob == nil {
		all.byJob = map[string]*notice{}
	}
	if all.byJob[job] == nil {
		job = strings.Clone(job)
		all.byJob[job] = &notice{job: job}
	}
	return all.byJob[job]
}

// add tracks a hold that a call has returned, and reports whether it is new. Unless Run is calling
// OnHold, the notices only serve to log each hold once and nothing prunes them, so the caller sets
// limit to bound their number.
func (all *notices) add(h engine.Outcome, limit bool) (isNew bool) {
	const maxLogged = 10_000
	all.mu.Lock()
	defer all.mu.Unlock()

	if limit && len(all.byJob) >= maxLogged {
		all.byJob = nil
	}
	n := all.of(h.Request.Job)
	n.update(h)
	if n.hold == h.HoldID {
		return false
	}

	n.hold = strings.Clone(h.HoldID)
	n.listed = version{} // The call's outcome may be older than the last sweep, so have the next one check.
	return true
}

// adopt tracks a held job that a sweep has found. since is used only if the hold is new.
func (all *notices) adopt(e store.Entry, since time.Time, running alerters) {
	all.mu.Lock()
	defer all.mu.Unlock()

	isNew := all.byJob[e.Job] == nil
	n := all.of(e.Job)
	if n.leftTo != "" && !running.has(n.leftTo) {
		n.leftTo = ""
	}

	listed := version{e.Events, e.Since.UnixMilli()}
	if listed == n.listed {
		return
	}
	n.listed = listed
	n.target = e.Target
	n.isStale = !isNew

	reason := receipt.Reason(e.Reason)
	if urgency := urgencyOf(reason, decide.AutoResolves(reason, e.Due.IsZero())); isNew || urgency == needsDecision {
		n.urgency = urgency
	}
	if isNew {
		n.isHeld = true
		n.since = notAfterNow(since)
	}
}

// remove forgets the hold of an action. It keeps the job's notice if that is about a different
// action.
func (all *notices) remove(job, action string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if n := all.byJob[job]; n != nil && n.subject.action == action {
		delete(all.byJob, job)
	}
}

// addDamaged records a job whose events can't be read, and reports whether it is a new one.
func (all *notices) addDamaged(out engine.Outcome) bool {
	all.mu.Lock()
	defer all.mu.Unlock()

	if _, known := all.damaged[out.Request.Job]; known {
		return false
	}
	if all.damaged == nil {
		all.damaged = map[string]engine.Outcome{}
	}

	all.damaged[out.Request.Job] = out
	all.unreported = append(all.unreported, out)
	return true
}

// Note updates the notices with the outcome of a call. It logs a new hold and queues it for OnHold,
// or forgets a hold that has ended.
func (r *Runner) Note(ctx context.Context, out engine.Outcome) {
	req := out.Request
	switch {
	case out.Pause != nil: // That is no hold. A sweep finds one that is in the log.
	case history.IsContradiction(out.Reason) && out.HoldID != "":
		if r.Limits.IsAlerting() { // The engine has already logged it, and the first sweep would find it.
			r.contradictions.add(req.Job, out.HoldID)
		}
	case out.Status == history.Held:
		if r.notices.add(out, !r.Limits.IsAlerting()) {
			attrs := []any{"action", req.Intent.Action, "target", req.Intent.Target, "reason", string(out.Reason), "status", out.Response.StatusCode}
			if ready.IsFailure(out.Reason, out.Message) {
				attrs = append(attrs, "cause", ready.Failed)
			}
			r.Logger.Log(ctx, r.levelOf(ctx, out), "action held", attrs...)
		}
	case out.Status != history.Unrequested && out.Status != history.Requested:
		r.notices.remove(req.Job, req.Intent.Action)
	}
}

// levelOf returns the level at which to log a new hold.
func (r *Runner) levelOf(ctx context.Context, out engine.Outcome) slog.Level {
	if !out.AutoResolves {
		return slog.LevelWarn
	}

	// A graceful shutdown leaves the requests that it hasn't sent to the next process, which is
	// routine. A signal usually cancels the context before the program closes its worker.
	isStopping := r.Engine.Options.Lifetime.Open.Err() != nil || errors.Is(ctx.Err(), context.Canceled)
	if isStopping && !out.Request.MayHaveArrived {
		return slog.LevelInfo
	}

	// A batch that meets a rate limit causes thousands of holds. They must neither flood the logs
	// nor hide another problem, such as a revoked token or another target's outage.
	if r.notices.allowWarning(cause{out.Request.Intent.Target, out.Reason}) {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// Holds returns the held actions of all workers, oldest first, followed by the damaged jobs that
// this worker has encountered. If a job can't be read right now, Holds returns the other holds and
// an error.
func (r *Runner) Holds(ctx context.Context) (all []engine.Outcome, err error) {
	var unread error
	err = engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Held}}, func(e store.Entry) {
		holds, _, err := r.holdsOf(ctx, e.Job)
		all = append(all, holds...)
		unread = cmp.Or(unread, err)
	})

	r.notices.mu.Lock()
	damaged := maps.Clone(r.notices.damaged)
	r.notices.mu.Unlock()
	for _, job := range slices.Sorted(maps.Keys(damaged)) {
		if _, err := r.view(ctx, job); err != nil {
			all = append(all, damaged[job])
			continue
		}

		r.notices.mu.Lock()
		delete(r.notices.damaged, job) // An operator has deleted or repaired it.
		r.notices.mu.Unlock()
	}
	return all, cmp.Or(err, unread)
}

// holdsOf returns a job's actions with a contradiction, followed by its open action if that is
// held, and the job itself. A job that a newer version wrote looks empty, and so does a damaged
// job, which holdsOf adds to the notices.
func (r *Runner) holdsOf(ctx context.Context, job string) (holds []engine.Outcome, _ *history.Job, _ error) {
	j, err := r.view(ctx, job)
	if err != nil {
		if errors.Is(err, history.ErrUnsupported) || r.unreadable(ctx, job, err).Reason != "" {
			return nil, &history.Job{}, nil
		}
		return nil, nil, err
	}

	for _, a := range j.Contradicted() {
		holds = append(holds, engine.Recorded(j, a))
	}
	if a := j.Open(); a != nil && a.Status == history.Held && a.Contradiction == nil {
		holds = append(holds, engine.Recorded(j, a))
	}
	return holds, j, nil
}

// notify calls OnHold with groups of holds, until ctx ends. While holds keep arriving, the
// interval grows, so that a service outage causes few alerts.
func (r *Runner) notify(ctx context.Context) {
	const shortest, longest = time.Second, 5 * time.Minute
	for interval := shortest; backoff.Sleep(ctx, interval) == nil; {
		holds, markReported := r.dueHolds(ctx)
		if len(holds) == 0 {
			interval = max(shortest, interval/2)
			continue
		}

		interval = min(2*interval+10*time.Second, longest)
		if r.callOnHold(ctx, holds) {
			markReported()
		}
	}
}

// maxGroup is about the largest number of holds in one call of OnHold.
const maxGroup = 1000

// dueHolds returns the holds to report now. The caller calls markReported after OnHold has received
// them.
func (r *Runner) dueHolds(ctx context.Context) (holds []engine.Outcome, markReported func()) {
	all := &r.notices
	all.mu.Lock()
	holds = slices.Clone(all.unreported)
	damaged := len(holds)
	all.mu.Unlock()

	var marks []func()
	lasting, _ := r.pauses.get()
	for _, n := range all.toRead(lasting) {
		if h, mark := r.reread(ctx, n); mark != nil {
			holds = append(holds, h)
			marks = append(marks, mark)
		}
	}

	contradictions := r.dueContradictions(ctx, maxGroup)
	holds = append(holds, contradictions...)

	slices.SortFunc(holds, func(a, b engine.Outcome) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Request.Intent.Action, b.Request.Intent.Action))
	})
	return holds, func() {
		r.contradictions.markReported(contradictions)

		all.mu.Lock()
		defer all.mu.Unlock()
		all.unreported = all.unreported[damaged:]
		for _, mark := range marks {
			mark()
		}
	}
}

// toRead returns a group of notices that are due or stale. It prefers those that need a decision,
// so that they don't wait behind the holds of an outage, and then the newest, because a restart may
// report thousands again.
func (all *notices) toRead(lasting history.Pauses) (group []*notice) {
	all.mu.Lock()
	defer all.mu.Unlock()

	for _, n := range all.byJob {
		if n.urgency != needsDecision && lasting.Of(n.target) != nil {
			n.since = time.Now() // The hold gets its chance to resolve after the pause.
		}
		if n.isStale || n.isDue() {
			group = append(group, n)
		}
	}
	slices.SortFunc(group, func(a, b *notice) int { return cmp.Or(cmp.Compare(b.urgency, a.urgency), b.since.Compare(a.since)) })
	return group[:min(len(group), maxGroup)]
}

// reread updates a notice from the log. If the hold is due, it returns the hold and a function that
// marks it as reported, which must be called with the lock of the notices held.
func (r *Runner) reread(ctx context.Context, n *notice) (h engine.Outcome, mark func()) {
	all := &r.notices
	all.mu.Lock()
	before := *n
	all.mu.Unlock()

	current, j, err := r.holdsOf(ctx, before.job)
	if err != nil {
		return h, nil // The next round tries again.
	}
	for len(current) > 0 && isContradiction(current[0]) {
		r.contradictions.add(before.job, current[0].HoldID)
		current = current[1:]
	}
	owner := r.alerters().ownerOf(j.Claim)

	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byJob[n.job] != n || n.hold != before.hold || n.listed != before.listed {
		return h, nil // The job has changed during the read, so the next round reads it again.
	}

	if j.Events < n.listed.events {
		n.listed = version{} // A view may lag behind the index, so the next sweep has it read again.
	}
	n.isStale = false
	n.isHeld = len(current) > 0
	if !n.isHeld {
		return h, nil
	}

	h = current[0]
	n.update(h)
	n.leftTo = ""
	if n.hold == "" && owner != r.Heartbeat.Me.ID {
		n.leftTo = owner
	}
	if !n.isDue() {
		return h, nil
	}

	sent := *n
	return h, func() {
		if n.subject == sent.subject {
			n.reported[sent.urgency] = true
		}
	}
}

// callOnHold calls OnHold, and reports whether it returned before ctx ended. After a panic it
// reports false, so that the holds are reported again.
func (r *Runner) callOnHold(ctx context.Context, holds []engine.Outcome) bool {
	returned := make(chan bool, 1)
	go func() {
		defer close(returned)
		err := protect.Call("OnHold", func() error { r.OnHold(ctx, holds); return nil })
		if err != nil {
			r.failures.onHold.FailedBadly(ctx, "", "error", err)
		} else {
			r.failures.onHold.Succeeded(ctx, "")
		}

		returned <- err == nil && ctx.Err() == nil
	}()

	// No other hold is reported in the meantime, by this process or by the others.
	stuck := time.AfterFunc(5*time.Minute, func() {
		r.Logger.ErrorContext(ctx, "OnHold has not returned, so no holds are being reported", "hint", "give its requests a timeout")
	})
	defer stuck.Stop()

	select {
	case reported := <-returned:
		return reported
	case <-ctx.Done():
	}

	select {
	case <-returned:
	case <-time.After(time.Second): // Don't wait longer: OnHold may be calling Close, which waits for Run.
	}
	return false
}

// view returns the state of a job, for display. It may be missing the latest events of other
// processes.
func (r *Runner) view(ctx context.Context, job string) (*history.Job, error) {
	var h store.History
	err := r.Engine.CallStore(ctx, func(ctx context.Context) (err error) {
		h, err = r.Log.View(ctx, job)
		return cmp.Or(err, h.CheckComplete())
	})
	if err != nil {
		return nil, fmt.Errorf("read job %q: %w", job, err)
	}

	state, err := history.Read(&h)
	if err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	return state, nil
}
