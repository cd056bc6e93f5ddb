package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// This file has what both APIs need to record a new request.

// Request is a caller's request for an action. Its payload and headers must not be modified after
// the call, because they may be sent again.
type Request struct {
	Name            string
	history.Request                  // Action, Terms and Trace are set by the engine
	Client          *httpcall.Client // the SDK that waits for the response; may be nil
	Service         *Service         // that of the target, if the caller has found it already; may be nil
	Invalid         error            // why the SDK's request can't be recorded; wraps [intent.ErrInvalid]
	// IsSDKRetry reports that the service has already responded to the SDK within this Worker.Call.
	// The SDK follows its own backoff then, so the target's Retry-After and breaker don't apply.
	IsSDKRetry bool
	// WasRecorded reports that an earlier attempt of this Worker.Call saw the action in the log. If
	// it is missing now, its job was deleted while the SDK was backing off.
	WasRecorded bool
	// MayReplace allows a wrapped call to replace a recorded request that had no effect.
	MayReplace bool

	notReplacing string        // why the call doesn't, although the request had no effect
	asked        *askedActions // of the run that makes the request; nil outside of a Worker.Job
}

func checkNames(job, name string) error {
	if err := ids.CheckAction(job, name); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	return nil
}

// needsRead reports whether a call must read its job instead of starting from a guess. There are
// two such cases:
//
//   - The request is invalid. The caller will get ErrNoEffect, so the call must be sure that
//     nothing is recorded under that name. An empty append might not notice that the job has lost
//     events.
//   - The intent expires. The call needs the store's clock, and an append may report too early a
//     time.
func needsRead(want *Request, invalid error) bool { return invalid != nil || !want.Expires.IsZero() }

func actionError(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("action %s: %w", ids.QuoteID(action), err)
}

// requestEvent returns the event that records a request. svc is nil if the target is unknown. An
// error wraps [intent.ErrInvalid]. Otherwise it also sets the request's terms, if there is a svc.
func (e *Engine) requestEvent(ctx context.Context, svc *Service, want *Request) (event, error) {
	req := want.Request
	if err := cmp.Or(want.Invalid, req.Check()); err != nil {
		return event{}, err
	}
	if svc != nil {
		if err := svc.admit(&req); err != nil {
			return event{}, err
		}
		want.Terms = req.Terms
	}

	if e.Options.Traceparent != nil {
		req.Trace = e.Options.Traceparent(ctx)
	}
	detail, err := req.Encode()
	return event{typ: store.ActionRequested, action: req.Action, digest: intent.Digest(req.Payload), detail: detail}, err
}
