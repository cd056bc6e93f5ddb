package engine

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// This file chooses what a call through Worker.Wrap sends, and whose credentials its lookups have.

// sendsAsIs reports whether a wrapped call sends its own headers and bytes. If a request may have
// arrived, it must repeat that one instead, so that the service recognizes it. There are two
// exceptions. A signature fits only the call's own request. And if the first call sent nothing that
// was processed, the record isn't what may have arrived, and could be for another account.
func (s *resolver) sendsAsIs(a *history.Action) bool {
	if !s.client.IsWrapped() || s.req.Diff(s.want.Intent) != "" {
		return false
	}
	return !a.SentAsRecorded || !s.facts(a).MayHaveArrived() || s.client.IsSigned()
}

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
