package explorer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The action has the name that Worker.Wrap would give it, so that the searches can share code.
const jobID, actionName = "order", "call"

// The limits are far apart, so that the engine's own waits never cross one.
const (
	settlesWithin = 10 * time.Minute
	expiresAfter  = 12 * time.Minute
	keyTTL        = 3 * time.Hour
	pendingLimit  = 3 * time.Hour
)

func (t tick) duration() time.Duration {
	return [...]time.Duration{0, 2 * time.Second, 15 * time.Minute, 4 * time.Hour}[t]
}

// epoch is the store's time in the first state.
var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// moment is the log at one time.
type moment struct {
	records []store.Record
	pauses  pauses
	now     time.Time
}

// pauses is the job of the pauses, and what the operator was told about them.
type pauses struct {
	records []store.Record
	ends    time.Time // when the last pause that has returned is over
}

// pause is how long the current pause lasts.
type pause uint8

const (
	noPause pause = iota
	untilTick
	untilResume
)

func (p pause) duration() time.Duration {
	return [...]time.Duration{untilTick: 5 * time.Minute, untilResume: 100 * endless}[p]
}

func (m moment) pause() pause {
	switch left := m.pauses.ends.Sub(m.now); {
	case left <= 0:
		return noPause
	case left <= untilTick.duration():
		return untilTick
	}
	return untilResume
}

func historyOf(job string, records []store.Record, now time.Time) store.History {
	h := store.History{Job: job, Records: records, Now: now}
	if n := len(records); n > 0 {
		h.Head = store.Head{Events: int32(n), Last: records[n-1].EventID}
	}
	return h
}

// tape is a store with one job and the pauses, whose log and clock the explorer can replace.
//
// A call takes a random ID each time that it is replayed. So that it still recognizes its own
// events, the tape stores them under an alias, and translates.
type tape struct {
	store.WorkerStore // the other methods are never called

	records   []store.Record
	pauses    pauses
	offset    time.Duration // of the store's clock from the local one
	id, alias string
	closed    bool
}

func newTape(m moment, alias string) *tape {
	return &tape{records: m.records, pauses: m.pauses, offset: time.Until(m.now), alias: alias}
}

func (t *tape) moment() moment { return moment{t.records, t.pauses, time.Now().Add(t.offset)} }

func rename(e store.Event, from, to string) store.Event {
	if from != "" && to != "" {
		e.EventID = strings.ReplaceAll(e.EventID, from, to)
		e.Detail = strings.ReplaceAll(e.Detail, from, to)
	}
	return e
}

func (t *tape) Load(_ context.Context, job string) (store.History, error) {
	if t.closed {
		return store.History{}, store.ErrClosed
	}

	m := t.moment()
	if job == ids.Pauses {
		return historyOf(job, m.pauses.records, m.now), nil
	}

	m.records = slices.Clone(m.records)
	for i := range m.records {
		m.records[i].Event = rename(m.records[i].Event, t.alias, t.id)
	}
	return historyOf(job, m.records, m.now), nil
}

func (t *tape) View(ctx context.Context, job string) (store.History, error) { return t.Load(ctx, job) }

func (t *tape) Append(_ context.Context, job string, after store.Head, events []store.Event, _ store.Index) (time.Time, error) {
	now := t.moment().now
	switch {
	case t.closed:
		return now, store.ErrClosed
	case job == ids.Pauses && int(after.Events) != len(t.pauses.records):
		return now, store.ErrConflict
	case job == ids.Pauses:
		for _, e := range events {
			t.pauses.records = append(slices.Clip(t.pauses.records), store.Record{CommitMS: now.UnixMilli(), Event: e})
		}
		return now, nil
	case int(after.Events) != len(t.records):
		return now, store.ErrConflict
	}

	t.records = slices.Clip(t.records) // other states share the array
	for _, e := range events {
		t.id, _ = ids.Owner(e.EventID, job, e.Attempt, e.Step)
		t.records = append(t.records, store.Record{CommitMS: now.UnixMilli(), Event: rename(e, t.id, t.alias)})
	}
	return now, nil
}

func (t *tape) Postpone(context.Context, string, int32, time.Duration) error { return nil }

// script is everything that has happened to one call. A goroutine can't be copied, so the explorer
// continues a waiting call by replaying its script with one more answer.
type script struct {
	alias string
	old   bool // the worker has the contract without ParseObject
	start moment
	cues  []cue
}

// cue is an answer that a call received, and the log at that time.
type cue struct {
	moment
	answer answer
}

// wait is what a call is waiting for.
type wait uint8

const (
	forNothing wait = iota // it has returned
	forResponse
	forLookup
)

// result is what one input to the library has led to.
type result struct {
	moment
	wait   wait
	given  string         // the reference that the waiting lookup was given
	status history.Status // what the call returned; zero if it is waiting or returned no outcome
	err    error
}

