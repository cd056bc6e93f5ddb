package explorer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

func TestExploreWrapped(t *testing.T) {
	for _, s := range wrappedSetups() {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { exploreWrapped(t, s) })
		})
	}
}

func wrappedSetups() []wrappedSetup {
	if testenv.RaceDetector() {
		return []wrappedSetup{{}}
	}

	// A call that looks up or overlaps has many more states. It takes eight steps to overtake a
	// lookup that finds the effect of a refused request.
	steps := 8
	if *long {
		steps = 12
	}
	all := []wrappedSetup{
		{gateway: true},
		{followsUp: true},
		{equivalent: true},
		{key: true},
		{pauses: true},
		{settles: true, lookup: true, stops: true, steps: steps},
		{resends: true, lookup: true, steps: steps},
		{lookup: true, overlap: true, steps: steps},
		{ready: true, overlap: true, steps: steps},
	}
	if *long {
		all = append(all,
			wrappedSetup{key: true, overlap: true, steps: steps},
			wrappedSetup{key: true, lookup: true, gateway: true, steps: steps},
			wrappedSetup{settles: true, lookup: true, overlap: true, steps: steps},
		)
	}
	return all
}

// wrappedWaiter describes a waiting call. Calls with equal descriptions behave alike.
type wrappedWaiter struct {
	write      write // the context's current one
	isFollowUp bool
	wait       wait
	about      write
	past       string // the logs and replies that it has seen since its last request began
	// hasTwin reports that the call differs from the record, and that nothing has happened since it
	// began, apart from lookups and checks of Ready. The same script then fits the recorded body.
	hasTwin bool
}

type wrappedInput struct {
	log  logID
	call callView
	move wrappedMove
}

// wrappedEffect is the library's reaction to a move.
type wrappedEffect struct {
	wrappedWaiter // without its past
	log           logID
	call          callID // if the call is waiting now
	appended      bool
	said          verdict
	twinWait      wait // what a call with the recorded body would be waiting for, if hasTwin is set
}

type wrappedScene struct {
	moment
	job   history.Job
	calls [2]*wrappedScript
}

type wrappedSceneKey struct {
	log   logID
	calls [2]callView
}

type wrappedNode struct {
	wrappedWorld
	parent int32 // -1 for the first state
	move   wrappedMove
	depth  int
}

// wrappedExplorer is like an explorer, for an action of Worker.Wrap. It is separate because that
// one's objects and webhooks, times two bodies, would be too many states.
type wrappedExplorer struct {
	wrappedSetup
	t *testing.T

	nodes   []wrappedNode
	visited map[wrappedWorld]bool
	scenes  map[wrappedSceneKey]wrappedScene
	effects map[wrappedInput]wrappedEffect
	logs    numbering[wrappedSummary]
	waiters numbering[wrappedWaiter]
	keys    numbering[string] // that requests were sent with

	hasExit map[logID]bool

	replacedRefusal, overtook bool // whether the search has come across these
}

func exploreWrapped(t *testing.T, s wrappedSetup) {
	x := &wrappedExplorer{
		wrappedSetup: s, t: t,
		visited: map[wrappedWorld]bool{}, scenes: map[wrappedSceneKey]wrappedScene{}, effects: map[wrappedInput]wrappedEffect{},
		hasExit: map[logID]bool{},
	}
	var start wrappedScene
	log := x.enter(&start, moment{now: epoch})
	x.scenes[wrappedSceneKey{log: log}] = start
	x.nodes = []wrappedNode{{log: log, parent: -1}}

	// After the first failure, the states are those of a broken library, and may be endless.
	for n := int32(0); int(n) < len(x.nodes) && !t.Failed(); n++ {
		require.Less(t, len(x.nodes), maxStates, "some part of the state probably grows without a limit")
		from := x.nodes[n].wrappedWorld
		x.checkExit(n)
		for _, m := range x.moves(&from) {
			x.try(n, &from, m)
		}
	}

	t.Logf("%d states, %d logs, %d scenes, %d runs of the library", len(x.nodes), len(x.logs.values)-1, len(x.scenes), len(x.effects))
	if !t.Failed() {
		require.True(t, x.replacedRefusal, "no request was replaced after a 4xx")
		require.True(t, x.overtook || !s.overlap || (!s.lookup && !s.ready), "no call was overtaken")
		require.Len(t, x.keys.numbers, 1, "all requests have the same key")
	}
}

