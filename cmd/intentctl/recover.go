package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/intentlog/intentlog/internal/explain"
)

// recoverHeld checks held requests with their services. If flags select the
// requests, it carries out only the plan that the check has shown.
func recoverHeld(ctx context.Context, c *call) (err error) {
	d, err := c.session(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.log.Close()) }()
	all, err := c.chosen(ctx, d.log)
	if err != nil {
		return err
	}
	var jobs []string
	for i, manual := range all.Manual {
		if !manual || len(c.args) > 0 {
			jobs = append(jobs, all.Job(i))
		}
	}
	if len(c.args) > 0 {
		decisions, err := d.Recover(ctx, jobs...)
		for _, one := range decisions {
			fmt.Fprintf(c.out, "%s  %s\n", one.Job, explain.Recovered(one))
		}
		c.printResolved(ctx, d, jobs)
		return err
	}
	if n := len(all.Holds) - len(jobs); n > 0 {
		fmt.Fprintf(c.out, "%8s  Not asked. They need a decision.\n", explain.Number(n))
	}
	checked, err := c.check(ctx, d, jobs)
	if checked == nil {
		return err
	}
	jobs = slices.Concat(checked.Found, checked.Safe)
	for at := 0; at < len(jobs) && err == nil; {
		at, err = checked.Apply(context.WithoutCancel(ctx), d, at)
		c.progress(at, len(jobs))
		err = cmp.Or(err, ctx.Err())
	}
	c.printResolved(ctx, d, jobs)
	return err
}

// check prints a worker's plan for the jobs. It returns the plan if the user has
// approved it, and nil otherwise.
func (c *call) check(ctx context.Context, d *session, jobs []string) (checked *explain.Checked, err error) {
	checked = &explain.Checked{}
	for checked.At < len(jobs) && err == nil {
		err = checked.Check(ctx, d, jobs)
		c.progress(checked.At, len(jobs))
	}
	c.progress(len(jobs), len(jobs))
	if errors.Is(err, errors.ErrUnsupported) {
		if c.yes { // leave the jobs to any running worker
			return &explain.Checked{Safe: jobs}, nil
		}
		return nil, fmt.Errorf("%w. To have the next worker that runs check them, add: -yes", err)
	}
	for _, l := range checked.Lines(len(jobs)) {
		fmt.Fprintf(c.out, "%8s  %s. %s\n", explain.Number(l.N), l.What, l.Then)
	}
	slices.Sort(checked.Found)
	slices.Sort(checked.Safe)
	plan := fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, checked.Found, checked.Safe)))
	switch {
	case err != nil:
		return nil, err
	case c.plan != "" && c.plan != plan:
		return nil, fmt.Errorf("the result has changed since the last check. Nothing was done. To do this instead, use: -plan %s", plan)
	case len(checked.Found)+len(checked.Safe) == 0:
		fmt.Fprintln(c.out, "Nothing was sent and nothing was changed.")
	case c.yes || c.plan != "":
		return checked, nil
	default:
		fmt.Fprintf(c.out, "Nothing was sent and nothing was changed. To do this, add: -plan %s\n", plan)
	}
	return nil, nil
}

// printResolved prints how many of the jobs now have an outcome.
func (c *call) printResolved(ctx context.Context, d *session, jobs []string) {
	n := explain.Resolved(context.WithoutCancel(ctx), d.log, jobs)
	c.progress(len(jobs), len(jobs))
	fmt.Fprintf(c.out, "%s of %s resolved.", explain.Number(n), explain.Count(len(jobs), "request", "requests"))
	if n < len(jobs) {
		fmt.Fprint(c.out, " A running worker checks the others, unless they need a decision.")
	}
	fmt.Fprintln(c.out)
}
