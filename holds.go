package intentlog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// holdOf converts the outcome of an open action to a [Hold].
func holdOf(out engine.Outcome) Hold {
	a := &out.Action
	h := Hold{
		Request: out.Request, ID: a.Hold, Reason: receipt.Reason(a.Reason.Reason), Message: a.Reason.Message,
		Since: time.UnixMilli(a.HeldMS), LastChecked: out.Checked,
	}
	switch {
	case a.Conflict != "":
		h.ID, h.Reason, h.Message, h.Since = "", receipt.ReasonDuplicateEffect, a.Conflict, time.UnixMilli(a.SettledMS)
		return h
	case out.Worker != "":
		h.ID, h.Reason, h.Message, h.Since = "", receipt.ReasonInFlight, "worker "+out.Worker+" is processing the job", time.UnixMilli(a.RequestedMS)
	case a.Status != history.Held: // the call ended before a lookup
		h.ID, h.Reason, h.Message, h.Since = "", receipt.ReasonTransport, "outcome not checked yet", time.UnixMilli(a.RequestedMS)
	case h.Reason == receipt.ReasonNoLookup && h.Message == "":
		h.Message = "the service cannot say whether the request arrived"
	}
	if req, err := a.Request(); err == nil && a.SendableMS > 0 {
		if kept := req.Terms.Kept(); kept > 0 && kept != receipt.Forever {
			h.Deadline = time.UnixMilli(a.SendableMS).Add(kept)
		}
	}
	h.AutoResolves = detail.Hold{Reason: string(h.Reason), Manual: a.Reason.Manual}.AutoResolves()
	return h
}

// notice tracks the notifications about a held action. Successive holds of an action,
// for different reasons, share one notice until an operator resolves one of them.
type notice struct {
	job            string
	action         string    // empty until the hold was read
	hold           string    // ID of the last hold that was logged
	decisions      int       // retries that operators requested
	since          time.Time // when the action was held
	auto           bool      // may resolve automatically
	notifiedAuto   bool      // reported as a hold that may resolve automatically
	notifiedManual bool      // reported as a hold that needs an operator
}

// holds tracks the holds that this worker reports to OnHold.
type holds struct {
	mu       sync.Mutex
	notices  map[string]*notice // by job, which has at most one open action
	broken   map[string]*Hold   // jobs whose events can't be read
	pending  []*Hold            // those in broken that were not reported to OnHold yet
	notifies bool               // there is an OnHold
}

// maxLogged limits the notices if they only serve to log each hold once.
const maxLogged = 10_000

// note records a hold, and reports whether it is a new one.
func (h *holds) note(n notice) (isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.notices == nil || !h.notifies && len(h.notices) >= maxLogged {
		h.notices = map[string]*notice{}
	}
	old := h.notices[n.job]
	if old == nil || n.decisions > old.decisions || old.action != "" && n.action != "" && n.action != old.action {
		h.notices[n.job] = &n
		return true
	}
	isNew = old.hold != n.hold
	old.hold, old.auto = cmp.Or(n.hold, old.hold), n.auto
	return isNew
}

// remove removes a hold that has ended.
func (h *holds) remove(job string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.notices, job)
}

// corrupt records a job whose events can't be read, and reports whether it is a new one.
func (h *holds) corrupt(job string, hold Hold) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.broken[job]; known {
		return false
	}
	if h.broken == nil {
		h.broken = map[string]*Hold{}
	}
	h.broken[job] = &hold
	h.pending = append(h.pending, &hold)
	return true
}

func (h *holds) unreadable() (all []Hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, job := range slices.Sorted(maps.Keys(h.broken)) {
		all = append(all, *h.broken[job])
	}
	return all
}

// noteHold logs a new hold and queues it for OnHold.
func (w *Worker) noteHold(ctx context.Context, out engine.Outcome) {
	h, decisions := holdOf(out), out.Action.Decisions
	if h.ID != "" && w.holds.note(notice{job: h.Job, action: h.Intent.Action, hold: h.ID, decisions: decisions, since: h.Since, auto: h.AutoResolves}) {
		w.logger.WarnContext(ctx, "action held", "action", h.Intent.Action, "target", h.Intent.Target, "reason", string(h.Reason), "message", h.Message)
	}
}

// notify calls OnHold with groups of holds, until ctx ends. While holds keep arriving, the
// interval grows, so that a service outage causes few alerts.
func (w *Worker) notify(ctx context.Context) {
	const first, most, grace, group = time.Second, 5 * time.Minute, time.Minute, 1000
	running := map[string]bool{}
	w.inherit(ctx, store.Filter{})
	for next, listed := first, time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(next):
		}
		now := w.heartbeat.Running()
		for worker := range running {
			if !now[worker] {
				w.inherit(ctx, store.Filter{Worker: worker})
			}
		}
		running = now
		if time.Since(listed) > most {
			listed = time.Now()
			w.refreshNotices(ctx)
		}
		all, reported := w.dueHolds(ctx, grace, group)
		if len(all) == 0 {
			next = max(first, next/2)
			continue
		}
		next = min(2*next+10*time.Second, most)
		if w.callOnHold(ctx, all) {
			reported()
		}
	}
}

