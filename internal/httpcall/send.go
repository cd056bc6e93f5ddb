package httpcall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

// Send sends the request once and classifies the result. r.Intent.Header has all
// recorded headers, significant or not.
//
// A 307 or 308 means that the service did not process the request. Send follows such a
// redirect, with the same key, if it stays below the base.
func (s *Service) Send(ctx context.Context, r receipt.Request) decide.Response {
	const maxRedirects = 5
	live := liveOf(ctx, r.Intent.Action)
	var to *url.URL
	for hops := 0; ; hops++ {
		a, next := s.send(ctx, r, live, to)
		if next == nil || hops == maxRedirects {
			return live.setResult(a)
		}
		to = next
	}
}

// send sends the request to its path, or to the URL of a redirect. It returns the next URL
// if that is another redirect.
func (s *Service) send(ctx context.Context, r receipt.Request, live *Live, to *url.URL) (a decide.Response, next *url.URL) {
	body := bytes.NewReader(s.payload(r.Intent.Payload, live))
	req, err := s.request(ctx, r, live, to, body)
	if err != nil {
		return unsent(err), nil
	}
	if live == nil && to == nil {
		if err := checkQuery(req.URL, decide.Missing(ctx)); err != nil {
			return unsent(err), nil
		}
	}
	sending, err := wire.Begin(req)
	if err != nil {
		return unsent(err), nil
	}
	defer sending.End()
	if req.Body != io.NopCloser(body) { // Auth replaced the body
		body = bytes.NewReader(nil)
	}
	sending.Watch(s.keyHeader(), body)
	idle := newIdleTimeout(s.timeout(live), s.MaxDuration, sending.End)
	defer idle.stop()
	resp, err := s.Transport.RoundTrip(sending.Request())
	if err != nil || resp == nil {
		never, err := sending.Failed(idle.cause(err))
		if err = withoutURL(err); never {
			return unsent(err), nil
		}
		return lost(receipt.ReasonTransport, err), nil
	}
	idle.reset()
	if resp.Header == nil { // fake transports omit these, and http.Client allows it
		resp.Header = http.Header{}
	}
	if resp.Body == nil && resp.ContentLength <= 0 {
		resp.Body = http.NoBody
	}
	next = s.redirected(resp, req.URL)
	return s.read(r, resp, live, sending, idle), next
}

// redirected returns the location of a 307 or 308 if it is below the base, or nil.
func (s *Service) redirected(resp *http.Response, from *url.URL) *url.URL {
	if resp.StatusCode != http.StatusTemporaryRedirect && resp.StatusCode != http.StatusPermanentRedirect {
		return nil
	}
	to, err := from.Parse(resp.Header.Get("Location"))
	if err != nil || resp.Header.Get("Location") == "" {
		return nil
	}
	path, _, ok := s.Below(to)
	if !ok || headers.Check(http.MethodPost, path, nil) != nil {
		return nil
	}
	return to
}

// Pass authenticates and forwards a client's request that has no effect.
func (s *Service) Pass(req *http.Request) (*http.Response, error) {
	if s.Auth != nil && !signed(req.Header) && !s.ownLogin(req) {
		clone := req.Clone(req.Context())
		if err := s.sign(clone); err != nil {
			if req.Body != nil {
				_ = req.Body.Close()
			}
			return nil, err
		}
		req = clone
	}
	return s.Transport.RoundTrip(req)
}

// IsQuery reports whether the contract says that a request has no effect.
func (s *Service) IsQuery(in intent.Intent) (yes bool) {
	defer func() {
		if recover() != nil {
			yes = false
		}
	}()
	return s.HTTP.IsQuery != nil && s.HTTP.IsQuery(in)
}

// ownLogin reports whether a request that is listed as without effect looks like a login
// with credentials of its own.
func (s *Service) ownLogin(req *http.Request) bool {
	return !Safe(req.Method) && req.Header.Get("Authorization") != "" &&
		(namesLogin(req.URL.Path) || strings.Contains(strings.ToLower(req.URL.Path), "token"))
}

func unsent(err error) decide.Response {
	a := decide.Response{Result: decide.Unsent, Reason: receipt.ReasonUnreachable, Err: err}
	if errors.Is(err, receipt.ReasonAuth) {
		a.Reason = receipt.ReasonAuth
	}
	return a
}

func lost(reason receipt.Reason, err error) decide.Response {
	return decide.Response{Result: decide.Lost, Reason: reason, Err: err}
}

