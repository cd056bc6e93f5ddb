package explorer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// move is one thing that can happen.
type move struct {
	op       op
	index    uint8 // of the call, request or object
	answer   answer
	state    objectState
	tick     tick
	decision uint8
	old      bool
	stop     bool // for opCancel
	pause    pause
}

type op uint8

const (
	// These involve the library.
	opStart op = iota
	opAnswer
	opWebhook
	opCancel
	opDecide
	opPause
	opTick

	// These don't.
	opCrash
	opArrive
	opRefuse
	opChange
)

func (m move) String() string {
	which := [...]string{"the first waiting call", "the second waiting call"}[m.index]
	switch m.op {
	case opStart:
		if m.old {
			return "a worker without ParseObject starts a call"
		}
		return "a call starts"
	case opAnswer:
		return fmt.Sprintf("%s receives: %s", which, m.answer)
	case opWebhook:
		return fmt.Sprintf("a webhook reports: %s", m.answer)
	case opCancel:
		if m.stop {
			return "an operator stops the action"
		}
		return "the program cancels the action"
	case opPause:
		return [...]string{"an operator resumes", "an operator pauses for a while", "an operator pauses"}[m.pause]
	case opDecide:
		return "an operator decides: " + decisions[m.decision]
	case opTick:
		return fmt.Sprint(m.tick.duration(), " pass")
	case opCrash:
		return which + " crashes"
	case opArrive:
		return fmt.Sprintf("request %d arrives", m.index+1)
	case opRefuse:
		return fmt.Sprintf("request %d arrives and is refused", m.index+1)
	}
	return fmt.Sprintf("po_%d becomes %s", m.index+1, [...]string{paid: "paid", failed: "failed", returned: "returned"}[m.state])
}

// The explorer numbers the distinct logs and waiting calls that it finds.
type (
	logID  int32
	callID int32
)

// waiter describes a waiting call. Calls with equal descriptions behave alike.
type waiter struct {
	old      bool
	wait     wait
	view     logID  // the log when it began to wait
	hasClaim bool   // the last claim in that log is its own
	given    string // the reference that its lookup was given
	waited   tick   // the longest of its earlier waits

	// A call keeps only the result of its last lookup. Remembering all of them would make the
	// search endless, because a call looks up again whenever another one has appended.
	responses  string
	lastLookup answer
}

// input is everything on which the library's reaction to a move depends.
type input struct {
	log     logID
	call    callID
	overrun bool
	waited  tick
	move    move
}

// effect is the library's reaction.
type effect struct {
	log      logID
	appended bool
	newHold  bool   // one of the appended events is a hold
	call     callID // if the call is waiting now
	wait     wait
	old      bool
	status   history.Status
	refused  bool
	stopped  bool // a cancellation has said that the action is stopped
}

// scene is a real log and real calls for a state. Most states never need one.
type scene struct {
	moment
	job   history.Job // as of that log
	calls [2]*script
}

// sceneKey is the part of a state that the library can see. States with equal keys share a scene.
type sceneKey struct {
	log   logID
	calls [2]call
}

func sceneKeyOf(w *world) sceneKey {
	key := sceneKey{log: w.log}
	for i, c := range w.calls {
		key.calls[i] = call{id: c.id, overrun: c.overrun, waited: c.waited}
	}
	return key
}

// node is a state, and the shortest way to it.
type node struct {
	world
	parent int32 // -1 for a first state
	move   move
}

// explorer searches the states of one setup.
//
// There are millions of states, but most differ only in the service, which the library can't see.
// So the explorer treats the library as a table from inputs to effects, and runs the real code only
// to fill in a missing entry.
type explorer struct {
	setup
	t *testing.T

	nodes   []node
	visited map[world]struct{}
	scenes  map[sceneKey]scene
	effects map[input]effect
	logs    numbering[summary]
	waiters numbering[waiter]

	hasExit map[logID]bool
	broken  map[string]bool // the rules that were reported
}

// numbering gives distinct values the numbers 1, 2, 3 and so on.
type numbering[T comparable] struct {
	numbers map[T]int32
	values  []T
}

