package explorer

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// wrappedSetup is one configuration of the search for a wrapped action. Of the embedded options, it
// uses key, settles, lookup, overlap, resends, pauses and stops. Operators can always retry.
type wrappedSetup struct {
	setup

	gateway    bool // a request may also get a 500, a 408, or a 429 with a Retry-After
	ready      bool // the target has a Ready, which is slow and may fail
	followsUp  bool // after a failure, a context may make a write with the other body
	equivalent bool // the target's Equivalent accepts any difference

	steps int // the length of the longest trace, or zero to visit all states
}

func (s wrappedSetup) String() string {
	_, name, _ := strings.Cut(s.setup.String(), "/")
	for i, on := range []bool{s.gateway, s.ready, s.followsUp, s.equivalent} {
		if on {
			name += "," + [...]string{"gateway", "ready", "followsUp", "equivalent"}[i]
		}
	}
	return strings.TrimPrefix(name, "nothing,")
}

// The bounds of the search, apart from maxRequests. The step that crosses one is still checked.
const (
	maxReplacements = 1
	maxOverruns     = 3 // appends by others during one call: a retry, a replacement and its result
)

// write is what a call asks for.
type write uint8

const (
	noWrite write = iota // the call is a check by Worker.Run
	bodyA
	bodyB
	otherPath // body B, to another path
)

func (w write) String() string { return [...]string{"nothing", "A", "B", "B to another path"}[w] }

func (w write) payload() string { return [...]string{"", `{"v":"A"}`, `{"v":"B"}`, `{"v":"B"}`}[w] }

func (w write) other() write { return bodyA + bodyB - w }

func writeOf(payload []byte) write {
	for _, w := range []write{bodyA, bodyB} {
		if string(payload) == w.payload() {
			return w
		}
	}
	return noWrite
}

// A wrapped call can also wait for these.
const (
	forReady   = forLookup + 1 + iota
	forProgram // its write has failed, and the program is about to make another
)

// reply is what a waiting call receives.
type reply uint8

const (
	lost reply = iota // a timeout, or an error of the lookup or of Ready
	goAhead
	notFound
	tookEffect
	tooMany
	tooManyForNow // with a Retry-After
	unclear       // the request has ended, but may have had its effect
	declined      // a status that the contract calls final
	serverError
	gatewayTimeout
)

func (r reply) status() int {
	return [...]int{
		tookEffect: http.StatusCreated, tooMany: http.StatusTooManyRequests, tooManyForNow: http.StatusTooManyRequests,
		unclear: http.StatusUnprocessableEntity, declined: http.StatusPaymentRequired,
		serverError: http.StatusInternalServerError, gatewayTimeout: http.StatusRequestTimeout,
	}[r]
}

func (r reply) String() string {
	return [...]string{"no answer", "go ahead", "absent", "success", "429", "429 with Retry-After", "unclear 422", "final 402", "500", "408"}[r]
}

// wrappedMove is a move, and what only a wrapped action has.
type wrappedMove struct {
	move
	write write // for opStart
	reply reply // for opAnswer
}

func (m wrappedMove) String() string {
	switch {
	case m.op == opStart && m.write == noWrite:
		return "Run checks the action"
	case m.op == opStart:
		return fmt.Sprint("a call starts with ", m.write)
	case m.op == opAnswer:
		return fmt.Sprintf("the %s waiting call receives: %s", [...]string{"first", "second"}[m.index], m.reply)
	}
	return m.move.String()
}

// wrappedWorld is one state of the search.
type wrappedWorld struct {
	log   logID
	calls [2]wrappedCall // the older one first

	requests [maxRequests]wrappedRequest
	isKeyed  bool // the service remembers a success under the key, whatever body comes with it
	keyIsOld bool // KeyTTL has passed since the first request

	// isCleared reports that an operator has retried the action after nothing but 4xx, while no key
	// covered that, and that no request has used the retry.
	isCleared    bool
	wasWrong     bool // an operator has confirmed, rejected or retried against the facts
	wasForced    bool // a wrong retry or AtLeastOnce has allowed another request
	wasRejected  bool // the library has said that the action had no effect
	hasOverlap   bool // two calls have overlapped, which happens only once
	wasTakenOver bool // a 4xx has come too late for its call to record it
}

type wrappedCall struct {
	callView
	request     uint8 // the one whose response it is waiting for
	mustFind    bool  // its lookup began when the effect had settled
	isOvertaken bool  // another call has replaced the request since it began to wait
	overruns    uint8
}

// callView is the part of a waiting call that the library can see.
type callView struct {
	id      callID // zero if there is no such call
	overrun bool   // others have appended to the log since it began to wait
	waited  tick
}

