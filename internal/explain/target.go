package explain

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// ErrUnknownTarget reports that a query names a target that doesn't appear in the log.
var ErrUnknownTarget = errors.New("unknown target")

// Prepare returns a query with what it needs to know about the log.
func (o *Overview) Prepare(q Query) Query {
	q.mixed = slices.ContainsFunc(o.counts, func(g store.Group) bool { return g.State == store.Held && hasSeveralHolds(g.Reason) })
	return q
}

// Complete is like [Overview.Prepare] for a query that an operator has typed. It fails if the log
// doesn't know its target or its action; see [IsMisspelled].
func (o *Overview) Complete(ctx context.Context, log store.WorkerStore, q Query) (_ Query, err error) {
	q.Target, err = o.FindTarget(ctx, log, q.Target)
	if err == nil {
		err = checkAction(ctx, log, q.Action)
	}
	return o.Prepare(q), err
}

// Complete returns the search with its target as the log spells it. It fails as [Overview.Complete]
// does.
func (s Search) Complete(ctx context.Context, log store.WorkerStore) (Search, error) {
	if err := checkAction(ctx, log, s.Action); err != nil || s.Target == "" {
		return s, err
	}
	o, err := ReadOverview(ctx, log)
	if err == nil {
		s.Target, err = o.FindTarget(ctx, log, s.Target)
	}
	return s, err
}

// IsMisspelled reports whether an error is about a name in a filter that the log doesn't know.
func IsMisspelled(err error) bool {
	return errors.Is(err, ErrUnknownTarget) || errors.Is(err, ErrUnknownAction)
}

// FindTarget returns a pattern for targets as the log spells it, so that Bank, as a service is
// displayed, selects bank. If no job of the log has such a target, it returns the pattern and
// [ErrUnknownTarget]. Otherwise a misspelled name would look like a target that has no holds.
func (o *Overview) FindTarget(ctx context.Context, log store.WorkerStore, pattern string) (string, error) {
	targets := map[string]bool{}
	for _, g := range o.counts {
		targets[g.Target] = true
	}
	if spelled := spelling(pattern, slices.Collect(maps.Keys(targets))...); pattern == "" || spelled != "" {
		return spelled, nil
	}

	// The target has nothing open, or only actions that wait behind others.
	var spelled string
	err := ViewEach(ctx, log, true, func(h store.History) error {
		for i := range h.Records {
			if h.Records[i].Type != store.ActionRequested {
				continue
			}
			a := history.Action{Detail: h.Records[i].Detail}
			if target := a.Target(); !targets[target] {
				targets[strings.Clone(target)] = true
				spelled = spelling(pattern, target)
			}
			if spelled != "" {
				return errEnough
			}
		}
		return nil
	})
	if spelled != "" {
		return spelled, nil
	}
	if err != nil {
		return pattern, err
	}

	services := map[string]bool{}
	for target := range targets {
		services[ids.Service(target)] = true
	}
	delete(services, "")
	known := fmt.Sprint(slices.Sorted(maps.Keys(services)))
	return pattern, fmt.Errorf("%w %.80q: the services are %.300s; to match a prefix, end it with *", ErrUnknownTarget, pattern, known)
}

// spelling returns the pattern if it selects one of the targets, and otherwise the first form of it
// in another case that does. It returns "" if there is none.
func spelling(pattern string, targets ...string) string {
	if slices.ContainsFunc(targets, func(target string) bool { return ids.MatchesTarget(pattern, target) }) {
		return pattern
	}

	slices.Sort(targets)
	n := len(strings.TrimSuffix(pattern, "*"))
	for _, target := range targets {
		if len(target) >= n && strings.EqualFold(target[:n], pattern[:n]) && ids.MatchesTarget(target[:n]+pattern[n:], target) {
			return target[:n] + pattern[n:]
		}
	}
	return ""
}