func (n *numbering[T]) number(value T) int32 {
	if n.numbers == nil {
		n.numbers = map[T]int32{}
		n.values = make([]T, 1)
	}
	if n.numbers[value] == 0 {
		n.numbers[value] = int32(len(n.values))
		n.values = append(n.values, value)
	}
	return n.numbers[value]
}

// maxStates stops a search that would use up the memory.
const maxStates = 3_000_000

func explore(t *testing.T, s setup) {
	x := &explorer{
		setup: s, t: t,
		visited: map[world]struct{}{}, scenes: map[sceneKey]scene{}, effects: map[input]effect{},
		hasExit: map[logID]bool{}, broken: map[string]bool{},
	}
	first, err := s.first()
	require.NoError(t, err)

	var start scene
	log := x.enter(&start, first)
	x.scenes[sceneKey{log: log}] = start
	for _, omits := range []bool{false, s.judged && s.lookup && s.settles} {
		x.add(node{log: log, omitsFailures: omits, parent: -1})
	}

	var moves []move
	for n := int32(0); int(n) < len(x.nodes); n++ {
		if len(x.nodes) > maxStates {
			t.Fatalf("more than %d states: some part of the state probably grows without a limit. The latest:\n%s", maxStates, x.trace(n))
		}

		from := x.nodes[n].world
		x.checkExit(n)
		moves = x.moves(moves[:0], &from)
		for _, m := range moves {
			x.try(n, &from, m)
		}
	}
	t.Logf("%d states, %d logs, %d calls, %d scenes, %d runs of the library", len(x.nodes), len(x.logs.values)-1, len(x.waiters.values)-1, len(x.scenes), len(x.effects))
}

func (x *explorer) add(n node) {
	if _, known := x.visited[n.world]; !known {
		x.visited[n.world] = struct{}{}
		x.nodes = append(x.nodes, n)
	}
}

// enter moves a scene to a later log, and returns that log's number.
func (x *explorer) enter(sc *scene, m moment) logID {
	job, err := extend(sc.job, m.records)
	require.NoError(x.t, err)
	sc.moment = m
	sc.job = job

	sum, err := x.summarize(m, &job)
	require.NoError(x.t, err)
	return logID(x.logs.number(sum))
}

// moves appends everything that can happen next.
func (x *explorer) moves(all []move, w *world) []move {
	log := &x.logs.values[w.log]
	isRecorded := log.status != history.Unrequested
	var buffer [12]answer

	if w.calls[0].id == 0 || (x.overlap && w.calls[1].id == 0) {
		all = append(all, move{op: opStart})
		if x.oldReplica && log.requests > 0 {
			all = append(all, move{op: opStart, old: true})
		}
	}

	timeMayPass := true
	for i, c := range w.calls {
		if c.id == 0 {
			continue
		}
		var answers []answer
		if waiter := &x.waiters.values[c.id]; waiter.wait == forResponse {
			answers = x.responses(buffer[:0], w, c.request)
		} else {
			// A lookup reads the service at some time between its start and its end.
			answers = append(buffer[:0], answer{kind: noAnswer})
			answers = x.findings(answers, w, c.seen, waiter.given)
			answers = x.findings(answers, w, w.objects, waiter.given)
			// A worker's lookup would time out, but a program may take any time to apply a
			// decision.
			timeMayPass = timeMayPass && x.api == viaRecover
		}
		for j, a := range answers {
			if !slices.Contains(answers[:j], a) {
				all = append(all, move{op: opAnswer, index: uint8(i), answer: a})
			}
		}
		all = append(all, move{op: opCrash, index: uint8(i)})
	}
	if timeMayPass && (isRecorded || x.expires || log.pause == untilTick) {
		all = append(all, move{op: opTick, tick: longTick})
		if x.settles || x.expires {
			all = append(all, move{op: opTick, tick: shortTick})
		}
	}

	for i := range uint8(maxRequests) {
		if w.requests[i].phase == onItsWay {
			all = append(all, move{op: opArrive, index: i})
			if x.replays {
				all = append(all, move{op: opRefuse, index: i})
			}
		}
		if !x.judged {
			continue
		}
		switch w.objects[i].state {
		case pending:
			all = append(all, move{op: opChange, index: i, state: paid}, move{op: opChange, index: i, state: failed})
		case paid:
			all = append(all, move{op: opChange, index: i, state: returned})
		}
		for _, a := range x.snapshots(buffer[:0], w, i) {
			all = append(all, move{op: opWebhook, answer: a})
		}
	}

	if x.judged && isRecorded && log.requests == 0 && log.status != history.Confirmed {
		all = append(all, move{op: opWebhook, answer: answer{isPaid, strayObject}})
	}
	if isRecorded {
		all = append(all, move{op: opCancel})
	}
	return x.operatorMoves(all, w)
}

