package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The job [ids.Pauses] has a claim for each pause and each resume. Unlike a new type of event, that
// leaves the job readable for earlier releases, and for the filter that Fluss applies to its log.

// PauseChange is what such a claim says.
type PauseChange struct {
	Target string `json:"target"` // a pattern, as for [ids.MatchesTarget]
	Resume bool   `json:"resume,omitempty"`
	By     string `json:"by,omitempty"`
	Why    string `json:"why,omitempty"` // at most 256 bytes
	// UntilMS is when the pause ends by itself, by the store's clock, or 0 if it never does.
	UntilMS int64 `json:"until_ms,omitempty"`
}

// Pause is a period in which no request is started to the targets that match a pattern.
type Pause struct {
	Target string    // the pattern
	Owners []Owner   // all who have paused during the period, in order; never empty
	Resume bool      // a resume has ended it
	ID     string    // of the event that began the period
	Since  time.Time // by the store's clock
	End    time.Time // zero if it lasts until it is resumed
}

// Owner is somebody who has asked for a pause, with their latest reason. Both may be empty.
type Owner struct{ By, Why string }

// is reports whether two owners are known to be the same person.
func (o Owner) is(other Owner) bool {
	name := strings.TrimSpace(o.By)
	return name != "" && strings.EqualFold(name, strings.TrimSpace(other.By))
}

// MayShorten reports whether a further pause by the given name may bring the end forward. Otherwise
// a brief pause for maintenance would end another operator's "do not resume".
func (p *Pause) MayShorten(by string) bool {
	return len(p.Owners) == 1 && p.Owners[0].is(Owner{By: by})
}

func (p *Pause) addOwner(o Owner) {
	if i := slices.IndexFunc(p.Owners, func(other Owner) bool { return other == o || other.is(o) }); i >= 0 {
		p.Owners[i] = o
	} else {
		p.Owners = append(p.Owners, o)
	}
}

// Covers reports whether the pause applies to a target, or to all targets that match a pattern.
// It ignores case, because a typo must not leave the requests running.
func (p *Pause) Covers(target string) bool {
	return ids.MatchesTarget(strings.ToLower(p.Target), strings.ToLower(target))
}

// IsOver reports whether the pause has ended at the given time, by the store's clock.
func (p *Pause) IsOver(now time.Time) bool {
	return p.Resume || (!p.End.IsZero() && !now.Before(p.End))
}

// String says who has paused what, and why.
func (p *Pause) String() string {
	var until string
	if !p.End.IsZero() {
		until = " until " + p.End.UTC().Format(time.RFC3339)
	}
	return Sign(fmt.Sprintf("%q is paused", p.Target), until, p.Owners)
}

// Sign adds the names and reasons of a pause's owners to a text. period follows the first name.
func Sign(text, period string, owners []Owner) string {
	for i, o := range owners {
		if i > 0 {
			text = strings.TrimSuffix(text, ".") + "; also"
			period = ""
		}
		switch {
		case o.By != "":
			text += " by " + o.By
		case i > 0:
			text += " without a name"
		}
		text += period
		if o.Why != "" {
			text += ": " + o.Why
		}
	}
	return text
}

// Pauses is a list of pauses, in the order in which they began.
type Pauses []Pause

// ReadPauses returns the pauses in the history of [ids.Pauses], including those that have ended.
func ReadPauses(h *store.History) (Pauses, error) {
	if err := h.CheckComplete(); err != nil {
		return nil, err
	}
	j, err := Read(h)
	return j.Pauses, err
}

// At returns the pauses that haven't ended at the given time, by the store's clock.
func (all Pauses) At(now time.Time) (lasting Pauses) {
	for _, p := range all {
		if !p.IsOver(now) {
			lasting = append(lasting, p)
		}
	}
	return lasting
}

// Of returns the first pause that covers a target, or nil.
func (all Pauses) Of(target string) *Pause {
	for i := range all {
		if all[i].Covers(target) {
			return &all[i]
		}
	}
	return nil
}

// Named returns the last pause with the given pattern, or nil.
func (all Pauses) Named(pattern string) *Pause {
	for i, p := range slices.Backward(all) {
		if strings.EqualFold(p.Target, pattern) {
			return &all[i]
		}
	}
	return nil
}

// changePause applies the claim for a pause or a resume.
func (j *Job) changePause(r *store.Record, c PauseChange) error {
	if err := ids.CheckPattern(c.Target); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}

	at := since(r.CommitMS)
	key := strings.ToLower(c.Target)
	var p *Pause
	if i, ok := j.lastPause[key]; ok {
		p = &j.Pauses[i]
	}
	if c.Resume {
		if p != nil && !p.IsOver(at) {
			p.Resume = true
			p.End = at
		}
		return nil
	}

	if p == nil || p.IsOver(at) {
		if j.lastPause == nil {
			j.lastPause = map[string]int{}
		}
		j.lastPause[key] = len(j.Pauses)
		j.Pauses = append(j.Pauses, Pause{ID: r.EventID, Since: at})
		p = &j.Pauses[len(j.Pauses)-1]
	}
	p.Target = c.Target
	p.addOwner(Owner{c.By, c.Why})
	p.End = time.Time{}
	if c.UntilMS != 0 {
		p.End = time.UnixMilli(c.UntilMS)
	}
	return nil
}

// pauseIndex returns the index entry of [ids.Pauses]. The job is open while a pause lasts, so that
// nothing deletes it. It is never due, and raises no alert in a release that doesn't know it.
func (j *Job) pauseIndex(nowMS int64) store.Index {
	if len(j.Pauses.At(time.UnixMilli(nowMS))) == 0 {
		return store.Index{State: store.Ended, Wait: store.Never}
	}
	return store.Index{State: store.Pending, Reason: string(receipt.ReasonPaused), Since: since(j.LastMS), Wait: store.Never}
}

// IsPauseEntry reports whether an entry or a group of the index stands for [ids.Pauses], which is
// not a job of the user's.
func IsPauseEntry(state store.State, reason string) bool {
	return state == store.Pending && reason == string(receipt.ReasonPaused)
}
