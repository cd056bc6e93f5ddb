package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Selection is the holds that a decision is about. It is compact, because there may be
// hundreds of thousands.
type Selection struct {
	Holds  []string       // their IDs
	Manual []bool         // for each hold, whether only an operator can resolve it
	Risks  map[string]int // how a retry can take effect twice, and for how many holds
}

// Add selects a hold. It reports false if c is nil or allows no decision.
func (s *Selection) Add(c *Case) bool {
	if c == nil || c.ID == "" {
		return false
	}
	// The ID may share memory with its event.
	s.Holds, s.Manual = append(s.Holds, strings.Clone(c.ID)), append(s.Manual, c.Check == "")
	if s.Risks == nil {
		s.Risks = map[string]int{}
	}
	if c.Risk != "" {
		s.Risks[c.Risk]++
	}
	return true
}

// Job returns the job of the ith hold.
func (s *Selection) Job(i int) string {
	job, _ := ids.Job(s.Holds[i])
	return job
}

// Select returns the matching holds that allow a decision, and the number of all matching
// holds. It skips holds that began after until, in Unix milliseconds by the log's clock.
func (q Query) Select(ctx context.Context, log store.Store, until int64) (all Selection, matches int, err error) {
	q.After = store.Entry{}
	err = q.Each(ctx, log, func(s *Timeline) error {
		if c := s.Case(); c != nil && c.Since.UnixMilli() <= until {
			matches++
			all.Add(c)
		}
		return nil
	})
	return all, matches, err
}

// Saved is the result of one decision about many holds.
type Saved struct {
	Of, Saved int
	Late      int   // the hold has ended, or another has replaced it
	Unsure    int   // failed, but may have been recorded
	Err       error // why they failed
}

// Add counts the results of a batch.
func (s *Saved) Add(errs []error) {
	for _, err := range errs {
		switch {
		case err == nil:
			s.Saved++
		case errors.Is(err, engine.ErrNotHeld):
			s.Late++
		default:
			s.Unsure, s.Err = s.Unsure+1, err
		}
	}
}

// String returns a one-line summary.
func (s *Saved) String() string {
	text := Count(s.Saved, "decision", "decisions") + " saved"
	if rest := s.Of - s.Saved - s.Unsure; rest > 0 {
		text += ", " + Number(rest) + " not"
	}
	if s.Unsure > 0 {
		text += ", " + Number(s.Unsure) + " failed"
	}
	return text
}

// Lines describes the decisions that were not saved.
func (s *Saved) Lines() (lines []Tally) {
	if s.Late > 0 {
		lines = append(lines, Tally{s.Late, "Changed meanwhile", "Nothing was done about them. They may be on hold for another reason."})
	}
	if s.Unsure > 0 {
		lines = append(lines, Tally{s.Unsure, "Failed", "Some may be saved all the same: see what is still on hold. The error: " + Line(s.Err.Error(), 300) + "."})
	}
	return lines
}

// Decision is what an operator decided.
type Decision struct {
	detail.Resolution
	At     time.Time
	action string
}

// Decision returns the last decision of an operator about [Timeline.Last], or nil.
func (s *Timeline) Decision() *Decision {
	if s.decided != nil || s.Last() == nil {
		return s.decided
	}
	for i := range slices.Backward(s.Records) {
		if d := decisionOf(&s.Records[i]); d != nil && d.action == s.Last().ID {
			return d
		}
	}
	return nil
}

// decisionOf returns the operator's decision that r records, or nil.
func decisionOf(r *store.Record) *Decision {
	if r.Type != store.HoldResolved {
		return nil
	}
	d := &Decision{At: time.UnixMilli(r.CommitMS).UTC(), action: r.ActionID}
	if detail.Decode(r.Detail, &d.Resolution) != nil || d.By == detail.ByLookup || d.By == detail.BySetting {
		return nil
	}
	return d
}

// String says who decided what, when and why.
func (d *Decision) String() string {
	verb := map[string]string{detail.Confirm: "Marked as done", detail.Reject: "Canceled", detail.Retry: "Retry allowed"}[d.Decision]
	return verb + " by " + Line(d.By, 100) + ", " + d.At.Format("2 January 15:04 UTC") + ": “" + Line(d.Reason, 200) + "”"
}

// IfWrong says how to repair the decision.
func (d *Decision) IfWrong() string { return IfWrong(d.Decision, "the service") }
