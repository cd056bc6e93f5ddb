// Package remote describes another service to the engine: its guarantees, and the user's
// functions that reach it. The methods of a [Service] recover from panics in these functions.
package remote

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Service is the engine's view of a target.
type Service struct {
	Terms      detail.Terms                                           // guarantees of the current contract
	Repeatable func(intent.Intent) bool                               // see [receipt.Contract]; may be nil
	Key        func(action string) string                             // returns the idempotency key; nil for the action ID
	Check      func(receipt.Request) error                            // rejects invalid requests; may be nil
	Equivalent func(saved, now intent.Intent) bool                    // compares requests with different bytes; may be nil
	Lookup     receipt.Lookup                                         // may be nil
	Where      func(receipt.Request) string                           // see [receipt.Contract]; may be nil
	KeyHeader  string                                                 // request header for the key; empty if there is none
	Send       func(context.Context, receipt.Request) decide.Response // sends one request
	// Ready returns an error if a request can't be sent now, for example because only its caller
	// has the credentials. It may be nil.
	Ready func(context.Context, detail.Request) error
	// Enter waits until the limits of the service admit another request. waited reports whether
	// that took time. If the service is paused, Enter returns a [PausedError]. again is true if
	// the caller received the service's last response and retries itself. The engine calls leave
	// after the request. Enter may be nil.
	Enter func(ctx context.Context, again bool) (leave func(decide.Response), waited bool, err error)

	InDoubt  InDoubt
	MaxSends int // requests for one action in one call; defaults to 3
}

// PausedError reports that no requests are sent to a service for a while.
type PausedError struct {
	Reason receipt.Reason
	After  time.Duration // delay that the service asked for; zero if it did not
	Next   time.Duration // otherwise, the time until the next attempt
}

func (e *PausedError) Error() string {
	return fmt.Sprintf("service unavailable; next attempt in %s", max(e.After, e.Next).Round(time.Millisecond))
}

// InDoubt decides about an action whose outcome can't be determined.
type InDoubt uint8

// The values of InDoubt. The zero value holds the action until an operator decides.
const (
	AskPerson   InDoubt = iota
	AtLeastOnce         // send the request once more, then abandon the action
	AtMostOnce          // abandon the action
)

// Promise sets the terms of a request that was not sent yet. It returns an error if the service
// would reject the request.
func (s *Service) Promise(job string, req *detail.Request) (err error) {
	defer Recover("Contract.HTTP.Key or Check", &err)
	missing := req.Terms.Missing
	req.Terms = s.Terms
	req.Terms.Missing = missing
	req.Terms.Repeatable = s.Repeatable != nil && s.Repeatable(req.Intent)
	if s.Key != nil {
		key := s.Key(req.Action)
		if err := detail.CheckKey(key); err != nil {
			return err
		}
		if key != req.Action {
			req.Terms.Key = key
		}
	}
	if s.Check != nil {
		return s.Check(Request(job, 1, *req))
	}
	return nil
}

// Matches reports whether two intents are equal, or equivalent by Service.Equivalent. s may be nil.
func (s *Service) Matches(saved, now intent.Intent) bool {
	defer func() { _ = recover() }()
	return detail.Diff(saved, now) == "" || s != nil && s.Equivalent != nil && s.Equivalent(saved, now)
}

// TermsOf returns the guarantees that hold for a recorded request: its own, weakened by the
// current contract.
func (s *Service) TermsOf(req detail.Request) (t detail.Terms) {
	t = req.Terms.Weaker(s.Terms)
	t.Repeatable = false
	defer func() { _ = recover() }()
	t.Repeatable = req.Terms.Repeatable && s.Repeatable != nil && s.Repeatable(req.Intent)
	return t
}

// Locate returns the result of Service.Where, unless it is too long for the log.
func (s *Service) Locate(r receipt.Request) (where string) {
	defer func() {
		if recover() != nil || len(where) > 1000 {
			where = ""
		}
	}()
	if s.Where == nil {
		return ""
	}
	return s.Where(r)
}

// Request converts a recorded request for Send and Lookup.
func Request(job string, attempt int32, req detail.Request) receipt.Request {
	name, _ := ids.Name(job, req.Action)
	r := receipt.Request{Job: job, Name: name, Key: cmp.Or(req.Terms.Key, req.Action), Intent: req.Intent, Attempt: attempt}
	if len(req.Also) > 0 {
		r.Intent.Header = r.Intent.Header.Clone()
		if r.Intent.Header == nil {
			r.Intent.Header = http.Header{}
		}
		maps.Copy(r.Intent.Header, req.Also)
	}
	return r
}

// Recover, if deferred, converts a panic in user code to an error. The error has only the type of
// the panic value, which may contain a payload.
func Recover(who string, err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%s panicked (%T)", who, p)
	}
}
