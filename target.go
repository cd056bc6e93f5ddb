package intentlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
)

// Targets maps the target names that intents use to services. The log records these
// names and no URLs, so a changed log can't redirect a worker's credentials.
type Targets map[string]Target

// Target configures how the worker calls one service.
type Target struct {
	// Contract declares what the service guarantees, such as how long it keeps
	// idempotency keys. The zero Contract declares no guarantees.
	Contract receipt.Contract
	// Base is the URL below which the intents' paths lie. Defaults to the contract's
	// HTTP.Base.
	Base string
	// Auth adds credentials to each request just before it is sent. They are never
	// recorded. If Auth fetches a token, it must return when the request's context
	// ends. Defaults to no credentials.
	Auth func(*http.Request) error
	// InDoubt decides about requests whose outcome can't be determined. Defaults to
	// holding the action until an operator decides.
	InDoubt InDoubt
	// Equivalent reports whether two requests with different bytes mean the same,
	// such as after a release that encodes the body differently. The worker always
	// sends the recorded bytes. Defaults to comparing the requests.
	Equivalent func(saved, now intent.Intent) bool
	// Send performs the target's actions instead of HTTP requests. A nil error means
	// that the action took effect; the receipt may be nil. To report another outcome,
	// return one of the errors of package receipt.
	Send func(context.Context, receipt.Request) (*receipt.Receipt, error)

	// Transport sends the HTTP requests. Defaults to http.DefaultTransport.
	Transport http.RoundTripper
	// Timeout is the longest time without any data from the service. Defaults to
	// 30 seconds, and to 10 minutes for the requests of an SDK. It also limits the
	// whole duration of Send.
	Timeout time.Duration
	// MaxDuration limits a whole request, including a streamed response. Defaults to
	// 1 hour.
	MaxDuration time.Duration
	// MaxSends limits how often one call sends an action's request. Defaults to 3.
	MaxSends int
	// Parallel limits the concurrent requests to the target, across all workers of
	// the log. Each worker may always send at least one. Defaults to 64 for each
	// worker. The first request after a start is sent alone: the others wait until
	// it has completed, for at most a second.
	Parallel int
	// PerSecond limits the requests per second to the target, across all workers of
	// the log. Defaults to no limit.
	PerSecond float64
	// MaxResponse is the largest response body to record, in bytes. Longer responses
	// are recorded without their body. Defaults to 256 KiB; the maximum is 1 MiB.
	MaxResponse int64
}

// InDoubt decides about a request whose outcome can't be determined. The zero value holds
// the action until an operator decides.
//
// InDoubt applies if the contract doesn't allow a retry, such as after the idempotency key
// has expired. It also applies to a refusal that the contract doesn't list as final, such as
// status 400. AtLeastOnce and AtMostOnce then abandon the action without another request.
// InDoubt is ignored if the contract has a Lookup, and for a conflict or refused credentials.
type InDoubt uint8

// The values of [InDoubt] that need no operator. The log records that the setting decided.
const (
	AtLeastOnce = InDoubt(remote.AtLeastOnce) // send the request once more, then abandon the action
	AtMostOnce  = InDoubt(remote.AtMostOnce)  // abandon the action without another request
)

// Bearer returns an Auth function that sends a bearer token.
func Bearer(token string) func(*http.Request) error {
	return func(r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
}

// BodyField returns an Auth function that sets a field of the body to a credential. The
// body must be a JSON object or a form. Also list the field in the contract's
// HTTP.SecretFields, which keeps it out of the log.
func BodyField(name, value string) func(*http.Request) error {
	return func(r *http.Request) error { return httpcall.SetField(r, name, value) }
}

// service is a checked [Target].
type service struct {
	*remote.Service
	web *httpcall.Service // nil if the target has Send
}

// service checks the target's settings.
func (t Target) service(name string) (*service, error) {
	if name != "" {
		if err := ids.Check("target", name, ids.Max); err != nil {
			return nil, err
		}
	}
	if err := t.Contract.Check(); err != nil {
		return nil, fmt.Errorf("target %q: %w", name, err)
	}
	c := t.Contract
	s := &service{Service: &remote.Service{
		Terms:      detail.Terms{KeyHeader: c.HTTP.KeyHeader, KeyTTL: c.KeyTTL, Margin: c.Margin, Replays: c.Replays, Settles: c.SettlesWithin},
		Repeatable: c.Repeatable, Key: c.HTTP.Key, Check: c.HTTP.Check, Equivalent: t.Equivalent, Lookup: c.Lookup, Where: c.Where,
		InDoubt: remote.InDoubt(t.InDoubt), MaxSends: t.MaxSends,
	}}
	if t.Send != nil {
		timeout := cmp.Or(max(t.Timeout, 0), 30*time.Second)
		s.Send = func(ctx context.Context, r receipt.Request) decide.Response {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return decide.Do(ctx, t.Send, r)
		}
		return s, nil
	}
	if c.KeyTTL > 0 && c.HTTP.KeyHeader == "-" && c.HTTP.Check == nil {
		return nil, fmt.Errorf("target %q: contract has KeyTTL, but requests carry no key: set HTTP.KeyHeader or HTTP.Check", name)
	}
	if s.KeyHeader = cmp.Or(c.HTTP.KeyHeader, "Idempotency-Key"); s.KeyHeader == "-" {
		s.KeyHeader = ""
	}
	s.web = &httpcall.Service{
		Base: t.Base, HTTP: t.Contract.HTTP, Auth: t.Auth, Transport: t.Transport, Timeout: t.Timeout, MaxDuration: t.MaxDuration,
		MaxResponse: t.MaxResponse,
	}
	if err := s.web.Check(); err != nil {
		return nil, fmt.Errorf("target %q: %w", name, err)
	}
	s.Send = s.web.Send
	s.Ready = func(ctx context.Context, r detail.Request) error {
		switch {
		case httpcall.Streamed(ctx, r.Action):
			return errors.New("the client already has a response")
		case t.Auth != nil || len(r.Terms.Missing) == 0 || httpcall.Waits(ctx, r.Action):
			return nil
		}
		return fmt.Errorf("missing credentials %s: set Target.Auth, or call again", strings.Join(r.Terms.Missing, ", "))
	}
	if lookup := t.Contract.Lookup; lookup != nil {
		s.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			return lookup(s.web.LookupContext(ctx, r), r)
		}
	}
	return s, nil
}

