// Package filters has the [Filter] that lists and searches share. It parses periods, and checks names
// against the log, so that a typo can't look like good news.
package filters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/store"
)

// Filter has what lists and searches can both select by. The zero Filter selects everything.
type Filter struct {
	// Target is a target's name or its leading parts: "bank" selects bank and bank/tenant-17, but
	// not banking. A trailing * matches any prefix, so "bank*" selects all three.
	Target string

	Job    string // a part of the job ID, or its start if it ends in *; case matters
	Action string // the name of an action; a trailing * matches any rest

	// Since and Until are the ends of a period, which includes both. Each may be zero.
	Since, Until time.Time
}

// Clean trims the filter's texts. It returns an error for a job that no ID can match, which would
// look as if nothing were left to cancel. It also refuses a lone *, which is what "$PREFIX*" becomes
// without its variable.
func (f Filter) Clean() (Filter, error) {
	f.Target = display.Trim(f.Target)
	f.Job = display.Trim(f.Job)
	f.Action = display.Trim(f.Action)

	switch {
	case f.Job == "":
	case f.Job == "*":
		return f, errors.New("a lone * would select every job: put the start of an ID before it, as in 42/*")
	case strings.Contains(f.JobText(), "*"):
		return f, fmt.Errorf("invalid job %.80q: a * can only come last, as in 42/*; without one, the text may be anywhere in the ID", f.Job)
	case ids.Check("job ID", f.JobText(), ids.Max) != nil:
		return f, fmt.Errorf("invalid job %.80q: an ID has up to %d ASCII letters, digits and . _ : / -, and no spaces or quotes; "+
			"to look for other text, search for it with find", f.Job, ids.Max)
	}
	return f, nil
}

// JobText returns what the ID of every selected job contains. A store can't filter by more than
// that, so it also lists and counts 142/mail for the prefix 42/.
func (f Filter) JobText() string { return strings.TrimSuffix(f.Job, "*") }

// IsJobPrefix reports whether the filter selects jobs by the start of their ID.
func (f Filter) IsJobPrefix() bool { return strings.HasSuffix(f.Job, "*") }

// HasJob reports whether the filter selects the job with an ID.
func (f Filter) HasJob(id string) bool {
	if f.IsJobPrefix() {
		return strings.HasPrefix(id, f.JobText())
	}
	return strings.Contains(id, f.Job)
}

// HasTarget reports whether the filter selects a target.
func (f Filter) HasTarget(target string) bool { return ids.MatchesTarget(f.Target, target) }

// HasAction reports whether the filter selects the name of the action with an ID.
func (f Filter) HasAction(id string) bool {
	_, name := ids.Split(id)
	if prefix, isPrefix := strings.CutSuffix(f.Action, "*"); isPrefix {
		return strings.HasPrefix(name, prefix)
	}
	return f.Action == "" || f.Action == name
}

// HasTime reports whether a time is in the filter's period.
func (f Filter) HasTime(at time.Time) bool {
	return !at.Before(f.Since) && (f.Until.IsZero() || !at.After(f.Until))
}

// SelectsActions reports whether the filter asks for something that the index doesn't know about
// each of a job's actions.
func (f Filter) SelectsActions() bool { return f.Action != "" || !f.Since.IsZero() }

// MayMatch reports whether a job with these events may have an action for the filter. That is much
// faster than building the job's timeline.
func (f Filter) MayMatch(records []store.Record) bool {
	return !f.SelectsActions() || slices.ContainsFunc(records, func(r store.Record) bool {
		return f.HasAction(r.ActionID) && !time.UnixMilli(r.CommitMS).Before(f.Since)
	})
}
