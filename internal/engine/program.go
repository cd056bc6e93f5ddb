package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Program is one run of the function passed to Worker.Job. Its methods are safe for concurrent use,
// and execute one at a time.
type Program struct {
	j      *journal
	unlock func()
	asked  askedActions
	ended  atomic.Bool // End has been called
}

// ErrMisplaced reports a call from a function that isn't allowed to make it. It says nothing about
// the action, which an earlier call may have performed.
var ErrMisplaced = errors.New("call not allowed here")

// ReturnedError returns the error for a call that belongs to a run whose function has returned.
func ReturnedError(job string) error {
	return fmt.Errorf("%w: the function of job %q has returned; make it wait for its goroutines", ErrMisplaced, job)
}

// Begin starts a run. It waits until no other run of the job is active in this process. The
// caller must use the returned context for the function, and call End after it.
func (e *Engine) Begin(ctx context.Context, job string) (context.Context, *Program, error) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		return ctx, nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	locked, unlock, err := e.locks.Lock(ctx, runLock(job))
	if err != nil {
		return ctx, nil, err
	}

	j := e.newJournal(job)
	j.program = true
	err = j.read(ctx, recent)
	if err == nil && j.state.Finished {
		// The run will append nothing, so no conflict would reveal that late evidence is missing.
		err = j.read(ctx, complete)
	}
	if err != nil {
		unlock()
		return ctx, nil, err
	}
	return locked, &Program{j: j, unlock: unlock}, nil
}

// runLock returns the name of the lock that a run holds from Begin to End. It differs from the job's
// own lock, which is held for one step at a time, and it isn't a valid job ID.
func runLock(job string) string { return "code of " + job }

// lockJob waits until no other call in this process is processing the job, and locks it.
func (p *Program) lockJob(ctx context.Context) (_ context.Context, unlock func(), err error) {
	ctx, unlock, err = p.j.locks.Lock(ctx, p.j.job)
	if err != nil {
		return ctx, nil, err
	}

	// A goroutine of the function may get the lock only after End. If it claimed the job then, nothing
	// would release that claim.
	if p.ended.Load() {
		unlock()
		return ctx, nil, ReturnedError(p.j.job)
	}

	p.j.certainty = min(p.j.certainty, recent) // Other calls may have appended in the meantime.
	return ctx, unlock, nil
}

// refresh discards the known state if it has an open or disputed action, because an operator, a
// report or another worker may have resolved that action since.
func (p *Program) refresh() {
	if p.j.state != nil && (p.j.state.Open() != nil || p.j.state.Disputed() != nil) {
		p.j.forget()
	}
}

// Ending describes how a job finished. The zero Ending is a success without a result.
type Ending struct {
	Result  []byte   // the function's result, as JSON; nil if it has none
	Refusal *Outcome // the rejected or abandoned action that the function ended with, a disputed one, or nil
	GivenUp error    // wraps [ErrGivenUp] if the job was given up
}

// endingOf interprets end, which is or will be the end of the job. While one of the job's actions is
// disputed, the job's result is in question too, so the ending has only that action's hold.
func endingOf(job *history.Job, end history.End) Ending {
	if a := job.Disputed(); a != nil {
		return Ending{Refusal: new(Recorded(job, a))}
	}

	var ending Ending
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
	return endingOf(p.j.state, p.j.state.End), p.j.state.Finished
}

// Ask notes that the run's function has asked for the action with this name. See [askedActions].
func (p *Program) Ask(name string) { p.asked.add(ids.Action(p.j.job, name)) }

// Do performs one action of the job: see [Engine.Do].
func (p *Program) Do(ctx context.Context, want Request) (Outcome, error) {
	if err := checkNames(p.j.job, want.Name); err != nil {
		return Outcome{}, err
	}
	out, err := p.lockAndDo(ctx, &want)
	return p.j.afterShutdown(ctx, ids.Action(p.j.job, want.Name), out, err)
}

