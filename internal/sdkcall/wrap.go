package sdkcall

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/pattern"
)

// Wrapper is the transport of Worker.Wrap. Set the exported fields before its first request.
type Wrapper struct {
	Next    http.RoundTripper            // nil for http.DefaultTransport
	Targets map[*httpcall.Service]string // the names of the worker's targets that use HTTP

	// Perform performs the one action of a job, like the field of [Call].
	Perform func(ctx context.Context, job string, want engine.Request) (engine.Outcome, error)
	// Go calls a function in another goroutine.
	Go func(context.Context, func())
	// Unprotected is called for a write to a target that has no ID.
	Unprotected func(ctx context.Context, target string)
	// GuessedLogin is called for a write under an ID that is forwarded because of the last segment
	// of its path.
	GuessedLogin func(ctx context.Context, host, segment string)

	next   http.RoundTripper // Next, or else a [fallback]
	client Transport         // for the requests of a Call
	warned sync.Map          // the services that Unprotected was called for
}

// Init must be called once the fields are set.
func (w *Wrapper) Init() *Wrapper {
	w.client = Transport{Services: slices.Collect(maps.Keys(w.Targets)), wrapper: w}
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

	owners := w.client.ownersOf(req.URL, nil)
	if id == nil {
		w.noteUnprotected(req, owners)
		return w.next.RoundTrip(req)
	}

	req = req.WithContext(ctx) // A RoundTripper must not modify its request, and peekForm does.
	r, err := classifiable(req)
	switch {
	case err != nil:
		return nil, err
	case r.isKnownLogin() || r.hasNoEffectAtAll(owners):
		return w.next.RoundTrip(req)
	}
	if segment := r.guessLogin(owners); segment != "" {
		w.GuessedLogin(ctx, req.URL.Host, segment)
		return w.next.RoundTrip(req)
	}

	if err := cmp.Or(id.invalid, w.checkOwners(req, owners, id)); err != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, err
	}
	return w.perform(req, id, owners[0])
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
			w.Unprotected(req.Context(), w.Targets[s])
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

// checkOwners returns an error unless a write belongs to exactly one target.
func (w *Wrapper) checkOwners(req *http.Request, owners []*httpcall.Service, id *actionID) error {
	if len(owners) == 1 {
		return nil
	}

	// The path may be a secret, as in a webhook's URL.
	problem := "is under the Base of no target; add one to Options.Targets, or make the request without the ID; " +
		"if it is a login that has inherited the ID, its target's contract must list it in HTTP.NoEffect, or its token is recorded in place of your write"
	if len(owners) > 1 {
		var names []string
		for _, s := range owners {
			names = append(names, fmt.Sprintf("%q", w.Targets[s]))
		}
		slices.Sort(names)
		problem = fmt.Sprintf("is under the Base of the targets %s alike; keep only one of them, or use Worker.Call, which names its target", strings.Join(names, ", "))
	}
	return fmt.Errorf("action %q: %w: %s to %s://%s %s", id.action(), intentlog.ErrUnknownTarget, req.Method, req.URL.Scheme, req.URL.Host, problem)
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
