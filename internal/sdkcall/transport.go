package sdkcall

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/pattern"
)

// OutcomeHeader is the response header that carries the action's recorded status.
const OutcomeHeader = "Intentlog-Outcome"

// Transport is the transport of Worker.Client.
type Transport struct {
	// Services holds the worker's named targets that use HTTP.
	Services []*httpcall.Service

	// Bound is the context passed to Worker.ClientFor, or nil. Its values and its cancellation
	// apply to every request, in addition to those of the request's own context.
	Bound context.Context

	wrapper *Wrapper // nil unless the requests of a Call come through Worker.Wrap
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.Bound == nil {
		// A RoundTripper must not modify its request, and route replaces the body, so pass a copy.
		return t.route(req.WithContext(req.Context()))
	}

	ctx, cancel := context.WithCancelCause(req.Context())
	if t.Bound.Err() != nil {
		// AfterFunc runs on another goroutine, and the request could be sent in the meantime.
		cancel(t.Bound.Err())
	}
	stop := context.AfterFunc(t.Bound, func() { cancel(t.Bound.Err()) })
	release := func() {
		stop() // Otherwise the bound context would keep the request in memory.
		cancel(nil)
	}

	resp, err := t.route(req.WithContext(valuesContext{ctx, t.Bound}))
	if err != nil {
		release()
		return nil, err
	}

	// After a protocol upgrade the body is also a writer, and a wrapper would hide that.
	if _, upgraded := resp.Body.(io.Writer); !upgraded {
		resp.Body = httpcall.OnClose(resp.Body, release)
	}
	return resp, nil
}

// valuesContext is a context that falls back to the values of a second one.
type valuesContext struct {
	context.Context
	fallback context.Context
}

func (c valuesContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.fallback.Value(key)
}

// route classifies a request and then performs it as the action, forwards it or refuses it.
func (t *Transport) route(req *http.Request) (*http.Response, error) {
	req.Method = cmp.Or(req.Method, http.MethodGet)

	call, _ := req.Context().Value(callKey{}).(*Call)
	var preferred *httpcall.Service
	if call != nil {
		preferred = call.Service
	}
	owners := t.ownersOf(req.URL, preferred)
	if httpcall.Signing(req.Context()) {
		httpcall.MakeInterruptible(req)
		return transportOf(owners).RoundTrip(req) // Target.Auth is fetching a token.
	}

	r, err := classifiable(req)
	if err != nil {
		return nil, err
	}

	var inTarget bool
	var relative pattern.Request
	if call != nil {
		relative, inTarget = r.relativeTo(call.Service)
	}

	// The order of these cases is the one that Worker.Call documents.
	switch {
	case inTarget && r.hasNoEffectAt(call.Service):
		return t.forward(req, call.Service.Pass)
	case inTarget && call.Pattern.Match(relative):
		return call.perform(req, relative.Path, t.wrapper.transportForActions())
	case r.isTokenRequest():
		return t.forward(req, transportOf(owners).RoundTrip) // It carries its own credentials.
	case isSafe(req.Method) || r.hasNoEffectAtAll(owners):
		if len(owners) == 1 {
			return t.forward(req, owners[0].Pass)
		}
		// There is no way to tell whose credentials are the right ones, so it gets none.
		return t.forward(req, http.DefaultTransport.RoundTrip)
	}

	if req.Body != nil {
		_ = req.Body.Close()
	}
	if call == nil {
		return nil, r.errOutsideCall(owners)
	}
	return nil, call.reject(r.errNotTheAction(call, owners))
}

// forward sends a request that isn't recorded, with send unless the program has its own transport.
func (t *Transport) forward(req *http.Request, send func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	if t.wrapper != nil {
		return t.wrapper.next.RoundTrip(req)
	}
	return send(req)
}

// ownersOf returns the services that a URL belongs to: those with the longest Base that it is
// under. If the preferred service is one of them, it returns only that one. preferred may be nil, and
// needn't be among t.Services.
func (t *Transport) ownersOf(u *url.URL, preferred *httpcall.Service) []*httpcall.Service {
	candidates := t.Services
	if preferred != nil {
		candidates = append(slices.Clip(candidates), preferred)
	}

	var owners []*httpcall.Service
	longest := -1
	for _, s := range candidates {
		_, length, ok := s.Below(u)
		if !ok || length < longest {
			continue
		}
		if length > longest {
			owners = nil
			longest = length
		}
		owners = append(owners, s)
	}

	if slices.Contains(owners, preferred) {
		return []*httpcall.Service{preferred}
	}
	return owners
}

func transportOf(owners []*httpcall.Service) http.RoundTripper {
	if len(owners) == 1 {
		return owners[0].Transport
	}
	return http.DefaultTransport
}

// isSafe reports whether a method has no effect according to RFC 9110, section 9.2.1.
func isSafe(method string) bool {
	return slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, method)
}

// A request is an SDK's request that is being classified.
type request struct {
	*http.Request
	form pattern.Form
}

// classifiable prepares a request for its classification. The caller must own req.
func classifiable(req *http.Request) (request, error) {
	httpcall.MakeInterruptible(req)
	r := request{req, peekForm(req)}
	if r.form.Unreadable && req.Context().Err() != nil {
		// The form didn't arrive in time, which doesn't make the request an unexpected one.
		_ = req.Body.Close()
		return r, fmt.Errorf("read the request body: %w", httpcall.ContextError(req.Context()))
	}
	return r, nil
}