// request builds the HTTP request from the recorded one. It adds the waiting client's
// unrecorded headers, then the key and the credentials.
func (s *Service) request(ctx context.Context, r receipt.Request, live *Live, to *url.URL, body *bytes.Reader) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, r.Intent.Method, s.url(r.Intent.Path), body)
	if err != nil {
		return nil, errors.New("base and path do not form a valid URL")
	}
	maps.Copy(req.Header, r.Intent.Header)
	live.copyHeaders(req)
	if to != nil {
		req.URL, req.Host = to, to.Host
	}
	if name := s.keyHeader(); name != "" {
		maps.DeleteFunc(req.Header, func(k string, _ []string) bool { return strings.EqualFold(k, name) })
		req.Header.Set(name, r.Key)
	}
	begun := time.Now()
	if err := s.sign(req); err != nil || time.Since(begun) < time.Second {
		return req, err
	}
	return req, decide.Check(ctx) // another worker may have taken the job while Auth fetched a token
}

func (s *Service) sign(req *http.Request) error {
	if s.Auth == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(req.Context(), s.timeout(nil)) // it may fetch a token first
	defer cancel()
	signed := req.WithContext(context.WithValue(ctx, signingKey{}, true))
	if err := s.auth(signed); err != nil {
		return reasonError{receipt.ReasonAuth, withoutURL(err)}
	}
	*req = *signed.WithContext(req.Context())
	return nil
}

func (s *Service) auth(req *http.Request) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("Target.Auth panicked (%T)", p)
		}
	}()
	return s.Auth(req)
}

// withoutURL drops the URL that net/http puts into its errors: it may hold a secret.
func withoutURL(err error) error {
	var ue *url.Error
	if errors.As(err, &ue) {
		return ue.Err
	}
	return err
}

// idleTimeout cancels a request if the service sends no data for too long, or if the
// whole request takes too long.
type idleTimeout struct {
	limit       time.Duration
	timer, last *time.Timer
	expired     atomic.Pointer[string] // why the request was canceled
}

// timeout returns the idle timeout. The default for SDKs is long, because some
// responses take minutes and most SDKs have their own timeout. Without any limit, a
// request could block its job forever.
func (s *Service) timeout(live *Live) time.Duration {
	switch {
	case s.Timeout > 0:
		return s.Timeout
	case live == nil:
		return 30 * time.Second
	}
	return 10 * time.Minute
}

func newIdleTimeout(limit, total time.Duration, end func()) *idleTimeout {
	t := &idleTimeout{limit: limit}
	expire := func(why string, d time.Duration) func() {
		return func() {
			t.expired.CompareAndSwap(nil, new(why+d.String()))
			end()
		}
	}
	if limit > 0 {
		t.timer = time.AfterFunc(limit, expire("no data from the service for ", limit))
	}
	if total > 0 {
		t.last = time.AfterFunc(total, expire("the response took longer than ", total))
	}
	return t
}

// cause replaces context.Canceled, which the transport reports after a timeout, with an
// error that names the timeout.
func (t *idleTimeout) cause(err error) error {
	if why := t.expired.Load(); why != nil && errors.Is(err, context.Canceled) {
		return errors.New(*why)
	}
	return err
}

func (t *idleTimeout) reset() {
	if t.timer != nil {
		t.timer.Reset(t.limit)
	}
}

// pause suspends the idle timeout until the next reset.
func (t *idleTimeout) pause() {
	if t.timer != nil {
		t.timer.Stop()
	}
}

func (t *idleTimeout) stop() {
	t.pause()
	if t.last != nil {
		t.last.Stop()
	}
}

// retryAfter returns the delay from Retry-After, which holds seconds or a date, or
// else the time until an exhausted rate limit resets.
func retryAfter(h http.Header) time.Duration {
	value := strings.TrimSpace(h.Get("Retry-After"))
	if seconds, err := strconv.ParseFloat(value, 64); err == nil && seconds >= 0 { // Shopify sends 2.0
		return time.Duration(min(seconds, 1<<20) * float64(time.Second))
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(time.Until(at), 0)
	}
	const year2001 = 1e9 // a smaller number is not a Unix time, and its meaning varies by service
	if reset, err := strconv.ParseInt(h.Get("X-Ratelimit-Reset"), 10, 64); err == nil && reset > year2001 && h.Get("X-Ratelimit-Remaining") == "0" {
		return min(max(time.Until(time.Unix(reset, 0)), 0), 1<<20*time.Second)
	}
	return 0
}
