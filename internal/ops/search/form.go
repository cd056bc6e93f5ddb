package search

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Form holds the texts that an operator can type to narrow a [Search].
type Form struct{ Text, Target, Job, Action, State, Since, Until, Decided string }

// Search returns the search that the form describes. Pass it through [Search.Complete].
func (f Form) Search(now time.Time) (s Search, err error) {
	s.Text = display.Trim(f.Text)
	var errs [5]error
	s.Filter, errs[4] = filters.Filter{Target: f.Target, Job: f.Job, Action: f.Action}.Clean()
	s.State, errs[0] = jobs.ParseState(f.State)
	s.Since, errs[1] = filters.ParseSince(f.Since, now)
	s.Until, errs[2] = filters.ParseUntil(f.Until, now)
	s.Decided, errs[3] = filters.ParseMoment("decided", f.Decided, now, 0)
	if !s.Until.IsZero() && s.Since.After(s.Until) {
		return s, errors.New("since is later than until, so nothing would match: swap them")
	}

	if !s.Decided.IsZero() {
		s.Decided = cmp.Or(s.Since, s.Decided)
		s.Since = time.Time{}
		if !s.Until.IsZero() && s.Decided.After(s.Until) {
			return s, errors.New("until is before the period of the decisions, so nothing would match: give a since too")
		}
	}
	return s, errors.Join(errs[:]...)
}

// Complete returns the search with its target as the log spells it. It fails if the log doesn't know
// its action or its target; see [filters.IsMisspelled].
func (s Search) Complete(ctx context.Context, log store.WorkerStore) (Search, error) {
	if err := s.CheckAction(ctx, log); err != nil || s.Target == "" {
		return s, err
	}
	open, err := jobs.ReadCounts(ctx, log, store.Filter{})
	if err == nil {
		s.Target, err = filters.FindTarget(ctx, log, open, s.Target)
	}
	return s, err
}
