package history

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Job is the state of a job after its events. The zero Job has no events. Job is not safe for
// concurrent use.
type Job struct {
	ID string
	store.Head

	// The current claim, which is the last STARTED event. All later events belong to it.
	Attempt int32  // number of the claim; 0 if there is none
	Call    string // ID of the call that made it, as in event IDs
	Claim   Claim
	CallMS  int64 // commit time of that call's last event; an Enqueue by another call doesn't count

	Actions   []Action
	Results   []Computation // finished computations, in order
	Computing string        // name of the computation in progress under this claim; may be empty

	Program  bool // the job belongs to Worker.Job, and is open until Finished
	Finished bool // COMPLETED is recorded
	End      End  // detail of COMPLETED

	Pauses Pauses // empty unless the job is [ids.Pauses]

	// ErasedMS is the commit time of the last [Erased] event, or 0. Actions and results that were
	// recorded after it have their data.
	ErasedMS int64

	FirstMS, LastMS int64 // commit times of the first and the last event
	Size            int   // approximate memory size of the events, in bytes

	settled        int              // number of leading actions that have an outcome
	awaitsErased   bool             // a request is erased, and [Erased] hasn't followed yet
	contradictions int              // number of actions with a Contradiction
	byID           map[string]int   // index in Actions
	byKey          map[string][]int // indexes in Actions; see [Job.MayHaveKey]
	lastPause      map[string]int   // index in Pauses, by pattern in lowercase
	unstamped      []string         // IDs of the actions that were changed by Unstamped events
}

// Read returns the state of a job after its complete history.
func Read(h *store.History) (*Job, error) {
	j := &Job{ID: h.Job}
	for i := range h.Records {
		if err := j.Apply(&h.Records[i]); err != nil {
			return j, err
		}
	}

	// If the history has lost its end, a worker would otherwise send the request without its body.
	if j.awaitsErased {
		return j, fmt.Errorf("job %q: %w: a request is erased, but %s is missing", j.ID, ErrMalformed, Erased)
	}
	return j, nil
}

// ReasonOf returns the hold reason for a job whose events couldn't be read because of err.
func ReasonOf(err error) receipt.Reason {
	if errors.Is(err, ErrUnsupported) {
		return receipt.ReasonNewerVersion
	}
	return receipt.ReasonCorruptHistory
}

// Open returns the first action without an outcome, or nil. No other action of the job may be
// sent before it has one.
func (j *Job) Open() *Action {
	for ; j.settled < len(j.Actions); j.settled++ { // An action that has ended never reopens.
		if a := &j.Actions[j.settled]; a.Status.Open() {
			return a
		}
	}
	return nil
}

// Action returns the action with the given ID, or nil.
func (j *Job) Action(id string) *Action {
	if i, ok := j.byID[id]; ok {
		return &j.Actions[i]
	}
	return nil
}

// ActionsFrom counts a recorded action and those after it.
func (j *Job) ActionsFrom(id string) int { return len(j.Actions) - j.byID[id] }

// MayHaveKey returns the actions that may have an idempotency key, and that were recorded before
// the one with the given ID. That action doesn't have to exist yet.
//
// Only the contract says which header of an enqueued request is its key, so any header counts here.
func (j *Job) MayHaveKey(key, before string) (all []*Action) {
	end, isRecorded := j.byID[before]
	indexes := j.byKey[key]
	if i, isID := j.byID[key]; isID { // An action's ID is its default key.
		indexes = append(slices.Clip(indexes), i)
	}

	for _, i := range indexes {
		if !isRecorded || i < end {
			all = append(all, &j.Actions[i])
		}
	}
	return all
}

// indexKeys makes [Job.MayHaveKey] find an action by each of the keys.
func (j *Job) indexKeys(action string, keys ...string) {
	for _, key := range keys {
		if key == "" {
			continue
		}
		if j.byKey == nil {
			j.byKey = map[string][]int{}
		}
		j.byKey[key] = append(j.byKey[key], j.byID[action])
	}
}

