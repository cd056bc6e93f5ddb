package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// chosen returns the holds that the arguments name or the flags select.
func (c *call) chosen(ctx context.Context, log store.Store) (all explain.Selection, err error) {
	switch filtered := c.target != "" || c.reason != "" || c.job != "" || c.older > 0; {
	case filtered == (len(c.args) > 0):
		return all, misuse("which requests? Either name jobs, or use -target, -reason, -job or -older")
	case !filtered:
		return c.named(ctx, log)
	}
	q, err := c.query()
	if err == nil {
		all, _, err = q.Select(ctx, log, math.MaxInt64)
	}
	if err != nil || len(all.Holds) > 0 {
		return all, err
	}
	o, err := explain.Look(ctx, log)
	if err != nil {
		return all, err
	}
	return all, cmp.Or(c.checkTarget(ctx, log, o), errors.New("no request that can be decided matches. Nothing was done"))
}

// named returns the holds that the arguments name. An argument is the ID of a job, an
// action or a hold.
func (c *call) named(ctx context.Context, log store.Store) (all explain.Selection, err error) {
	for some := range slices.Chunk(c.args, 200) {
		for i, s := range explain.FindAll(ctx, log, some...) {
			if job, ok := ids.Job(some[i]); ok && errors.Is(s.Err, explain.ErrNoJob) {
				if s, err := explain.Read(ctx, log, job); err == nil {
					if !all.Add(s.Case()) || s.Open().Hold != some[i] {
						return all, fmt.Errorf("the hold of %q has changed: see intentctl trace. Nothing was done", job)
					}
					continue
				}
			}
			ok := all.Add(s.Case())
			switch {
			case s.Err != nil:
				return all, s.Err
			case !ok && s.Case() != nil:
				return all, fmt.Errorf("no decision is possible about %q: see intentctl trace. Nothing was done", some[i])
			case !ok, some[i] != s.Job && some[i] != s.Open().ID: // the job's hold may be on another action
				return all, fmt.Errorf("%q is not on hold. Nothing was done", some[i])
			}
		}
	}
	return all, nil
}

// resolve returns the command that records a decision.
func resolve(r intentlog.Resolution) func(context.Context, *call) error {
	return func(ctx context.Context, c *call) (err error) {
		if c.reference != "" && len(c.args) != 1 {
			return misuse("a reference belongs to one request: name one job")
		}
		d, err := c.session(ctx, len(c.args) > 0 || c.count > 0)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, d.log.Close()) }()
		all, err := c.chosen(ctx, d.log)
		if ctx.Err() != nil {
			return errors.New("interrupted. Nothing was done")
		}
		if err != nil {
			return err
		}
		n := len(all.Holds)
		if r == intentlog.Retry {
			c.warn(all.Risks)
		}
		// With a filter, the operator must repeat the count, to confirm that the filter
		// selects the intended holds.
		switch {
		case len(c.args) == 0 && c.count == 0:
			fmt.Fprintf(c.out, "%s, such as %s.\nNothing was done. To decide about all of them, add: -count %d\n", explain.Count(n, "request", "requests"), all.Job(0), n)
			return nil
		case c.count != 0 && c.count != n:
			return fmt.Errorf("%s on hold now, and not %s. Nothing was done", explain.Count(n, "request is", "requests are"), explain.Number(c.count))
		case c.by == "" || c.why == "":
			return misuse(`a decision needs a name and a reason. Add: -by ada -why "on the statement"`)
		}
		if err := (detail.Resolution{By: c.by, Reason: c.why, Reference: c.reference}).Check(); err != nil {
			return misuse(err.Error())
		}
		return c.record(ctx, d, all, r)
	}
}

// record saves a decision about each hold. It prints a summary even if it is
// interrupted.
func (c *call) record(ctx context.Context, d *session, all explain.Selection, r intentlog.Resolution) error {
	const atOnce = 1000
	// Finish the current batch. Otherwise the summary would miss decisions that a
	// worker is still recording.
	batch := context.WithoutCancel(ctx)
	sum := &explain.Saved{Of: len(all.Holds)}
	for at := 0; at < len(all.Holds) && ctx.Err() == nil; at += atOnce {
		holds := all.Holds[at:min(at+atOnce, len(all.Holds))]
		if c.reference != "" {
			sum.Add([]error{d.Confirm(batch, holds[0], c.reference, c.by, c.why)})
		} else {
			sum.Add(d.ResolveAll(batch, holds, r, c.by, c.why))
		}
		c.progress(at+len(holds), len(all.Holds))
	}
	if ctx.Err() != nil {
		c.progress(len(all.Holds), len(all.Holds))
		fmt.Fprint(c.out, "Interrupted: ")
	}
	fmt.Fprintln(c.out, sum.String()+".")
	for _, l := range sum.Lines() {
		fmt.Fprintf(c.out, "%8s  %s. %s\n", explain.Number(l.N), l.What, l.Then)
	}
	if sum.Saved < len(all.Holds) {
		return status(failed)
	}
	if ctx.Err() == nil {
		fmt.Fprintln(c.out, explain.IfWrong(string(r), "the service"))
	}
	return nil
}

// warn prints the risks of a duplicate effect after a retry.
func (c *call) warn(risks map[string]int) {
	for _, risk := range slices.Sorted(maps.Keys(risks)) {
		fmt.Fprintf(c.out, "%s can happen twice. %s\n", explain.Count(risks[risk], "request", "requests"), risk)
	}
}
