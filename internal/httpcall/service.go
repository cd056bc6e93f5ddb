package httpcall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// Service holds the settings for calling one service. Call [Service.Check] first. The
// other methods are then safe for concurrent use.
type Service struct {
	Contract    receipt.Contract
	Base        string                    // may have a query; defaults to that of the contract
	Auth        func(*http.Request) error // adds credentials; may be nil
	Transport   http.RoundTripper         // defaults to http.DefaultTransport; see [burstTransport]
	Timeout     time.Duration             // idle timeout; defaults to 30 s, or 10 min for an SDK
	MaxDuration time.Duration             // limits a whole response; defaults to 1 hour
	MaxResponse int64                     // longest body to record; defaults to 256 KiB

	// OnReplacedCredential is called if Auth overwrites an SDK's credential with a different static
	// one. name is that of the header or the field. It may be nil.
	OnReplacedCredential func(ctx context.Context, name string)
	// OnReplacedKey is called if Transport has changed the idempotency key of a request. It may be
	// nil.
	OnReplacedKey func(ctx context.Context)

	base   *url.URL
	prefix string // escaped path of base, without a trailing slash

	isOwnClient bool // the Service comes from [Own], so a Target's options don't apply
}

// ErrNoBase reports that a base URL is missing or incomplete.
var ErrNoBase = errors.New(`the base must be an absolute http or https URL; set the target's Base to one such as "https://api.example.com"`)

