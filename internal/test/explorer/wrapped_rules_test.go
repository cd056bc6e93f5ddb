package explorer

import (
	"cmp"

	"github.com/intentlog/intentlog/internal/history"
)

// wrappedStep is one move, as the rules see it.
type wrappedStep struct {
	wrappedSetup
	wrappedMove
	from, to      *wrappedWorld
	before, after *wrappedSummary
	caller        wrappedCall // the call that received the move's reply, if any
	effect        wrappedEffect
}

// brokenRule returns the first rule that a step breaks, or "".
func (s *wrappedStep) brokenRule() string {
	return cmp.Or(s.safety(), s.replacing(), s.overtaking(), s.progress())
}

func (s *wrappedStep) replaces() bool { return s.after.replacements > s.before.replacements }

// safety checks the promises that hold whether or not a request is replaced.
func (s *wrappedStep) safety() string {
	w := s.to
	e := s.effect
	isSending := e.wait == forResponse
	isExcused := w.wasWrong || (s.equivalent && w.hasEffectOf(s.after.body))
	switch {
	case isSending && e.about != s.after.body:
		return "a request is sent only with the body that is recorded at that moment"
	case e.wait == forLookup && e.about != s.after.body:
		return "a lookup searches for the recorded body"
	case isSending && e.write == noWrite:
		return "only a call sends a wrapped request"
	case isSending && (s.after.isFinal || s.after.stopped):
		return "an action that is stopped, disputed or over is never sent"
	case isSending && (s.before.pause != noPause || (s.op == opStart && s.before.mustWait)):
		return "no request starts during a pause or a Retry-After"
	case e.said == saidDone && !w.hasEffectOf(e.write) && !isExcused:
		return "a success means that the call's own body took effect"
	case s.after.status == history.Confirmed && !w.hasEffectOf(s.after.body) && !w.wasWrong:
		return "a confirmation means that the recorded body took effect"
	case w.wasRejected && w.effects() > 0 && !w.wasWrong:
		return "ErrNoEffect means that there is no effect, and never will be"
	case w.effects() > 1 && !w.wasForced:
		return "nothing happens twice unless a wrong retry or AtLeastOnce forced it"
	}
	return ""
}

// replacing checks the limits of a replacement.
func (s *wrappedStep) replacing() string {
	w := s.from
	e := s.effect
	wasProcessed := w.endedWith(turnedAway) < w.sent()
	switch {
	case e.write == otherPath && (e.said != saidMismatch || e.appended) && !s.equivalent:
		return "a call to another path is a mismatch"
	case !s.replaces() && s.before.body != noWrite && s.after.body != s.before.body:
		return "only a replacement changes the record"
	case !s.replaces():
		return ""
	case s.before.isFinal:
		return "an outcome stays final"
	case wasProcessed && (!w.isCleared || w.endedWith(inDoubt) > 0):
		return "a request that may have been processed is replaced only after nothing but 4xx, and an operator's retry without a key"
	case e.write == otherPath || e.write != s.after.body:
		return "only the body and the query may differ"
	case e.isFollowUp:
		return "a context that has made one write doesn't replace it with another"
	case e.wait != forResponse || (e.hasTwin && e.twinWait != forResponse):
		return "a request is replaced only at the moment when the recorded one would be sent"
	case s.after.actions != 1 || s.after.key != s.before.key || s.after.requests < s.before.requests:
		return "a replacement keeps the action, its key and what is known about its requests"
	}
	return ""
}

// overtaking checks what a call does after another one has replaced the request.
func (s *wrappedStep) overtaking() string {
	e := s.effect
	isWaiting := e.wait != forNothing && e.wait != forProgram
	switch {
	case s.op != opAnswer || !s.caller.isOvertaken || e.isFollowUp:
		return ""
	case s.replaces():
		return "a call that is overtaken doesn't replace the request again"
	case s.reply == tookEffect && s.after.status != history.Confirmed && !s.after.hasHold:
		return "a call that is overtaken records the effect that it has found"
	case e.write == s.before.body: // It goes on as a repeated call of the new record.
		return ""
	case isWaiting || (e.appended && s.reply != tookEffect):
		return "a call that is overtaken stops, and records only evidence of an effect"
	}
	return ""
}

// progress checks that a request is replaced where the limits allow that.
func (s *wrappedStep) progress() string {
	w := s.from
	e := s.effect

	// The log also counts a call that crashed before it could send, or that was taken over.
	isCleared := w.isCleared && !w.wasTakenOver && s.before.requests == w.endedWith(with4xx)
	switch {
	case !e.hasTwin || s.before.isFinal || (s.before.requests > 0 && !isCleared):
		return ""
	case e.wait != e.twinWait && e.twinWait != forNothing && e.twinWait != forProgram:
		return "a call that may replace the request gets as far as the recorded one would"
	case e.wait == forResponse && !s.replaces():
		return "a replacement comes before Equivalent"
	}
	return ""
}
