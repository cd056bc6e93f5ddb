package runner

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// The scheduler reads a paused job once, and parks it: it makes the job due much later. This file
// watches the pauses, and makes those jobs due again when one ends. It never allows a request, which
// the engine checks for itself.

// pauses is what Run knows about the log's pauses. The zero value is ready to use, and it is safe
// for concurrent use.
type pauses struct {
	mu      sync.Mutex
	lasting history.Pauses
	ends    int // grows whenever pauses have ended
}

func (p *pauses) get() (lasting history.Pauses, ends int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lasting, p.ends
}

func (p *pauses) set(lasting history.Pauses, haveEnded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lasting = lasting
	if haveEnded {
		p.ends++
	}
}

// pauseWatcher is the state of [Runner.watchPauses]. Its maps are by the ID of a pause.
type pauseWatcher struct {
	*Runner
	view      engine.PauseView
	isHandled map[string]bool      // the pause has ended, and its jobs are due again
	loggedAt  map[string]time.Time // for the pauses that last
}

// watchPauses checks the pauses every second, until ctx ends.
func (r *Runner) watchPauses(ctx context.Context) {
	w := &pauseWatcher{Runner: r, isHandled: map[string]bool{}, loggedAt: map[string]time.Time{}}
	for ctx.Err() == nil {
		w.check(ctx)
		_ = backoff.Sleep(ctx, pollInterval)
	}
}

// check reads the pauses, and acts on what has changed. After an error, the next one tries again.
func (w *pauseWatcher) check(ctx context.Context) {
	var all history.Pauses
	var now time.Time
	err := w.Engine.CallStore(ctx, func(ctx context.Context) (err error) {
		all, now, err = w.view.Read(ctx, w.Log)
		return err
	})
	if err != nil {
		return
	}

	// A pause also ends if its job is removed.
	before, _ := w.pauses.get()
	ended := slices.DeleteFunc(slices.Clone(before), func(p history.Pause) bool {
		return slices.ContainsFunc(all, func(other history.Pause) bool { return other.ID == p.ID })
	})
	for _, p := range all {
		if !p.IsOver(now) {
			delete(w.isHandled, p.ID) // It may have been extended at the last moment.
		} else if !w.isHandled[p.ID] {
			ended = append(ended, p)
		}
	}

	lasting := all.At(now)
	if len(ended) > 0 {
		w.Engine.ForgetPauses() // This must come first: see [scheduler.park].
	}
	w.pauses.set(lasting, len(ended) > 0)
	w.avoided.extendPaused(lasting)
	w.remind(ctx, lasting)
	if len(ended) > 0 {
		w.handleEnds(ctx, ended, lasting, now)
	}
}

// remind logs each pause when it is new, and then hourly.
func (w *pauseWatcher) remind(ctx context.Context, lasting history.Pauses) {
	for _, p := range lasting {
		if time.Since(w.loggedAt[p.ID]) < time.Hour {
			continue
		}

		var by, why []string
		for _, o := range p.Owners {
			by = append(by, o.By)
			why = append(why, o.Why)
		}
		attrs := []any{"target", p.Target, "by", strings.Join(by, "; "), "why", strings.Join(why, "; "), "since", p.Since}
		if !p.End.IsZero() {
			attrs = append(attrs, "until", p.End)
		}
		w.Logger.WarnContext(ctx, "target paused", append(attrs, "hint", "intentctl list shows what waits, and intentctl resume ends the pause")...)
		w.loggedAt[p.ID] = time.Now()
	}
}

// handleEnds makes the jobs due that were parked for pauses that have ended.
func (w *pauseWatcher) handleEnds(ctx context.Context, ended, lasting history.Pauses, now time.Time) {
	// At startup, all earlier pauses are new to the watcher.
	recent := slices.DeleteFunc(slices.Clone(ended), func(p history.Pause) bool {
		return !p.End.IsZero() && now.Sub(p.End) > engine.MaxParked
	})
	if len(recent) > 0 && w.unpark(ctx, recent, lasting) != nil {
		return
	}

	for _, p := range ended {
		if _, wasLogged := w.loggedAt[p.ID]; wasLogged {
			w.Logger.InfoContext(ctx, "pause ended", "target", p.Target)
		}
		delete(w.loggedAt, p.ID)
		w.isHandled[p.ID] = true
	}
	if len(lasting) == 0 && slices.ContainsFunc(ended, func(p history.Pause) bool { return !p.Resume }) {
		_ = w.Engine.ClosePauses(ctx) // After an error, the job merely stays open.
	}
}

// unpark makes the waiting jobs of the targets due that are no longer paused, oldest first. The
// index doesn't show which jobs are parked, so it also cuts the backoff of a hold short.
func (w *pauseWatcher) unpark(ctx context.Context, ended, lasting history.Pauses) error {
	var calls errgroup.Group
	calls.SetLimit(perTarget)
	count := 0
	err := engine.List(ctx, w.Log, store.Filter{States: []store.State{store.Active, store.Held}}, func(e store.Entry) {
		if e.Wait == 0 || e.Wait == store.Never || ended.Of(e.Target) == nil || lasting.Of(e.Target) != nil {
			return
		}

		age := e.Due.Sub(e.Since) - e.Wait // by the store's clock
		calls.Go(func() error { return w.Log.Postpone(ctx, e.Job, e.Events, -age) })
		count++
		if count%(8*perTarget) == 0 { // The first jobs needn't wait for a large backlog.
			w.wakeSenders()
		}
	})

	if failed := calls.Wait(); err == nil {
		err = failed
	}
	w.wakeSenders()
	return err
}

func (r *Runner) wakeSenders() {
	r.Wake(store.Enqueued)
	r.Wake(store.Retries)
}

// park makes a paused job due after wait. ends is as [pauses.get] returned it before the job was
// read. If a pause has ended since, the watcher may have missed the job, so it is due at once.
func (s *scheduler) park(ctx context.Context, entry store.Entry, wait time.Duration, ends int) {
	s.release(ctx, entry, wait)
	if _, now := s.pauses.get(); now != ends {
		s.release(ctx, entry, 0)
	}
}