func (p *Program) lockAndDo(ctx context.Context, want *Request) (Outcome, error) {
	ctx, unlock, err := p.lockJob(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	p.refresh()

	want.asked = &p.asked
	return p.j.do(ctx, want)
}

// OpenError reports that an open action, or another worker, blocks the job.
type OpenError struct{ Outcome Outcome }

func (e *OpenError) Error() string { return fmt.Sprintf("job %q is blocked", e.Outcome.Request.Job) }

// write appends an event for the run, as soon as no action is open and no other worker is processing
// the job. Before each attempt it calls isDone with the current state, and stops if that returns
// true.
//
// If ctx ends, write returns at once but the attempt continues in the background, so isDone may
// still be called afterward.
func (p *Program) write(ctx context.Context, ev event, isDone func(*history.Job) (bool, error)) error {
	ctx, unlock, err := p.lockJob(ctx)
	if err != nil {
		return err
	}

	result := make(chan error, 1)
	go func() {
		err := ErrGoexit
		defer func() {
			unlock()
			result <- err
		}()
		p.refresh()
		err = p.j.writeWhenFree(ctx, ev, isDone)
	}()

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ErrGoexit reports that user code ended the goroutine with runtime.Goexit, as t.FailNow does.
var ErrGoexit = errors.New("call ended without a result; a callback may have called runtime.Goexit, as t.FailNow does")

func (j *journal) writeWhenFree(ctx context.Context, ev event, isDone func(*history.Job) (bool, error)) error {
	for {
		if err := j.read(context.WithoutCancel(ctx), recent); err != nil {
			return err
		}
		if done, err := isDone(j.state); done || err != nil {
			return err
		}

		ready, blocker, err := j.unblock(ctx)
		if ready {
			err = j.append(context.WithoutCancel(ctx), j.workerClaim(), ev)
		}

		switch {
		case errors.Is(err, ErrJobBusy):
			out := j.blocked(ids.Action(j.job, ""))
			out.Waiting = ""
			return &OpenError{out}
		case errors.Is(err, errStartOver):
		case err != nil:
			return err
		case blocker != nil:
			return &OpenError{*blocker}
		case ready:
			return nil
		}
	}
}

// Computed returns the recorded result of a computation. If there is none, it returns false and
// records that the computation has started.
func (p *Program) Computed(ctx context.Context, name string) ([]byte, bool, error) {
	if name == "" {
		return nil, false, fmt.Errorf("%w: computation name is empty; pass Compute a name that is unique in the job", intent.ErrInvalid)
	}
	if !utf8.ValidString(name) { // JSON would change it, and a later run wouldn't find the result.
		return nil, false, fmt.Errorf("%w: computation name %q is not UTF-8; encode it, for example in hexadecimal", intent.ErrInvalid, name)
	}
	return p.compute(ctx, name, event{typ: store.ComputeStarted, detail: encode(history.Computation{Name: name})})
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
	var result []byte
	var known bool
	err := p.write(ctx, ev, func(j *history.Job) (_ bool, err error) {
		result, known, err = j.Result(name)
		if err == nil && !known && j.Finished {
			err = fmt.Errorf("computation %q: %w", name, finishedError(j.End))
		}

		return known, err
	})
	if err != nil {
		return nil, false, err // The closure may still be running, so don't read its results.
	}
	return result, known, nil
}

// Finish records that the job has finished, and returns the recorded ending. That differs from end
// if another process finished the job or gave it up during the run.
//
// Finish first resolves any open action. If it can't, it returns an [OpenError] and leaves the job
// unfinished. If end names an action that the job doesn't have, it returns [ErrNotRecorded] instead.
func (p *Program) Finish(ctx context.Context, end history.End) (Ending, error) {
	var ending Ending
	err := p.write(ctx, completedEvent(end), func(j *history.Job) (bool, error) {
		// In these two cases nothing is appended, so no conflict would reveal that the state is missing
		// late evidence, or an action that was recorded outside the run.
		if j.Finished || lacksActionOf(j, end) {
			if err := p.j.read(ctx, complete); err != nil {
				return false, err
			}
			j = p.j.state
		}

		switch {
		case j.Finished:
			ending = endingOf(j, j.End)
		case lacksActionOf(j, end):
			return false, ErrNotRecorded // Such an end would read as a success.
		default:
			ending = endingOf(j, end)
		}

		return j.Finished, nil
	})
	if err != nil {
		return Ending{}, err // The closure may still be running, so don't read its result.
	}
	return ending, nil
}

// lacksActionOf reports whether end names an action that isn't recorded in the job.
func lacksActionOf(j *history.Job, end history.End) bool {
	return end.Action != "" && j.Action(end.Action) == nil
}

func completedEvent(end history.End) event {
	ev := event{typ: store.Completed}
	if end != (history.End{}) {
		ev.detail = encode(end)
	}
	if result, _ := end.Bytes(); len(result) > 0 {
		ev.digest = intent.Digest(result)
	}
	return ev
}

// Open returns the open or disputed action that blocks the job, according to the last state that the
// run read. It doesn't wait: if a call is still in progress, it reports none.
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

// End ends the run. It waits for a call that is in progress, and all later calls are refused. If the
// job hasn't finished, End releases its claim in the log.
func (p *Program) End(ctx context.Context) {
	defer p.unlock()
	p.ended.Store(true)

	ctx, unlock, err := p.j.locks.LockPatiently(context.WithoutCancel(ctx), p.j.job)
	if err != nil {
		return
	}
	defer unlock()

	if !p.j.appended {
		return
	}
	p.j.certainty = min(p.j.certainty, recent)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // After that, Engine.Release keeps trying.
	defer cancel()

	if err := p.j.release(ctx, history.Claim{Program: true}); isTransient(err) {
		p.j.Logger.WarnContext(ctx, "job not released", "job", p.j.job, "error", err)
	}
	p.j.close()
}
