package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/safelog"
)

// This file keeps a run from ending its job while a step has no final answer.
//
// The log can't show that. If a refund gets ErrClosed, it was never recorded, so the job looks
// complete. If the function then returned the rejection that it was compensating for, the job would
// end, and nobody would ever send the refund.

// step identifies something that the function of a job has asked for. Each kind has its own names.
type step struct {
	name string
	kind stepKind
}

type stepKind int

const (
	actionStep stepKind = iota
	computationStep
	cancellationStep
)

// advice says how to end a job that the step keeps open.
func (s step) advice() string {
	switch s.kind {
	case actionStep:
		return "run the job again, or, if the action wasn't sent, have the function withdraw it for good with Worker.Cancel"
	case cancellationStep:
		return "run the job again, and pass Worker.Cancel a context that hasn't ended"
	default:
		return "run the job again"
	}
}

// answer is what the function last received for a step.
type answer struct {
	step
	err error // nil while the call is in progress
}

// answers holds the answers of one run that may keep it from ending the job. The zero value is
// ready to use.
type answers struct {
	mu      sync.Mutex
	list    []answer // in the order of the calls
	deleted error    // the first answer that matches ErrJobDeleted
}

// set replaces the step's answer. If keep is false, it only removes the previous one.
func (all *answers) set(a answer, keep bool) {
	a.name = strings.Clone(a.name) // The run keeps it after the step's call has returned.

	all.mu.Lock()
	defer all.mu.Unlock()

	if all.deleted == nil && errors.Is(a.err, intentlog.ErrJobDeleted) {
		all.deleted = a.err
	}

	i := slices.IndexFunc(all.list, func(old answer) bool { return old.step == a.step })
	switch {
	case keep && i < 0:
		all.list = append(all.list, a)
	case keep:
		all.list[i] = a
	case i >= 0:
		all.list = slices.Delete(all.list, i, i+1)
	}
}

type replayKey struct{} // context key of the context that [Job.contextFor] has replaced

// contextFor returns the context in which to take a step. That is ctx, unless it has ended and the
// step is only being replayed. If steps run under an order's deadline, every run after that
// deadline would otherwise fail at the first step, although it succeeded in time. j may be nil.
func (j *Job) contextFor(ctx context.Context, s step) context.Context {
	if ended, ok := ctx.Value(replayKey{}).(context.Context); ok {
		ctx = ended // A step within a replayed Call is still past its deadline.
	}
	if j == nil || ctx.Err() == nil || j.ctx.Err() != nil {
		return ctx
	}

	isReplay := j.run.HadOutcome(s.name)
	if s.kind == computationStep {
		isReplay = j.run.HadResult(s.name)
	}
	if !isReplay {
		return ctx
	}

	// A replay still needs a time limit, because the function of a Call may log in or poll.
	replay, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	context.AfterFunc(j.ctx, cancel)
	return context.WithValue(replay, replayKey{}, ctx)
}

// ask notes that a call for an action has begun. j may be nil.
func (j *Job) ask(name string) {
	if j != nil {
		j.run.Ask(name)
		j.answers.set(answer{name: name}, true)
	}
}

// answer notes the result of a call for a step, and returns it. j may be nil.
func (j *Job) answer(s step, err error) error {
	if j != nil {
		_, isRenamed := errors.AsType[*engine.RenamedError](err) // The rest of the run may disprove that.
		j.answers.set(answer{s, err}, (err != nil && !intentlog.IsPermanent(err)) || isRenamed)
	}
	return err
}

// withdraw calls cancel, which cancels an action, and notes its result.
//
// The cancellation is a step of its own. If it failed and the function ignored that, the end of the
// job would send an action that the function believes it has withdrawn.
func (j *Job) withdraw(name string, cancel func() error) error {
	cancellation := step{name: name, kind: cancellationStep}
	j.answers.set(answer{step: cancellation}, true)

	err := cancel()
	if err != nil && !errors.Is(err, intentlog.ErrNotRecorded) {
		return j.answer(cancellation, err)
	}

	j.answers.set(answer{step: cancellation}, false)
	j.answers.set(answer{name: name, kind: actionStep}, false)
	return err
}

// useLog calls use, which reads or records a computation, and notes its result.
//
// If ctx has already ended, the log isn't to blame for a failure. The function may have canceled
// the computation on purpose, as an errgroup does, and would do so again in every run.
func (j *Job) useLog(ctx context.Context, computation string, use func() error) error {
	isCanceled := ctx.Err() != nil
	err := j.blockedError(ctx, use())
	if isCanceled {
		return err
	}
	return j.answer(step{name: computation, kind: computationStep}, err)
}

// withoutRequest returns the answer of a Call whose function failed before it made the request. err
// is the error of the Call, and refusal that of the worker's client, if any.
//
// That err is permanent says little, because it may include the rejection that the action should
// have compensated for. Only the worker's own refusal, or the function's [GiveUp], makes the answer
// final.
func withoutRequest(action string, err, refusal error) error {
	_, isGivenUp := errors.AsType[*finalError](err)
	switch {
	case isGivenUp || intentlog.IsPermanent(refusal):
		return nil
	case intentlog.IsPermanent(err):
		return fmt.Errorf("action %q wasn't requested, because the function of its Call failed: %v", action, safelog.Error(err))
	}
	return err
}

// unanswered returns an error if a step of the run has no final answer, and that step. The error
// isn't permanent, so that the program calls Job again, unless the job no longer exists.
func (j *Job) unanswered() (step, error) {
	j.answers.mu.Lock()
	defer j.answers.mu.Unlock()

	if j.answers.deleted != nil {
		return step{}, j.answers.deleted // Another run would start a new job, and repeat its effects.
	}

	for _, a := range j.answers.list {
		action := ids.Action(j.id, a.name)
		renamed, isRenamed := errors.AsType[*engine.RenamedError](a.err)
		switch {
		case a.err == nil:
			return a.step, fmt.Errorf("action %q: the job's function returned before the call did; make it wait for its goroutines", action)
		case !isRenamed:
			return a.step, a.err
		case j.run.HasAsked(renamed.Other):
			return a.step, fmt.Errorf("action %q wasn't sent, because it looked like a new name for %q, which the function asked for only later; "+
				"run the job again, and request equal actions in a fixed order", action, renamed.Other)
		}
	}
	return step{}, nil
}
