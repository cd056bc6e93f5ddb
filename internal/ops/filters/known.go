package filters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// ErrUnknownAction reports that a filter names an action that doesn't appear in the log.
var ErrUnknownAction = errors.New("unknown action")

// CheckAction returns [ErrUnknownAction] unless the filter selects an action of the log. A
// misspelled name would otherwise look as if no wrong request had been made.
func (f Filter) CheckAction(ctx context.Context, log store.WorkerStore) (err error) {
	if f.Action == "" {
		return nil
	}

	// The open jobs come first, because they are few, and usually have it.
	var names jobs.Names
	for _, all := range []bool{false, true} {
		names = jobs.Names{}
		isFound := false
		err = jobs.ViewEach(ctx, log, all, func(h store.History) error {
			for i := range h.Records {
				if r := &h.Records[i]; r.Type == store.ActionRequested {
					isFound = isFound || f.HasAction(r.ActionID)
					names.Add(r.ActionID)
				}
			}
			if isFound {
				return jobs.ErrEnough
			}
			return nil
		})
		if isFound {
			return nil
		}
	}

	switch {
	case err != nil:
		return err
	case len(names) == 0:
		return fmt.Errorf("%w %.80q: the log has no actions", ErrUnknownAction, f.Action)
	}
	return fmt.Errorf("%w %.80q: the log has %s; give a name without its job, and to match a prefix, end it with *", ErrUnknownAction, f.Action, names)
}

// ErrUnknownTarget reports that a filter names a target that doesn't appear in the log.
var ErrUnknownTarget = errors.New("unknown target")

// IsMisspelled reports whether an error is about a name in a filter that the log doesn't know.
func IsMisspelled(err error) bool {
	return errors.Is(err, ErrUnknownTarget) || errors.Is(err, ErrUnknownAction)
}

// FindTarget returns a pattern for targets as the log spells it, so that Bank, as a service is
// displayed, selects bank. If no job of the log has such a target, it returns the pattern and
// [ErrUnknownTarget]. Otherwise a misspelled name would look like a target that has no holds.
// open has the counts of the open jobs.
func FindTarget(ctx context.Context, log store.WorkerStore, open []store.Group, pattern string) (string, error) {
	targets := map[string]bool{}
	for _, g := range open {
		targets[g.Target] = true
	}
	if spelled := spelling(pattern, slices.Collect(maps.Keys(targets))...); pattern == "" || spelled != "" {
		return spelled, nil
	}

	// The target has nothing open, or only actions that wait behind others.
	var spelled string
	err := jobs.ViewEach(ctx, log, true, func(h store.History) error {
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
				return jobs.ErrEnough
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
