package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// pausePatterns are the targets that an operator pauses. All but the last cover the bank.
var pausePatterns = []string{"bank", "*", "bank/other"}

var badRelease = intentlog.Cancellation{By: "ada", Why: "wrong prices"}

// promisedPauses is what the operators were told. It never comes from the log.
type promisedPauses struct {
	mu        sync.Mutex
	byPattern map[string]promise
}

// A promise is a pause that has returned. Its times are by the log's clock.
type promise struct {
	since time.Time
	ends  map[string]time.Time // by operator
}

func (p promise) lasts(now time.Time) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.ends)), now.Before)
}

func (p *promisedPauses) set(pattern, by string, now, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.byPattern[pattern].lasts(now) {
		p.byPattern[pattern] = promise{now, map[string]time.Time{}}
	}
	p.byPattern[pattern].ends[by] = end
}

// shorten ends an operator's own pause at the given time, unless it ends earlier.
func (p *promisedPauses) shorten(pattern, by string, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ends := p.byPattern[pattern].ends; end.Before(ends[by]) {
		ends[by] = end
	}
}

func (p *promisedPauses) end(pattern string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byPattern, pattern)
}

// coverBank returns when each of the pauses returned that cover the bank now.
func (p *promisedPauses) coverBank(now time.Time) (since []time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pattern := range []string{"bank", "*"} {
		if p.byPattern[pattern].lasts(now) {
			since = append(since, p.byPattern[pattern].since)
		}
	}
	return since
}

// checkPause checks a request that is starting. Once a pause has returned, that is allowed only if
// the log showed the request in flight by then, and has since answered the process slowly.
func (n network) checkPause(action string) {
	job, _ := ids.Split(action)
	n.log.mu.Lock()
	view := n.log.views[job]
	n.log.mu.Unlock()

	for _, since := range n.paused.coverBank(n.clock()) {
		at := n.clock().UTC().Format("15:04:05.000")
		switch {
		case view.wrote.After(since):
			n.Errorf("%s was claimed and sent during a pause, at %s", action, at)
		case !n.log.wasSlowSince(view.wroteAt):
			n.Errorf("%s was sent during a pause, at %s, although the log was quick", action, at)
		default:
			n.count("missed a pause")
		}
	}
}

// operatePauses pauses and resumes through a faulty connection, until the faults end. A command that
// fails may or may not have taken effect, so it ends the promise of an earlier pause, and makes none.
func (w *world) operatePauses() {
	log := newHandle(w.log, w.over, false)
	for !w.isCalm() {
		time.Sleep(w.upTo(90 * time.Second))
		pattern := pausePatterns[w.intN(len(pausePatterns))]
		for n := 1 + w.intN(3); n > 0 && !w.isCalm(); n-- {
			w.tryPause(log, pattern)
			time.Sleep(w.upTo(20 * time.Second))
			if w.intN(2) == 0 {
				w.tryPause(log, pattern)
				time.Sleep(w.upTo(20 * time.Second))
			}
			w.tryResume(log, pattern)
		}
	}
}

func (w *world) tryPause(log store.Store, pattern string) {
	var until time.Time
	end := w.clock().Add(24 * time.Hour)
	if w.chance(3) {
		until = w.clock().Add(w.upTo(30 * time.Second)).Truncate(time.Millisecond)
		end = until
	}

	by := []string{"ada", "bob"}[w.intN(2)]
	w.paused.shorten(pattern, by, end)
	if recovery.Pause(w.running, log, pattern, intentlog.Cancellation{By: by}, until) == nil {
		w.count("pauses")
		w.paused.set(pattern, by, w.clock(), end)
	}
}

func (w *world) tryResume(log store.Store, pattern string) {
	ctx, leave := context.WithTimeout(w.running, w.upTo(10*time.Second))
	defer leave()
	w.paused.end(pattern)
	_ = recovery.Resume(ctx, log, pattern, badRelease)
}

// endFaults stops the faults, and ends the pauses that the operator has left.
func (w *world) endFaults() {
	w.stopFaults()
	w.operator.Wait()
	time.Sleep(store.MaxAppendDelay / 2) // A pause that has failed may still be stored.
	w.resumeAll()
}

func (w *world) resumeAll() {
	for _, pattern := range []string{"*", "bank", "bank/other"} {
		w.paused.end(pattern)
		require.NoError(w, recovery.Resume(w.Context(), w.log.truth.Reopen(), pattern, badRelease))
	}
}

// checkQuietPause makes calls for new jobs during a pause without faults, and checks that their
// requests only wait. It then resumes, and returns the jobs whose first request can be sent.
func (w *world) checkQuietPause(calls []func(job string)) (waiting []string) {
	w.tryPause(w.log.truth.Reopen(), "bank")
	var jobs []string
	for i, call := range calls {
		job := fmt.Sprint("paused-", i)
		jobs = append(jobs, job)
		for range 2 {
			w.callers.Go(func() { call(job) }) // The process may have died.
		}
	}

	heads := func() map[string]store.Head {
		byJob := map[string]store.Head{}
		for _, job := range jobs {
			byJob[job] = w.truth(job).Head
		}
		return byJob
	}
	time.Sleep(time.Minute)
	before := heads()
	time.Sleep(time.Minute)
	if after := heads(); !maps.Equal(before, after) {
		w.Errorf("a pause has added events: %v became %v", before, after)
	}

	for _, job := range jobs {
		a := w.truth(job).Open()
		switch {
		case a == nil:
		case a.Status != history.Requested || a.Requests() > 0:
			w.Errorf("%s is %s with %d requests, although it has only waited for a pause", a.ID, a.Status, a.Requests())
		default:
			w.count("waited for a pause")
			waiting = append(waiting, job)
		}
	}
	w.resumeAll()
	return waiting
}

// checkBacklogStarts checks that a running worker takes up the jobs that a pause has left waiting.
func (w *world) checkBacklogStarts(jobs []string) {
	time.Sleep(2 * time.Second)
	for _, job := range jobs {
		if a := w.truth(job).Actions[0]; a.Status == history.Requested && a.Requests() == 0 {
			w.Errorf("%s still waits two seconds after the resume", a.ID)
		}
	}
}

// operateStops stops an open action now and then, until the faults end. The operators who resolve
// holds undo some of that.
func (w *world) operateStops() {
	log := newHandle(w.log, w.over, false)
	for !w.isCalm() {
		time.Sleep(w.upTo(time.Minute))
		open := w.open()
		if len(open) == 0 {
			continue
		}

		if a := w.truth(open[w.intN(len(open))].Job).Open(); a != nil {
			job, name := ids.Split(a.ID)
			w.checkCancel(a.ID, recovery.Cancel(w.running, log, job, name, intentlog.Cancellation{By: "ada", Stop: true}))
		}
	}
}

// cancellation returns the terms of a random Cancel.
func (w *world) cancellation() intentlog.Cancellation {
	return intentlog.Cancellation{Stop: w.intN(2) == 0}
}

// checkCancel checks the result of a Cancel.
func (w *world) checkCancel(action string, err error) {
	if err == nil {
		w.check(action, noEffect)
	}
	if !errors.Is(err, decide.ErrStopped) {
		return
	}
	w.count("stops")
	if _, wasEver := w.log.stopOf(action); !wasEver {
		w.Errorf("%s is said to be stopped, and the log has no stop", action)
	}
}
