package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

var states = []string{store.Active.String(), store.Held.String(), store.Waiting.String()}

// query returns the query that the flags describe.
func (c *call) query() (q explain.Query, err error) {
	q = explain.Query{Target: c.target, Reason: c.reason, Job: c.job}
	if c.largest && (c.csv || c.json) {
		return q, misuse("an export is ordered by age: leave out -largest")
	}
	if c.older > 0 {
		q.Before = time.Now().Add(-time.Duration(c.older))
	}
	if c.state != "" {
		i := slices.Index(states, c.state)
		if i < 0 {
			return q, misuse(fmt.Sprintf("there is no state %q%s: a job is %s, %s or %s", c.state, explain.Nearest(c.state, states), states[0], states[1], states[2]))
		}
		q.States = []store.State{store.State(i)}
	}
	if c.reason != "" && !slices.Contains(explain.Reasons(), c.reason) {
		return q, misuse(fmt.Sprintf("there is no reason %q%s", c.reason, explain.Nearest(c.reason, explain.Reasons())))
	}
	return q, nil
}

// checkTarget returns an error if the target is not in the log. Otherwise a
// misspelled target would appear to have no holds.
func (c *call) checkTarget(ctx context.Context, log store.Store, o *explain.Overview) error {
	if c.target == "" || slices.Contains(o.Targets, c.target) {
		return nil
	}
	targets, found, err := explain.Targets(ctx, log, c.target)
	if found || err != nil {
		return err
	}
	return misuse(fmt.Sprintf("no open job has the target %q%s", c.target, explain.Nearest(c.target, append(targets, o.Targets...))))
}

// few is the maximum number of jobs to print.
const few = 50

func list(ctx context.Context, c *call) (err error) {
	q, err := c.query()
	if err != nil {
		return err
	}
	log, err := c.openLog(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	o, err := explain.Look(ctx, log)
	if err == nil {
		err = c.checkTarget(ctx, log, o)
	}
	if err != nil {
		return err
	}
	n, held, notes := 0, q.States == nil || q.States[0] == store.Held, c.out
	switch {
	case c.csv || c.json:
		notes = c.err
		err = explain.Export(c.out, c.json, c.hide, func(fn func(*explain.Timeline) error) error {
			return q.Each(ctx, log, func(s *explain.Timeline) error { n++; return fn(s) })
		})
	case !held || q.Job != "" || c.older > 0 || c.largest:
		if n, err = c.printEntries(ctx, log, q); n == 0 && err == nil {
			fmt.Fprintf(c.out, "No job matches. In the whole log, %s on hold.\n", explain.Count(o.Needing+o.Resolving, "request is", "requests are"))
		}
	default:
		n, err = c.printGroups(ctx, log, o, q)
	}
	alarm := held && n > 0
	for _, stall := range o.Stalls {
		if (c.reason == "" || c.reason == string(stall.Reason)) && c.job == "" && (c.target == "" || c.target == stall.Target) {
			fmt.Fprintln(notes, stall.Text)
			alarm = true
		}
	}
	if err == nil && alarm {
		return status(openHold)
	}
	return err
}

// printGroups prints the groups of a query, and returns how many holds they have.
func (c *call) printGroups(ctx context.Context, log store.Store, o *explain.Overview, q explain.Query) (int, error) {
	need, auto, groups := 0, 0, q.Groups(o)
	for _, g := range groups {
		if g.Who == explain.Worker {
			auto += g.Jobs
		} else {
			need += g.Jobs
		}
	}
	for _, g := range groups {
		fmt.Fprintf(c.out, "%s (%s): %s, the oldest for %s\n  %s %s\n", g.Service(), string(g.Reason), explain.Count(g.Jobs, "request", "requests"),
			explain.Age(time.Since(g.Oldest)), g.Title(), g.Next())
		if need+auto <= few || len(groups) == 1 {
			if _, err := c.printEntries(ctx, log, g.Query()); err != nil {
				return 0, err
			}
		}
	}
	fmt.Fprintf(c.out, "%s a decision, %s may resolve automatically. %s\n", explain.Count(need, "request needs", "requests need"), explain.Number(auto), o.Rest())
	if others := o.Needing + o.Resolving - need - auto; others > 0 {
		fmt.Fprintf(c.out, "%s on hold outside of this filter.\n", explain.Count(others, "request is", "requests are"))
	}
	return need + auto, nil
}

// printEntries prints the first jobs of a query, and returns their number.
func (c *call) printEntries(ctx context.Context, log store.Store, q explain.Query) (int, error) {
	entries, err := q.Entries(ctx, log, few+1)
	timelines := explain.ReadAll(ctx, log, explain.JobsOf(entries[:min(few, len(entries))])...)
	if c.largest && err == nil {
		timelines, err = q.Largest(ctx, log, few, func(n int) { c.statusLine(explain.Number(n) + " amounts compared") })
		c.statusLine("")
	}
	if err != nil {
		return 0, err
	}
	w := tabwriter.NewWriter(c.out, 0, 4, 2, ' ', 0)
	for _, s := range timelines {
		c.printRow(w, s)
	}
	if len(entries) > few {
		fmt.Fprintln(w, "  There are more: -csv and -json have all.")
	}
	return len(timelines), w.Flush()
}

func (c *call) printRow(w *tabwriter.Writer, s *explain.Timeline) {
	what := "the job waits for its program"
	if a := s.Last(); a != nil {
		req, _ := a.Request() // already validated with the history
		what = explain.Route(req.Intent) + "\t" + explain.Title(req.Intent, c.hide)
	}
	if s.Err != nil {
		what = explain.Line(s.Err.Error(), 200)
	}
	fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", explain.Plain(s.Job), s.State(), s.Age(), what)
}

func search(ctx context.Context, c *call) (err error) {
	s := explain.Search{Hide: c.hide, Ended: !c.open, Limit: few, Time: time.Minute}
	s.Progress = func(n int, _ []*explain.Timeline) { c.statusLine(explain.Number(n) + " jobs searched") }
	if len(c.args) > 0 {
		s.Text = strings.TrimSpace(strings.Join(c.args, " "))
	}
	if c.since > 0 {
		s.Decided = time.Now().Add(-time.Duration(c.since))
	}
	if s.Text == "" && c.since == 0 {
		return misuse("find what? Give a text, or -decided 12h")
	}
	log, err := c.openLog(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if c.json || c.csv {
		return explain.Export(c.out, c.json, c.hide, func(fn func(*explain.Timeline) error) error { return s.Each(ctx, log, fn) })
	}
	found, err := s.Run(ctx, log)
	if c.statusLine(""); err != nil && (found.Searched == 0 || ctx.Err() != nil) {
		return err
	}
	w := tabwriter.NewWriter(c.out, 0, 4, 2, ' ', 0)
	for _, j := range found.Jobs {
		c.printRow(w, j)
		if d := j.Decision(); d != nil {
			fmt.Fprintf(w, "  \t%s\n", d)
		}
	}
	for _, b := range found.Bulk {
		fmt.Fprintf(w, "%s requests: %s\n", explain.Number(b.N), b.Decision)
	}
	fmt.Fprintln(w, s.Summary(found))
	return errors.Join(err, w.Flush())
}
