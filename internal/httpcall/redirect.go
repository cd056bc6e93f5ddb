package httpcall

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides which redirects are followed.
//
// Following one assumes that its request wasn't processed. That is true of a router that adds a
// slash or a prefix, but a handler may also redirect after its work, and 307 is the default of some
// frameworks. So a redirect that doesn't look like a router's leaves the outcome unknown.

// maxRedirects is how many redirects in a row are followed.
const maxRedirects = 5

// redirect returns the location to which a request should be sent next, and marks the result as
// unprocessed. If there is none to follow, it returns nil, and may add the reason to the result.
func (s *Service) redirect(result *decide.Result, resp *http.Response, p *Prepared, recordedPath string) *url.URL {
	if !errors.Is(result.Err, receipt.ErrRedirect) {
		return nil // Don't touch resp. If it is a stream, the SDK owns it by now.
	}

	from := p.req.URL
	location := resp.Header.Get("Location")
	to, err := from.Parse(location)
	if err != nil || location == "" {
		return nil
	}
	if path, _, ok := s.Below(to); !ok || headers.Check(http.MethodPost, path, nil) != nil {
		return nil
	}

	var problem string
	switch recorded, err := url.Parse(s.URL(recordedPath)); {
	case err != nil || pathOf(to) == pathOf(from) || pathOf(to) == pathOf(recorded):
		problem = "back to its own path, so the service may have done the work"
	case resp.StatusCode == http.StatusTemporaryRedirect && path.Base(pathOf(to)) != path.Base(pathOf(from)):
		problem = "to another route, so the service may have done the work; if it has only renamed the route, " +
			"reject the action, and send to the new path under a new name"
	case p.redirects >= maxRedirects:
		problem = fmt.Sprintf("after %d other redirects, so the service may have done the work", p.redirects)
	default:
		result.Proof = decide.Unprocessed
		return to
	}

	result.Err = decide.Mark(fmt.Errorf("status %d %s", resp.StatusCode, problem), result.Err)
	return nil
}

// pathOf returns a URL's path as a server routes it.
func pathOf(u *url.URL) string {
	if u.Path == "" {
		return "/"
	}
	return u.Path
}