func isAbsolute(u *url.URL) bool { return (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" }

// Check validates the settings and fills in the defaults.
func (s *Service) Check() error {
	u, err := url.Parse(cmp.Or(s.Base, s.Contract.HTTP.Base))
	switch {
	case err != nil:
		return errors.New("the base URL is malformed") // err quotes the URL, which may be a secret.
	case !isAbsolute(u):
		return ErrNoBase
	}
	s.base = u
	s.prefix = strings.TrimSuffix(u.EscapedPath(), "/")

	if s.Transport == nil {
		s.Transport = burstTransport{}
	}
	if s.MaxDuration <= 0 {
		s.MaxDuration = time.Hour
	}
	if s.MaxResponse <= 0 {
		s.MaxResponse = 256 << 10
	}
	s.MaxResponse = min(s.MaxResponse, history.MaxReceipt)

	return s.checkGuarantees()
}

// checkGuarantees returns an error if the contract declares a guarantee that its HTTP settings
// can't support. Contract.Check can't do this, because it doesn't know whether the target uses
// HTTP.
func (s *Service) checkGuarantees() error {
	c := s.Contract
	for _, e := range append(slices.Clone(c.Endpoints), receipt.Endpoint{KeyTTL: c.KeyTTL, Replays: c.Replays}) {
		if e.KeyTTL > 0 && KeyHeader(c) == "" && c.HTTP.Check == nil {
			return errors.New("contract has KeyTTL, but requests carry no key; set HTTP.KeyHeader, or set HTTP.Check to verify a key in the body or the path")
		}
		if e.Replays && c.HTTP.FromService == nil {
			return errors.New("contract has Replays, which requires HTTP.FromService to tell a replayed error from a gateway's")
		}
	}
	return nil
}

// WithLongResponses returns a copy of the service whose receipts keep any body that fits in memory.
// For a claim, the receipt is the program's only copy of the response. history.EncodeReceipt limits
// what is recorded.
func (s *Service) WithLongResponses() *Service {
	long := *s
	long.MaxResponse = maxKept
	return &long
}

// Below reports whether u is under the service's base URL. It returns the rest of the path and
// query, and the length of the match. If several services match, the caller should prefer the
// longest.
func (s *Service) Below(u *url.URL) (path string, length int, ok bool) {
	if s.base.Scheme != u.Scheme || !s.isAt(hostPort(u)) {
		return "", 0, false
	}

	path, ok = strings.CutPrefix(u.EscapedPath(), s.prefix)
	if !ok || (path != "" && path[0] != '/') {
		return "", 0, false
	}

	query := u.RawQuery
	if own := s.base.RawQuery; own != "" {
		query, ok = strings.CutPrefix(query+"&", own+"&")
		if !ok {
			return "", 0, false
		}
		query = strings.TrimSuffix(query, "&")
	}
	if query != "" {
		path += "?" + query
	}
	return path, len(s.prefix) + len(s.base.RawQuery), true
}

// isAt reports whether a host is that of the base URL. The fake service of package intenttest has a
// second one, which isn't known until a test asks for it, usually after it has opened its worker.
func (s *Service) isAt(host string) bool {
	fake, isFake := s.Transport.(interface{ IsAlias(alias, host string) bool })
	return strings.EqualFold(hostPort(s.base), host) || (isFake && fake.IsAlias(host, s.base.Host))
}

// Host returns the host of the base URL, in a form that can be compared with those of other
// services.
func (s *Service) Host() string { return strings.ToLower(hostPort(s.base)) }

// hostPort returns the host without the scheme's default port.
func hostPort(u *url.URL) string {
	switch u.Scheme + ":" + u.Port() {
	case "https:443", "http:80":
		return u.Hostname()
	}
	return u.Host
}

// Origin returns the scheme and the host of the base URL. Unlike its path and query, they are safe
// to show in an error message.
func (s *Service) Origin() string { return s.base.Scheme + "://" + s.base.Host }

// URL joins the base and a path, without normalizing either. The base's user is sent as a header,
// and its fragment not at all.
func (s *Service) URL(path string) string {
	prefix := s.prefix
	if !strings.HasPrefix(path, "/") {
		prefix = s.base.EscapedPath() // The path is empty, so a trailing slash is part of the address.
	}

	if own := s.base.RawQuery; own != "" {
		var query string
		path, query, _ = strings.Cut(path, "?")
		if query != "" {
			own += "&" + query
		}
		path += "?" + own
	}
	return s.Origin() + prefix + path
}

// timeout returns the idle timeout. The default for SDKs is long, because some responses take
// minutes and most SDKs have their own timeout. Without any limit, a request could block its job
// forever.
func (s *Service) timeout(forSDK bool) time.Duration {
	switch {
	case s.Timeout > 0:
		return s.Timeout
	case forSDK:
		return 10 * time.Minute
	}
	return 30 * time.Second
}

// Pass forwards an SDK's request that has no effect. It adds the target's credentials, unless
// the request has an Authorization of its own.
func (s *Service) Pass(req *http.Request) (*http.Response, error) {
	if req.Header.Get("Authorization") == "" {
		req = req.Clone(req.Context())
		if err := s.sign(req); err != nil {
			if req.Body != nil {
				_ = req.Body.Close()
			}
			return nil, err
		}
	}
	return s.Transport.RoundTrip(req)
}

// Get implements [receipt.Request.Get].
//
// The lookup must reach the same account and API version as the action did. So it carries the
// action's recorded headers, except those that apply only to the write. For the same reason it must
// have the action's unrecorded credentials, whose names are in missing.
func (s *Service) Get(ctx context.Context, r receipt.Request, missing []string, path string) (receipt.Response, error) {
	ctx, cancel := context.WithCancel(markSending(ctx))
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL(path), nil)
	if err != nil || (path != "" && !strings.ContainsAny(path[:1], "/?")) {
		return receipt.Response{}, decide.Mark(errors.New("invalid path for a lookup: Request.Get needs an escaped path that begins with a slash"), receipt.ReasonUnexpectedResponse)
	}
	for name, values := range r.Intent.Header {
		if !s.isOnlyForWrite(name) {
			req.Header[name] = slices.Clone(values)
		}
	}
	limitCodings(req.Header)

	if err := s.sign(req); err != nil {
		return receipt.Response{}, err
	}
	inBody := func(name string) bool { return strings.HasPrefix(name, bodyPrefix) }
	if err := checkSecrets(req, slices.DeleteFunc(slices.Clone(missing), inBody)); err != nil {
		return receipt.Response{}, err
	}

	timer := s.startTimer(false, cancel)
	defer timer.stop()
	resp, err := s.Transport.RoundTrip(req)
	if err != nil {
		return receipt.Response{}, lookupFailure(withoutURL(timer.cause(err)), timer)
	}

	got, err := newResponseReader(resp, timer, true).readAll()
	if err != nil {
		return receipt.Response{}, lookupFailure(fmt.Errorf("status %d: %w", resp.StatusCode, err), timer)
	}
	return s.judgeLookup(got)
}

// methodOverrides are the headers that replace a request's method. Some servers, such as WordPress,
// honor them even on a GET, so a lookup that had one could delete what it is looking for.
var methodOverrides = []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"}

// isOnlyForWrite reports whether a header describes the body, makes the write conditional, carries
// its idempotency key, or overrides its method.
func (s *Service) isOnlyForWrite(name string) bool {
	name = http.CanonicalHeaderKey(name)
	return strings.HasPrefix(name, "Content-") || strings.HasPrefix(name, "If-") ||
		name == KeyHeader(s.Contract) || headers.Contains(methodOverrides, name)
}

// lookupFailure returns the error of a Get without a complete response. Recover counts timeouts, so
// the error shows whether it was one.
func lookupFailure(err error, timer *idleTimer) error {
	if timer.expired.Load() != nil {
		err = decide.Mark(err, os.ErrDeadlineExceeded)
	}
	return decide.Mark(err, receipt.ReasonTransport)
}

// judgeLookup returns the results of Get for a complete response.
func (s *Service) judgeLookup(resp receipt.Response) (receipt.Response, error) {
	// Of the contract, only FromService applies. The rest describes responses to the action itself.
	fromService := !resp.BodyOmitted
	if is := s.Contract.HTTP.FromService; fromService && is != nil {
		fromService = is(resp)
	}
	plain := receipt.Contract{HTTP: receipt.HTTP{FromService: func(receipt.Response) bool { return fromService }}}
	plain.HTTP.FromServiceHint = s.Contract.HTTP.FromServiceHint
	plain.ParseObject = func(receipt.Request, []byte) (string, error) { return "", nil } // The lookup judges the body.

	_, err := plain.Judge(receipt.Request{}, resp)
	if judged, ok := errors.AsType[*receipt.ResponseError](err); ok {
		reason, _ := errors.AsType[receipt.Reason](err)
		if reason == receipt.ReasonUnclearRefusal {
			reason = receipt.ReasonUnexpectedResponse // The service refused the lookup, not the action.
		}
		if _, namesWait := headers.RetryAfter(resp.Header); namesWait && resp.StatusCode == http.StatusForbidden {
			reason = receipt.ReasonThrottled // That is how GitHub, for one, reports a rate limit.
		}

		text := err.Error()
		if resp.BodyOmitted && reason == receipt.ReasonUnexpectedResponse {
			text = fmt.Sprintf("status %d: the body is too long or can't be decoded; a lookup may read %d MiB at once, so ask for a shorter page", resp.StatusCode, maxKept>>20)
		}
		judged.Err = decide.Mark(errors.New(text), reason)
	}

	if !fromService {
		return receipt.Response{}, err
	}
	return resp, err
}

// withoutURL removes the URL that net/http adds to its errors, because it may contain a secret.
func withoutURL(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return withURL.Err
	}
	return err
}
