package rulings

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Writer records rulings in a log.
type Writer struct {
	Log     store.WorkerStore
	Resolve func(ctx context.Context, r history.Resolution) error
	Cancel  func(ctx context.Context, job, name string, c intentlog.Cancellation) error
	GiveUp  func(ctx context.Context, job, by, why string) error
}

// NewWriter returns a Writer with an engine of its own, which has no targets and never sends a
// request. Once ctx has ended, it no longer waits for workers.
func NewWriter(ctx context.Context, log store.WorkerStore) Writer {
	e := engine.New(log, engine.Options{Lifetime: engine.Lifetime{Open: ctx}})
	cancel := func(ctx context.Context, job, name string, c intentlog.Cancellation) error {
		_, err := e.Cancel(ctx, job, name, c)
		return err
	}
	return Writer{Log: log, Resolve: e.Resolve, Cancel: cancel, GiveUp: e.GiveUp}
}

// patience limits how long a ruling waits for a retry that is in flight.
const patience = 35 * time.Second

// Decide applies the rule to one point of a job, and writes the ruling if it lands. After an error,
// the ruling may or may not have been saved.
func (w Writer) Decide(ctx context.Context, t *jobs.Timeline, p Point, r Ruling) (Answer, error) {
	return w.land(ctx, p, r, Judge(t, p, r), time.Now().Add(patience))
}

// land writes a ruling whose answer was Lands or Busy. Resolve accepts only the action's current
// hold, so nothing can slip in between the rule and the write. If the hold has been replaced, land
// applies the rule again.
func (w Writer) land(ctx context.Context, p Point, r Ruling, answer Answer, deadline time.Time) (Answer, error) {
	stop := ctx
	ctx = context.WithoutCancel(ctx) // Nobody would know whether an interrupted write was saved.

	for answer.Result == Lands || answer.Result == Busy {
		wrote := answer.Result == Lands
		var err error
		if wrote {
			err = w.write(ctx, p, r, answer.hold)
		}

		// A withdrawal also succeeds if somebody else has made it, so only the log can tell.
		if wrote && err == nil && !r.Withdraws() {
			return Answer{Result: Saved}, nil
		}

		h, readErr := w.Log.Load(ctx, p.Job)
		if readErr != nil {
			return answer, errors.Join(err, readErr)
		}
		answer = Judge(jobs.NewTimeline(h), p, r)

		isReplaced := errors.Is(err, intentlog.ErrNotHeld)
		switch {
		case answer.Result == Yours && wrote && !isReplaced:
			return Answer{Result: Saved, Decision: answer.Decision}, nil
		case answer.Result != Lands && answer.Result != Busy:
		case errors.Is(err, intentlog.ErrTooLate):
			return Answer{Result: Changed, change: "it may have reached the service"}, nil
		case errors.Is(err, intentlog.ErrJobBusy):
			return Answer{Result: Busy}, nil
		case err != nil && !isReplaced:
			return answer, err
		case time.Now().After(deadline), answer.Result == Busy && backoff.Sleep(stop, 50*time.Millisecond) != nil:
			return Answer{Result: Busy}, nil
		}
	}
	return answer, nil
}

func (w Writer) write(ctx context.Context, p Point, r Ruling, hold string) error {
	switch r.Verdict {
	case jobs.GiveUp:
		return w.GiveUp(ctx, p.Job, r.By, r.Why)
	case jobs.Cancel:
		_, name := ids.Split(p.Action)
		return w.Cancel(ctx, p.Job, name, intentlog.Cancellation{By: r.By, Why: r.Why, Stop: true})
	}

	response, invalid := r.Supplied()
	if invalid != nil {
		return invalid
	}
	return w.Resolve(ctx, history.Resolution{Decision: r.Verdict, By: r.By, Reason: r.Why, Reference: r.Reference, Response: response, Hold: hold})
}
