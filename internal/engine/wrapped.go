package engine

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// This file chooses what a call through Worker.Wrap sends, and whose credentials its lookups have.

// comparison says how the request of a wrapped call relates to the record.
type comparison struct {
	differs      bool // in content, so that the call is a replacement, or only equivalent
	otherBytes   bool
	otherHeaders bool
	// otherConditions reports that a header such as If-Match has changed.
	otherConditions bool
	isSigned        bool
}

// compareCall compares a wrapped call with the record, once that is loaded. From then on, the
// call's claims say what it sends.
func (s *resolver) compareCall() {
	if !s.client.IsWrapped() {
		return
	}

	recorded := s.req.AsSent().Header
	own := s.want.AsSent().Header
	hasChanged := func(name string) bool { return !slices.Equal(recorded[name], own[name]) }
	s.call = comparison{
		differs:         s.replacement != nil || s.req.Diff(s.want.Intent) != "",
		otherBytes:      !bytes.Equal(s.req.Payload, s.want.Payload),
		otherHeaders:    !maps.EqualFunc(recorded, own, slices.Equal),
		otherConditions: slices.ContainsFunc([]string{"If-Match", "If-None-Match", "If-Unmodified-Since"}, hasChanged),
		isSigned:        s.client.IsSigned(),
	}

	switch {
	case !s.call.otherHeaders || s.call.differs || s.needsRecordedHeaders():
		s.journal.sends = history.SendsRecorded
	case s.call.isSigned:
		s.journal.sends = history.SendsSigned
	default:
		s.journal.sends = ""
	}
}

// needsRecordedHeaders reports whether the lookup's "not found" can allow a retry, and the call can
// do without its own headers. The lookup may search by any header, and knows only the recorded ones.
func (s *resolver) needsRecordedHeaders() bool { return s.req.Terms.Settles > 0 && !s.call.isSigned }

// recordMayHaveArrived reports whether a request with the recorded headers may have arrived.
func (s *resolver) recordMayHaveArrived(a *history.Action) bool {
	return a.MayHaveSent(history.SendsRecorded, s.journal.hasUnusedGrant(a))
}

// sendsAsIs reports whether a wrapped call sends its own headers and bytes, and not the recorded
// ones. Its credentials are its own either way.
func (s *resolver) sendsAsIs(a *history.Action) bool {
	c := s.call
	switch {
	case !s.client.IsWrapped() || c.differs:
		return false
	case !c.otherHeaders && !c.otherBytes:
		return true // There is no difference, apart from the spelling of the names.
	case s.needsRecordedHeaders():
		return false
	case !s.recordMayHaveArrived(a):
		return true // The record could be for another account.
	case c.otherConditions:
		return false // The program may have read what its own first request wrote, and would write again.
	case c.isSigned:
		return true // A signature fits only the call's own request.
	}

	// The request may have a signature that isn't recognized. But a service can refuse a key that
	// comes with other bytes, and a lookup must be able to find every request.
	return !c.otherBytes && s.svc.Contract.Lookup == nil
}

// looksUpAsIs reports whether a lookup gets the headers of the wrapped call, and not the recorded
// ones. If no request with those can have arrived, it must ask the account that a retry would reach.
func (s *resolver) looksUpAsIs(a *history.Action) bool {
	return s.sendsAsIs(a) && !s.recordMayHaveArrived(a)
}

// errOtherHeaders replaces an absence that proves nothing. The lookup may search by a header, and
// the log doesn't have those of a later request.
var errOtherHeaders = errors.New("a signed request was sent with other headers than the recorded ones, so finding no record proves nothing; search the service by the request's contents")

// lookUpFor is like [Service.lookUp], for the call that client belongs to. client may be nil.
func (s *Service) lookUpFor(ctx context.Context, r receipt.Request, recorded history.Request, client *httpcall.Client, timeout time.Duration) *decide.Result {
	switch {
	case s.HTTP == nil:
		return s.lookUp(ctx, r, recorded, nil, timeout)
	case !client.IsWrapped():
		return s.lookUp(ctx, r, recorded, s.HTTP.For(client), timeout)
	}

	withOwnCredentials := func() *decide.Result {
		recorded.Missing = nil
		return s.lookUp(ctx, r, recorded, s.HTTP.Borrowing(client), timeout)
	}
	if s.HTTP.Auth == nil {
		return withOwnCredentials()
	}

	// Auth may belong to another account than the call does. An absence there must not become the
	// proof that lets the call send again.
	result := s.lookUp(ctx, r, recorded, s.HTTP.For(client), timeout)
	if result.LacksCredentials() || (result.Is(decide.Absent) && recorded.Terms.Settles > 0) {
		if own := withOwnCredentials(); own.Receipt != nil || result.LacksCredentials() {
			return own
		}
	}
	return result
}