// operatorMoves appends what an operator can do next.
func (x *explorer) operatorMoves(all []move, w *world) []move {
	log := &x.logs.values[w.log]
	if log.hasHold {
		all = append(all, move{op: opDecide, decision: confirm}, move{op: opDecide, decision: reject})
		if (x.forced || w.isStopped) && !w.wasForced {
			all = append(all, move{op: opDecide, decision: retry})
		}
	}
	if x.stops && log.status != history.Unrequested {
		all = append(all, move{op: opCancel, stop: true})
	}

	switch {
	case log.pause != noPause:
		all = append(all, move{op: opPause, pause: noPause})
	case x.pauses && !log.isFinal:
		all = append(all, move{op: opPause, pause: untilTick}, move{op: opPause, pause: untilResume})
	}
	return all
}

// try makes a move from node n, checks the rules, and adds the resulting state.
func (x *explorer) try(n int32, from *world, m move) {
	to := *from
	s := step{setup: x.setup, move: m, from: from, to: &to}
	if m.op <= opTick {
		s.effect = x.effectOf(n, from, m)
		to.log = s.effect.log
	}
	s.before = &x.logs.values[from.log]
	s.after = &x.logs.values[to.log]
	if !x.advance(&s) {
		return
	}

	if rule := s.brokenRule(); rule != "" {
		x.report(rule, n, m)
		return
	}
	x.add(node{world: to, parent: n, move: m})
}

// advance applies a step to the model. It reports false if the step leaves the bounds of the
// search.
func (x *explorer) advance(s *step) bool {
	w := s.to
	if s.effect.appended {
		for i := range w.calls {
			// One append during a lookup is enough to make its caller's view outdated. Allowing any
			// number would pair every log with every later one.
			c := w.calls[i]
			isOwn := s.op == opAnswer && int(s.index) == i
			if c.overrun && !isOwn && x.waiters.values[c.id].wait == forLookup {
				return false
			}

			if c.id != 0 {
				w.calls[i].overrun = true
				w.calls[i].takenOver = c.takenOver || s.op == opStart || s.op == opAnswer || s.stop
			}
		}
	}
	if s.after.status == history.Rejected || s.effect.status == history.Rejected {
		w.wasRejected = true
	}

	w.wasForced = w.wasForced || s.after.resent > 0

	inBounds := true
	switch s.op {
	case opStart:
		inBounds = x.await(s, freeSlot(w), told{})
	case opAnswer:
		inBounds = x.await(s, s.index, x.deliver(s))
	case opWebhook:
		// The log has no event for a failure that follows an abandonment. See "Late evidence" in
		// docs/guarantees.md.
		isDropped := s.before.status == history.Abandoned && s.answer.kind == isFailed
		if !s.effect.refused && !isDropped {
			w.told.merge(toldBy(s.answer))
		}
	case opCancel:
		w.isStopped = w.isStopped || s.effect.stopped
	case opDecide:
		w.isStopped = w.isStopped && (!s.effect.appended || s.decision != retry)
		w.wasForced = w.wasForced || (s.effect.appended && s.decision == retry)
		w.overruled = w.overruled || (s.effect.appended && s.decision != retry)
	case opPause:
		for i, c := range w.calls {
			if c.id != 0 && x.waiters.values[c.id].wait == forLookup {
				w.calls[i].waited = max(c.waited, briefTick)
			}
		}
	case opTick:
		x.pass(w, s.tick)
	case opCrash:
		w.calls[s.index] = call{}
	case opArrive, opRefuse:
		x.arrive(w, s.index, s.op == opRefuse)
	case opChange:
		w.objects[s.index].state = s.state
	}

	if w.calls[0].id == 0 {
		w.calls = [2]call{w.calls[1]}
	}
	return inBounds && s.after.requests <= maxRequests
}

