package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Report records a result that the service delivered by itself, typically in a webhook. The
// contract's ParseObject interprets the object.
//
// Report doesn't wait for the action's own request to finish. A service may call its webhook first
// and respond only after the webhook has returned, so waiting would deadlock.
func (e *Engine) Report(ctx context.Context, job, name string, object []byte) (Outcome, error) {
	return e.intervene(ctx, job, name, func(s *resolver, a *history.Action) (decide.Step, error) {
		if a.IsPlaceholder() { // It has no target that could judge the object.
			return decide.Step{}, fmt.Errorf("%w: no request was sent", intentlog.ErrContradicted)
		}
		if err := s.findService(ctx, a); err != nil || s.noTarget != nil {
			return decide.Step{}, errors.Join(err, s.noTarget)
		}
		if s.svc.Contract.ParseObject == nil {
			return decide.Step{}, fmt.Errorf("can't interpret the report: set Contract.ParseObject for target %q", s.req.Target)
		}

		// Store the object as a response. If the contract allows it, an SDK that repeats the
		// request will receive it.
		resp := receipt.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: object}
		report := protectResult("ParseObject", func() *decide.Result { return decide.OfReport(s.svc.Contract, s.request(a), resp) })
		if a.Erased && report.Receipt == nil {
			step, err := decide.UnjudgedReport(s.facts(a), s.svc.Contract, object)
			return s.whenFree(ctx, a, step, err)
		}
		return s.report(ctx, a, report)
	})
}

// report returns the step that records a report.
func (s *resolver) report(ctx context.Context, a *history.Action, report *decide.Result) (decide.Step, error) {
	step, err := decide.Report(s.facts(a), report)
	return s.whenFree(ctx, a, step, err)
}

// whenFree returns step and err. But if another action of the job has a request in flight, it waits
// for that request and returns errStartOver, so that the caller starts over.
func (s *resolver) whenFree(ctx context.Context, a *history.Action, step decide.Step, err error) (decide.Step, error) {
	switch {
	case err != nil || step.Verb == decide.Done || !s.journal.isOtherSending(a):
		return step, err
	case s.engine.Busy(s.journal.job):
		_, unlock, err := s.engine.locks.Lock(ctx, s.journal.job)
		if err != nil {
			return decide.Step{}, err
		}

		unlock()
		s.journal.forget()
		return decide.Step{}, errStartOver
	case !s.journal.free():
		return decide.Step{}, s.journal.await(ctx)
	}
	return step, nil // The worker that sent the other request is gone.
}

// ReportAs is like Report, but an operator states the result instead of ParseObject. outcome is nil
// for a success, or else receipt.ErrPending or receipt.ErrRejected, optionally wrapped with a
// message.
func (e *Engine) ReportAs(ctx context.Context, job, name string, outcome error, reference, by string) (Outcome, error) {
	if err := errors.Join(history.CheckOperator(by), history.CheckReference(reference)); err != nil {
		return Outcome{}, err
	}
	return e.intervene(ctx, job, name, func(s *resolver, a *history.Action) (decide.Step, error) {
		report := decide.OfSend(receipt.Contract{}, s.request(a), &receipt.Receipt{Reference: reference, By: by}, outcome)
		return s.report(ctx, a, report)
	})
}

// ReportResponse is like ReportAs for a success, and saves a response in place of one that was lost.
// The action may already be confirmed. If the response can't be saved, nothing is recorded.
func (e *Engine) ReportResponse(ctx context.Context, job, name string, resp *history.ResponseDoc, reference, by string) (Outcome, error) {
	if err := errors.Join(history.CheckOperator(by), history.CheckReference(reference)); err != nil {
		return Outcome{}, err
	}
	return e.updateAction(ctx, job, name, func(s *resolver, a *history.Action) error {
		return s.supply(ctx, a, resp, &receipt.Receipt{Reference: reference, By: by})
	})
}

// supply records an operator's report of a success, together with its response.
func (s *resolver) supply(ctx context.Context, a *history.Action, resp *history.ResponseDoc, reported *receipt.Receipt) error {
	if err := a.CheckSupply(); err != nil {
		return err
	}

	step, err := decide.Report(s.facts(a), decide.OfSend(receipt.Contract{}, s.request(a), reported, nil))
	switch {
	case err != nil:
		return err
	case a.Contradiction != nil:
		return fmt.Errorf("it is held as %s; save the response with the decision confirm", a.Contradiction.Reason)
	case step.Verb == decide.Hold || (step.Verb == decide.Done && a.Status != history.Confirmed):
		return fmt.Errorf("%w: the action is %s, so no response was saved; check the reference, or report the success without a response, "+
			"and then confirm its hold", intentlog.ErrContradicted, a.Status)
	}
	if _, err := s.whenFree(ctx, a, decide.Step{Verb: decide.Confirm}, nil); err != nil {
		return err
	}

	var reference string
	if step.Verb == decide.Confirm {
		reference = step.Evidence.Receipt.Reference
	}
	events := []event{eventAbout(a, store.ActionConfirmed, history.EncodeSupplied(a, reference, reported.By, resp))}
	if step.Contradiction != nil {
		events = append(events, s.eventsOf(a, *step.Contradiction)...)
	}
	return s.appendStep(ctx, history.Claim{}, events)
}