// services finds targets in Options.Targets, then with Options.FindTarget.
type services struct {
	named map[string]*service
	find  func(ctx context.Context, target string) (Target, error)
	byURL func(ctx context.Context, u *url.URL) (target string, err error)

	onPause chan struct{} // receives a value when a long pause begins

	// mu guards the fields below. Both are keyed by target name.
	mu       sync.Mutex
	limiters map[string]*limiter
	fleet    map[string]usage // as reported by other workers
}

func newServices(opts Options) (*services, error) {
	all := &services{named: map[string]*service{}, find: opts.FindTarget, byURL: opts.TargetOf, limiters: map[string]*limiter{}, onPause: make(chan struct{}, 1)}
	bases := map[string]string{}
	for name, t := range opts.Targets {
		s, err := t.service(name)
		if err != nil {
			return nil, err
		}
		s.Enter = all.limiterOf(name, t).enter
		all.named[name] = s
		if s.web == nil {
			continue
		}
		if other, taken := bases[s.web.ID()]; taken {
			return nil, fmt.Errorf("targets %q and %q have the same Base, so a request's URL can't tell them apart: "+
				"return them from Options.FindTarget instead, and choose between them in Options.TargetOf",
				min(name, other), max(name, other))
		}
		bases[s.web.ID()] = name
	}
	return all, nil
}

// get implements Services of [engine.Options].
func (all *services) get(ctx context.Context, name string) (*remote.Service, error) {
	s, err := all.service(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.Service, nil
}

func (all *services) service(ctx context.Context, name string) (s *service, err error) {
	if s := all.named[name]; s != nil {
		return s, nil
	}
	if all.find == nil {
		return nil, fmt.Errorf("%w: %q", ErrUnknownTarget, name)
	}
	defer func() {
		if p := recover(); p != nil {
			s, err = nil, fmt.Errorf("%w: %q: FindTarget panicked (%T)", ErrUnknownTarget, name, p)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // it can hold up jobs of other targets
	defer cancel()
	t, err := all.find(ctx, name)
	if err != nil && !errors.Is(err, ErrUnknownTarget) {
		return nil, fmt.Errorf("%w: %q: %w", ErrUnknownTarget, name, err)
	}
	if err != nil {
		return nil, err
	}
	if s, err = t.service(name); err != nil {
		return nil, err
	}
	s.Enter = all.limiterOf(name, t).enter
	return s, nil
}

// nameOf returns the target name for a URL that is not below any Base in Options.Targets.
func (all *services) nameOf(ctx context.Context, u *url.URL) (target string, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: TargetOf panicked (%T)", ErrUnknownTarget, p)
		}
	}()
	if all.byURL == nil {
		return u.Host, nil
	}
	return all.byURL(ctx, u)
}

// limiterOf returns the target's limiter. It creates a new one if the limits have changed.
func (all *services) limiterOf(name string, t Target) *limiter {
	all.mu.Lock()
	defer all.mu.Unlock()
	p := all.limiters[name]
	if p == nil || p.of != boundsOf(t) {
		p = newLimiter(t)
		p.onPause = func() {
			select {
			case all.onPause <- struct{}{}:
			default:
			}
		}
		p.share(all.fleet[name])
		all.limiters[name] = p
	}
	return p
}