func freeSlot(w *world) uint8 {
	if w.calls[0].id == 0 {
		return 0
	}
	return 1
}

func toldBy(a answer) told {
	var t told
	switch a.kind {
	case isPaid:
		t.paid.add(a.object)
	case isFailed:
		t.failed.add(a.object)
	}
	return t
}

// deliver hands an answer to a waiting call, and returns what that call has been told so far.
func (x *explorer) deliver(s *step) told {
	w := s.to
	s.caller = s.from.calls[s.index]
	waiter := &x.waiters.values[s.caller.id]
	s.isResponse = waiter.wait == forResponse

	switch r := &w.requests[s.caller.request]; {
	case s.answer.kind == throttled && !s.caller.overrun && int(s.caller.request) == w.sent()-1:
		r.phase = unsent // it doesn't count toward the bound
		w.provedAbsent = false
	case s.answer.kind == throttled, s.answer.kind == refused && r.phase == onItsWay:
		r.phase = dropped
	case s.answer.kind == absent && s.effect.wait == forResponse:
		w.provedAbsent = x.logs.values[waiter.view].settled && !s.caller.overrun
	}

	t := s.caller.told
	if waiter.old {
		return t
	}
	t.merge(toldBy(s.answer))
	isOwn := (s.isResponse && s.caller.request == 1) || (!s.isResponse && waiter.given == "")
	if w.provedAbsent && isOwn && s.answer.namesObject() && s.answer.object == 1 && !s.caller.overrun {
		t.namedSecond = true
	}
	return t
}

// await notes what the call in a slot does next. It reports false if that is one request too many.
func (x *explorer) await(s *step, slot uint8, t told) bool {
	w := s.to
	w.calls[slot] = call{id: s.effect.call, told: t}
	switch s.effect.wait {
	case forNothing:
		// A failure that arrives after a takeover may be dropped, so it doesn't count as told.
		if s.caller.takenOver {
			t.failed &= s.after.failed
		}
		w.told.merge(t)
		w.calls[slot] = call{}
	case forLookup:
		w.calls[slot].seen = w.objects
	case forResponse:
		next := w.sent()
		if next == maxRequests {
			return false
		}
		w.requests[next].phase = onItsWay
		w.calls[slot].request = uint8(next)
	}
	return true
}

func inputOf(w *world, m move) input {
	in := input{log: w.log, move: m}
	if m.op == opAnswer {
		c := w.calls[m.index]
		in.call = c.id
		in.overrun = c.overrun
		in.waited = c.waited
		in.move.index = 0
	}
	return in
}

// effectOf returns the library's reaction to a move from node n.
func (x *explorer) effectOf(n int32, w *world, m move) effect {
	in := inputOf(w, m)
	e, known := x.effects[in]
	if !known {
		_, e = x.run(n, m)
		x.effects[in] = e
	}
	return e
}

// sceneOf returns a real log and real calls for node n.
func (x *explorer) sceneOf(n int32) scene {
	key := sceneKeyOf(&x.nodes[n].world)
	if known, ok := x.scenes[key]; ok {
		return known
	}

	parent := x.nodes[n].parent
	m := x.nodes[n].move
	next, e := x.run(parent, m)
	// The search assumes that equal inputs have equal effects. This is a sample of that.
	if m.op <= opTick && e != x.effects[inputOf(&x.nodes[parent].world, m)] {
		want := x.effects[inputOf(&x.nodes[parent].world, m)]
		x.t.Fatalf("a summary leaves out something that the library depends on:\n%s\ngot  %+v %+v\nwant %+v %+v",
			x.trace(n), e, x.logs.values[e.log], want, x.logs.values[want.log])
	}
	x.scenes[key] = next
	return next
}

