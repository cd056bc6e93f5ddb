package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// Recoverer is the part of a worker that checks held requests with their services.
type Recoverer interface {
	Plan(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
	Recover(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
}

// Checked is the result of checking held requests with their services.
type Checked struct {
	At            int      // number of jobs passed to the worker
	Found, Safe   []string // the jobs that it would mark as done, and those that it would send again
	Unclear, Gone int
}

// Asked returns the number of jobs that have a result.
func (c *Checked) Asked() int { return len(c.Found) + len(c.Safe) + c.Unclear + c.Gone }

// Tally is one line of a summary.
type Tally struct {
	N          int
	What, Then string
}

// atOnce is the number of jobs in a batch.
const atOnce = 64

// Check checks the next batch of jobs.
func (c *Checked) Check(ctx context.Context, w Recoverer, jobs []string) error {
	some := jobs[c.At:min(c.At+atOnce, len(jobs))]
	all, err := w.Plan(ctx, some...)
	if err != nil {
		return err
	}
	c.At, c.Gone = c.At+len(some), c.Gone+len(some)-len(all)
	for _, d := range all {
		switch {
		case d.Kind == recovery.Reconcile:
			c.Found = append(c.Found, d.Job)
		case d.Kind == recovery.Retry:
			c.Safe = append(c.Safe, d.Job)
		case d.Err == nil && d.Reason != receipt.ReasonNoLookup && d.Reason != receipt.ReasonUnknownTarget:
			c.Unclear++
		}
	}
	return nil
}

// Apply carries out one batch of the plan, first Found and then Safe, and returns
// the start of the next batch. It looks up each request in Found again, and skips it
// if the worker would now send it.
func (c *Checked) Apply(ctx context.Context, w Recoverer, from int) (to int, err error) {
	var jobs []string
	if from < len(c.Found) {
		again := Checked{At: from}
		err = again.Check(ctx, w, c.Found)
		jobs, to = again.Found, again.At
	} else {
		to = min(from+atOnce, len(c.Found)+len(c.Safe))
		jobs = c.Safe[from-len(c.Found) : to-len(c.Found)]
	}
	if len(jobs) > 0 { // an empty list would select all jobs
		_, err = w.Recover(ctx, jobs...)
	}
	return to, err
}

// Lines summarizes a check of the given number of jobs.
func (c *Checked) Lines(of int) (lines []Tally) {
	for _, l := range []Tally{
		{len(c.Found), "It happened", "Would be marked as done."},
		{len(c.Safe), "A retry is safe", "Would be sent again."},
		{c.Unclear, "Still unclear", "Would stay on hold."},
		{c.Gone, "No longer on hold", "Nothing is left to do."},
		{of - c.Asked(), "Not asked", "Would stay on hold."},
	} {
		if l.N > 0 {
			lines = append(lines, l)
		}
	}
	return lines
}

// Resolved counts the jobs whose requests all have an outcome.
func Resolved(ctx context.Context, log store.Store, jobs []string) (n int) {
	for some := range slices.Chunk(jobs, batch) {
		for _, s := range ReadAll(ctx, log, some...) {
			if s.Err == nil && s.Open() == nil {
				n++
			}
		}
	}
	return n
}

// Recovered describes the result of a worker's check of one request.
func Recovered(d recovery.Decision) string {
	switch {
	case d.Kind == recovery.Reconcile && d.Err == nil:
		return "It happened. It is marked as done."
	case d.Kind == recovery.Retry && d.Err == nil:
		return "It was sent again, and is done."
	case d.Reason == "" && d.Err != nil:
		return Line(d.Err.Error(), 300) + "."
	}
	title := strings.TrimSuffix(named(wordsOf(d.Reason, false).title, d.Intent.Target), ".")
	return "It is still on hold. " + title + seen(&detail.Hold{Message: d.Message}) + "."
}

// Audit summarizes a whole log.
type Audit struct {
	Events, Open, Held, Ended int
	Old                       int // ended before the given time
	Broken                    []error
}

// AuditLog reads every event, and validates every job as a worker would.
func AuditLog(ctx context.Context, log store.Store, before time.Time) (*Audit, error) {
	c := &Audit{}
	err := log.Scan(ctx, true, func(h store.History) error {
		s := NewTimeline(h)
		c.Events += len(h.Records)
		switch {
		case errors.Is(s.Err, ErrSealed):
			return s.Err
		case s.Err != nil:
			c.Broken = append(c.Broken, s.Err)
		case s.Case() != nil:
			c.Held++
		case !s.Facts.Over():
			c.Open++
		default:
			if c.Ended++; s.Facts.LastMS < before.UnixMilli() {
				c.Old++
			}
		}
		return nil
	})
	return c, err
}