func parseObject(_ receipt.Request, object []byte) (reference string, err error) {
	reference, state, _ := strings.Cut(string(object), " ")
	switch state {
	case "paid":
		return reference, nil
	case "pending":
		return reference, receipt.ErrPending
	case "failed":
		return reference, receipt.ErrRejected
	}
	return "", errors.New("not an object")
}

// values returns the answer as the results of a Send or a Lookup.
func (a answer) values() (*receipt.Receipt, error) {
	switch a.kind {
	case noAnswer:
		return nil, errors.New("timeout")
	case throttled:
		return nil, &receipt.ResponseError{Response: receipt.Response{StatusCode: http.StatusTooManyRequests}, Err: receipt.ErrUnprocessed}
	case refused:
		return nil, receipt.ErrRejected
	case absent:
		return nil, receipt.ErrAbsent
	case noBody:
		return &receipt.Receipt{Reference: a.reference(), StatusCode: http.StatusAccepted}, nil
	}
	return &receipt.Receipt{Reference: a.reference(), StatusCode: http.StatusOK, Body: []byte(a.String())}, nil
}

func (s setup) contract() receipt.Contract {
	c := receipt.Contract{Replays: s.replays, Repeatable: s.repeatable, PendingLimit: pendingLimit}
	if s.key {
		c.KeyTTL = keyTTL
	}
	if s.settles {
		c.SettlesWithin = settlesWithin
	}
	if s.judged {
		c.ParseObject = parseObject
	}
	return c
}

func (s setup) intent() intent.Intent {
	in := intent.Intent{Action: ids.Action(jobID, actionName), Target: "bank", Payload: []byte("12 EUR")}
	if s.expires {
		in.Expires = epoch.Add(expiresAfter)
	}
	return in
}

// engine returns an engine that takes over any claim at once. Leases and heartbeats only choose
// when to look at a job, so this covers every choice that they could make.
func (s setup) engine(log *tape, svc *engine.Service) *engine.Engine {
	e := engine.New(log, engine.Options{
		Worker:   "worker",
		Alone:    true,
		Services: func(context.Context, string) (*engine.Service, error) { return svc, nil },
	})
	if s.api != viaRecover {
		e.Options.Incarnation = "process" // New would allocate a large queue for it
	}
	return e
}

// first returns the log of the first state.
func (s setup) first() (moment, error) {
	log := newTape(moment{now: epoch}, "")
	if s.api != viaRun {
		return log.moment(), nil
	}
	err := s.engine(log, &engine.Service{Contract: s.contract()}).Enqueue(context.Background(), jobID, actionName, s.intent())
	return log.moment(), err
}

// play runs a call until it returns, or needs an answer that its script doesn't have.
func (s setup) play(sc script) result {
	log := newTape(sc.start, sc.alias)
	cues := sc.cues
	var waiting *result
	ask := func(w wait, r receipt.Request) (*receipt.Receipt, error) {
		if len(cues) > 0 {
			next := cues[0]
			cues = cues[1:]
			log.records = next.records // This comes first, because a call that waits may give its grant back.
			log.pauses = next.pauses
			time.Sleep(next.now.Sub(log.moment().now))
			return next.answer.values()
		}

		if waiting == nil {
			waiting = &result{moment: log.moment(), wait: w}
			if w == forLookup && r.Pending != nil {
				waiting.given = r.Pending.Reference
			}
		}
		log.closed = true // whatever the call does from here on doesn't count
		return nil, receipt.ReasonUnexpectedResponse
	}

	svc := &engine.Service{Contract: s.contract(), MaxSends: maxRequests, Timeout: endless}
	svc.Send = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) { return ask(forResponse, r) }
	if s.lookup {
		svc.Contract.Lookup = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) { return ask(forLookup, r) }
	}
	if s.resends {
		svc.InDoubt = intentlog.AtLeastOnce
	}
	if sc.old {
		svc.Contract.ParseObject = nil
	}

	isPending := slices.ContainsFunc(sc.start.records, func(r store.Record) bool { return r.Type == store.ActionPending })
	if s.api == viaDo && isPending {
		s.api = viaRun // Do leaves a pending action to Run
	}

	out, err := s.perform(log, svc)
	if waiting != nil {
		return *waiting
	}
	return result{moment: log.moment(), status: out.Status, err: err}
}

// endless is a timeout that never expires.
const endless = 1000 * time.Hour

