package explain

import (
	"context"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// PauseEffect says what a pause does, and what it doesn't.
const PauseEffect = "No new request to the target is started until the pause ends. Requests are still recorded, and lookups go on. " +
	"Time doesn't stop: requests expire, and one that is in doubt can outlive its idempotency key, and then needs a decision."

// PatternName returns the display name of a pause's target, for the middle of a sentence.
func PatternName(pattern string) string {
	if pattern == "*" {
		return "all targets"
	}
	return display.Plain(pattern)
}

// WithVerb begins a sentence about the targets that match a pattern.
func WithVerb(pattern, singular, plural string) string {
	if pattern == "*" {
		return "All targets " + plural
	}
	return display.Plain(pattern) + " " + singular
}

// Signed is like [history.Sign], but makes the names and reasons safe to show.
func Signed(text, period string, owners []history.Owner) string {
	safe := make([]history.Owner, len(owners))
	for i, o := range owners {
		safe[i] = history.Owner{By: display.Plain(o.By), Why: display.Plain(o.Why)}
	}
	return history.Sign(text, period, safe)
}

// PauseNote says that a job's next request waits for a pause. It returns "" if that isn't so, or
// isn't known.
func PauseNote(ctx context.Context, log store.WorkerStore, t *jobs.Timeline) string {
	x := t.Job.Index()
	waitsForWorker := decide.WaitsForWorker(store.Group{State: x.State, Reason: x.Reason, Manual: x.Wait == store.Never})
	if t.Err != nil || (!waitsForWorker && x.Reason != string(receipt.ReasonAwaitingCall)) {
		return ""
	}
	return PauseNoteAt(ctx, log, x.Target)
}

// PauseNoteAt is like [PauseNote] for a job whose next request goes to the given target, whatever
// else that request waits for.
func PauseNoteAt(ctx context.Context, log store.WorkerStore, target string) string {
	all, now, _ := engine.ViewPauses(ctx, log)
	p := all.At(now).Of(target)
	if p == nil {
		return ""
	}
	verb := "is"
	if p.Target == "*" {
		verb = "are"
	}
	return display.Sentence(Signed("Nothing is sent for this job while "+PatternName(p.Target)+" "+verb+" paused", "", p.Owners))
}

// EndNotApplied tells an operator that a pause lasts longer than they have asked for. It returns ""
// if it doesn't, or if p is nil.
func EndNotApplied(p *history.Pause, asked, now time.Time) string {
	if p == nil || asked.IsZero() || p.IsOver(asked) {
		return ""
	}

	end := "it is resumed"
	if !p.End.IsZero() {
		end = display.Clock(p.End, now)
	}
	return "Your end doesn't apply, because you have joined somebody else's pause of " + PatternName(p.Target) + ". It lasts until " + end + "."
}

// StillPaused says which of the lasting pauses still stop requests to a target that was resumed. It
// returns "" if none does.
func StillPaused(lasting history.Pauses, resumed string) string {
	var sentences []string
	if lasting.Of(resumed) != nil {
		sentences = append(sentences, "Nothing is sent to "+PatternName(resumed)+" yet.")
	}

	ended := history.Pause{Target: resumed}
	for _, p := range lasting {
		if p.Covers(resumed) || ended.Covers(p.Target) {
			sentences = append(sentences, display.Sentence(Signed(WithVerb(p.Target, "is", "are")+" still paused", "", p.Owners)))
		}
	}
	return strings.Join(sentences, " ")
}

// pauseChanged describes the claim for a pause or a resume.
func (n *narrator) pauseChanged(c history.PauseChange) { n.add(Step{Text: DescribeChange(c, n.now)}) }

// DescribeChange says who has paused or resumed what, and why.
func DescribeChange(c history.PauseChange, now time.Time) string {
	verb := "Paused "
	if c.Resume {
		verb = "Resumed "
	}

	text := verb + PatternName(c.Target)
	if c.UntilMS != 0 {
		text += " until " + display.Clock(time.UnixMilli(c.UntilMS), now)
	}
	return display.Sentence(Signed(text, "", []history.Owner{{By: c.By, Why: c.Why}}))
}
