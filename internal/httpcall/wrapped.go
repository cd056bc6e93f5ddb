package httpcall

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// This file has what differs for the requests of Worker.Wrap, which are sent with the program's own
// transport, credentials and idempotency key.

// SaveWrapped is like [Service.Save], for a write under worker.WithID.
func (s *Service) SaveWrapped(req *http.Request, body []byte, path string) history.Request {
	var significant []string
	for name := range req.Header {
		if namesAccount(name) {
			significant = append(significant, name)
		}
	}

	saved := s.Save(req, body, path, significant)
	saved.Wrapped = true
	if keys := KeysIn(s.Contract, req.Header); len(keys) > 0 {
		saved.Terms.Key = keys[0]
	}
	return saved
}

// accountWords end the names of headers that choose an account, as in Stripe-Account, X-Tenant-ID
// and OpenAI-Organization.
var accountWords = []string{
	"account", "tenant", "org", "organization", "workspace", "project", "merchant", "company", "customer",
	"organisation", //nolint:misspell // Some services spell it this way.
	"shop", "store", "site", "team", "realm", "subaccount", "behalfof", "sudo",
}

// namesAccount guesses whether a header chooses the account that a request acts on. Two accounts
// that use one ID then get a mismatch, instead of each other's responses.
func namesAccount(header string) bool {
	name := strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(header, "-", ""), "_", ""))
	for _, suffix := range []string{"id", "name", "code", "slug", "domain"} {
		name = strings.TrimSuffix(name, suffix)
	}
	return slices.ContainsFunc(accountWords, func(word string) bool { return strings.HasSuffix(name, word) })
}

// IsWrapped reports whether the request is a write under worker.WithID. c may be nil.
func (c *Client) IsWrapped() bool { return c != nil && c.Wrapped }

// IsSigned reports whether the program's request appears to have a signature, which wouldn't fit
// other headers or bytes. A wrapped call has no Auth to sign it again, so more names count for it.
func (c *Client) IsSigned() bool {
	if c.Wrapped {
		for name := range c.req.Header {
			if namesSignature(name) {
				return true
			}
		}
		if scheme, _, ok := strings.Cut(c.req.Header.Get("Authorization"), " "); ok && namesSignature(scheme) {
			return true
		}
	}
	return isSigned(c.req.Header)
}

func namesSignature(name string) bool {
	name = strings.ToLower(name)
	return strings.Contains(name, "signature") || strings.Contains(name, "hmac")
}

// signsCodings reports whether a wrapped call has a signature that names Accept-Encoding, which the
// service would refuse if that header were changed. c may be nil.
func (c *Client) signsCodings() bool {
	if !c.IsWrapped() || c.req.Header.Get("Accept-Encoding") == "" {
		return false
	}
	h := c.req.Header
	return strings.Contains(strings.ToLower(h.Get("Authorization")+h.Get("Signature")+h.Get("Signature-Input")), "accept-encoding")
}

// afterLeaving calls fn in its own goroutine if the program's context ends, or if it closes its
// stream. stop prevents that.
func (c *Client) afterLeaving(fn func()) (stop func()) {
	ctx, leave := context.WithCancel(c.req.Context())
	c.leave = leave
	unregister := context.AfterFunc(ctx, fn)
	return func() {
		unregister()
		leave()
	}
}

// headersToReplay returns the contract's HTTP.KeepHeaders for a response to a wrapped call. Its
// program was written without a contract in mind, and may read its result from any header.
func (s *Service) headersToReplay(sent *http.Request, got http.Header) []string {
	tokens := slices.DeleteFunc(s.tokensOf(sent), func(token string) bool { return len(token) < minNamedSecret })
	quotesToken := func(value string) bool {
		return slices.ContainsFunc(tokens, func(token string) bool { return strings.Contains(value, token) })
	}

	names := slices.Clip(s.Contract.HTTP.KeepHeaders)
	for name, values := range got {
		if headers.IsLasting(name, got) && !slices.ContainsFunc(values, quotesToken) {
			names = append(names, name)
		}
	}
	return names
}

// HasKey reports whether the program's request has an idempotency key of its own.
func (c *Client) HasKey(contract receipt.Contract) bool { return KeysIn(contract, c.req.Header) != nil }

// Failure returns the transport's error for the last request, or nil.
func (c *Client) Failure() error { return c.failure }

// For returns the service as a client reaches it: through the transport that its program has
// wrapped, unless the target has its own. c may be nil.
func (s *Service) For(c *Client) *Service {
	if c == nil || c.Transport == nil || s.hasOwnTransport() {
		return s
	}
	own := *s
	own.Transport = c.Transport
	return &own
}

func (s *Service) hasOwnTransport() bool { return s.Transport != burstTransport{} }

// HasCredentials reports whether the target can authenticate a request without a program's help.
func (s *Service) HasCredentials() bool {
	return s.Auth != nil || s.base.User != nil || s.hasOwnTransport()
}

// ErrNeedsAuth is the error of Request.Get for a wrapped action whose call isn't there. The wrapped
// transport may have added the credentials, and a service may answer a stranger with "not found".
var ErrNeedsAuth = decide.Mark(errors.New("only the next call can ask the service, because the target has no Auth"), receipt.ReasonMissingCredentials)

// Borrowing returns the service for a lookup that uses the credentials of a wrapped call.
func (s *Service) Borrowing(c *Client) *Service {
	own := *s.For(c)
	own.Auth = func(req *http.Request) error {
		c.lendCredentials(req, s.Contract.HTTP.BearerField)
		return nil
	}
	return &own
}

// lendCredentials copies the secrets of the program's request to a lookup's.
func (c *Client) lendCredentials(req *http.Request, bearerField string) {
	for name, values := range c.req.Header {
		if headers.Secret(name) {
			req.Header[name] = slices.Clone(values)
		}
	}
	if _, secrets := cutQuery(c.req.URL.RawQuery); len(secrets) > 0 {
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+strings.Join(secrets, "&"), "&")
	}
	if bearerField == "" || req.Header.Get("Authorization") != "" {
		return
	}

	token := httpbody.Field(c.body, bearerField)
	if httpbody.IsForm(c.req.Header.Get("Content-Type")) {
		form, _ := url.ParseQuery(string(c.body)) // The fields that are well-formed are enough.
		token = form.Get(bearerField)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
}

// onlyIfWanted extends a condition for sending. A program that stops waiting while its request has
// no connection yet would have sent nothing if it weren't wrapped. onlyIf may be nil.
func (c *Client) onlyIfWanted(onlyIf func() error) func() error {
	return func() error {
		if onlyIf != nil {
			if err := onlyIf(); err != nil {
				return err
			}
		}
		return ContextError(c.req.Context())
	}
}

// sendingKey is the context key that marks the library's own requests.
type sendingKey struct{}

func markSending(ctx context.Context) context.Context {
	return context.WithValue(ctx, sendingKey{}, true)
}

// Sending reports whether ctx is that of a recorded request or a lookup, or of a running Target.Auth.
// Those can pass through a wrapped transport, as they do if that is http.DefaultTransport.
func Sending(ctx context.Context) bool { return ctx.Value(sendingKey{}) != nil || Signing(ctx) }
