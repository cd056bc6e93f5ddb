package explorer

import (
	"cmp"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// bits is a set of objects or requests.
type bits uint8

func (b *bits) add(i uint8)     { *b |= 1 << i }
func (b bits) has(i uint8) bool { return b&(1<<i) != 0 }

// told is what the library has been told about the service's objects. Progress is judged by this,
// and not by the truth, which the library can't know.
type told struct {
	paid, failed bits
	// namedSecond reports that the second request's own response, or a lookup that was given no
	// reference, has named the second object.
	namedSecond bool
}

func (t *told) merge(other told) {
	t.paid |= other.paid
	t.failed |= other.failed
	t.namedSecond = t.namedSecond || other.namedSecond
}

// step is one move, as the rules see it.
type step struct {
	setup
	move
	from, to      *world
	before, after *summary
	caller        call // the call that received the move's answer, if any
	isResponse    bool // that answer was a response, and not the result of a lookup
	effect        effect
}

// brokenRule returns the first rule that a step breaks, or "".
func (s *step) brokenRule() string {
	if rule := cmp.Or(s.safety(), s.pausing(), s.stopping(), s.atLeastOnce()); rule != "" {
		return rule
	}

	isInformed := s.op == opWebhook || s.op == opAnswer
	if !isInformed || s.effect.wait != forNothing || s.answer.object == strayObject || s.effect.old {
		return ""
	}
	if rule := s.nothingIsDropped(); rule != "" {
		return rule
	}
	return s.progress()
}

// safety checks the promises that must hold whatever the library was told.
func (s *step) safety() string {
	w := s.to
	nowPaid := w.objects.count(paid)
	everPaid := nowPaid + w.objects.count(returned)
	saysDone := s.after.status == history.Confirmed || s.effect.status == history.Confirmed
	isSending := s.effect.wait == forResponse
	switch {
	case saysDone && everPaid == 0 && !w.overruled:
		return "nil means that the request took effect"
	case w.wasRejected && nowPaid > 0 && !w.overruled:
		return "ErrNoEffect means that there is no effect, and never will be"
	case nowPaid > 1 && !w.wasForced:
		return "nothing happens twice unless an operator or AtLeastOnce forced it"
	case s.before.status == history.Confirmed && s.after.status != history.Confirmed:
		return "a confirmation is never taken back"
	case s.from.wasRejected && s.before.status != history.Confirmed && saysDone && s.op != opDecide:
		return "only an operator overturns a rejection"
	case isSending && s.after.isFinal:
		return "an action that is pending, disputed or over is never sent again"
	case s.op == opCancel && s.effect.status == history.Rejected && s.before.status != history.Rejected && s.before.requests > 0:
		return "an action can't be canceled if a request may have arrived"
	}
	return ""
}

// pausing checks the promises of a pause.
func (s *step) pausing() string {
	isSending := s.effect.wait == forResponse
	isNew := s.before.status == history.Unrequested
	findsUnsent := s.op == opStart && s.before.requests == 0 && !s.before.isFinal && !s.expires && !s.from.isStopped
	switch {
	case s.before.pause == noPause && findsUnsent && s.before.status != history.Held && !isSending && !s.effect.old:
		return "an unsent request is sent unless a pause lasts"
	case s.before.pause == noPause:
		return ""
	case isSending:
		return "no request starts while a pause lasts"
	case findsUnsent && (s.effect.newHold || s.after.requests > 0 || (s.effect.appended && !isNew)):
		return "a pause adds no hold or event for an unsent request"
	case findsUnsent && s.after.status == history.Unrequested:
		return "a call records its request during a pause"
	case s.after.resent > s.before.resent:
		return "a pause doesn't use up a resend"
	}
	return ""
}

// stopping checks the promises of a stop.
func (s *step) stopping() string {
	isUndo := s.op == opDecide && s.decision == retry && s.from.isStopped
	switch {
	case s.effect.wait == forResponse && s.from.isStopped:
		return "a stopped action is never sent again, unless an operator retries it"
	case s.stop && !s.before.isFinal && !s.effect.stopped && s.after.status != history.Rejected:
		return "an action that could still be sent is canceled or stopped"
	case s.effect.stopped && !s.after.hasHold:
		return "a stopped action is on hold at once"
	case s.after.stopped && !s.before.stopped && !s.stop:
		return "only those who ask for it stop an action"
	case isUndo && !s.before.isFinal && !s.before.expired && s.after.stopped:
		return "a retry undoes a stop"
	}
	return ""
}

// atLeastOnce checks the promises of that setting. The search ends before the resends run out.
func (s *step) atLeastOnce() string {
	if !s.resends {
		return ""
	}

	isAbandoned := s.after.status == history.Abandoned && s.before.status != history.Abandoned
	wasRefused := s.after.reason == receipt.ReasonRetryRejected
	isLeftHeld := s.op == opStart && s.effect.status == history.Held && !s.after.isFinal
	switch {
	case s.after.resent > s.before.resent && !s.after.rested:
		return "a resend follows a wait"
	case isAbandoned && !wasRefused && !s.before.expired && !s.from.isStopped:
		return "doubt alone never abandons an action"
	case isLeftHeld && s.before.expired:
		return "an action in doubt isn't held past its expiry"
	case s.from.isStopped || s.before.pause != noPause:
		return ""
	case isLeftHeld && s.after.rested:
		return "a request is resent once its wait is over"
	case isLeftHeld && s.after.needsDecision:
		return "a wait needs no decision"
	}
	return ""
}

// nothingIsDropped checks that the log has what the library has just been told.
func (s *step) nothingIsDropped() string {
	i := s.answer.object
	isNews := !s.from.told.paid.has(i)
	opensHold := s.after.hasHold && s.effect.newHold
	wasConfirmed := s.before.status == history.Confirmed
	isConfirmed := s.after.status == history.Confirmed

	switch s.answer.kind {
	case isPaid:
		switch {
		case !s.after.paid.has(i):
			return "every success is recorded"
		case !isNews && opensHold:
			return "the same evidence doesn't open a hold twice"
		case isNews && s.before.status == history.Rejected && !opensHold:
			return "a success after a rejection opens a hold"
		case isNews && wasConfirmed && s.from.told.paid != 0 && s.before.reference != s.answer.reference() && !opensHold:
			return "a second success opens a hold"
		case s.from.told.failed.has(i) && !wasConfirmed && isConfirmed:
			return "the success of an object that is known to have failed doesn't confirm"
		}
	case isPending:
		// If an operator has confirmed the action without a reference, this isn't a second object.
		isOnlyObject := wasConfirmed && s.before.named&^s.before.failed == 0
		if s.isResponse && !s.after.named.has(i) && !isOnlyObject {
			return "every object that a response names is recorded"
		}
	}
	return ""
}

// progress checks that no manual review is needed if what the library was told decides the action.
func (s *step) progress() string {
	w := s.to
	t := s.to.told
	sent := w.sent()
	if w.overruled || s.after.requests > sent { // the log counts a request that was never processed
		return ""
	}

	if t.paid != 0 {
		isUncontested := t.paid&t.failed == 0 && !w.wasRejected && !w.wasForced
		switch {
		case isUncontested && s.after.status != history.Confirmed:
			return "a success confirms the action"
		case isUncontested && s.after.hasHold && w.objects.count(missing) > 0:
			return "the success of the only object needs no review"
		}
		return ""
	}

	if w.wasRejected && s.after.hasHold && w.objects.count(missing) > 0 {
		return "a stale snapshot of the only object doesn't dispute its failure"
	}

	// The sender of a request may drop a refusal that arrives after a takeover.
	if w.wasRejected || s.caller.takenOver || s.before.status == history.Abandoned {
		return ""
	}
	isRefused := s.answer.kind == refused
	isFailure := s.answer.kind == isFailed
	keyIsLive := s.key && !w.keyIsOld
	switch {
	case sent == 1 && (isRefused || isFailure):
		return "the failure of the only request rejects the action"
	case keyIsLive && isFailure:
		return "the failure of the only object under a key rejects the action"
	case keyIsLive && s.replays && isRefused:
		return "a replayed refusal rejects the action"
	case w.provedAbsent && isRefused && s.caller.request == 1:
		return "the refusal of the only request after a proof of absence rejects the action"
	case w.provedAbsent && s.answer == answer{isFailed, 1} && t.namedSecond,
		w.provedAbsent && s.answer == answer{isPending, 1} && t.namedSecond && !s.from.told.namedSecond && t.failed.has(1):
		return "the failure of the only object after a proof of absence rejects the action"
	}
	return ""
}

// hasExit reports whether an operator can end the job, even if the service never answers again.
func (s setup) hasExit(m moment, job history.Job) (bool, error) {
	return s.hasExitWith(m, job, s.playUnanswered)
}

// hasExitWith is like hasExit. check runs a call that the service doesn't answer.
func (s setup) hasExitWith(m moment, job history.Job, check func(moment) moment) (bool, error) {
	const patience = 6
	for range patience {
		var err error
		job, err = extend(job, m.records)
		if err != nil {
			return false, err
		}

		sum, err := s.summarize(m, &job)
		switch {
		case err != nil || sum.ended || sum.status == history.Unrequested:
			return err == nil, err
		case sum.hasHold && sum.status == history.Confirmed:
			m = s.intervene(m, move{op: opDecide, decision: confirm}).moment
		case sum.hasHold:
			m = s.intervene(m, move{op: opDecide, decision: reject}).moment
		case sum.pause != noPause:
			m = s.intervene(m, move{op: opPause, pause: noPause}).moment
		default:
			m.now = m.now.Add(longTick.duration())
			m = check(m)
		}
	}
	return false, nil
}

// playUnanswered runs a call to its end, with a timeout for each request and lookup.
func (s setup) playUnanswered(m moment) moment {
	sc := script{alias: newAlias(), start: m}
	for {
		r := s.play(sc)
		if r.wait == forNothing {
			return r.moment
		}
		sc.cues = append(sc.cues, cue{moment: r.moment})
	}
}
