package explorer

import (
	"fmt"
	"strings"
)

// setup is one configuration to explore: a contract that the model service keeps, and the bounds
// of the search.
type setup struct {
	api api

	key, replays, repeatable, settles bool
	lookup, judged                    bool // the contract has a Lookup, a ParseObject

	overlap    bool // a second call may start while the first is still waiting for the service
	forced     bool // an operator may have the request sent again
	expires    bool // the intent expires
	oldReplica bool // some workers have the contract without its ParseObject
	resends    bool // the target's InDoubt is AtLeastOnce
	pauses     bool // an operator may pause the target, for a while or until a resume
	stops      bool // an operator may stop the action, and undo that with a retry
}

// api is the way in which the program uses the library.
type api uint8

const (
	viaDo      api = iota // every call is Worker.Do
	viaRun                // Enqueue, then Worker.Run
	viaRecover            // Record, Recover, Apply and Finish
)

func (a api) String() string { return [...]string{"Do", "Run", "Recover"}[a] }

func (s setup) String() string {
	var names []string
	for _, option := range []struct {
		name string
		on   bool
	}{
		{"key", s.key},
		{"replays", s.replays},
		{"repeatable", s.repeatable},
		{"settles", s.settles},
		{"lookup", s.lookup},
		{"judged", s.judged},
		{"overlap", s.overlap},
		{"forced", s.forced},
		{"expires", s.expires},
		{"old", s.oldReplica},
		{"resends", s.resends},
		{"pauses", s.pauses},
		{"stops", s.stops},
	} {
		if option.on {
			names = append(names, option.name)
		}
	}
	if names == nil {
		return s.api.String() + "/nothing"
	}
	return s.api.String() + "/" + strings.Join(names, ",")
}

// maxRequests is how many requests the service may process. Two are enough to reach every rule.
const maxRequests = 2

// world is one state of the search. It is comparable, so that it can be a map key.
type world struct {
	log   logID
	calls [2]call // those that are waiting for the service, the older one first

	// The service and the network.
	requests      [maxRequests]request
	objects       objects // by the request that created them
	key           keyState
	omitsFailures bool // the lookup doesn't find objects that failed without ever being paid

	// What the rules need to know about the past.
	told         told
	keyIsOld     bool // KeyTTL has passed since the first request
	provedAbsent bool // the second request followed a lookup that proved the first one void
	wasForced    bool // an operator or AtLeastOnce had the request sent again
	overruled    bool // an operator decided the outcome, perhaps wrongly
	wasRejected  bool // the library has said that the action had no effect
	isStopped    bool // the library has said that it has stopped the action, and no retry has undone that
}

// call is a call of the library that is waiting for a response or a lookup.
type call struct {
	id        callID  // zero if there is no such call
	overrun   bool    // others have appended to the log since it began to wait
	takenOver bool    // one of them was another call, and not a webhook or a decision
	waited    tick    // the longest time that has passed since then
	request   uint8   // the request whose response it is waiting for
	seen      objects // the service's objects when its lookup began
	told      told    // what it knows and may not have recorded yet
}

type request struct {
	phase  phase
	object uint8 // the object that it created or found, once it is processed
}

type phase uint8

const (
	unsent phase = iota
	onItsWay
	dropped // lost, or refused without a trace at the service
	processed
	refusalStored // refused, and the service replays that response
)

// keyState is what the service has stored under the action's idempotency key.
type keyState struct {
	phase  phase // unsent if it has nothing
	object uint8
}

type objects [maxRequests]object

type object struct {
	state objectState
	fresh bool // SettlesWithin has not passed, so a lookup may miss it
}

type objectState uint8

const (
	missing objectState = iota
	pending
	paid
	failed
	returned // paid, and then failed
)

// answer is what the library hears: a response, the result of a lookup, or a webhook.
type answer struct {
	kind   answerKind
	object uint8
}

type answerKind uint8

const (
	noAnswer  answerKind = iota // a timeout or an error
	throttled                   // 429: not processed
	refused                     // a final 422
	absent                      // the lookup finds nothing
	noBody                      // the lookup names an object without returning it
	isPending
	isPaid
	isFailed
)

// strayObject belongs to another action. Its webhook is reported by mistake.
const strayObject = 8

