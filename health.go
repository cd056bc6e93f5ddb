package intentlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"

	"github.com/intentlog/intentlog/internal/ready"
)

// HealthCheck returns a function for [Target.Ready] that sends a GET to url, and returns nil if the
// status is 2xx:
//
//	desk.Ready = intentlog.HealthCheck("https://desk.example/healthz")
//
// Choose a URL that goes through the same gateway as your requests, that the service itself
// answers, and that its rate limit doesn't count. It must answer 2xx without the target's
// credentials, as GitHub's /rate_limit does. A wrong URL stops every request of the target.
//
// The check uses [http.DefaultTransport], and neither the target's Transport nor its credentials.
// In url, user:password@ becomes basic authentication. The check follows no redirect, reads at most
// 64 KiB of the body, and fails if it hasn't finished after 10 seconds. Its errors don't quote the
// URL, which may contain a secret.
//
// It can't detect a revoked token, or a maintenance page with status 200. For those, and for
// servers that close each connection without saying so, see
// https://github.com/intentlog/intentlog/blob/main/docs/outages.md#check-that-the-service-is-up.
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

	// Unlike an http.Client, a transport follows no redirect. Sharing its connections with the
	// requests is deliberate: behind a TCP load balancer, a check says something only about the
	// backend at the other end of its connection.
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return causeOf(ctx, err)
	}
	defer resp.Body.Close()

	switch {
	case resp.StatusCode/100 == 5: // This is what an outage looks like, and the message may be read long after it.
		return fmt.Errorf("status %d", resp.StatusCode)
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("status %d; if the service is up, correct the check's URL", resp.StatusCode)
	}

	// Reading the body lets the connection be reused.
	if _, err := io.Copy(io.Discard, io.LimitReader(resp.Body, maxBody)); err != nil {
		return causeOf(ctx, err)
	}
	return nil
}

// causeOf describes a failed request without the text of err, which can quote any part of the URL.
// A password with an unescaped slash is taken for the host, for example, and an invalid response
// may echo the path.
func causeOf(ctx context.Context, err error) error {
	var errno syscall.Errno
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, new(*net.DNSError)):
		return errors.New("the host name can't be resolved")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errors.New("the server's TLS certificate can't be verified")
	case errors.As(err, &errno):
		return errno // such as "connection refused"
	}
	return errors.New("no valid HTTP response; if the service is up, correct the check's URL")
}