func (x *wrappedExplorer) enter(sc *wrappedScene, m moment) logID {
	job, err := extend(sc.job, m.records)
	require.NoError(x.t, err)
	sc.moment = m
	sc.job = job

	sum, err := x.summarize(m, &job)
	require.NoError(x.t, err)
	return logID(x.logs.number(sum))
}

// moves returns everything that can happen next.
func (x *wrappedExplorer) moves(w *wrappedWorld) []wrappedMove {
	log := &x.logs.values[w.log]
	isRecorded := log.status != history.Unrequested
	var all []wrappedMove

	if w.calls[0].id == 0 || (x.overlap && !w.hasOverlap) {
		all = append(all, wrappedMove{op: opStart, write: bodyA}) // The bodies are alike, so A can be first.
		if isRecorded {
			all = append(all, wrappedMove{op: opStart, write: bodyB}, wrappedMove{op: opStart, write: noWrite})
		}
		if isRecorded && !x.equivalent {
			all = append(all, wrappedMove{op: opStart, write: otherPath})
		}
	}

	timeMayPass := isRecorded && (x.key || x.settles || x.resends || log.mustWait)
	for i, c := range w.calls {
		if c.id == 0 {
			continue
		}
		waiter := &x.waiters.values[c.id]
		for _, r := range x.replies(w, c, waiter) {
			all = append(all, wrappedMove{op: opAnswer, index: uint8(i), reply: r})
		}
		all = append(all, wrappedMove{op: opCrash, index: uint8(i)})
		timeMayPass = timeMayPass && waiter.wait == forResponse // A lookup or Ready would time out.
	}
	if timeMayPass {
		all = append(all, wrappedMove{op: opTick, tick: longTick})
	}

	for i, r := range w.requests {
		if r.phase == onItsWay {
			all = append(all, wrappedMove{op: opArrive, index: uint8(i)})
		}
	}
	if isRecorded {
		all = x.operatorMoves(all, w)
	}
	return all
}

func (x *wrappedExplorer) operatorMoves(all []wrappedMove, w *wrappedWorld) []wrappedMove {
	log := &x.logs.values[w.log]
	all = append(all, wrappedMove{op: opCancel})
	if x.stops {
		all = append(all, wrappedMove{op: opCancel, stop: true})
	}
	if log.hasHold {
		for decision := range uint8(len(decisions)) {
			all = append(all, wrappedMove{op: opDecide, decision: decision})
		}
	}

	switch {
	case !x.pauses || w.calls[0].id != 0:
	case log.pause != noPause:
		all = append(all, wrappedMove{op: opPause, pause: noPause})
	case !log.isFinal:
		all = append(all, wrappedMove{op: opPause, pause: untilResume})
	}
	return all
}

// try makes a move from node n, checks the rules, and adds the resulting state.
func (x *wrappedExplorer) try(n int32, from *wrappedWorld, m wrappedMove) {
	to := *from
	s := wrappedStep{wrappedSetup: x.wrappedSetup, wrappedMove: m, from: from, to: &to}
	if m.op <= opTick {
		s.effect = x.effectOf(n, from, m)
		to.log = s.effect.log
	}
	s.before = &x.logs.values[from.log]
	s.after = &x.logs.values[to.log]
	inBounds := x.advance(&s)

	if rule := s.brokenRule(); rule != "" {
		x.report(rule, n, m)
		return
	}
	x.replacedRefusal = x.replacedRefusal || (s.replaces() && s.before.requests > 0)
	x.overtook = x.overtook || s.caller.isOvertaken

	depth := x.nodes[n].depth + 1
	if inBounds && depth != x.steps && !x.visited[to] {
		x.visited[to] = true
		x.nodes = append(x.nodes, wrappedNode{to, n, m, depth})
	}
}

