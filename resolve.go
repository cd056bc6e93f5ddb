package intentlog

import (
	"context"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog/internal/control"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Resolution is an operator's decision about a hold.
type Resolution string

// The resolutions. The log records each one with the operator's name and reason. A
// resolution can't be undone.
const (
	Confirm Resolution = detail.Confirm // the request took effect; the job continues
	Reject  Resolution = detail.Reject  // the request did not take effect; it is never sent again
	Retry   Resolution = detail.Retry   // send the same request once more, unless a lookup finds its effect
)

// Resolve records an operator's decision about the hold with the given ID, and carries it
// out. by is the operator's name and why the reason; both are required. If the hold has
// ended, Resolve does nothing and returns [ErrNotHeld]. If ctx ends after a [Retry] was
// recorded, [Worker.Run] carries it out.
func (w *Worker) Resolve(ctx context.Context, hold string, r Resolution, by, why string) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := r.check(); err != nil {
		return err
	}
	if err := w.engine.Resolve(ctx, hold, string(r), by, why); err != nil {
		return err
	}
	w.logger.InfoContext(ctx, "hold resolved", "hold", hold, "decision", string(r), "by", by)
	if r != Retry {
		return nil
	}
	return w.await(ctx, func() (err error) {
		job, _ := ids.Job(hold)
		w.recoverJob(ctx, job, true, func(d decision) {
			if d.Intent.Action == "" {
				err = d.Err
			}
		})
		return err
	})
}

// Confirm is like [Worker.Resolve] with [Confirm], and also records the service's ID for the
// effect, such as ch_1. The action's receipt has it as its Reference.
func (w *Worker) Confirm(ctx context.Context, hold, reference, by, why string) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := w.engine.Confirm(ctx, hold, reference, by, why); err != nil {
		return err
	}
	w.logger.InfoContext(ctx, "hold resolved", "hold", hold, "decision", string(Confirm), "by", by)
	return nil
}

// ResolveAll records the same decision about several holds, and returns an error or nil for
// each. It sends no requests: [Worker.Run] carries out a [Retry].
func (w *Worker) ResolveAll(ctx context.Context, holds []string, r Resolution, by, why string) []error {
	leave, err := w.enter()
	if err == nil {
		defer leave()
		err = r.check()
	}
	if err != nil {
		return slices.Repeat([]error{err}, len(holds))
	}
	errs := w.engine.ResolveAll(ctx, holds, string(r), by, why)
	for i, hold := range holds {
		if errs[i] == nil {
			w.logger.InfoContext(ctx, "hold resolved", "hold", hold, "decision", string(r), "by", by)
		}
	}
	return errs
}

func (r Resolution) check() error {
	if r != Confirm && r != Reject && r != Retry {
		return fmt.Errorf("unknown resolution %q: use %q, %q or %q", string(r), Confirm, Reject, Retry)
	}
	return nil
}

// inFile is a log in a local file, such as one of sqlitestore.
type inFile interface {
	store.Store
	Path() string
}

// serveTool serves intentctl until ctx ends: see [Worker.Run].
func (w *Worker) serveTool(ctx context.Context) {
	log, ok := w.log.(inFile)
	if !ok || log.Path() == "" {
		return
	}
	err := control.Serve(ctx, log.Path(), control.Worker{
		Plan: w.Plan, Recover: w.Recover, Confirm: w.Confirm,
		ResolveAll: func(ctx context.Context, holds []string, decision, by, why string) []error {
			return w.ResolveAll(ctx, holds, Resolution(decision), by, why)
		},
		DeleteJobs: w.DeleteJobs,
	}, w.logger)
	if err != nil {
		w.logger.WarnContext(ctx, "intentctl socket unavailable", "error", err)
	}
}
