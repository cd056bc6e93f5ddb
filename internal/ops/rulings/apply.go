package rulings

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/store"
)

// Apply writes the ruling wherever it lands. It reports the number of requests processed to
// progress. If ctx ends, it still finishes the writes that it has begun, so that they are counted.
func (s *Selection) Apply(ctx context.Context, w Writer, progress func(int)) *Tally {
	deadline := time.Now().Add(patience)
	defer s.NameEnded(ctx, w.Log) // That can be slow, and workers keep sending until a cancellation is written.
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		own := deadline
		if r.result == Lands && time.Now().After(own) { // A hold may have been renewed while others were written.
			own = time.Now().Add(time.Second)
		}
		return w.land(ctx, r.Point, s.Ruling, Answer{Result: r.result, hold: r.hold}, own)
	})
}

// MakeDue asks running workers to check the holds now. It skips jobs that have changed since they
// were selected. If [jobs.HasSchedule] is false, the request reaches no worker.
func (s *Selection) MakeDue(ctx context.Context, log store.WorkerStore, progress func(int)) *Tally {
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		return Answer{Result: Saved}, log.Postpone(context.WithoutCancel(ctx), r.Job, r.latest, 0)
	})
}

// each calls fn for every request, for many jobs at once.
func (s *Selection) each(ctx context.Context, progress func(int), fn func(selected) (Answer, error)) *Tally {
	const reportEvery = 1000
	tally := &Tally{Answers: s.clone(), selection: s, callers: s.repeated.clone()}
	var mu sync.Mutex
	count := func(r selected) {
		answer, err := fn(r)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			tally.failed = append(tally.failed, r.id())
			tally.err = err
			return
		}
		tally.add(r.id(), answer)
		if answer.Result == Saved || answer.Result == Yours {
			tally.callers.add(r)
		}
	}

	// A job whose worker was killed takes as long as its lease. All of those wait at once, and they
	// don't hold up the others, which workers are sending in the meantime.
	var free, claimed errgroup.Group
	free.SetLimit(256) // stores commit concurrent appends together
	begun := 0
	for begun < len(s.ready) && ctx.Err() == nil {
		rest := s.ready[begun:]
		n := slices.IndexFunc(rest, func(r selected) bool { return r.Job != rest[0].Job })
		if n < 0 {
			n = len(rest)
		}
		jobs := &free
		if rest[0].waits {
			jobs = &claimed
		}
		jobs.Go(func() error {
			// Start with the job's last request. Ending the first would let a worker send the second.
			for _, r := range slices.Backward(rest[:n]) {
				count(r)
			}
			return nil
		})

		if (begun+n)/reportEvery > begun/reportEvery {
			progress(begun + n)
		}
		begun += n
	}
	_ = free.Wait() // The errors are counted.
	_ = claimed.Wait()

	progress(begun)
	for _, r := range s.ready[begun:] {
		tally.notBegun = append(tally.notBegun, r.id())
	}
	return tally
}
