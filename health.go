package intentlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/intentlog/intentlog/internal/ready"
)

// HealthCheck returns a function for [Target.Ready] that sends a GET to url, and returns nil if the status is 2xx:
//
//	desk.Ready = intentlog.HealthCheck("https://desk.example/healthz")
//
// Choose a URL that goes through the same gateway as your requests, that the service itself answers, and that its
// rate limit doesn't count. A wrong URL stops every request of the target.
//
// The check uses [http.DefaultTransport], and neither the target's Transport nor its credentials. In url,
// user:password@ becomes basic authentication. The check follows no redirect, reads at most 64 KiB of the body, and
// gives up after 10 seconds. Its errors don't quote the URL, which may contain a secret.
func HealthCheck(url string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := getHealth(ctx, url); err != nil {
			return fmt.Errorf("health check: %w", err)
		}
		return nil
	}
}

func getHealth(ctx context.Context, address string) error {
	const maxBody = 64 << 10
	ctx, cancel := context.WithTimeout(ctx, ready.Timeout)
	defer cancel()

	// The parser's own error would quote the URL.
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil || (req.URL.Scheme != "http" && req.URL.Scheme != "https") || req.URL.Host == "" {
		return errors.New("the URL is malformed, or doesn't begin with http:// or https://")
	}
	if user := req.URL.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}

	// An http.Client would parse the location of a redirect, and quote that in an error.
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return withoutAddress(err)
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("status %d; if the service is up, correct the check's URL", resp.StatusCode)
	}
	_, err = io.Copy(io.Discard, io.LimitReader(resp.Body, maxBody)) // This lets the connection be reused.
	return err
}

// withoutAddress removes the URL and the host from the error of a request. If a password has an unescaped slash, its
// first part is taken for the host.
func withoutAddress(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return withoutAddress(e.Err)
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return withoutAddress(e.Err)
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("DNS lookup: " + e.Err)
	}
	return err
}