// inherit takes over the holds of workers that have ended, including this worker's previous
// process.
func (w *Worker) inherit(ctx context.Context, f store.Filter) {
	f.States = []store.State{store.Held}
	w.listHolds(ctx, f, func(e store.Entry) { w.adopt(ctx, e) })
}

// adopt queues a held job for OnHold, unless another running worker reports it.
func (w *Worker) adopt(ctx context.Context, e store.Entry) {
	if taken, _ := w.elsewhere(ctx, e); !taken {
		w.holds.note(notice{job: e.Job, since: e.Since, auto: detail.Hold{Reason: e.Reason, Manual: e.Due.IsZero()}.AutoResolves()})
	}
}

// listHolds is like list, but logs an error, and reports whether the list was complete.
func (w *Worker) listHolds(ctx context.Context, f store.Filter, fn func(store.Entry)) bool {
	f.Limit = 1000
	err := w.list(ctx, f, fn)
	if err != nil && ctx.Err() == nil {
		w.logger.WarnContext(ctx, "listing holds failed", "error", err)
	}
	return err == nil
}

// refreshNotices removes the notices of jobs that operators or other workers have resolved. It
// adds the holds that need an operator, because Run never revisits one that a call has missed.
func (w *Worker) refreshNotices(ctx context.Context) {
	w.holds.mu.Lock()
	ended := maps.Clone(w.holds.notices)
	w.holds.mu.Unlock()
	open := store.Filter{States: []store.State{store.Active, store.Held}, Manual: len(ended) == 0}
	complete := w.listHolds(ctx, open, func(e store.Entry) {
		delete(ended, e.Job)
		if e.State == store.Held && e.Due.IsZero() {
			w.adopt(ctx, e)
		}
	})
	if !complete {
		return
	}
	w.holds.mu.Lock()
	defer w.holds.mu.Unlock()
	maps.DeleteFunc(w.holds.notices, func(job string, n *notice) bool { return ended[job] == n })
}

// dueHolds returns at most most holds to report: those that need an operator, and those that have
// not resolved automatically within grace. The caller calls reported once OnHold has them.
func (w *Worker) dueHolds(ctx context.Context, grace time.Duration, most int) (all []Hold, reported func()) {
	var due []*notice
	w.holds.mu.Lock()
	for _, n := range w.holds.notices {
		if !n.notifiedManual && (!n.auto || !n.notifiedAuto && time.Since(n.since) >= grace) && len(due) < most {
			due = append(due, n)
		}
	}
	broken := len(w.holds.pending)
	for _, h := range w.holds.pending {
		all = append(all, *h)
	}
	w.holds.mu.Unlock()
	var marks []func()
	for _, n := range due {
		now, err := w.holdsOf(ctx, n.job)
		if err != nil {
			continue // the notice stays due
		}
		h, held := Hold{}, len(now) > 0
		if held {
			h = now[len(now)-1]
		}
		w.holds.mu.Lock()
		n.action = h.Intent.Action
		switch {
		case !held:
			if w.holds.notices[n.job] == n {
				delete(w.holds.notices, n.job)
			}
		case h.AutoResolves:
			marks = append(marks, func() { n.notifiedAuto = true })
		default:
			marks = append(marks, func() { n.notifiedManual = true })
		}
		w.holds.mu.Unlock()
		if held {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b Hold) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Intent.Action, b.Intent.Action))
	})
	return all, func() {
		w.holds.mu.Lock()
		defer w.holds.mu.Unlock()
		w.holds.pending = w.holds.pending[broken:]
		for _, mark := range marks {
			mark()
		}
	}
}

// callOnHold calls OnHold, and reports whether it returned before ctx ended.
func (w *Worker) callOnHold(ctx context.Context, all []Hold) (reported bool) {
	returned := make(chan bool, 1)
	go func() {
		defer close(returned)
		defer func() {
			if p := recover(); p != nil {
				w.logger.ErrorContext(ctx, "OnHold panicked", "panic", p)
			}
		}()
		w.opts.OnHold(ctx, all)
		returned <- ctx.Err() == nil
	}()
	select {
	case reported = <-returned:
		return reported
	case <-ctx.Done():
	}
	select {
	case <-returned:
	case <-time.After(time.Second): // OnHold may be in Close, which waits for Run
	}
	return false
}