func (a answer) reference() string { return fmt.Sprint("po_", a.object+1) }

func (a answer) namesObject() bool { return a.kind >= isPending }

func (a answer) String() string {
	text := [...]string{"no answer", "429", "final 422", "absent", "without a body", "pending", "paid", "failed"}[a.kind]
	if a.kind >= noBody {
		return a.reference() + " " + text
	}
	return text
}

// tick is a span of time that passes at once.
type tick uint8

const (
	briefTick tick = iota + 1 // as long as a pause takes to hold
	shortTick                 // more than SettlesWithin, and past the intent's expiry
	longTick                  // also more than KeyTTL and PendingLimit
)

// sent returns the number of requests that the service may have processed.
func (w *world) sent() int {
	n := 0
	for _, r := range w.requests {
		if r.phase != unsent {
			n++
		}
	}
	return n
}

// count returns the number of objects in the given state.
func (o objects) count(state objectState) int {
	n := 0
	for _, each := range o {
		if each.state == state {
			n++
		}
	}
	return n
}

// arrive lets the service handle a request, as the contract promises. If refuse is set and the
// request is new to the service, it is refused and the refusal is stored.
func (s setup) arrive(w *world, i uint8, refuse bool) {
	other := w.objects[1-i].state
	switch {
	case w.key.phase != unsent:
		w.requests[i] = request(w.key)
	case s.repeatable && (other == pending || other == paid):
		w.requests[i] = request{processed, 1 - i}
	case refuse:
		w.requests[i] = request{phase: refusalStored}
	default:
		w.requests[i] = request{processed, i}
		w.objects[i] = object{state: paid, fresh: s.settles && s.lookup}
		if s.judged {
			w.objects[i].state = pending
		}
	}

	if s.key {
		w.key = keyState(w.requests[i])
	}
}

// pass lets time pass. Requests that would break the contract by arriving later are lost.
func (s setup) pass(w *world, t tick) {
	keyExpires := s.key && t == longTick
	for i := range w.requests {
		if w.requests[i].phase == onItsWay && (s.settles || keyExpires) {
			w.requests[i].phase = dropped
		}
		w.objects[i].fresh = false
	}

	if keyExpires {
		w.key = keyState{}
		w.keyIsOld = w.sent() > 0
	}
	for i := range w.calls {
		if w.calls[i].id != 0 {
			w.calls[i].waited = max(w.calls[i].waited, t)
		}
	}
}

// snapshots appends every state that an object has ever had. A webhook or a slow response may
// carry any of them.
func (s setup) snapshots(all []answer, w *world, i uint8) []answer {
	state := w.objects[i].state
	if state != missing && s.judged {
		all = append(all, answer{isPending, i})
	}
	if state == paid || state == returned {
		all = append(all, answer{isPaid, i})
	}
	if state == failed || state == returned {
		all = append(all, answer{isFailed, i})
	}
	return all
}

// responses appends what the sender of a request may receive now.
func (s setup) responses(all []answer, w *world, i uint8) []answer {
	all = append(all, answer{kind: noAnswer})
	switch r := w.requests[i]; {
	case r.phase == processed:
		return s.snapshots(all, w, r.object)
	case r.phase == refusalStored:
		return append(all, answer{kind: refused})
	case s.replays:
		return append(all, answer{kind: throttled})
	}
	return append(all, answer{kind: throttled}, answer{kind: refused})
}

// findings appends what a lookup may return that reads the given objects. given is the reference
// that the library passed to it, if any.
func (s setup) findings(all []answer, w *world, o objects, given string) []answer {
	mustFind := false
	for i, each := range o {
		found := answer{object: uint8(i)}
		switch {
		case each.state == missing, given != "" && given != found.reference():
			continue
		case each.state == failed && w.omitsFailures && given == "":
			continue
		case each.state == pending:
			found.kind = isPending
		case each.state == paid:
			found.kind = isPaid
		default:
			found.kind = isFailed
		}

		all = append(all, found)
		if s.judged {
			all = append(all, answer{noBody, found.object})
		}
		mustFind = mustFind || (s.settles && !each.fresh)
	}

	if !mustFind {
		all = append(all, answer{kind: absent})
	}
	return all
}
