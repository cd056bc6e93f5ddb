package sdkcall

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/pattern"
)

// Wrapper is the transport of Worker.Wrap. Set the exported fields before its first request.
type Wrapper struct {
	Next    http.RoundTripper          // nil for http.DefaultTransport
	Targets map[string]*engine.Service // those of Options.Targets

	// Find returns the service of any target, for [WithTarget].
	Find func(ctx context.Context, target string) (*engine.Service, error)
	// Perform performs the one action of a job, like the field of [Call].
	Perform func(ctx context.Context, job string, want engine.Request) (engine.Outcome, error)
	// Go calls a function in another goroutine.
	Go func(context.Context, func())
	// Unprotected is called for a write to a target that has no ID.
	Unprotected func(ctx context.Context, target string)
	// GuessedLogin is called for a write under an ID that is forwarded because of the last segment
	// of its path.
	GuessedLogin func(ctx context.Context, host, segment string)

	targets map[*httpcall.Service]target // those of Targets that use HTTP
	next    http.RoundTripper            // Next, or else a [fallback]
	client  Transport                    // for the requests of a Call
	warned  sync.Map                     // the services that Unprotected was called for
}

// Init must be called once the fields are set.
func (w *Wrapper) Init() *Wrapper {
	w.targets = map[*httpcall.Service]target{}
	for name, service := range w.Targets {
		if service.HTTP != nil {
			w.targets[service.HTTP] = target{name, service}
		}
	}

	w.client = Transport{Services: slices.Collect(maps.Keys(w.targets)), wrapper: w}
	w.next = w.Next
	if w.Next == nil {
		w.next = &fallback{wrapper: w, original: http.DefaultTransport}
	}
	return w
}

// CloseIdleConnections lets the method of [http.Client] reach the wrapped transport.
func (w *Wrapper) CloseIdleConnections() { (&http.Client{Transport: w.next}).CloseIdleConnections() }

// RoundTrip implements [http.RoundTripper].
func (w *Wrapper) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	id, _ := ctx.Value(idKey{}).(*actionID)
	switch {
	case httpcall.Sending(ctx):
		return w.next.RoundTrip(req)
	case id == nil && ctx.Value(callKey{}) != nil:
		return w.client.RoundTrip(req)
	case isSafe(cmp.Or(req.Method, http.MethodGet)):
		return w.next.RoundTrip(req)
	}

	if id == nil {
		w.noteUnprotected(req, w.client.ownersOf(req.URL, nil))
		return w.next.RoundTrip(req)
	}

	r, err := classifiable(req.WithContext(ctx)) // A RoundTripper must not modify its request, and peekForm does.
	switch {
	case err != nil:
		return nil, err
	case r.isKnownLogin():
		return w.next.RoundTrip(r.Request)
	}
	return w.route(r, id)
}

// route forwards, refuses or performs a write under an ID, according to its target.
func (w *Wrapper) route(r request, id *actionID) (*http.Response, error) {
	req := r.Request
	refuse := func(err error) (*http.Response, error) {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, cmp.Or(id.invalid, fmt.Errorf("action %q: %w", id.action(), err))
	}

	// Without the named target's Base, a write at a URL such as /session would pass for a login.
	named, err := w.namedTarget(req.Context())
	if err != nil {
		return refuse(err)
	}

	owners := w.ownersOf(req, named)
	if r.hasNoEffectAtAll(owners) {
		return w.next.RoundTrip(req)
	}
	if segment := r.guessLogin(owners); segment != "" {
		w.GuessedLogin(req.Context(), req.URL.Host, segment)
		return w.next.RoundTrip(req)
	}

	to, err := w.targetOf(req, owners, named)
	if err != nil || id.invalid != nil {
		return refuse(err)
	}
	return w.perform(req, id, to)
}

// noteUnprotected reports a write without an ID, unless it has no effect. It leaves the body alone.
func (w *Wrapper) noteUnprotected(req *http.Request, owners []*httpcall.Service) {
	if len(owners) == 0 || !slices.ContainsFunc(owners, w.isUnwarned) {
		return
	}

	r := request{Request: req}
	if httpbody.IsForm(req.Header.Get("Content-Type")) {
		r.form = copyOfForm(req)
	}
	if !r.isKnownLogin() && !r.hasNoEffectAtAll(owners) {
		for _, s := range owners {
			w.warned.Store(s, true)
			w.Unprotected(req.Context(), w.targets[s].name)
		}
	}
}

func (w *Wrapper) isUnwarned(s *httpcall.Service) bool {
	_, isWarned := w.warned.Load(s)
	return !isWarned
}

// copyOfForm returns a request's form without reading its Body.
func copyOfForm(req *http.Request) pattern.Form {
	if req.GetBody == nil {
		return pattern.Form{Unreadable: true}
	}
	body, err := req.GetBody()
	if err != nil {
		return pattern.Form{Unreadable: true}
	}
	defer body.Close()

	form, _ := io.ReadAll(io.LimitReader(body, intent.MaxPayload+1)) // At worst, there is a needless warning.
	return formOf(req.Header, form)
}

// transportForActions returns the transport that sends the actions, or nil for the target's. w may be
// nil.
func (w *Wrapper) transportForActions() http.RoundTripper {
	if w == nil {
		return nil
	}
	if _, isClient := w.Next.(*Transport); isClient { // It would refuse them.
		return nil
	}
	return w.Next
}