// ToHoldAfterRestore returns the open actions that must be held in a log that has lost events. A
// worker would send some of them without asking the service: no request was processed, or a
// decision allows another one. The others appear to be in flight, so that without a hold, an
// operator couldn't end their jobs before starting a worker.
func (j *Job) ToHoldAfterRestore() (all []*Action) {
	for i := range j.Actions {
		if a := &j.Actions[i]; a.Status.Open() && (a.Status == Requested || !a.MayHaveArrived() || a.Allowed) {
			all = append(all, a)
		}
	}
	return all
}

// Contradicted returns the actions that have a Contradiction, in order.
func (j *Job) Contradicted() (all []*Action) {
	for i := 0; len(all) < j.contradictions; i++ {
		if a := &j.Actions[i]; a.Contradiction != nil {
			all = append(all, a)
		}
	}
	return all
}

// Disputed returns the first action whose outcome is in question, or nil. See [Action.Disputed].
func (j *Job) Disputed() *Action {
	for _, a := range j.Contradicted() {
		if a.Disputed() {
			return a
		}
	}
	return nil
}

// Blocker returns the disputed action, if the job can't continue until an operator has decided it.
// The job's later actions may depend on the outcome that is now in question, so none is started.
// One that may have been sent already still runs to its outcome.
func (j *Job) Blocker() *Action {
	if a := j.Open(); a != nil && a.MayHaveArrived() && !a.Disputed() {
		return nil
	}
	return j.Disputed()
}

// Urgent returns the action with a Contradiction that an operator should look at first, or nil.
func (j *Job) Urgent() *Action {
	all := j.Contradicted()
	if len(all) == 0 {
		return nil
	}
	return cmp.Or(j.Disputed(), all[0])
}

// HeldBy returns the action whose hold has the given ID, if an operator can decide it now.
// Otherwise it returns nil.
func (j *Job) HeldBy(hold string) *Action {
	for _, a := range append(j.Contradicted(), j.Open()) {
		if a != nil && a.CurrentHold() != nil && a.HoldID == hold {
			return a
		}
	}
	return nil
}

// After returns the actions that were recorded after a.
func (j *Job) After(a *Action) []Action { return j.Actions[j.byID[a.ID]+1:] }

// Idle reports whether the history shows that no call is processing the job.
func (j *Job) Idle() bool {
	if a := j.Open(); a != nil {
		return a.Grant == 0
	}
	return j.Claim.Worker == "" || !j.Claim.Program || j.Finished
}

// Over reports whether the job has ended.
func (j *Job) Over() bool {
	if j.Open() != nil {
		return false
	}
	return j.Finished || (!j.Program && len(j.Actions) > 0)
}

// MinRetention is how long a job must stay in the log after its last event.
//
// A call assumes that its job is new, so its first append expects an empty history. If that append
// times out, it may still arrive within [store.MaxAppendDelay]. An existing job makes the store
// refuse it, but a deleted one would be started again. The extra second allows for a commit time
// that is early: see [store.Store.Append].
const MinRetention = store.MaxAppendDelay + time.Second

// SetBack reports whether now, by the store's clock, is more than a second before the last event.
func (j *Job) SetBack(now time.Time) bool { return now.UnixMilli() < j.LastMS-1000 }

// Result returns the recorded result of a computation, and whether there is one.
func (j *Job) Result(name string) (result []byte, known bool, err error) {
	i := slices.IndexFunc(j.Results, func(c Computation) bool { return c.Name == name })
	if i < 0 {
		return nil, false, nil
	}
	result, err = j.Results[i].Bytes()
	return result, err == nil, err
}

// String describes the job, its claim and its actions, without payloads.
func (j Job) String() string {
	return fmt.Sprintf("job %q, %d events, attempt %d of %q, finished %t, actions %v", j.ID, j.Events, j.Attempt, j.Claim.Worker, j.Finished, j.Actions)
}

// GoString omits payloads from %#v.
func (j Job) GoString() string { return "history.Job{" + j.String() + "}" }

// Unstamped is the commit time of an event that isn't stored yet. A writer applies its events
// before it appends them, to validate them and to derive the index entry that is stored with them.
const Unstamped = -1

