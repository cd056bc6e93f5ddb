package rulings

import (
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// Answers counts the answers to one ruling on many requests, and remembers which it has skipped.
type Answers struct {
	Saved, Yours, Changed, Busy, Impossible, WasStopped, Contradictory int

	// Of Saved and of Yours, these are the cancellations that have become stops.
	savedStops, yourStops int

	theirs []*jobs.Bulk
	skips  []skip

	response string // of the last answer, because a ruling with a response is for one request
}

// skip is a request for which a ruling isn't saved.
type skip struct {
	id     string // of the action, or else of the job
	result Result
	kind   string // requests with the same result and kind share a sentence
}

// resent is the kind of skip for [Answer.Resent].
const resent = "resent"

// awaitsCall is the kind of skip for a request that only its program can continue.
const awaitsCall = string(receipt.ReasonAwaitingCall)

func kindOfDecision(d *jobs.Decision) string { return d.Verdict + " by " + d.By }

func (as *Answers) add(id string, a Answer) {
	stops := 0
	if a.Decision != nil && a.Decision.Verdict == history.Stop {
		stops = 1
	}

	as.response = a.response

	var kind string
	switch a.Result {
	case Saved:
		as.Saved++
		as.savedStops += stops
		return
	case Yours:
		as.Yours++
		as.yourStops += stops
		return
	case WasStopped:
		as.WasStopped++
	case Changed:
		as.Changed++
		if a.Resent {
			kind = resent
		}
	case Busy:
		as.Busy++
	case Impossible:
		as.Impossible++
		kind = string(a.reason)
	case MayResolve: // Its sentence counts the names.
		kind = string(a.reason)
	case Contradictory:
		as.Contradictory++
		kind = string(a.reason)
	default:
		kind = kindOfDecision(a.Decision)
		i := slices.IndexFunc(as.theirs, func(b *jobs.Bulk) bool { return kindOfDecision(b.Decision) == kind })
		if i < 0 {
			i = len(as.theirs)
			as.theirs = append(as.theirs, &jobs.Bulk{Decision: a.Decision})
		}
		as.theirs[i] = &jobs.Bulk{Decision: as.theirs[i].Decision, N: as.theirs[i].N + 1} // A copy of as may share the old one.
	}
	as.skips = append(as.skips, skip{strings.Clone(id), a.Result, kind})
}

// clone returns a copy to which answers can be added.
func (as *Answers) clone() Answers {
	c := *as
	c.theirs = slices.Clone(as.theirs)
	c.skips = slices.Clone(as.skips)
	return c
}

// Theirs returns the number of requests for which another decision was saved first.
func (as *Answers) Theirs() (n int) {
	for _, b := range as.theirs {
		n += b.N
	}
	return n
}

// Resent returns the actions for which a rejection was refused because they were sent again.
func (as *Answers) Resent() []string { return as.named(Changed, resent) }

// named returns the IDs of the skipped requests of one kind.
func (as *Answers) named(result Result, kind string) (names []string) {
	for _, s := range as.skips {
		if s.result == result && s.kind == kind {
			names = append(names, s.id)
		}
	}
	return names
}

// skippedWith returns the IDs of all skipped requests and some others, sorted.
func (as *Answers) skippedWith(others []string) []string {
	names := slices.Clone(others)
	for _, s := range as.skips {
		names = append(names, s.id)
	}
	slices.Sort(names)
	return names
}

// MaxNamed is the number of requests that one sentence names.
const MaxNamed = 20

// affected returns a sentence that follows another, and names its n requests as far as they are known.
func affected(names []string, n int) string {
	if len(names) == 0 {
		return ""
	}

	shown := slices.Sorted(slices.Values(names))[:min(len(names), MaxNamed)]
	text := " Affected: " + display.Plain(strings.Join(shown, ", "))
	if n > len(shown) {
		text += ", and " + display.Number(n-len(shown)) + " more"
	}
	return text + "."
}

// explain returns a sentence for each reason why a ruling wasn't needed or came too late. It
// includes the requests that had ended before the selection was made.
func (as *Answers) explain(s *Selection) (sentences []string) {
	if as.Yours > 0 {
		sentences = append(sentences, "This decision was already saved for "+display.Requests(as.Yours)+".")
	}
	for _, b := range as.theirs {
		sentences = append(sentences, "Another decision was saved first for "+display.Requests(b.N)+". "+b.Decision.String()+"."+
			affected(as.named(Theirs, kindOfDecision(b.Decision)), b.N))
	}

	again := as.Resent()
	if n := as.Changed - len(again) + s.missing(); n > 0 {
		sentences = append(sentences, display.Count(n, "request has", "requests have")+" ended, or may have reached the service, since you looked."+
			affected(append(as.named(Changed, ""), s.ended...), n))
	}
	if s.gaveUp {
		sentences = append(sentences, "The search for requests that have ended since you looked gave up before the end of the log, so some may not be named. "+
			"To see what was sent, use find with the same filter, and export the result.")
	}
	if n := len(again); n > 0 {
		sentences = append(sentences, display.Count(n, "request was", "requests were")+" sent again since you looked, and may have taken effect."+
			affected(again, n)+" "+cancelFirst)
	}
	if as.Busy > 0 {
		sentences = append(sentences, "A worker is trying "+display.Requests(as.Busy)+" right now, so decide again in a moment."+affected(as.named(Busy, ""), as.Busy))
	}
	return sentences
}

const howToTake = "To decide such holds anyway, use --auto, or in the console tick “Also decide those that may resolve automatically”."

// leftOut explains the requests that had matched, but to which a verdict didn't apply.
func (as *Answers) leftOut(verdict string) (notes []string) {
	for _, left := range as.Left() {
		notes = append(notes, left.Text+" Review each by itself, or filter by the reason "+string(left.Reason)+".")
	}

	if names := as.named(MayResolve, ""); names != nil {
		notes = append(notes, display.Count(len(names), "request is", "requests are")+" left to the workers, and may resolve automatically. "+
			howToTake+affected(names, len(names)))
	}

	if names := as.named(MayResolve, awaitsCall); names != nil {
		notes = append(notes, explain.AwaitCalls(len(names))+" "+howToTake+affected(names, len(names)))
	}
	unsent := as.named(Impossible, awaitsCall)
	if unsent != nil {
		notes = append(notes, "There is nothing to check for a request that hasn't reached the service. "+explain.AwaitCalls(len(unsent))+affected(unsent, len(unsent)))
	}

	impossible := as.Impossible - len(unsent)
	names := affected(as.named(Impossible, ""), impossible)
	switch {
	case impossible == 0:
	case verdict == explain.CheckNow:
		notes = append(notes, display.Count(impossible, "request needs", "requests need")+" a decision, because a worker can't find out what happened. Confirm or reject them instead."+names)
	case verdict == jobs.Cancel:
		notes = append(notes, "It is too late for "+display.Requests(impossible)+", which the service has accepted or performed."+names)
	default:
		notes = append(notes, "This decision is not possible for "+display.Requests(impossible)+". They stay on hold; review them one at a time to see what is possible."+names)
	}

	names = affected(as.named(WasStopped, ""), as.WasStopped)
	switch {
	case as.WasStopped == 0:
	case verdict == jobs.Cancel:
		notes = append(notes, display.Count(as.WasStopped, "request was", "requests were")+" stopped earlier."+names)
	default:
		notes = append(notes, display.Count(as.WasStopped, "stopped request is", "stopped requests are")+" left out. To undo a stop, retry that hold by itself, or filter by the reason canceled."+names)
	}
	return notes
}