type wrappedRequest struct {
	body      write
	phase     phase
	hasEffect bool
	fresh     bool // SettlesWithin has not passed, so a lookup may miss the effect
	ending    ending
}

// ending is how a request has ended for its sender.
type ending uint8

const (
	inDoubt    ending = iota // not yet, or without a word from the service itself
	turnedAway               // with a 429
	with4xx
)

func (w *wrappedWorld) count(matches func(wrappedRequest) bool) int {
	n := 0
	for _, r := range w.requests {
		if r.phase != unsent && matches(r) {
			n++
		}
	}
	return n
}

func (w *wrappedWorld) sent() int { return w.count(func(wrappedRequest) bool { return true }) }

func (w *wrappedWorld) effects() int {
	return w.count(func(r wrappedRequest) bool { return r.hasEffect })
}

func (w *wrappedWorld) hasEffectOf(body write) bool {
	return w.count(func(r wrappedRequest) bool { return r.hasEffect && r.body == body }) > 0
}

// mayTakeEffect reports whether there is an effect, or a request that can still have one.
func (w *wrappedWorld) mayTakeEffect() bool {
	return w.count(func(r wrappedRequest) bool { return r.hasEffect || r.phase == onItsWay }) > 0
}

func (w *wrappedWorld) endedWith(e ending) int {
	return w.count(func(r wrappedRequest) bool { return r.ending == e })
}

// arrive lets the service handle a request.
func (s wrappedSetup) arrive(w *wrappedWorld, i uint8) {
	r := &w.requests[i]
	r.phase = processed
	r.hasEffect = !w.isKeyed
	r.fresh = r.hasEffect && s.settles
	w.isKeyed = s.key
}

// pass lets time pass. Requests that would break the contract by arriving later are lost.
func (s wrappedSetup) pass(w *wrappedWorld, t tick) {
	keyExpires := s.key && t == longTick
	for i := range w.requests {
		if w.requests[i].phase == onItsWay && (s.settles || keyExpires) {
			w.requests[i].phase = dropped
		}
		w.requests[i].fresh = false
	}

	if keyExpires {
		w.isKeyed = false
		w.keyIsOld = w.sent() > 0
	}
	for i := range w.calls {
		if w.calls[i].id != 0 {
			w.calls[i].waited = max(w.calls[i].waited, t)
		}
	}
}

// replies returns what a waiting call may receive now.
func (s wrappedSetup) replies(w *wrappedWorld, c wrappedCall, waiter *wrappedWaiter) []reply {
	switch waiter.wait {
	case forProgram:
		return []reply{goAhead}
	case forReady:
		return []reply{goAhead, lost}
	case forLookup:
		all := []reply{lost}
		if w.hasEffectOf(waiter.about) {
			all = append(all, tookEffect)
		}
		if !c.mustFind {
			all = append(all, notFound)
		}
		return all
	}

	all := []reply{lost, unclear, tooMany, declined}
	if w.requests[c.request].phase == processed {
		all = []reply{lost, unclear, tookEffect}
	}
	if s.gateway && slices.Contains(all, tooMany) {
		all = append(all, tooManyForNow)
	}
	if s.gateway {
		all = append(all, serverError, gatewayTimeout)
	}
	return all
}

// endRequest notes the response to a call's request.
func (w *wrappedWorld) endRequest(c wrappedCall, response reply) {
	r := &w.requests[c.request]
	switch response {
	case tooMany, tooManyForNow:
		r.phase = dropped
		r.ending = turnedAway
		if !c.overrun && int(c.request) == w.sent()-1 { // It doesn't count toward the bound.
			*r = wrappedRequest{}
			w.keyIsOld = w.keyIsOld && w.sent() > 0
		}
		return
	case unclear, declined:
		r.ending = with4xx
		w.wasTakenOver = w.wasTakenOver || c.overrun
		if r.phase == onItsWay {
			r.phase = dropped
		}
	}
	w.isCleared = false
}

// decide notes a decision that the library has recorded. recorded is the action's body.
func (s wrappedSetup) decide(w *wrappedWorld, decision uint8, recorded write) {
	switch decision {
	case confirm:
		w.wasWrong = w.wasWrong || !w.hasEffectOf(recorded)
	case reject:
		w.wasWrong = w.wasWrong || w.mayTakeEffect()
	case retry:
		isCovered := s.key && !w.keyIsOld // The operator needn't check, and so can't be wrong.
		isWrong := !isCovered && w.mayTakeEffect()
		w.wasWrong = w.wasWrong || isWrong
		w.wasForced = w.wasForced || isWrong
		w.isCleared = !isCovered && w.endedWith(inDoubt) == 0
	}
}