// peekForm returns the body of a request if it is a URL-encoded form, and leaves the body readable.
func peekForm(req *http.Request) pattern.Form {
	if req.Body == nil || req.Body == http.NoBody || !httpbody.IsForm(req.Header.Get("Content-Type")) {
		return pattern.Form{}
	}

	start, err := io.ReadAll(io.LimitReader(req.Body, intent.MaxPayload+1))
	var rest io.Reader = req.Body
	if err != nil {
		rest = failingBody{err} // The body might report EOF next time, and look complete.
	}
	req.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), rest), req.Body}

	if err != nil {
		return pattern.Form{Unreadable: true}
	}
	return formOf(req.Header, start)
}

// formOf returns a body as patterns see it.
func formOf(header http.Header, body []byte) pattern.Form {
	switch {
	case !httpbody.IsForm(header.Get("Content-Type")):
		return pattern.Form{}
	case len(body) > intent.MaxPayload || httpbody.IsEncoded(header):
		return pattern.Form{Unreadable: true}
	}
	return pattern.Form{Encoded: string(body)}
}

// relativeTo returns the request as a service's patterns see it, and reports whether it is under
// that service's Base at all.
func (r request) relativeTo(s *httpcall.Service) (pattern.Request, bool) {
	path, _, ok := s.Below(r.URL)
	return pattern.Request{Method: r.Method, Path: path, Header: r.Header, Form: r.form}, ok
}

// hasNoEffectAt reports whether a service's contract lists the request in HTTP.NoEffect.
func (r request) hasNoEffectAt(s *httpcall.Service) bool {
	relative, ok := r.relativeTo(s)
	return ok && pattern.MatchAny(s.Contract.HTTP.NoEffect, relative)
}

// hasNoEffectAtAll reports whether the request has owners, and all their contracts agree that it
// has no effect.
func (r request) hasNoEffectAtAll(owners []*httpcall.Service) bool {
	for _, s := range owners {
		if !r.hasNoEffectAt(s) {
			return false
		}
	}
	return len(owners) > 0
}

// isTokenRequest reports whether the request asks for an access token as RFC 6749 describes: with
// a form that has the field grant_type.
func (r request) isTokenRequest() bool {
	fields, _ := url.ParseQuery(r.form.Encoded)
	return r.Method == http.MethodPost && fields.Has("grant_type")
}

// errOutsideCall returns the error for a request that may have an effect but belongs to no Call.
func (r request) errOutsideCall(owners []*httpcall.Service) error {
	what, noEffect := r.describe(owners)
	return fmt.Errorf("%w: %s was made outside Worker.Call. Call the SDK inside Worker.Call and pass it the function's context, "+
		"or use Worker.ClientFor. If the request has no effect, %s", intentlog.ErrUnexpectedRequest, what, noEffect)
}

// errNotTheAction returns the error for a request that may have an effect but doesn't match the
// pattern of its Call.
func (r request) errNotTheAction(call *Call, owners []*httpcall.Service) error {
	what, noEffect := r.describe(owners, call.Pattern.String())
	problem := fmt.Sprintf("doesn't match %s, the pattern of action %s. If this request is the action, correct the pattern",
		ids.Quote(call.Pattern.String()), ids.QuoteID(call.Action))

	if _, inTarget := r.relativeTo(call.Service); inTarget {
		// Another target may have a longer Base, but the pattern was compared relative to this one.
		what, noEffect = r.describe([]*httpcall.Service{call.Service}, call.Pattern.String())
	} else {
		problem = fmt.Sprintf("isn't under the Base of target %s (at %s), where action %s expects %s. "+
			"If this request is the action, correct the pattern's target or Target.Base",
			ids.QuoteID(call.Target), call.Service.Origin(), ids.QuoteID(call.Action), ids.Quote(call.Pattern.String()))
	}

	return fmt.Errorf("%w: %s %s. If it is another effect, give it a Call of its own or run the SDK's method in Target.Send. "+
		"If it has no effect, %s", intentlog.ErrUnexpectedRequest, what, problem, noEffect)
}

// describe returns the parts of the request that were compared with the given patterns and with
// its owners' HTTP.NoEffect, and advice on how to declare that it has no effect. It never shows the
// path or the query of a Base, which can be a secret, as in a webhook URL.
func (r request) describe(owners []*httpcall.Service, patterns ...string) (what, advice string) {
	if len(owners) == 0 {
		what = fmt.Sprintf("%s to %s://%s (a URL under no target's Base)", r.Method, r.URL.Scheme, r.URL.Host)
		return what, "add a target for it and list it in the contract's HTTP.NoEffect"
	}

	// The request was refused because at least one of its owners doesn't list it.
	owner := owners[max(0, slices.IndexFunc(owners, func(s *httpcall.Service) bool { return !r.hasNoEffectAt(s) }))]
	contract := owner.Contract.HTTP
	relative, _ := r.relativeTo(owner)

	what = relative.Describe(slices.Concat(patterns, contract.NoEffect), contract.SecretFields)
	advice = "list it in the contract's HTTP.NoEffect"
	if len(contract.NoEffect) > 0 {
		advice += `, which has "` + strings.Join(contract.NoEffect, `", "`) + `"`
	}
	return what, advice
}