// Stamp sets the commit time of the events that were applied with [Unstamped].
func (j *Job) Stamp(ms int64) {
	times := []*int64{&j.FirstMS, &j.LastMS, &j.CallMS}
	for _, id := range j.unstamped {
		if a := j.Action(id); a != nil {
			times = append(times, &a.RequestedMS, &a.FirstSendMS, &a.LastSendMS, &a.HeldMS, &a.ReasonMS, &a.RetriedMS, &a.OperatorRetryMS, &a.AcceptedMS, &a.SettledMS)
		}
	}
	for _, at := range times {
		if *at == Unstamped {
			*at = ms
		}
	}
	j.unstamped = j.unstamped[:0]
}

// Apply updates the job with its next event. After an error the Job must not be used.
func (j *Job) Apply(r *store.Record) error {
	if r.CommitMS == Unstamped {
		j.unstamped = append(j.unstamped, r.ActionID)
		if j.Open() != nil {
			j.unstamped = append(j.unstamped, j.Open().ID)
		}
	}
	if err := j.apply(r); err != nil {
		return fmt.Errorf("job %q, event %q: %w", r.JobID, r.EventID, err)
	}

	j.Events = r.Step
	j.Last = r.EventID
	j.LastMS = r.CommitMS
	j.Size += 64 + len(r.Detail)
	j.FirstMS = cmp.Or(j.FirstMS, r.CommitMS)
	return nil
}

func (j *Job) apply(r *store.Record) error {
	call, err := j.checkPosition(&r.Event)
	if err != nil {
		return err
	}
	if r.Type == store.Started || call == j.Call {
		j.CallMS = r.CommitMS
	}

	switch r.Type {
	case store.Started:
		return j.claim(r, call)
	case store.ActionRequested:
		return j.request(r, call)
	case store.ComputeStarted, store.ComputeFinished:
		return j.compute(&r.Event)
	case store.Completed:
		return j.complete(&r.Event)
	case Erased:
		return j.markErased(r)
	}

	a := j.Action(r.ActionID)
	if a == nil {
		return fmt.Errorf("%w: %s of action %q without ACTION_REQUESTED", ErrMalformed, r.Type, r.ActionID)
	}

	// The event may open or close the action's contradiction, so count that afresh.
	if a.Contradiction != nil {
		j.contradictions--
	}
	err = a.apply(r)
	if a.Contradiction != nil {
		j.contradictions++
	}
	if err != nil {
		return err
	}

	if r.Type == store.HoldResolved {
		j.grant(a, r)
		switch {
		case j.Claim.Worker == "": // an operator
			a.LoopRetries = 0
		case j.Claim.Incarnation == "":
			a.LoopRetries++
		}
	}
	return nil
}

var eventTypes = []string{
	store.Started, store.ComputeStarted, store.ComputeFinished, store.ActionRequested, store.ActionPending, store.ActionConfirmed,
	store.Reconciled, store.ActionRejected, store.HoldUnknown, store.HoldResolved, store.Completed, Erased, Replaced,
}

// checkPosition checks that an event can follow the events before it, and returns the call in its
// ID.
func (j *Job) checkPosition(e *store.Event) (call string, err error) {
	j.ID = cmp.Or(j.ID, e.JobID)
	call, ok := ids.Owner(e.EventID, e.JobID, e.Attempt, e.Step)
	// Enqueue and Erase add their events without a claim.
	underClaim := e.Attempt == j.Attempt && (call == j.Call || e.Type == store.ActionRequested || e.Type == Erased)
	switch {
	case !slices.Contains(eventTypes, e.Type):
		return "", fmt.Errorf("%w: type %q", ErrUnsupported, e.Type)
	case e.JobID != j.ID || !ok || ids.Check("job ID", e.JobID, ids.Max) != nil:
		return "", fmt.Errorf("%w: the event ID does not match job %q, attempt %d, step %d", ErrMalformed, j.ID, e.Attempt, e.Step)
	case e.Step != j.Events+1:
		return "", fmt.Errorf("%w: step %d, want %d", ErrMalformed, e.Step, j.Events+1)
	case e.Type == store.Started && e.Attempt != j.Attempt+1:
		return "", fmt.Errorf("%w: attempt %d, want %d", ErrMalformed, e.Attempt, j.Attempt+1)
	case e.Type != store.Started && !underClaim:
		return "", fmt.Errorf("%w: %s by a call without a claim", ErrMalformed, e.Type)
	case !utf8.ValidString(e.Detail):
		return "", fmt.Errorf("%w: the detail is not UTF-8", ErrMalformed)
	}
	return call, nil
}

