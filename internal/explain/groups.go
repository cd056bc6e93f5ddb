package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Overview counts the open jobs of a log.
type Overview struct {
	Need, Auto         []*Group // holds that need a decision, and holds that may resolve automatically
	Needing, Resolving int      // number of jobs in Need and in Auto
	Active, Waiting    int      // jobs in progress, and jobs that wait for a call of Worker.Job
	Targets            []string // of all open jobs, sorted

	// Stalls lists requests that need a worker, but that no worker is processing.
	Stalls []Stall
}

// Stall describes requests that no worker is processing.
type Stall struct {
	Target, Text string
	Reason       receipt.Reason // set if a job is damaged
}

// Group describes the holds with the same target and reason.
type Group struct {
	Target string
	Reason receipt.Reason
	Who    Who
	Jobs   int
	Oldest time.Time // when the oldest request was recorded
	manual bool
}

// Service returns the target's display name.
func (g *Group) Service() string { return Service(g.Target) }

// Title says what is wrong.
func (g *Group) Title() string { return named(wordsOf(g.Reason, g.manual).title, g.Target) }

// Next says what to do about it.
func (g *Group) Next() string { return named(wordsOf(g.Reason, g.manual).next, g.Target) }

// Query returns the query that selects the group's holds.
func (g *Group) Query() Query {
	return Query{Target: g.Target, Reason: string(g.Reason), Auto: new(g.Who == Worker)}
}

// Look counts the open jobs. It reads the index, and a few of the oldest jobs.
func Look(ctx context.Context, log store.Store) (*Overview, error) {
	all, err := log.Count(ctx, store.Filter{})
	if err != nil {
		return nil, err
	}
	o := &Overview{}
	for _, c := range all {
		if strings.Contains(c.Target, " ") { // only sealed targets contain spaces
			return nil, ErrSealed
		}
		if c.Target != "" {
			o.Targets = append(o.Targets, c.Target)
		}
		switch c.State {
		case store.Active:
			o.Active += c.Jobs
		case store.Waiting:
			o.Waiting += c.Jobs
		case store.Held:
			o.add(c)
		}
	}
	slices.Sort(o.Targets)
	o.Targets = slices.Compact(o.Targets)
	first := func(a, b *Group) int { return a.Oldest.Compare(b.Oldest) }
	slices.SortFunc(o.Need, first)
	slices.SortFunc(o.Auto, first)
	return o, o.findStalls(ctx, log, all)
}

func (o *Overview) add(c store.Group) {
	reason := receipt.Reason(c.Reason)
	who := wordsOf(reason, c.Manual).who
	groups, jobs := &o.Need, &o.Needing
	if who == Worker {
		groups, jobs = &o.Auto, &o.Resolving
	}
	*jobs += c.Jobs
	for _, g := range *groups {
		if g.Target == c.Target && g.Reason == reason {
			g.Jobs += c.Jobs
			g.Oldest = slices.MinFunc([]time.Time{g.Oldest, c.Oldest}, time.Time.Compare)
			return
		}
	}
	*groups = append(*groups, &Group{c.Target, reason, who, c.Jobs, c.Oldest, c.Manual})
}

// late is how long a job may be overdue before it counts as stalled.
const late = 5 * time.Minute

// findStalls looks at the oldest jobs of the groups that a worker should continue.
func (o *Overview) findStalls(ctx context.Context, log store.Store, all []store.Group) error {
	for _, c := range all {
		if c.State != store.Active && (c.State != store.Held || wordsOf(receipt.Reason(c.Reason), c.Manual).who != Worker) {
			continue
		}
		wait := Count(c.Jobs, "request", "requests") + " to " + Service(c.Target)
		// A worker holds the first few requests to an unknown target, and leaves the others.
		if c.State == store.Active && len(Query{Target: c.Target, Reason: string(receipt.ReasonUnknownTarget)}.Groups(o)) > 0 {
			o.Stalls = append(o.Stalls, Stall{Target: c.Target, Text: wait + " cannot be sent: the service is not configured in the program."})
			continue
		}
		if time.Since(c.Oldest) <= late {
			continue
		}
		entries, err := log.List(ctx, store.Filter{
			States: []store.State{c.State}, Target: c.Target, Reason: c.Reason, Limit: min(c.Jobs, 10),
			After: store.Entry{Index: store.Index{Since: c.Oldest.Add(-time.Millisecond)}},
		})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(entries, func(e store.Entry) bool { return !e.Due.IsZero() && time.Since(e.Due) > late }); i >= 0 {
			o.Stalls = append(o.Stalls, Stall{Target: c.Target, Text: wait + ": a worker is " + Age(time.Since(entries[i].Due)) + " late. Is one running?"})
		}
		// A worker can't record a hold in a damaged job, so the index doesn't show the damage.
		for _, s := range ReadAll(ctx, log, JobsOf(entries)...) {
			if s.State() == Damaged {
				text := "Job " + Plain(s.Job) + " cannot be read, so nothing is sent for it. Run intentctl verify."
				o.Stalls = append(o.Stalls, Stall{c.Target, text, receipt.ReasonCorruptHistory})
				break
			}
		}
	}
	return nil
}

// Rest describes the open jobs that are not held.
func (o *Overview) Rest() string {
	text := Count(o.Active, "job is", "jobs are") + " in progress"
	if o.Waiting > 0 {
		text += ", and " + Count(o.Waiting, "waits", "wait") + " for the next call of the program"
	}
	return text + "."
}

// Targets searches up to 2,000 jobs, open or ended, for the target want. It also
// returns the targets that it saw.
func Targets(ctx context.Context, log store.Store, want string) (others []string, found bool, err error) {
	left := 2000
	err = log.Scan(ctx, true, func(h store.History) error {
		for i := range h.Records {
			if target := detail.Target(h.Records[i].Detail); target != "" && !slices.Contains(others, target) {
				others = append(others, target)
			}
		}
		if found, left = slices.Contains(others, want), left-1; found || left == 0 {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return others, found, err
}