// run makes a move from node n with the real code.
func (x *explorer) run(n int32, m move) (scene, effect) {
	before := x.sceneOf(n)
	w := &x.nodes[n].world
	after := before
	var r result
	var sc script
	var next waiter
	slot := m.index

	switch m.op {
	case opStart:
		slot = freeSlot(w)
		sc = script{alias: newAlias(), old: m.old, start: before.moment}
		next.old = m.old
		r = x.play(sc)
	case opAnswer:
		c := w.calls[slot]
		sc = *before.calls[slot]
		sc.cues = append(slices.Clip(sc.cues), cue{before.moment, m.answer})
		next = x.waiters.values[c.id]
		next.waited = max(next.waited, c.waited)
		if next.wait == forResponse {
			next.responses += m.answer.String() + ";"
		} else {
			next.lastLookup = m.answer
		}
		r = x.play(sc)
	case opWebhook, opCancel, opDecide, opTick:
		r = x.intervene(before.moment, m)
	case opPause:
		r = x.intervene(before.moment, m)
		require.NoError(x.t, r.err)
	case opCrash:
		r.moment = before.moment
	default:
		return before, effect{}
	}

	e := effect{
		log:      x.enter(&after, r.moment),
		appended: len(r.records) > len(before.records),
		newHold:  slices.ContainsFunc(r.records[len(before.records):], isHold),
		wait:     r.wait,
		old:      next.old,
		status:   r.status,
		refused:  isRefusal(r.err),
		stopped:  errors.Is(r.err, decide.ErrStopped),
	}
	switch {
	case r.wait != forNothing:
		next.view = e.log
		next.wait = r.wait
		next.given = r.given
		next.hasClaim = strings.Contains(r.records[len(r.records)-1].EventID, sc.alias)
		if r.wait == forLookup {
			next.lastLookup = answer{}
		}
		e.call = callID(x.waiters.number(next))
		after.calls[slot] = &sc
	case m.op == opAnswer || m.op == opCrash:
		after.calls[slot] = nil
	}
	if after.calls[0] == nil {
		after.calls = [2]*script{after.calls[1]}
	}
	return after, e
}

func isHold(r store.Record) bool { return r.Type == store.HoldUnknown }

var aliases atomic.Int64

// newAlias returns a UUID for a call's events.
func newAlias() string { return fmt.Sprintf("00000000-0000-4000-8000-%012x", aliases.Add(1)) }

// checkExit checks, once for each log, that the job can be ended.
func (x *explorer) checkExit(n int32) {
	log := x.nodes[n].log
	if _, checked := x.hasExit[log]; checked {
		return
	}

	at := x.sceneOf(n)
	ok, err := x.setup.hasExit(at.moment, at.job)
	require.NoError(x.t, err)
	x.hasExit[log] = ok
	if !ok {
		x.report("every state has an exit", x.nodes[n].parent, x.nodes[n].move)
	}
}

// report fails the test for the first, and so the shortest, trace that breaks a rule.
func (x *explorer) report(rule string, n int32, m move) {
	if x.broken[rule] {
		return
	}
	x.broken[rule] = true

	after, _ := x.run(n, m)
	var events strings.Builder
	for _, r := range after.records {
		fmt.Fprintf(&events, "  %s %.200s\n", r.Type, strings.ReplaceAll(r.Detail, "\n", " "))
	}
	x.t.Errorf("broken: %s\n%s  %s\nthe log:\n%s", rule, x.trace(n), m, &events)
}

// trace returns the moves that lead to node n, one on each line.
func (x *explorer) trace(n int32) string {
	at := &x.nodes[n]
	if at.parent < 0 {
		if at.omitsFailures {
			return "  (the lookup omits failed objects)\n"
		}
		return ""
	}

	log := x.logs.values[at.log]
	state := strings.TrimSpace(fmt.Sprint(log.status, " ", string(log.reason)))
	for _, c := range at.calls {
		if c.id != 0 {
			state += [...]string{forResponse: ", sending", forLookup: ", looking up"}[x.waiters.values[c.id].wait]
		}
	}
	return fmt.Sprintf("%s  %-60s [%s]\n", x.trace(at.parent), at.move, state)
}
