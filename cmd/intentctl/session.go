package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/control"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// session is an open log that implements console.Worker. It makes changes through
// the running worker if the log is a file, or else through an engine without
// services.
type session struct {
	log      store.Store
	call     *call
	writable bool // log is open for writing
}

// session opens the log. If write is true, it opens a file for writing unless a
// worker is using it. That also makes reads faster.
func (c *call) session(ctx context.Context, write bool) (d *session, err error) {
	d = &session{call: c, writable: !c.embedded()}
	if write && c.embedded() {
		worker, none := control.Dial(c.log)
		if d.writable = errors.Is(none, control.ErrNoWorker); none == nil {
			worker.Close()
		}
	}
	if d.log, err = c.openLog(ctx, d.writable); errors.Is(err, store.ErrLocked) {
		err = fmt.Errorf("%w, and cannot be reached: does it call Worker.Run?", err)
	}
	return d, err
}

// Log returns the log.
func (d *session) Log() store.Store { return d.log }

// act performs an operation through the running worker, or directly on the log.
func (d *session) act(ctx context.Context, ask func(*control.Client) error, do func(store.Store) error) error {
	if d.writable {
		return do(d.log)
	}
	worker, err := control.Dial(d.call.log)
	if err == nil {
		defer worker.Close()
		return ask(worker)
	}
	alone, err := d.call.session(ctx, true) // lock the file only briefly, so that a service can start
	if err != nil {
		return err
	}
	return errors.Join(do(alone.log), alone.log.Close())
}

// Plan asks the running worker.
func (d *session) Plan(ctx context.Context, jobs ...string) (all []recovery.Decision, err error) {
	if !d.call.embedded() {
		return nil, fmt.Errorf("only a worker can ask other services: %w", errors.ErrUnsupported)
	}
	worker, err := control.Dial(d.call.log)
	if err != nil {
		return nil, fmt.Errorf("only a worker can ask other services: %w: %w", errors.ErrUnsupported, err)
	}
	defer worker.Close()
	return worker.Plan(ctx, jobs...)
}

// Recover calls the running worker. If none is reachable, it leaves the jobs to the
// next worker that polls the log.
func (d *session) Recover(ctx context.Context, jobs ...string) (all []recovery.Decision, err error) {
	err = d.act(ctx, func(worker *control.Client) error {
		all, err = worker.Recover(ctx, jobs...)
		return err
	}, func(log store.Store) error {
		for _, job := range jobs {
			s, err := explain.Read(ctx, log, job)
			// A due time would make a hold that needs a decision appear to resolve
			// automatically.
			if err == nil && s.Facts.Index().Wait != store.Never {
				err = log.Postpone(ctx, job, s.Events, 0)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return all, err
}

// ResolveAll records a decision about many holds.
func (d *session) ResolveAll(ctx context.Context, holds []string, r intentlog.Resolution, by, why string) (errs []error) {
	err := d.act(ctx, func(worker *control.Client) error {
		errs = worker.ResolveAll(ctx, holds, string(r), by, why)
		return nil
	}, func(log store.Store) error {
		errs = engine.New(log, engine.Options{}).ResolveAll(ctx, holds, string(r), by, why)
		return nil
	})
	if errs == nil {
		errs = slices.Repeat([]error{err}, len(holds))
	}
	return errs
}

// Confirm records that a held request took effect, with the service's ID for the effect.
func (d *session) Confirm(ctx context.Context, hold, reference, by, why string) error {
	return d.act(ctx, func(worker *control.Client) error {
		return worker.Confirm(ctx, hold, reference, by, why)
	}, func(log store.Store) error {
		return engine.New(log, engine.Options{}).Confirm(ctx, hold, reference, by, why)
	})
}
