// Package erase removes the data of jobs that have ended, for recovery.Erase and intentctl erase.
// It selects the jobs, with [Match] or [Old], and [Jobs] erases them. What remains of a job is up
// to [history.Erase]. The store must set the Erase of [storeadmin.Extras].
package erase

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// parallel is how many jobs are erased at once, so that they share the store's commits.
const parallel = 8

// Options configures [Jobs].
type Options struct {
	// DryRun reports what would happen, and changes nothing.
	DryRun bool
	// Cutoff, if set, skips the jobs that [Old] wouldn't select, because they have changed since.
	Cutoff time.Time
	// Progress, if set, is called with the number of jobs that have been started.
	Progress func(int)
}

// Report says what [Jobs] has done. Each job is in one of its lists, which keep the jobs' order.
type Report struct {
	Erased    []string
	Skipped   []string // had no data to erase
	Refused   []Refusal
	Unreached []string // may keep their data, because an error has ended the run
}

// Refusal says why a job keeps its data. Err names the job, and matches [store.ErrJobOpen],
// [store.ErrCorrupt] or [history.ErrUnsupported].
type Refusal struct {
	Job string
	Err error
}

// Jobs erases jobs, each in one transaction. A job that is refused doesn't keep the others from
// being erased. Only an error that isn't about one job ends the run, and is returned.
func Jobs(ctx context.Context, log store.Store, jobs []string, opts Options) (Report, error) {
	e := &eraser{log: log, opts: opts}
	if opts.DryRun {
		var err error
		e.undelivered, err = Undelivered(ctx, log)
		if err != nil {
			return Report{Unreached: jobs}, err
		}
	}

	type result struct {
		done, hadData bool
		refusal       error
	}
	results := make([]result, len(jobs))

	// If ctx ends, the next job fails with its error, so the loop never stops without one.
	group, untilError := errgroup.WithContext(context.WithoutCancel(ctx))
	group.SetLimit(parallel)
	for i := 0; i < len(jobs) && untilError.Err() == nil; i++ {
		if opts.Progress != nil {
			opts.Progress(i)
		}
		group.Go(func() error {
			hadData, err := e.erase(ctx, jobs[i])
			if err != nil && !isRefusal(err) {
				return err
			}
			results[i] = result{true, hadData, err}
			return nil
		})
	}
	err := group.Wait()

	var report Report
	for i, r := range results {
		switch {
		case !r.done:
			report.Unreached = append(report.Unreached, jobs[i])
		case r.refusal != nil:
			report.Refused = append(report.Refused, Refusal{jobs[i], r.refusal})
		case r.hadData:
			report.Erased = append(report.Erased, jobs[i])
		default:
			report.Skipped = append(report.Skipped, jobs[i])
		}
	}
	return report, err
}

func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{store.ErrJobOpen, store.ErrCorrupt, history.ErrUnsupported}, func(kind error) bool {
		return errors.Is(err, kind)
	})
}

type eraser struct {
	log         store.Store
	opts        Options
	undelivered map[string]bool // only in a dry run; otherwise the store checks
}

// erase erases one job, and reports whether it had any data.
func (e *eraser) erase(ctx context.Context, job string) (hadData bool, err error) {
	hadData, err = e.try(ctx, job)
	if errors.Is(err, store.ErrConflict) { // The change may be that another process has erased it.
		hadData, err = e.try(ctx, job)
	}
	if errors.Is(err, store.ErrConflict) {
		err = decide.Mark(fmt.Errorf("job %q has just changed; try again in a minute", job), store.ErrJobOpen)
	}
	return hadData, err
}

func (e *eraser) try(ctx context.Context, job string) (hadData bool, err error) {
	h, err := e.log.Load(ctx, job)
	if err != nil {
		return false, err
	}
	events, err := plan(&h, e.opts.Cutoff)
	switch {
	case len(events) == 0:
		return false, err
	case e.undelivered[job]:
		return true, fmt.Errorf("erase job %q: %w", job, storeadmin.ErrUndelivered)
	case e.opts.DryRun:
		return true, nil
	}

	last := len(events) - 1
	return true, storeadmin.Of(e.log).Erase(ctx, h.Head, events[:last], events[last])
}

// plan is like [history.Erase], but refuses a job that couldn't be deleted. It returns neither
// events nor an error for a job that is to be skipped.
func plan(h *store.History, cutoff time.Time) ([]store.Event, error) {
	if h.Events == 0 || h.Job == ids.Pauses || (!cutoff.IsZero() && !isOld(h, cutoff)) {
		return nil, nil
	}

	events, err := history.Erase(h)
	if errors.Is(err, history.ErrMalformed) {
		err = decide.Mark(err, store.ErrCorrupt)
	}
	if len(events) == 0 {
		return nil, err
	}
	if err := engine.CheckDeletable(h); err != nil {
		return nil, err
	}
	return events, nil
}

// Undelivered returns the jobs that have an outcome which OnOutcome hasn't accepted. The stores
// neither erase nor delete those, and their events don't show it, so a dry run has to ask.
func Undelivered(ctx context.Context, log store.Store) (map[string]bool, error) {
	lister, ok := store.As[store.UndeliveredLister](log)
	if !ok {
		return nil, nil
	}

	outcomes, err := lister.Undelivered(ctx, math.MaxInt32)
	jobs := map[string]bool{}
	for _, o := range outcomes {
		jobs[o.Job] = true
	}
	return jobs, err
}