// advance applies a step to the model, and reports whether it stays within the bounds.
func (x *wrappedExplorer) advance(s *wrappedStep) bool {
	w := s.to
	inBounds := s.after.requests <= maxRequests && s.after.replacements <= maxReplacements
	for i := range w.calls {
		c := &w.calls[i]
		if c.id != 0 && s.effect.appended && (s.op != opAnswer || int(s.index) != i) {
			c.overrun = true
			c.overruns++
			c.isOvertaken = c.isOvertaken || s.replaces()
			inBounds = inBounds && c.overruns <= maxOverruns
		}
	}
	w.wasRejected = w.wasRejected || s.after.status == history.Rejected || s.effect.said == saidNoEffect
	w.wasForced = w.wasForced || s.after.resent > 0
	w.isCleared = w.isCleared && !s.after.stopped

	switch s.op {
	case opStart:
		slot := uint8(0)
		if w.calls[0].id != 0 {
			slot = 1
			w.hasOverlap = s.effect.wait != forNothing
		}
		inBounds = x.await(s, slot) && inBounds
	case opAnswer:
		s.caller = s.from.calls[s.index]
		if x.waiters.values[s.caller.id].wait == forResponse {
			w.endRequest(s.caller, s.reply)
		}
		inBounds = x.await(s, s.index) && inBounds
	case opDecide:
		if s.effect.appended {
			x.decide(w, s.decision, s.before.body)
		}
	case opTick:
		x.pass(w, s.tick)
	case opCrash:
		w.calls[s.index] = wrappedCall{}
	case opArrive:
		x.arrive(w, s.index)
	}

	if w.calls[0].id == 0 {
		w.calls = [2]wrappedCall{w.calls[1]}
	}
	return inBounds
}

// await notes what the call in a slot does next. It reports false if that is one request too many.
func (x *wrappedExplorer) await(s *wrappedStep, slot uint8) bool {
	w := s.to
	c := &w.calls[slot]
	*c = wrappedCall{id: s.effect.call, overruns: c.overruns}
	switch s.effect.wait {
	case forNothing:
		*c = wrappedCall{}
	case forLookup:
		c.mustFind = x.settles && w.count(func(r wrappedRequest) bool { return r.hasEffect && !r.fresh && r.body == s.effect.about }) > 0
	case forResponse:
		c.request = uint8(w.sent())
		if c.request == maxRequests {
			return false
		}
		w.requests[c.request] = wrappedRequest{body: s.effect.about, phase: onItsWay}
	}
	return true
}

// effectOf returns the library's reaction to a move from node n.
func (x *wrappedExplorer) effectOf(n int32, w *wrappedWorld, m wrappedMove) wrappedEffect {
	in := wrappedInput{log: w.log, move: m}
	if m.op == opAnswer {
		in.call = w.calls[m.index].callView
		in.move.index = 0
	}

	e, known := x.effects[in]
	if !known {
		_, e = x.run(n, m)
		x.effects[in] = e
	}
	return e
}

// sceneOf returns a real log and real calls for node n.
func (x *wrappedExplorer) sceneOf(n int32) wrappedScene {
	at := x.nodes[n]
	key := wrappedSceneKey{at.log, [2]callView{at.calls[0].callView, at.calls[1].callView}}
	if known, ok := x.scenes[key]; ok {
		return known
	}

	next, e := x.run(at.parent, at.move)
	if at.move.op <= opTick && e.log != at.log {
		x.t.Fatalf("a summary leaves out something that the library depends on:\n%s\ngot  %+v\nwant %+v", x.trace(n), x.logs.values[e.log], x.logs.values[at.log])
	}
	x.scenes[key] = next
	return next
}

