package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Program is one run of the function of a Worker.Job. Its methods are safe for concurrent use,
// and run one at a time.
type Program struct {
	c      *call
	unlock func()
}

// Begin starts a run. It waits until no other run of the job is active in this process. The
// caller must use the returned context for the function, and call End after it.
func (e *Engine) Begin(ctx context.Context, job string) (under context.Context, p *Program, err error) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		return ctx, nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	under, unlock, err := e.locks.Lock(ctx, codeOf(job))
	if err != nil {
		return ctx, nil, err
	}
	c := e.newCall(job, true, true)
	c.brief = true
	if err := c.read(ctx, false); err != nil {
		unlock()
		return ctx, nil, err
	}
	c.brief = false
	return under, &Program{c, unlock}, nil
}

// codeOf returns the name of the lock that a run of the job holds.
func codeOf(job string) string { return "code of " + job }

// Busy reports whether a call in this process is processing the job.
func (e *Engine) Busy(job string) bool { return e.locks.Held(job) }

// Running reports whether a run of the job is active in this process.
func (e *Engine) Running(job string) bool { return e.locks.Held(codeOf(job)) }

// turn waits until no other call in this process is processing the job.
func (p *Program) turn(ctx context.Context) (context.Context, func(), error) {
	ctx, unlock, err := p.c.locks.Lock(ctx, p.c.job)
	if err == nil {
		p.c.fresh, p.c.whole = false, false // other calls may have appended since
	}
	return ctx, unlock, err
}

// Ended reports whether the job has finished. If it ended with a rejected or abandoned action,
// Ended returns that action's outcome.
func (p *Program) Ended() (refusal *Outcome, over bool, err error) {
	j := p.c.j
	a := j.Action(j.End.Action)
	if a == nil {
		return nil, j.Finished, nil
	}
	out, err := Recorded(j, a)
	return &out, true, err
}

// Do performs one action of the job: see [Engine.Do].
func (p *Program) Do(ctx context.Context, want Request) (Outcome, error) {
	ctx, unlock, err := p.turn(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	p.c.dropHeld()
	return p.c.do(ctx, &want)
}

// dropHeld drops the state of a held action. Meanwhile an operator or another worker may resolve it,
// and a lookup may have a new result.
func (c *call) dropHeld() {
	if c.found = nil; c.j == nil || c.verdict {
		return
	}
	if a := c.j.Open(); a != nil {
		if a.Status == history.Held {
			c.settling = settling{}
		}
		c.j = nil
	}
}

// OpenError reports that an open action blocks the job.
type OpenError struct{ Outcome Outcome }

func (e *OpenError) Error() string { return fmt.Sprintf("action %q is open", e.Outcome.Action.ID) }

// write appends an event of the run, once no action is open and no other worker is processing the
// job. Before that, it calls done with the current state, and returns if done returns true.
// When ctx ends, write returns and continues in the background, so done may still be called.
func (p *Program) write(ctx context.Context, ev event, done func(*history.Job) (bool, error)) error {
	ctx, unlock, err := p.turn(ctx)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		err := errors.New("call ended without a result") // by runtime.Goexit
		defer func() { unlock(); result <- err }()
		err = p.c.writeWhenFree(ctx, ev, done)
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *call) writeWhenFree(ctx context.Context, ev event, done func(*history.Job) (bool, error)) (err error) {
	c.dropHeld()
	for {
		if err := c.read(ctx, false); err != nil {
			return err
		}
		if over, err := done(c.j); over || err != nil {
			return err
		}
		written := false
		open, settled, err := c.step(ctx, func() error {
			written = true
			return c.append(ctx, ev)
		})
		switch {
		case errors.Is(err, store.ErrConflict):
		case errors.Is(err, ErrElsewhere):
			out, _ := c.elsewhere("")
			return &OpenError{out}
		case err != nil || written:
			return err
		case settled && open.Status.Open():
			out, err := c.outcome(open)
			return errors.Join(err, &OpenError{out})
		}
	}
}

// Computed returns the recorded result of a computation. If there is none, it returns false and
// records that the computation has started.
func (p *Program) Computed(ctx context.Context, name string) ([]byte, bool, error) {
	if name == "" {
		return nil, false, fmt.Errorf("%w: computation name is empty", intent.ErrInvalid)
	}
	return p.compute(ctx, name, event{typ: store.ComputeStarted, detail: detail.Computation{Name: name}})
}

// Record records the result of a computation. If the log already has a result, Record returns
// that one instead.
func (p *Program) Record(ctx context.Context, name string, result []byte) ([]byte, error) {
	if len(result) > intent.MaxPayload {
		return nil, fmt.Errorf("%w: result of computation %q has %d bytes, at most %d", intent.ErrInvalid, name, len(result), intent.MaxPayload)
	}
	first, known, err := p.compute(ctx, name, event{typ: store.ComputeFinished, digest: intent.Digest(result), detail: detail.NewComputation(name, result)})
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
		if result, known, err = j.Result(name); err == nil && !known && j.Finished {
			err = fmt.Errorf("computation %q: %w", name, ErrJobDone)
		}
		return known, err
	})
	if err != nil {
		return nil, false, err // the function above may still run
	}
	return result, known, nil
}

// Finish records that the job has finished. refusal is the rejected or abandoned action that the
// function ended with, or empty. Finish first resolves an open action. If it can't, it returns an
// [OpenError], and the job isn't finished.
func (p *Program) Finish(ctx context.Context, refusal string) error {
	last := event{typ: store.Completed}
	if refusal != "" {
		last.detail = detail.End{Action: refusal}
	}
	return p.write(ctx, last, func(j *history.Job) (bool, error) { return j.Finished, nil })
}

// Open returns the job's open action, by the last state that the run has read. If a call is still
// in progress, it returns none.
func (p *Program) Open() (out Outcome, open bool) {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_, unlock, err := p.turn(now)
	if err != nil {
		return out, false
	}
	defer unlock()
	if p.c.j == nil || p.c.j.Open() == nil {
		return out, false
	}
	out, _ = p.c.outcome(p.c.j.Open())
	return out, true
}

// End waits for the run's last call and ends the run. If the job hasn't finished, End releases its
// claim in the log.
func (p *Program) End(ctx context.Context) {
	defer p.unlock()
	_, unlock, err := p.turn(context.WithoutCancel(ctx))
	if err != nil {
		return
	}
	defer unlock()
	c := p.c
	if !c.claimed {
		return
	}
	err = c.persist(ctx, func() error {
		if !c.ours() || c.j.Idle() {
			return nil
		}
		return c.appendAs(ctx, detail.Claim{Program: true}, -1)
	})
	if err != nil && !errors.Is(err, ErrJobDeleted) {
		c.Logger.WarnContext(ctx, "job not released", "job", c.job, "error", err)
	}
}
