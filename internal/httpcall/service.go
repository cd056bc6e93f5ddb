package httpcall

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// Service holds the settings for calling one service. Call [Service.Check] first. The
// other methods are then safe for concurrent use.
type Service struct {
	Base        string // may have a query; defaults to HTTP.Base
	HTTP        receipt.HTTP
	Auth        func(*http.Request) error // adds credentials; may be nil
	Transport   http.RoundTripper         // defaults to http.DefaultTransport
	Timeout     time.Duration             // idle timeout; defaults to 30 s, or 10 min for an SDK
	MaxDuration time.Duration             // limits a whole response; defaults to 1 hour
	MaxResponse int64                     // longest body to record; defaults to 256 KiB

	base   *url.URL
	prefix string // escaped path of base, without a trailing slash
}

// maxRead limits a body that must be parsed to classify the response.
const maxRead = 16 << 20

// Check validates the settings and fills in the defaults.
func (s *Service) Check() error {
	if s.Base == "" {
		s.Base = s.HTTP.Base
	}
	u, err := url.Parse(s.Base)
	switch {
	case err != nil:
		return errors.New("the base is not a URL") // its text may hold a secret
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return errors.New("the base must be an absolute http or https URL")
	case u.User != nil || u.Fragment != "":
		return errors.New("the base must have no user and no fragment: Auth adds credentials")
	}
	s.base, s.prefix = u, strings.TrimSuffix(u.EscapedPath(), "/")
	if s.Transport == nil {
		s.Transport = http.DefaultTransport
	}
	if s.MaxDuration <= 0 {
		s.MaxDuration = time.Hour
	}
	if s.MaxResponse <= 0 {
		s.MaxResponse = 256 << 10
	}
	s.MaxResponse = min(s.MaxResponse, receipt.MaxReceipt)
	return nil
}

// Below reports whether u is below the service's base. It returns the remaining path
// and query, and the length of the match. If two services match, the longer match wins.
func (s *Service) Below(u *url.URL) (path string, length int, ok bool) {
	if s.base.Scheme != u.Scheme || !strings.EqualFold(hostPort(s.base), hostPort(u)) {
		return "", 0, false
	}
	path, ok = strings.CutPrefix(u.EscapedPath(), s.prefix)
	if !ok || path != "" && path[0] != '/' {
		return "", 0, false
	}
	query := u.RawQuery
	if own := s.base.RawQuery; own != "" {
		if query, ok = strings.CutPrefix(query+"&", own+"&"); !ok {
			return "", 0, false
		}
		query = strings.TrimSuffix(query, "&")
	}
	if query != "" {
		path += "?" + query
	}
	return path, len(s.prefix) + len(s.base.RawQuery), true
}

// hostPort returns the host without the scheme's default port.
func hostPort(u *url.URL) string {
	if port := u.Port(); port == "443" && u.Scheme == "https" || port == "80" && u.Scheme == "http" {
		return u.Hostname()
	}
	return u.Host
}

// url joins the base and a path, without normalizing the path.
func (s *Service) url(path string) string {
	if own := s.base.RawQuery; own != "" {
		var query string
		if path, query, _ = strings.Cut(path, "?"); query != "" {
			own += "&" + query
		}
		path += "?" + own
	}
	return s.base.Scheme + "://" + s.base.Host + s.prefix + path
}

// ID returns the base in canonical form. A URL can't distinguish two services with the
// same ID.
func (s *Service) ID() string {
	return s.base.Scheme + "://" + strings.ToLower(hostPort(s.base)) + s.prefix + "?" + s.base.RawQuery
}

// SafePath reports whether the requests to a path are listed as without effects.
func (s *Service) SafePath(path string) bool {
	path, _, _ = strings.Cut(path, "?")
	if len(s.HTTP.SafePaths) == 0 || headers.Check(http.MethodPost, path, nil) != nil {
		return false // with a dot segment it may name another path
	}
	return slices.ContainsFunc(s.HTTP.SafePaths, func(p string) bool {
		return path == p || strings.HasSuffix(p, "/") && strings.HasPrefix(path, p)
	})
}

// Safe reports whether requests of the method have no effects.
func Safe(method string) bool {
	switch method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// keyHeader is the header that carries the key, or "".
func (s *Service) keyHeader() string {
	switch s.HTTP.KeyHeader {
	case "":
		return "Idempotency-Key"
	case "-":
		return ""
	}
	return http.CanonicalHeaderKey(s.HTTP.KeyHeader)
}

// Key returns the idempotency key for an action ID.
func (s *Service) Key(action string) string {
	if s.HTTP.Key == nil {
		return action
	}
	return s.HTTP.Key(action)
}

// invalid returns an error for a request that can't be recorded.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", intent.ErrInvalid, fmt.Errorf(format, args...))
}
