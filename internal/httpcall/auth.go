package httpcall

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/receipt"
)

// signingKey is the context key that marks a running Auth.
type signingKey struct{}

// Signing reports whether ctx is that of a running Target.Auth. Auth may fetch a token with the
// very HTTP client that it serves, and that request must not wait for credentials in turn.
func Signing(ctx context.Context) bool { return ctx.Value(signingKey{}) != nil }

// sign adds the credentials of Auth and of the base URL to a request. As with an http.Client, a
// user in the URL counts only if there is no Authorization header.
func (s *Service) sign(req *http.Request) error {
	err := s.callAuth(req)
	if user := s.base.User; user != nil && req.Header.Get("Authorization") == "" {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	return err
}

func (s *Service) callAuth(req *http.Request) error {
	if s.Auth == nil {
		return nil
	}

	// Auth may have to fetch a token, so it gets a deadline. The request must not inherit that.
	ctx, cancel := context.WithTimeout(req.Context(), s.timeout(false))
	defer cancel()
	ctx = httpreq.OnReplaced(ctx, s.OnReplacedCredential)
	signed := req.WithContext(context.WithValue(ctx, signingKey{}, true))
	if err := s.Auth(signed); err != nil {
		return decide.Mark(withoutURL(err), receipt.ReasonAuth)
	}
	*req = *signed.WithContext(req.Context())
	return nil
}

// signAction is like sign, but returns an error if Auth changes which request the service gets.
// With a new idempotency key, a retry would take effect again. With another value in a header such
// as Stripe-Account, the request would go to an account that its caller didn't choose.
func (s *Service) signAction(req *http.Request, out Outgoing) error {
	before := http.Header{}
	for name := range out.Significant {
		if name != "Content-Type" { // Auth may encode the body differently.
			before[name] = slices.Clone(req.Header[name])
		}
	}
	if err := s.sign(req); err != nil {
		return err
	}

	if name := KeyHeader(s.Contract); name != "" && !out.WithoutKey && !slices.Equal(KeysIn(s.Contract, req.Header), []string{out.Request.Key}) {
		err := fmt.Errorf("Target.Auth changed the header %s, which must be the same in every retry; "+
			`set your key in the intent or with HTTP.Key instead, or set HTTP.KeyHeader to "-" if the service has no keys`, name)
		return decide.Mark(err, receipt.ReasonUnknownTarget)
	}
	for name, values := range before {
		if slices.ContainsFunc(values, func(value string) bool { return !slices.Contains(req.Header[name], value) }) {
			err := fmt.Errorf("Target.Auth changed the header %s, which the request sets too; remove it from Auth, or cancel the action", name)
			return decide.Mark(err, receipt.ReasonUnknownTarget)
		}
	}
	return nil
}
