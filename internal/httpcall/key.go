package httpcall

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides which idempotency key a request has, and whether it is safe to send one.

// KeyHeader returns the header that carries the idempotency key, or "" if there is none.
func KeyHeader(c receipt.Contract) string {
	if c.HTTP.KeyHeader == "-" {
		return ""
	}
	return http.CanonicalHeaderKey(cmp.Or(c.HTTP.KeyHeader, "Idempotency-Key"))
}

// UsesKey reports whether anything in a contract may depend on a request's idempotency key. Some
// services refuse a request with a header that they don't know.
func UsesKey(c receipt.Contract) bool {
	hasTTL := c.KeyTTL > 0 || slices.ContainsFunc(c.Endpoints, func(e receipt.Endpoint) bool { return e.KeyTTL > 0 })
	return hasTTL || c.HTTP.KeyHeader != "" || c.HTTP.Key != nil || c.Lookup != nil || c.ParseObject != nil
}

// KeysIn returns the values of the contract's key header, however h spells its name.
func KeysIn(c receipt.Contract, h http.Header) (keys []string) {
	keyHeader := KeyHeader(c)
	for name, values := range h {
		if strings.EqualFold(name, keyHeader) {
			keys = append(keys, values...)
		}
	}
	return keys
}

// KeyOf returns the key to record for a new action. If the intent has one in its header, that is
// the key, because an earlier release of the program may already have sent it.
func KeyOf(c receipt.Contract, in intent.Intent) (string, error) {
	own := KeysIn(c, in.Header)
	switch {
	case len(own) == 0:
		key := c.Key(in.Action)
		return key, history.CheckKey(key)
	case len(own) > 1:
		return "", fmt.Errorf("the header %s has %d values; set only one", KeyHeader(c), len(own))
	case c.HTTP.Key != nil && c.Key(in.Action) != own[0]:
		return "", fmt.Errorf("the header %s differs from the key that the contract's HTTP.Key returns; "+
			"set HTTP.Key to nil to keep your own key, or remove the header if that key was never sent", KeyHeader(c))
	}

	return own[0], CheckOwnKey(c, own[0])
}

// CheckOwnKey returns an error if a program's own idempotency key can't be recorded.
func CheckOwnKey(c receipt.Contract, key string) error {
	if err := history.CheckKey(key); err != nil {
		return fmt.Errorf("the header %s is invalid: %w; if it was never sent, use a key without spaces, or remove the header", KeyHeader(c), err)
	}
	return nil
}

// CheckEmptyBody returns an error if adding the default key header could make a request take effect
// twice. Proxies that are built on net/http, such as Caddy, resend a request without a body if it
// has that header and their connection to the service breaks. The caller then sees only a success.
//
// Omitting the header instead would be no safer, because a lookup by key would deny a real effect.
// So the contract has to say which it is. The error advises a body first, because Varnish repeats a
// request without one even if it has no key.
func CheckEmptyBody(c receipt.Contract, in intent.Intent) error {
	switch in.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete:
		return nil // HTTP lets a proxy repeat these with or without a key.
	}
	if len(in.Payload) > 0 || c.HTTP.KeyHeader != "" || KeysIn(c, in.Header) != nil {
		return nil
	}
	if e := c.EndpointOf(in); e.KeyTTL > 0 || e.Repeatable {
		return nil
	}
	return fmt.Errorf("a proxy may repeat a %.10s that has no body; give it a body, such as {}; if the service takes none and a repeat is safe, "+
		`declare KeyTTL or Repeatable in the contract; otherwise set HTTP.KeyHeader to "-" to send no Idempotency-Key, `+
		"which stops some proxies but not Varnish, or to the header's name to send it anyway", in.Method)
}

// shouldHideKey reports whether to hide the key of a request without a body from net/http, so that
// only the service sees it. That guards against a resend, but a transport that sets a key "if
// absent" then adds a second one. So a key that matters, to the service or to the program, stays
// visible, and stopping a resend is left to the trace hooks.
func shouldHideKey(c receipt.Contract, in intent.Intent) bool {
	return len(in.Payload) == 0 && KeysIn(c, in.Header) == nil && c.EndpointOf(in).KeyTTL == 0
}

// noteReplacedKey adds to the result of a request that the transport may have changed its key. All
// that is known is that its last request lacked the key, which is also true of a failed request for
// a token.
func (s *Service) noteReplacedKey(ctx context.Context, result *decide.Result) {
	result.KeyReplaced = true
	if result.Is(decide.Unknown) {
		result.Err = fmt.Errorf("either a token request of the Transport failed, or the Transport changed the header %s, so a retry isn't safe: %w", KeyHeader(s.Contract), result.Err)
	}
	if s.OnReplacedKey != nil {
		s.OnReplacedKey(ctx)
	}
}

// AskedForUnsentKey reports whether a lookup has searched for the action's key or ID, although the
// request contained neither of those that it searched for. Such a lookup finds nothing, whatever
// happened. keyHeader is the recorded HTTP.KeyHeader. r may be nil.
func (r *Redactor) AskedForUnsentKey(action receipt.Request, keyHeader string) bool {
	in := action.Intent
	if r == nil || in.Method == "" { // The program has built the request, and may have added the key.
		return false
	}

	sent := httpbody.Request{Path: in.Path, Header: in.Header, Body: in.Payload}
	hasKey := keyHeader != "-" || sent.Contains(action.Key)
	hasID := (hasKey && action.Key == in.Action) || sent.Contains(in.Action)

	r.mu.Lock()
	defer r.mu.Unlock()
	askedFor := func(text string) bool {
		return slices.ContainsFunc(r.paths, func(path string) bool { return httpbody.Request{Path: path}.Contains(text) })
	}
	askedForKey := askedFor(action.Key)
	askedForID := askedFor(in.Action)

	if !askedForKey && !askedForID {
		// The lookup may have compared the key itself, or used its own client. That is likely if the
		// request has the default key in place of the one that HTTP.Key returns.
		return !hasKey && hasID
	}
	return (!askedForKey || !hasKey) && (!askedForID || !hasID)
}
