package sdkcall

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
)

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

// perform sends a write as the action of its ID, and returns the response for the program.
func (w *Wrapper) perform(req *http.Request, id *actionID, to target) (*http.Response, error) {
	s := to.service.HTTP
	body, invalid := httpcall.BufferBody(req)
	if invalid != nil && !errors.Is(invalid, intent.ErrInvalid) {
		return nil, invalid // The context ended before the body did.
	}
	if err := id.acquire(req.Context()); err != nil {
		return nil, err
	}

	req = cloneRequest(req)
	path, _, _ := s.Below(req.URL)
	client := httpcall.NewClient(req, body)
	client.Transport = w.transportForActions()
	client.Wrapped = true

	want := engine.Request{Name: actionName, Request: s.SaveWrapped(req, body, path), Client: client, Invalid: invalid, Service: to.service}
	want.Target = to.name
	if invalid == nil {
		want.Invalid = refusePassword(req.Header, want.Payload)
	}
	return await(req, client, id.lock, w.Go, func() (*http.Response, error) { return w.try(req, id, s, want) })
}

// try passes one write to the engine, and returns what the program should see, unless it already has
// a stream. The caller holds the ID's lock.
func (w *Wrapper) try(req *http.Request, id *actionID, s *httpcall.Service, want engine.Request) (*http.Response, error) {
	want.IsSDKRetry = id.attempts.responded
	want.WasRecorded = id.attempts.recorded
	want.MayReplace = id.mayReplace(want.Intent)

	// The target's own functions may use a wrapped client too, as a lookup that searches by POST does.
	out, err := w.Perform(withoutID(req.Context()), id.job, want)
	wasRecord := out.Status != history.Unrequested && !out.IsOtherRequest
	id.isSpent = id.isSpent || wasRecord || (want.MayReplace && errors.Is(err, intentlog.ErrMismatch))
	own := want.Client.Response()
	id.attempts.recorded = id.attempts.recorded || (out.Status != history.Unrequested && out.Waiting == "")
	id.attempts.responded = id.attempts.responded || own != nil

	isWanted := req.Context().Err() == nil
	if want.Client.HasStream() {
		// The program has had the service's response. If that broke off, so has its stream.
		id.attempts.succeeded = isSuccess(out) && isWanted && out.IsOwnResponse
		return nil, nil
	}

	resp, err := answer(req, s, want.Client, out, err)
	if own != nil && (resp != own || !isWanted) {
		_ = own.Body.Close()
	}
	if err != nil {
		return nil, err
	}

	id.attempts.succeeded = isSuccess(out) && isWanted
	resp.Header.Set(OutcomeHeader, out.Status.String())
	return resp, nil
}