// run makes a move from node n with the real code.
func (x *wrappedExplorer) run(n int32, m wrappedMove) (wrappedScene, wrappedEffect) {
	before := x.sceneOf(n)
	after := before
	var e wrappedEffect
	now := before.moment

	switch m.op {
	case opStart, opAnswer:
		now, e = x.runCall(&x.nodes[n].wrappedWorld, &after, m)
	case opCancel, opDecide, opPause, opTick:
		now = x.intervene(before.moment, m.move).moment
	case opCrash:
		after.calls[m.index] = nil
	}

	e.log = x.enter(&after, now)
	e.appended = len(now.records) > len(before.records)
	if e.wait != forNothing {
		e.past += fmt.Sprint(e.log, " ")
		e.call = callID(x.waiters.number(e.wrappedWaiter))
	}
	e.past = ""
	if after.calls[0] == nil {
		after.calls = [2]*wrappedScript{after.calls[1]}
	}
	return after, e
}

// runCall starts or continues a call, and updates the scene's scripts.
func (x *wrappedExplorer) runCall(w *wrappedWorld, at *wrappedScene, m wrappedMove) (moment, wrappedEffect) {
	recorded := x.logs.values[w.log].body
	slot := slices.Index(at.calls[:], nil)
	sc := newWrappedScript(m.write, at.moment)
	e := wrappedEffect{write: m.write, hasTwin: recorded != noWrite && m.write == recorded.other()}

	if m.op == opAnswer {
		slot = int(m.index)
		c := w.calls[slot]
		sc = *at.calls[slot]
		sc.cues = append(slices.Clip(sc.cues), wrappedCue{at.moment, m.reply})
		e = wrappedEffect{wrappedWaiter: x.waiters.values[c.id]}
		e.past += fmt.Sprint(c.overrun, c.waited, m.reply, ";")
		e.hasTwin = e.hasTwin && !c.overrun && (e.wait == forLookup || e.wait == forReady)
		if e.wait == forProgram {
			e.write = e.write.other()
			e.isFollowUp = true
		}
	}

	r, err := x.play(sc)
	require.NoError(x.t, err)
	e.wait = r.wait
	e.about = r.about
	e.said = r.said
	if r.wait == forResponse {
		x.keys.number(r.key)
		e.past = "" // The call has just appended, so the log has all that still matters.
	}

	if e.hasTwin {
		twin := sc
		twin.write = recorded
		r, err := x.play(twin)
		require.NoError(x.t, err)
		e.twinWait = r.wait
	}

	at.calls[slot] = nil
	if r.wait != forNothing {
		at.calls[slot] = &sc
	}
	return r.moment, e
}

// checkExit checks, once for each log, that the job can be ended.
func (x *wrappedExplorer) checkExit(n int32) {
	log := x.nodes[n].log
	if x.hasExit[log] {
		return
	}

	at := x.sceneOf(n)
	ok, err := x.wrappedSetup.hasExit(at.moment, at.job)
	require.NoError(x.t, err)
	x.hasExit[log] = ok
	if !ok {
		x.report("every state has an exit", x.nodes[n].parent, x.nodes[n].move)
	}
}

// report fails the test with the trace that ends with a move from node n.
func (x *wrappedExplorer) report(rule string, n int32, m wrappedMove) {
	after, _ := x.run(n, m)
	var events strings.Builder
	for _, r := range after.records {
		fmt.Fprintf(&events, "  %s %.200s\n", r.Type, strings.ReplaceAll(r.Detail, "\n", " "))
	}
	x.t.Errorf("broken: %s\n%s  %s\nthe log:\n%s", rule, x.trace(n), m, &events)
}

// trace returns the moves that lead to node n, one on each line.
func (x *wrappedExplorer) trace(n int32) string {
	at := &x.nodes[n]
	if at.parent < 0 {
		return ""
	}

	log := x.logs.values[at.log]
	state := strings.TrimSpace(fmt.Sprintf("%s %s %s", log.body, log.status, log.reason))
	for _, c := range at.calls {
		if c.id != 0 {
			state += [...]string{forResponse: ", sending", forLookup: ", looking up", forReady: ", in Ready", forProgram: ", between writes"}[x.waiters.values[c.id].wait]
		}
	}
	return fmt.Sprintf("%s  %-60s [%s]\n", x.trace(at.parent), at.move, state)
}
