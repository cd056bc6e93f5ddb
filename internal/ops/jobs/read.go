package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

var (
	// ErrNoJob reports that a job isn't recorded in the log.
	ErrNoJob = errors.New("job not found")

	// ErrEnough ends a scan early.
	ErrEnough = errors.New("scan ended early")
)

// timelineOf builds a timeline from the results of a read.
func timelineOf(job string, h store.History, err error) *Timeline {
	if err == nil && h.Events == 0 {
		err = fmt.Errorf("%w: %.300q", ErrNoJob, job)
	}
	if err != nil {
		return &Timeline{ID: job, Job: &history.Job{ID: job}, Err: err, unread: !errors.Is(err, store.ErrCorrupt)}
	}
	return NewTimeline(h)
}

// Read reads one job. It accepts IDs that a worker would refuse, because a damaged job may have
// one.
func Read(ctx context.Context, log store.WorkerStore, job string) *Timeline {
	if job == "" || !utf8.ValidString(job) || strings.Contains(job, "\x00") { // No store accepts such an ID.
		return timelineOf(job, store.History{}, nil)
	}
	h, err := log.View(ctx, job)
	return timelineOf(job, h, err)
}

// ViewEach is like Store.Scan, but is meant for display, and works for a user who may only read. It
// leaves out the job of the pauses, unless that is damaged.
func ViewEach(ctx context.Context, log store.WorkerStore, all bool, fn func(store.History) error) error {
	scan := log.Scan
	if browser := storeadmin.Of(log); browser.ViewEach != nil {
		scan = browser.ViewEach
	}
	return scan(ctx, all, func(h store.History) error {
		if h.Job == ids.Pauses && NewTimeline(h).IsPauses() {
			return nil
		}
		return fn(h)
	})
}

// BatchSize is the number of jobs to read at a time.
const BatchSize = 200

// ReadAll reads jobs by ID, and returns their timelines in the same order. If a job can't be read,
// its timeline's Err is set.
func ReadAll(ctx context.Context, log store.WorkerStore, jobs ...string) []*Timeline {
	return readAll(ctx, log, nil, jobs)
}

// readAll is like ReadAll, but may treat a job as missing if mayMatch, which may be nil, is false
// for its events.
func readAll(ctx context.Context, log store.WorkerStore, mayMatch func([]store.Record) bool, jobs []string) []*Timeline {
	all := make([]*Timeline, len(jobs))
	var histories []store.History
	if browser := storeadmin.Of(log); browser.ViewAll != nil && len(jobs) > 1 {
		// If the batch fails, fall back to single reads, which show which job is the problem.
		if viewed, err := browser.ViewAll(ctx, jobs); err == nil {
			histories = viewed
		}
	}

	// In an outage, each read waits for the store's timeout. If the others were still tried after
	// the first, a page of jobs would take many minutes to fail.
	readers, untilTimeout := errgroup.WithContext(ctx)
	readers.SetLimit(8) // about the size of a store's connection pool
	for i, job := range jobs {
		if histories != nil && mayMatch != nil && !mayMatch(histories[i].Records) {
			all[i] = &Timeline{ID: job, Job: &history.Job{ID: job}, Err: ErrNoJob, unread: true}
			continue
		}

		readers.Go(func() error {
			switch {
			case histories != nil:
				all[i] = timelineOf(job, histories[i], nil)
			case untilTimeout.Err() != nil:
				all[i] = timelineOf(job, store.History{}, context.Cause(untilTimeout))
			default:
				all[i] = Read(ctx, log, job)
			}

			if errors.Is(all[i].Err, context.DeadlineExceeded) {
				return all[i].Err
			}
			return nil
		})
	}
	_ = readers.Wait() // The errors are in the timelines.

	addHeartbeats(ctx, log, all...)
	return all
}

// ReadError returns the first error from the store among the timelines. Such an error says nothing
// about the job itself, so callers must not treat that job as changed or deleted.
func ReadError[T interface{ readError() error }](timelines []T) error {
	for _, t := range timelines {
		if err := t.readError(); err != nil {
			return err
		}
	}
	return nil
}

func (t *Timeline) readError() error {
	if t.unread && !errors.Is(t.Err, ErrNoJob) {
		return t.Err
	}
	return nil
}

// Find reads a job by its ID, by an action ID as shown in log messages and alerts, or by the text
// from which [intent.ID] made its ID. It returns [ErrNoJob] if there is no such job. For a damaged
// job, it returns a timeline whose Err is set.
func Find(ctx context.Context, log store.WorkerStore, id string) (*Timeline, error) {
	t := Read(ctx, log, id)
	if job, _ := ids.Split(id); errors.Is(t.Err, ErrNoJob) {
		parent := Read(ctx, log, job)
		failed := parent.Err != nil && !errors.Is(parent.Err, ErrNoJob)
		if failed || parent.Job.Action(id) != nil {
			t = parent
		}
	}
	if derived := intent.ID(id); errors.Is(t.Err, ErrNoJob) && derived != id {
		if other := Read(ctx, log, derived); !errors.Is(other.Err, ErrNoJob) {
			t = other
		}
	}
	addHeartbeats(ctx, log, t)

	if t.unread {
		return nil, t.Err
	}
	return t, nil
}

// EachDecided calls fn for each job that may have had a decision since a time.
func EachDecided(ctx context.Context, log store.WorkerStore, since time.Time, fn func(store.History) error) error {
	index := storeadmin.Of(log).ScanResolved
	if index == nil {
		return ViewEach(ctx, log, true, func(h store.History) error {
			if n := len(h.Records); n == 0 || h.Records[n-1].CommitMS < since.UnixMilli() {
				return nil
			}
			return fn(h)
		})
	}

	var jobs []string
	readErr := index(ctx, since, func(r store.Record) error {
		if DecisionOf(&r) != nil {
			jobs = append(jobs, strings.Clone(r.JobID)) // it may share memory with its event
		}
		return nil
	})
	slices.Sort(jobs)

	for batch := range slices.Chunk(slices.Compact(jobs), BatchSize) {
		for _, t := range ReadAll(ctx, log, batch...) {
			if len(t.Records) == 0 && !errors.Is(t.Err, ErrNoJob) {
				readErr = t.Err
			} else if err := fn(store.History{Job: t.ID, Records: t.Records, Now: t.Now}); err != nil {
				return err
			}
		}
	}
	return readErr
}

// ProgressEvery is the number of jobs to read between progress reports.
const ProgressEvery = 2000
