package sdkcall

import (
	"context"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
)

// This file has the ID that a context gives a wrapped write, and what that context has done so far.

// actionName is the name of the one action in the job of a wrapped write.
const actionName = "call"

type idKey struct{}

// actionID is the value that [WithID] puts into a context.
type actionID struct {
	job     string
	invalid error

	// lock lets one request proceed at a time, and guards the other fields, as in a [Call].
	lock     chan struct{}
	attempts attempts
	first    *intent.Intent // the context's first write
	isSpent  bool           // one of its writes was the recorded one, or the first was refused
}

// mayReplace reports whether a write may take the place of a recorded one that had no effect. Only
// the context's first write may, and its retries. After a 429, a client may ask about its rate limit
// with a POST to the same URL, and that question must not become the write.
func (id *actionID) mayReplace(in intent.Intent) bool {
	if id.first == nil {
		id.first = &in
		return true
	}
	return !id.isSpent && history.Diff(*id.first, in) == ""
}

// WithID implements worker.WithID.
func WithID(ctx context.Context, text string) context.Context {
	id := &actionID{job: strings.Clone(intent.ID(text)), lock: make(chan struct{}, 1)}
	if text == "" || strings.HasPrefix(text, "/") || strings.HasSuffix(text, "/") {
		err := fmt.Errorf("%w: the ID %s is empty, or begins or ends with a slash; check the values that you pass to worker.WithID", intent.ErrInvalid, ids.Quote(text))
		id.invalid = decide.Mark(err, intentlog.ErrNoEffect)
	}
	return context.WithValue(ctx, idKey{}, id)
}

// withoutID hides the ID of a context, and the target that belongs to it.
func withoutID(ctx context.Context) context.Context {
	return context.WithValue(context.WithValue(ctx, idKey{}, nil), targetKey{}, nil)
}

func (id *actionID) action() string { return ids.Action(id.job, actionName) }

// acquire takes the lock. If the context has had its success, it returns an error instead.
func (id *actionID) acquire(ctx context.Context) error {
	select {
	case id.lock <- struct{}{}:
	case <-ctx.Done():
		return httpcall.ContextError(ctx)
	}

	if id.attempts.succeeded {
		<-id.lock
		return fmt.Errorf("action %q: %w: a write under this context has succeeded; give each write its own ID, "+
			"or if the first one had no effect, list it in the contract's HTTP.NoEffect", id.action(), intentlog.ErrActionReused)
	}
	return nil
}
