package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// PauseEffect says what a pause does, and what it doesn't.
const PauseEffect = "No new request to the target is started until the pause ends. Requests are still recorded, and lookups go on. " +
	"Time doesn't stop: requests expire, and one that is in doubt can outlive its idempotency key, and then needs a decision."

// Pause is a pause that lasts, as operators see it.
type Pause struct {
	history.Pause
	Waiting int // jobs whose next request waits for it

	isUnused bool      // no open job is at its target
	now      time.Time // by the log's clock
}

// Name returns the display name of the pause's target, for the middle of a sentence.
func (p Pause) Name() string { return patternName(p.Target) }

func patternName(pattern string) string {
	if pattern == "*" {
		return "all targets"
	}
	return Plain(pattern)
}

// withVerb begins a sentence about the targets that match a pattern.
func withVerb(pattern, singular, plural string) string {
	if pattern == "*" {
		return "All targets " + plural
	}
	return Plain(pattern) + " " + singular
}

// Doubt asks whether the target is misspelled if the index suggests that, and is otherwise empty.
func (p Pause) Doubt() string {
	if !p.isUnused || p.Target == "*" {
		return ""
	}
	return "No open job is at this target. Is the name right?"
}

// Text says what is paused, by whom and why, and how many jobs wait.
func (p Pause) Text() string {
	period := " since " + Clock(p.Since, p.now)
	if !p.End.IsZero() {
		period += ", until " + Clock(p.End, p.now)
	}
	return sentence(signed(withVerb(p.Target, "is", "are")+" paused", period, p.Owners)) + " " + Count(p.Waiting, "job waits", "jobs wait") + " for it."
}

// IsForgotten reports whether the pause would never end by itself, and has lasted for over an hour.
func (p Pause) IsForgotten() bool { return p.End.IsZero() && p.now.Sub(p.Since) > forgottenAfter }

// signed is like [history.Sign], but makes the names and reasons safe to show.
func signed(text, period string, owners []history.Owner) string {
	safe := make([]history.Owner, len(owners))
	for i, o := range owners {
		safe[i] = history.Owner{By: Plain(o.By), Why: Plain(o.Why)}
	}
	return history.Sign(text, period, safe)
}

func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

// readPauses adds the pauses that last to the overview. If their job is damaged or unreachable, the
// rest of the overview is still worth showing.
func (o *Overview) readPauses(ctx context.Context, log store.WorkerStore) error {
	switch t := read(ctx, log, ids.Pauses); {
	case errors.Is(t.Err, ErrNoJob):
	case t.unread && ctx.Err() != nil:
		return t.Err
	case t.unread:
		o.pausesErr = fmt.Errorf("A target may be paused, but the pauses cannot be read now: %w", t.Err)
	case t.Err != nil:
		o.pausesErr = fmt.Errorf("Nothing is sent, because the pauses cannot be read: %w", engine.PauseError(t.Err))
	default:
		o.pauses = t.Job.Pauses.At(t.Now)
		o.now = t.Now
	}
	return nil
}

// Pauses returns the pauses that cover some of the targets that a [Query] would select.
func (o *Overview) Pauses(target string) (all []Pause) {
	selected := history.Pause{Target: target}
	for _, p := range o.pauses {
		if !p.Covers(target) && !selected.Covers(p.Target) {
			continue
		}

		shown := Pause{Pause: p, isUnused: true, now: o.now}
		for _, g := range o.counts {
			if !p.Covers(g.Target) {
				continue
			}

			shown.isUnused = false
			if decide.WaitsForWorker(g) {
				shown.Waiting += g.Jobs
			}
		}
		all = append(all, shown)
	}
	return all
}

// pauseWarnings returns a warning for each pause that may have been forgotten, and one if the
// pauses can't be read.
func (o *Overview) pauseWarnings(target string) (warnings []string) {
	if o.pausesErr != nil {
		warnings = append(warnings, sentence(Line(o.pausesErr.Error(), 750)))
	}
	for _, p := range o.Pauses(target) {
		if p.IsForgotten() {
			warnings = append(warnings, withVerb(p.Target, "has", "have")+" been paused for "+Age(p.now.Sub(p.Since))+
				". Resume or, if the pause must last, pause again with an end.")
		}
	}
	return warnings
}