// perform makes one call, in the way of the setup's API.
func (s setup) perform(log *tape, svc *engine.Service) (engine.Outcome, error) {
	ctx := context.Background()
	e := s.engine(log, svc)
	switch s.api {
	case viaDo:
		return e.Do(ctx, jobID, engine.Request{Name: actionName, Intent: s.intent()})
	case viaRun:
		ctx, recovery, err := e.BeginRecovery(ctx, jobID, false)
		if err != nil {
			return engine.Outcome{}, err
		}
		defer recovery.End()
		return recovery.ResolveNext(ctx)
	}

	claim, err := s.claim(ctx, log, e, svc)
	switch {
	case claim == nil && errors.Is(err, intentlog.ErrNoEffect):
		return engine.Outcome{Status: history.Rejected}, nil
	case claim == nil:
		return engine.Outcome{}, err
	}
	got, err := svc.Send(ctx, claim.Request)
	return claim.Finish(ctx, got, err)
}

// claim records the action if it is new, and otherwise applies the decision about it.
func (s setup) claim(ctx context.Context, log *tape, e *engine.Engine, svc *engine.Service) (*engine.Claim, error) {
	if len(log.records) == 0 {
		claim, _, err := e.Record(ctx, s.intent(), svc)
		return claim, err
	}

	h, _ := log.Load(ctx, jobID)
	plans, err := e.Plans(&h, time.Now())
	if len(plans) == 0 {
		return nil, err
	}
	plans[0].Decide(ctx, engine.NewLookups(endless))
	return plans[0].Apply(ctx)
}

// intervene performs a move that sends no request.
func (s setup) intervene(at moment, m move) result {
	ctx := context.Background()
	log := newTape(at, "")
	e := s.engine(log, &engine.Service{Contract: s.contract()})

	var out engine.Outcome
	var err error
	switch m.op {
	case opTick:
		log.offset += m.tick.duration()
	case opWebhook:
		out, err = e.Report(ctx, jobID, actionName, []byte(m.answer.String()))
	case opCancel:
		out, err = e.Cancel(ctx, jobID, actionName, intentlog.Cancellation{Stop: m.stop})
	case opPause:
		err = changePause(ctx, e, log, m.pause)
	case opDecide:
		out, err = e.Action(ctx, jobID, actionName)
		if err == nil {
			err = e.Resolve(ctx, history.Resolution{Decision: decisions[m.decision], By: "ada", Reason: "checked", Hold: out.HoldID})
		}
		out = engine.Outcome{}
	}
	return result{moment: log.moment(), status: out.Status, err: err}
}

// changePause pauses the target, or resumes it for noPause.
func changePause(ctx context.Context, e *engine.Engine, log *tape, p pause) error {
	var until time.Time
	log.pauses.ends = log.moment().now.Add(p.duration())
	switch p {
	case noPause:
		log.offset += briefTick.duration() // A waiting call must not depend on the age of its reading.
		_, err := e.Resume(ctx, "bank", "ada", "")
		return err
	case untilTick:
		until = log.pauses.ends
	}
	return e.Pause(ctx, "bank", "ada", "wrong prices", until)
}

// The decisions of an operator.
const (
	confirm = iota
	reject
	retry
)

var decisions = [...]string{confirm: history.Confirm, reject: history.Reject, retry: history.Retry}

// summary is what the search knows about a log. Logs with equal summaries count as one state.
type summary struct {
	status  history.Status // as Worker.Receipt reports it
	reason  receipt.Reason
	hasHold bool // an operator can decide
	ended   bool // the job can be deleted
	isFinal bool // the action must never be sent again
	pause   pause
	stopped bool

	needsDecision bool // the hold isn't expected to resolve by itself

	requests int  // that may have been processed, by the log
	settled  bool // SettlesWithin has passed since the last of them ended
	named    bits // the objects that an event names
	paid     bits // the objects whose success is recorded
	failed   bits // the objects whose failure is recorded
	resent   int  // how many requests AtLeastOnce has allowed
	rested   bool // a tick has passed since the last of them ended; set only for AtLeastOnce
	expired  bool
	// reference is the object that the action is waiting for, or was confirmed with.
	reference string

	// state is the rest of the action's state, without IDs, counters and waits. Each time is
	// reduced to whether it has passed its limit.
	state string
}

// extend returns the state of a job after all the records, given its state after some of them.
// Decoding events takes most of the explorer's time, so it decodes only the new ones.
func extend(job history.Job, records []store.Record) (history.Job, error) {
	if len(job.Actions) == 0 {
		job = history.Job{} // Recording the action would write to a map that other states share.
	}

	job.Actions = slices.Clone(job.Actions)
	for i := int(job.Events); i < len(records); i++ {
		if err := job.Apply(&records[i]); err != nil {
			return job, err
		}
	}
	return job, nil
}

