package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// ErrUnknownAction reports that a filter names an action that doesn't appear in the log.
var ErrUnknownAction = errors.New("unknown action")

// matchesName reports whether a pattern selects the action with an ID. An empty pattern selects all,
// and a trailing * matches any rest of the action's name.
func matchesName(pattern, action string) bool {
	_, name := ids.Split(action)
	if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
		return strings.HasPrefix(name, prefix)
	}
	return pattern == "" || pattern == name
}

// actionFilter selects actions by their name, and by the time since which they were recorded.
type actionFilter struct {
	name  string // as for matchesName
	since time.Time
}

// mayMatch reports whether a job with these events may have a row for the filter. That is much
// faster than building the job's timeline.
func (f actionFilter) mayMatch(records []store.Record) bool {
	return f == actionFilter{} || slices.ContainsFunc(records, func(r store.Record) bool {
		return matchesName(f.name, r.ActionID) && !time.UnixMilli(r.CommitMS).Before(f.since)
	})
}

// checkAction returns [ErrUnknownAction] unless the pattern selects an action of the log. A
// misspelled name would otherwise look as if no wrong request had been made.
func checkAction(ctx context.Context, log store.WorkerStore, pattern string) (err error) {
	if pattern == "" {
		return nil
	}

	// The open jobs come first, because they are few, and usually have it.
	var names Names
	for _, all := range []bool{false, true} {
		names = Names{}
		isFound := false
		err = ViewEach(ctx, log, all, func(h store.History) error {
			for i := range h.Records {
				if r := &h.Records[i]; r.Type == store.ActionRequested {
					isFound = isFound || matchesName(pattern, r.ActionID)
					names.add(r.ActionID)
				}
			}
			if isFound {
				return errEnough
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
		return fmt.Errorf("%w %.80q: the log has no actions", ErrUnknownAction, pattern)
	}
	return fmt.Errorf("%w %.80q: the log has %s; give a name without its job, and to match a prefix, end it with *", ErrUnknownAction, pattern, names)
}