// PauseNote says that a job's next request waits for a pause. It returns "" if that isn't so, or
// isn't known.
func PauseNote(ctx context.Context, log store.WorkerStore, t *Timeline) string {
	x := t.Job.Index()
	if t.Err != nil || !decide.WaitsForWorker(store.Group{State: x.State, Reason: x.Reason, Manual: x.Wait == store.Never}) {
		return ""
	}

	all, now, _ := engine.ViewPauses(ctx, log)
	p := all.At(now).Of(x.Target)
	if p == nil {
		return ""
	}
	return sentence(signed("Nothing is sent for this job while "+strings.Replace(withVerb(p.Target, "is", "are"), "All ", "all ", 1)+" paused", "", p.Owners))
}

// MissesEveryTarget returns a warning if no request in the log is for a target that a pause covers.
// It may read the whole log.
func (o *Overview) MissesEveryTarget(ctx context.Context, log store.WorkerStore, pattern string) (warning string, _ error) {
	if pattern == "*" {
		return "", nil
	}

	_, err := o.FindTarget(ctx, log, pattern)
	if !errors.Is(err, ErrUnknownTarget) {
		return "", err
	}
	return "THIS PAUSE STOPS NOTHING SO FAR: " + Plain(err.Error()) + ". If the name is wrong, pause the right one, and resume this one.", nil
}

// ParseEnd parses the end of a pause, which is a duration from now or a time. A date includes that
// day. An empty text gives the zero time.
func ParseEnd(text string, now time.Time) (time.Time, error) {
	text = Trim(text)
	end, isTime := parseTime(text, 24*time.Hour)
	d, err := duration.Parse(text)
	switch {
	case text == "":
		return time.Time{}, nil
	case !isTime && err != nil:
		return time.Time{}, fmt.Errorf("invalid end %.40q: use a duration, such as 30m or 4h, or a time in UTC, such as 2026-12-28 14:05", text)
	case !isTime:
		end = now.Add(d)
	}

	if !end.After(now) {
		return time.Time{}, fmt.Errorf("the end %.40q has passed, because it is %s by the log's clock", text, Clock(now, now))
	}
	return end, nil
}

// IsPauses reports whether the timeline is that of the log's pauses, and not of a program's job.
func (t *Timeline) IsPauses() bool {
	return t.ID == ids.Pauses && t.Err == nil && len(t.Job.Actions) == 0
}

// pauseChanged describes the claim for a pause or a resume.
func (n *narrator) pauseChanged(c history.PauseChange) { n.add(Step{Text: describeChange(c, n.now)}) }

func describeChange(c history.PauseChange, now time.Time) string {
	verb := "Paused "
	if c.Resume {
		verb = "Resumed "
	}

	text := verb + patternName(c.Target)
	if c.UntilMS != 0 {
		text += " until " + Clock(time.UnixMilli(c.UntilMS), now)
	}
	return sentence(signed(text, "", []history.Owner{{By: c.By, Why: c.Why}}))
}

// PauseChanges describes the latest pauses and resumes in the period of a search for decisions. They
// are about no request, so they are none of its results.
func (s Search) PauseChanges(ctx context.Context, log store.WorkerStore) (lines []string) {
	const maxLines = 50
	t := read(ctx, log, ids.Pauses)
	if t.Err != nil && !errors.Is(t.Err, ErrNoJob) {
		return []string{sentence("The pauses cannot be read: " + Line(t.Err.Error(), 300))}
	}

	earlier := 0
	for _, r := range slices.Backward(t.Records) {
		var claim history.Claim
		switch {
		case !s.isInPeriod(r.CommitMS) || history.Decode(r.Detail, &claim) != nil || claim.Pause == nil:
		case len(lines) == maxLines:
			earlier++
		default:
			lines = append(lines, Clock(time.UnixMilli(r.CommitMS), t.Now)+": "+describeChange(*claim.Pause, t.Now))
		}
	}
	if earlier > 0 {
		lines = append(lines, "And "+Number(earlier)+" before those. The job "+ids.Pauses+" has all of them.")
	}
	return lines
}