// summarize describes the log m, in which the job has the given state.
func (s setup) summarize(m moment, job *history.Job) (summary, error) {
	if len(job.Actions) == 0 {
		return summary{pause: m.pause()}, nil
	}

	a := job.Actions[0]
	out := engine.Recorded(job, &a)
	since := func(ms int64) time.Duration { return m.now.Sub(time.UnixMilli(ms)) }
	sum := summary{
		status:    out.Status,
		reason:    out.Reason,
		hasHold:   out.HoldID != "",
		ended:     job.Index().State == store.Ended,
		isFinal:   !a.Status.Open() || a.Accepted != "" || a.Disputed(),
		requests:  a.Requests(),
		reference: a.Reference,
		resent:    a.SettingRetries,
		pause:     m.pause(),
		stopped:   a.Stop != nil,
	}
	sum.needsDecision = sum.hasHold && !out.AutoResolves
	isRecorded := func(text string) bool {
		return slices.ContainsFunc(m.records, func(r store.Record) bool { return strings.Contains(r.Detail, text) })
	}
	for i := range uint8(maxRequests) {
		success := answer{isPaid, i}
		if isRecorded(success.reference()) {
			sum.named.add(i)
		}
		if isRecorded(success.String()) {
			sum.paid.add(i)
		}
		if a.HasFailed(success.reference()) {
			sum.failed.add(i)
		}
	}

	var limits [5]bool
	if a.Status.Open() && !a.Disputed() {
		// This matters even during a grant, which leaves LastSendMS as it is if its request is
		// turned away.
		earlierSettled := s.settles && a.Sent > 0 && since(a.LastSendMS) > settlesWithin
		sum.settled = earlierSettled && a.Grant == 0
		sum.rested = s.resends && a.Sent > 0 && since(a.LastSendMS) >= shortTick.duration()
		sum.expired = s.expires && m.now.Sub(epoch) > expiresAfter
		limits = [...]bool{
			s.key && a.FirstSendMS != 0 && since(a.FirstSendMS) > keyTTL,
			s.key && a.Sent > 0 && since(a.FirstSendMS)-since(a.LastSendMS) > keyTTL,
			a.Accepted != "" && m.now.After(a.Overdue()),
			sum.settled && a.Throttled && since(a.LastSendMS)-since(a.HeldMS) > settlesWithin,
			earlierSettled,
		}
	}

	// After the outcome, the age of the key only decides whether a report can be about a second
	// object.
	if !a.Status.Open() || a.Disputed() {
		limits[0] = s.key && a.Sent > 1 && since(a.FirstSendMS)-since(a.LastSendMS) > keyTTL
	}

	state, err := json.Marshal(reduce(a))
	sum.state = fmt.Sprint(limits, string(state))
	return sum, err
}

// reduce clears what would make the number of states endless or needlessly large. It keeps all
// other fields, so that one which is added later becomes part of the state by default.
func reduce(a history.Action) history.Action {
	a.ID = ""
	a.Digest = ""
	a.Detail = ""
	a.HoldID = ""
	a.Stop = nil // The summary has that.
	a.RequestedMS = 0
	a.EmittedMS = 0
	a.SettledMS = 0
	a.HeldMS = 0
	a.ReasonMS = 0
	a.RetriedMS = 0
	a.OperatorRetryMS = 0
	a.AcceptedMS = 0
	a.FirstSendMS = 0
	a.LastSendMS = 0
	a.Holds = 0
	a.LoopRetries = 0
	a.Grant = min(a.Grant, 1)
	a.Accepted = a.Accepted[:min(len(a.Accepted), 1)]
	a.Receipt = a.Receipt[:min(len(a.Receipt), 1)]

	a.ProofAttempt = 0 // it changes only together with Void
	a.FailedObjects = slices.Sorted(slices.Values(a.FailedObjects))
	a.AcceptedObjects = slices.Sorted(slices.Values(a.AcceptedObjects))

	h := a.Hold
	a.Hold = history.Hold{}
	if a.Status == history.Held && !a.Disputed() {
		a.Hold = history.Hold{Reason: h.Reason, Manual: h.Manual, Message: h.Message}
	}
	a.Hold.Unsent = h.Unsent && a.Throttled && a.Status.Open() && !a.Disputed()
	if h := a.Contradiction; h != nil {
		a.Contradiction = &history.Hold{Reason: h.Reason, Reference: h.Reference}
	}

	// These no longer matter once an action has ended.
	if !a.Status.Open() || a.Disputed() {
		a.Accepted = ""
		a.ObjectAfterProof = ""
		a.Void = 0
		a.Allowed = false
		a.AllowedUnderKey = false
		a.Throttled = false
		a.By = ""
		a.Why = ""
	}
	if a.Status == history.Confirmed {
		a.ExtraSuccesses = slices.Sorted(slices.Values(a.ExtraSuccesses))
		if a.Contradiction != nil {
			a.Contradiction.Reference = ""
		}
	}
	return a
}

// isRefusal reports whether the library has declined a report or a cancellation.
func isRefusal(err error) bool {
	return errors.Is(err, intentlog.ErrContradicted) || errors.Is(err, intentlog.ErrTooLate)
}
