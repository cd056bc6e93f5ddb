package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Program is one run of the function passed to Worker.Job. Its methods are safe for concurrent use,
// and execute one at a time.
type Program struct {
	j      *journal
	unlock func()
	asked  askedActions
	ended  atomic.Bool // End has been called

	// The names of the actions that had an outcome when the run began, and of the computations that
	// had a result.
	outcomes, results map[string]bool
}

// ReturnedError returns the error for a call that belongs to a run whose function has returned.
func ReturnedError(job string) error {
	return fmt.Errorf("%w: the function of job %q has returned; make it wait for its goroutines", intentlog.ErrMisplaced, job)
}

// Begin starts a run. It waits until no other run of the job is active in this process. The
// caller must use the returned context for the function, and call End after it.
func (e *Engine) Begin(ctx context.Context, job string) (context.Context, *Program, error) {
	if err := ids.CheckJob(job); err != nil {
		return ctx, nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	j := e.newJournal(job) // This must precede any wait. See [journal.lostEvents].
	j.program = true

	// Another run can take any time, and the job may be deleted before it ends. This run notices
	// that only if it has seen the job's events before it waits.
	if e.Running(job) {
		if err := j.read(ctx); err != nil {
			return ctx, nil, err
		}
		j.forget()
	}

	locked, unlock, err := e.locks.Lock(ctx, runLock(job))
	if err != nil {
		return ctx, nil, err
	}

	if err := j.read(ctx); err != nil {
		unlock()
		return ctx, nil, err
	}

	p := &Program{j: j, unlock: unlock, outcomes: map[string]bool{}, results: map[string]bool{}}
	for i := range j.state.Actions {
		_, name := ids.Split(j.state.Actions[i].ID)
		p.outcomes[name] = !j.state.Actions[i].Status.Open()
	}
	for _, c := range j.state.Results {
		p.results[c.Name] = true
	}
	return locked, p, nil
}

// HadOutcome reports whether an action had an outcome when the run began, so that it is never sent
// again.
func (p *Program) HadOutcome(name string) bool { return p.outcomes[name] }

// HadResult reports whether a computation had a result when the run began.
func (p *Program) HadResult(name string) bool { return p.results[name] }

// Claim marks the job as that of a function, before the function starts. Call it right after Begin.
// If another worker keeps sending a request of the job, Claim returns an [OpenError].
//
// The mark keeps the job open. Otherwise a job that Enqueue began would end with its action, and a
// function that crashed before it recorded anything would never run again.
//
// A new job needs the event for another reason too. Its function may take hours to get to its first
// action. If the job stayed empty until then, another worker could run it to the end, it could be
// deleted, and this run would find it empty again and repeat its effects. With one event to look
// for, [journal.lostEvents] notices the deletion.
func (p *Program) Claim(ctx context.Context) error {
	j := p.j
	if !p.needsClaim() {
		return nil
	}

	_, err := lockAndTransact(ctx, p, func(ctx context.Context) (none struct{}, _ error) {
		if !p.needsClaim() { // Another call was faster.
			return none, nil
		}

		err := p.appendClaim(ctx)
		if errors.Is(err, intentlog.ErrJobBusy) {
			blocker := j.blocked(ids.Action(j.job, ""))
			blocker.Waiting = "" // What is waiting isn't an action.
			return none, &OpenError{blocker}
		}
		return none, err
	})
	return err
}

// needsClaim reports whether [Program.Claim] has anything to record. A job is marked only once, so
// that a queue that keeps redelivering it neither grows the log nor takes the job from another run.
func (p *Program) needsClaim() bool { return !p.j.state.Finished && !p.j.state.Program }

// appendClaim appends a claim for the run, followed by events, without disturbing the job's open
// action. If another worker is processing the job, it waits instead, and returns errStartOver or
// [intentlog.ErrJobBusy].
func (p *Program) appendClaim(ctx context.Context, events ...event) error {
	j := p.j
	if err := j.engine.interruption(ctx); err != nil {
		return j.withAppendError(err)
	}

	switch {
	case !j.free(): // A claim would make that worker's request look abandoned.
		return j.await(ctx)
	case !j.isBlocked():
		return j.append(context.WithoutCancel(ctx), j.workerClaim(), events...)
	}

	// A claim that named the worker would carry a grant for the open action. A crash of the
	// function would then leave that action in doubt, although nothing was sent.
	return j.appendUnclaimed(context.WithoutCancel(ctx), history.Claim{Program: true}, events...)
}

// lockJob waits until no other call in this process is processing the job, and locks it.
func (p *Program) lockJob(ctx context.Context) (_ context.Context, unlock func(), err error) {
	ctx, unlock, err = p.j.engine.locks.Lock(ctx, p.j.job)
	if err != nil {
		return ctx, nil, err
	}

	// A goroutine of the function may get the lock only after End. If it claimed the job then,
	// nothing would release that claim.
	if p.ended.Load() {
		unlock()
		return ctx, nil, ReturnedError(p.j.job)
	}

	p.j.resume()
	return ctx, unlock, nil
}

// Ending describes how a job finished. The zero Ending is a success without a result.
type Ending struct {
	Result  []byte   // the function's result, as JSON; nil if it has none
	Refusal *Outcome // the rejected or abandoned action that the function ended with, a disputed one, or nil
	GivenUp error    // wraps [intentlog.ErrGivenUp] if the job was given up
}

// endingOf describes how a finished job has ended. While one of the job's actions is
// disputed, the job's result is in question too, so the ending has only that action's hold.
func endingOf(job *history.Job) Ending {
	if a := job.Disputed(); a != nil {
		return Ending{Refusal: new(Recorded(job, a))}
	}

	var ending Ending
	end := job.End
	if result, _ := end.Bytes(); len(result) > 0 { // It was validated with its event.
		ending.Result = result
	}
	if a := job.Action(end.Action); a != nil {
		ending.Refusal = new(Recorded(job, a))
	}

	if end.GivenUp {
		ending.GivenUp = finishedError(end)
	}
	return ending
}

// Ended reports whether the job had finished when the run began, and how.
func (p *Program) Ended() (ending Ending, finished bool) {
	return endingOf(p.j.state), p.j.state.Finished
}

// Ask notes that the run's function has asked for the action with this name. See [askedActions].
func (p *Program) Ask(name string) { p.asked.add(ids.Action(p.j.job, name)) }

// HasAsked reports whether the run's function has asked for the action with this ID.
func (p *Program) HasAsked(action string) bool { return p.asked.has(action) }

// Do performs one action of the job: see [Engine.Do].
func (p *Program) Do(ctx context.Context, want Request) (Outcome, error) {
	if err := checkNames(p.j.job, want.Name); err != nil {
		return Outcome{}, err
	}

	for {
		out, err := p.lockAndDo(ctx, &want)
		if refusal, isRenamed := errors.AsType[*RenamedError](err); isRenamed {
			err = p.awaitOther(ctx, refusal)
			if err == nil {
				continue
			}
		}
		return p.j.engine.afterShutdown(ctx, ids.Action(p.j.job, want.Name), out, err)
	}
}

func (p *Program) lockAndDo(ctx context.Context, want *Request) (Outcome, error) {
	ctx, unlock, err := p.lockJob(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()

	want.asked = &p.asked
	return p.j.do(ctx, want)
}

// Cancel is like [Engine.Cancel], but also withdraws an action that isn't recorded.
//
// The function will continue without the action, and may pay through another provider. So neither a
// later run nor a delayed append may perform it. Cancel prevents both by recording an empty request
// under its name, together with the cancellation. See [history.Action.IsPlaceholder].
func (p *Program) Cancel(ctx context.Context, name string, c intentlog.Cancellation) (Outcome, error) {
	j := p.j
	out, err := j.engine.Cancel(ctx, j.job, name, c)
	if !errors.Is(err, intentlog.ErrNotRecorded) {
		return out, err
	}

	a := &history.Action{ID: ids.Action(j.job, name), Digest: intent.Digest(nil)}
	canceled := history.Hold{Reason: receipt.ReasonCanceled, Message: decide.Clip(c.Why), By: c.By, Unsent: true}

	// Encode c now, because the transaction can outlive this call.
	request := eventAbout(a, store.ActionRequested, "")
	rejection := eventAbout(a, store.ActionRejected, canceled)
	_, err = lockAndTransact(ctx, p, func(ctx context.Context) (none struct{}, _ error) {
		if j.state.Finished || j.state.Action(a.ID) != nil {
			return none, nil
		}
		return none, p.appendClaim(ctx, request, rejection)
	})
	if err != nil {
		return Outcome{}, actionError(a.ID, err)
	}
	return j.engine.Cancel(ctx, j.job, name, c)
}

// OpenError reports that an open action, or another worker, blocks the job.
type OpenError struct{ Outcome Outcome }

func (e *OpenError) Error() string { return fmt.Sprintf("job %q is blocked", e.Outcome.Request.Job) }

// lockAndTransact locks the job, and runs a transaction that isn't about an action, such as a
// computation. If ctx ends, it returns at once, and the transaction finishes in the background.
func lockAndTransact[T any](ctx context.Context, p *Program, try func(context.Context) (T, error)) (T, error) {
	var result, none T
	ctx, unlock, err := p.lockJob(ctx)
	if err != nil {
		return none, err
	}

	done := make(chan error, 1)
	go func() {
		err := ErrGoexit
		defer func() {
			unlock()
			done <- err
		}()
		result, err = transact(context.WithoutCancel(ctx), p.j, func() (T, error) { return try(ctx) })
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, p.j.engine.ExplainDelay(ctx.Err())
	}
}

// appendIfUnblocked appends an event for the run. If the job is blocked, it tries to unblock it
// instead, and returns errStartOver if that made progress, or an [OpenError] if it didn't.
func (p *Program) appendIfUnblocked(ctx context.Context, ev event) error {
	j := p.j
	if j.isBlocked() {
		blocker, err := j.unblock(ctx, ids.Action(j.job, ""))
		if err != nil {
			return err
		}
		blocker.Waiting = "" // What is waiting isn't an action.
		return &OpenError{blocker}
	}

	if ctx.Err() != nil {
		return j.withAppendError(ctx.Err())
	}
	return j.append(context.WithoutCancel(ctx), j.workerClaim(), ev)
}

// Computed returns the recorded result of a computation. If there is none, it returns false and
// records that the computation has started.
func (p *Program) Computed(ctx context.Context, name string) ([]byte, bool, error) {
	if err := checkComputationName(name); err != nil {
		return nil, false, err
	}
	return p.compute(ctx, name, event{typ: store.ComputeStarted, detail: encode(history.Computation{Name: name})})
}

func checkComputationName(name string) error {
	const maxLength = 1024 // so that the name fits in one event with the largest result
	switch {
	case name == "":
		return fmt.Errorf("%w: computation name is empty; pass Compute a name that is unique in the job", intent.ErrInvalid)
	case len(name) > maxLength:
		return fmt.Errorf("%w: computation name has %d bytes, but the limit is %d; use a step number or a hash instead", intent.ErrInvalid, len(name), maxLength)
	case !utf8.ValidString(name): // JSON would change it, and a later run wouldn't find the result.
		return fmt.Errorf("%w: computation name %s is not UTF-8; encode it, for example in hexadecimal", intent.ErrInvalid, ids.QuoteID(name))
	}
	return nil
}

// Record records the result of a computation. If a result is already recorded, Record returns that
// one instead.
func (p *Program) Record(ctx context.Context, name string, result []byte) ([]byte, error) {
	finished := event{typ: store.ComputeFinished, digest: intent.Digest(result), detail: encode(history.NewComputation(name, result))}
	first, known, err := p.compute(ctx, name, finished)
	if known || err != nil {
		return first, err
	}
	return result, nil
}

// compute returns the recorded result of a computation. If there is none, it appends ev.
func (p *Program) compute(ctx context.Context, name string, ev event) ([]byte, bool, error) {
	type recorded struct {
		result []byte
		known  bool
	}
	got, err := lockAndTransact(ctx, p, func(ctx context.Context) (recorded, error) {
		job := p.j.state
		result, known, err := job.Result(name)
		switch {
		case known || err != nil:
			return recorded{result, known}, err
		case job.Finished:
			return recorded{}, fmt.Errorf("computation %q: %w", name, finishedError(job.End))
		}
		return recorded{}, p.appendIfUnblocked(ctx, ev)
	})
	return got.result, got.known, err
}

// Finish records that the job has finished, and returns the recorded ending. That differs from end
// if another process finished the job or gave it up during the run.
//
// Finish first resolves any open action, unless that is already held or the function has given up.
// If one remains, it returns an [OpenError] and leaves the job unfinished. If end names an action
// that the job doesn't have, it returns [intentlog.ErrNotRecorded] instead.
func (p *Program) Finish(ctx context.Context, end history.End) (Ending, error) {
	return lockAndTransact(ctx, p, func(ctx context.Context) (Ending, error) {
		if p.j.state.Open() != nil { // It may have been held since the run last saw it.
			if err := p.j.read(ctx); err != nil {
				return Ending{}, err
			}
		}

		switch job := p.j.state; {
		case job.Finished:
			return endingOf(job), nil
		case end.Action != "" && job.Action(end.Action) == nil:
			return Ending{}, intentlog.ErrNotRecorded // Such an end would read as a success.
		case job.Open() != nil && (end.GivenUp || job.Open().Status == history.Held):
			// The function may take this action for a failure. Sending it now would make that
			// ending false.
			return Ending{}, &OpenError{Recorded(job, cmp.Or(job.Blocker(), job.Open()))}
		}

		if err := p.appendIfUnblocked(ctx, completedEvent(end)); err != nil {
			return Ending{}, err
		}
		return endingOf(p.j.state), nil
	})
}

// Open returns the open or disputed action that blocks the job, according to the last state that
// the run read. It doesn't wait: if a call is still in progress, it reports none.
func (p *Program) Open() (out Outcome, open bool) {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_, unlock, err := p.lockJob(now)
	if err != nil {
		return out, false
	}
	defer unlock()

	state := p.j.state
	if state == nil {
		return out, false
	}
	if a := cmp.Or(state.Blocker(), state.Open()); a != nil {
		return Recorded(state, a), true
	}
	return out, false
}

// End ends the run. It waits for a call that is in progress, and all later calls are refused. If
// the job hasn't finished, End releases its claim in the log.
func (p *Program) End(ctx context.Context) {
	defer p.unlock()
	p.ended.Store(true)

	ctx, unlock, err := p.j.engine.locks.LockPatiently(context.WithoutCancel(ctx), p.j.job)
	if err != nil {
		return
	}
	defer unlock()

	if !p.j.mayHaveClaim() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // After that, Engine.Release keeps trying.
	defer cancel()

	_ = p.j.release(ctx, history.Claim{Program: true}) // After an error, close queues the release.
	p.j.close()
}