// grant lets the current claim send a request of a, if it is a worker's claim and a is next in
// line.
func (j *Job) grant(a *Action, r *store.Record) {
	if j.Claim.Worker != "" && a == j.Open() && a.Status == Requested && j.Blocker() == nil {
		a.grant(r, j.Claim)
	}
}

// claim applies STARTED.
func (j *Job) claim(r *store.Record, call string) error {
	c, err := ParseClaim(r.Detail)
	if err != nil {
		return err
	}

	j.Attempt = r.Attempt
	j.Call = call
	j.Claim = c
	j.Computing = ""
	j.Program = j.Program || c.Program

	// A new claim ends the previous one's grant, and may begin another.
	if a := j.Open(); a != nil {
		if a.NeedsTerms && c.Terms != nil {
			a.NeedsTerms = false
			a.Terms = *c.Terms
			j.indexKeys(a.ID, a.Terms.Key)
		}
		isCounted := a.endGrant(r, c.Unsent)
		if isCounted {
			a.failures = with(a.failures, unrecorded)
		}
		if c.Absent && a.Sent > a.Void {
			a.Void = a.Sent
			a.ProofAttempt = r.Attempt
		}
		j.grant(a, r)
	}

	if c.Pause != nil && j.ID == ids.Pauses {
		return j.changePause(r, *c.Pause)
	}
	return nil
}

// request applies ACTION_REQUESTED. The event belongs to the call with the claim, or to an
// Enqueue, which claims nothing.
func (j *Job) request(r *store.Record, call string) error {
	enqueued := call != j.Call || j.Claim.Worker == ""
	name, ok := ids.Name(j.ID, r.ActionID)
	earlier := j.Action(r.ActionID)
	switch {
	case !ok || ids.CheckName(name) != nil:
		return fmt.Errorf("%w: action ID %q, want JOB/NAME", ErrMalformed, r.ActionID)
	case j.Finished && !enqueued:
		return fmt.Errorf("%w: action %q requested after COMPLETED", ErrMalformed, r.ActionID)
	case earlier != nil && (!earlier.awaitsRequest || enqueued):
		return fmt.Errorf("%w: action %q is already recorded", ErrMalformed, r.ActionID)
	}

	req, payload, err := readRequest(r.ActionID, r.Detail)
	if err != nil {
		return err
	}
	if req.Erased == nil && !hasDigest(payload, r.PayloadDigest) {
		return fmt.Errorf("%w: the payload does not match its digest", ErrMalformed)
	}

	j.awaitsErased = j.awaitsErased || req.Erased != nil
	if earlier != nil {
		earlier.replace(r, req.Terms)
		return nil
	}

	if j.byID == nil {
		j.byID = map[string]int{}
	}
	j.byID[r.ActionID] = len(j.Actions)
	j.Actions = append(j.Actions, Action{
		ID: r.ActionID, Status: Requested, Digest: r.PayloadDigest, Detail: r.Detail, RequestedMS: r.CommitMS, EmittedMS: r.EmittedAtMS,
		NeedsTerms: enqueued && !req.Wrapped, Terms: req.Terms, Wrapped: req.Wrapped, requestAttempt: r.Attempt,
	})
	j.indexKeys(r.ActionID, req.Terms.Key)
	if !enqueued {
		j.grant(j.Action(r.ActionID), r)
		return nil
	}

	for _, values := range req.Header {
		j.indexKeys(r.ActionID, values...)
	}
	return nil
}

// hasDigest reports whether digest is the [intent.Digest] of a payload, without copying that.
func hasDigest(payload, digest string) bool {
	sum := ids.Sum(nil, payload)
	return hex.EncodeToString(sum[:]) == digest
}

// compute applies COMPUTE_STARTED and COMPUTE_FINISHED.
func (j *Job) compute(e *store.Event) error {
	var c Computation
	if err := Decode(e.Detail, &c); err != nil {
		return err
	}
	if e.Type == store.ComputeStarted {
		j.Computing = c.Name
		return nil
	}

	result, err := c.Bytes()
	_, known, _ := j.Result(c.Name)
	switch {
	case err != nil:
		return fmt.Errorf("%w: result of %q: %w", ErrMalformed, c.Name, err)
	case intent.Digest(result) != e.PayloadDigest:
		return fmt.Errorf("%w: the result of %q does not match its digest", ErrMalformed, c.Name)
	case known || c.Name == "":
		return fmt.Errorf("%w: computation %q has no name, or already has a result", ErrMalformed, c.Name)
	}

	j.Computing = ""
	j.Results = append(j.Results, c)
	return nil
}

// complete applies COMPLETED.
func (j *Job) complete(e *store.Event) error {
	if a := j.Open(); a != nil {
		return fmt.Errorf("%w: COMPLETED while action %q is %s", ErrMalformed, a.ID, a.Status)
	}
	j.Finished = true
	if e.Detail == "" {
		return nil
	}
	if err := Decode(e.Detail, &j.End); err != nil {
		return err
	}

	result, err := j.End.Bytes()
	switch {
	case err != nil:
		return fmt.Errorf("%w: the job's result: %w", ErrMalformed, err)
	case len(result) > 0 && intent.Digest(result) != e.PayloadDigest:
		return fmt.Errorf("%w: the job's result does not match its digest", ErrMalformed)
	}
	return nil
}

// IndexOf derives the job's index entry from its history. Stores use it if they derive the
// index from the events, or to rebuild it.
func IndexOf(h *store.History) (store.Index, error) {
	j, err := Read(h)
	return j.Index(), err
}

// Index returns the job's index entry as of its last event.
func (j *Job) Index() store.Index { return j.IndexAt(j.LastMS) }

// IndexAt returns the job's index entry, with a Wait that counts from nowMS.
func (j *Job) IndexAt(nowMS int64) store.Index {
	// left returns what remains of a wait that began with an event.
	left := func(waitMS, fromMS int64) time.Duration {
		if fromMS == Unstamped {
			return millis(waitMS)
		}
		return max(millis(waitMS)-millis(nowMS-fromMS), 0)
	}

	x := store.Index{Worker: j.Claim.Worker, Wait: store.Never}
	a := j.Open()
	if a != nil {
		x.Target = a.Target()
		x.Since = since(a.RequestedMS)
	}

	switch {
	case a == nil && len(j.Pauses) > 0:
		x = j.pauseIndex(nowMS)
	case j.Over():
		x.State = store.Ended
	case a == nil:
		x.State = store.Waiting
		x.Since = since(j.LastMS)
		if !j.Claim.Program {
			x.Worker = "" // the worker that resolved the action is done
		}
	case a.Status == Held:
		x.State = store.Held
		x.Reason = string(a.Hold.Reason)
		if !a.Hold.Manual {
			x.Wait = left(a.Hold.WaitMS, a.HeldMS)
		}
	case a.Status == Pending:
		x.State = store.Pending
		x.Worker = ""
		x.Wait = left(a.pendingTerms.WaitMS, a.AcceptedMS)
	case a.Grant == 0:
		x.Worker = ""
		x.Wait = 0 // any worker may continue now
		if a.Holds > 0 || a.Sent > 0 || !a.NeedsTerms {
			// A worker has tried the action, if only in a call that gave up while it waited in
			// line. The reason makes this a retry, which doesn't wait behind the enqueued jobs.
			x.Reason = string(cmp.Or(a.Hold.Reason, receipt.ReasonInFlight))
		}
	default:
		x.Wait = j.Claim.Lease() // in case the worker dies
	}

	// A contradiction keeps the job in the index even if it has ended. An open action stays due,
	// unless it has to wait for the decision.
	if a := j.Urgent(); a != nil {
		x.State = store.Held
		x.Worker = j.Claim.Worker
		x.Reason = string(a.Contradiction.Reason)
		x.Target = a.Target()
		x.Since = since(a.RequestedMS)
		if j.Blocker() != nil {
			x.Wait = store.Never
		}
	}
	return x
}

// since converts a commit time. It returns the zero time for [Unstamped].
func since(ms int64) time.Time {
	if ms == Unstamped {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
