package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
)

// targets finds services in Options.Targets, then with Options.FindTarget.
type targets struct {
	named  map[string]*engine.Service
	http   []*httpcall.Service // the named services that use HTTP
	find   func(ctx context.Context, target string) (intentlog.Target, error)
	limits *limit.Set

	retention time.Duration // how long the log keeps a job that has ended; zero if forever

	logger       *slog.Logger
	warned       sync.Map    // the warnings that warnOnce has logged, each as a target's name and a message
	warnedTTLs   sync.Map    // the values of KeyTTL that warnShortRetention has reported
	warnedLogins sync.Map    // the hosts and segments that warnGuessedLogin has reported
	findFailures faillog.Log // by target
}

func newTargets(opts *Options, retention time.Duration, limits *limit.Set, logger *slog.Logger) (*targets, error) {
	all := &targets{named: map[string]*engine.Service{}, find: opts.FindTarget, limits: limits, retention: retention, logger: logger}
	all.findFailures = faillog.Log{Logger: logger, Message: "FindTarget failed", Subject: "target"}
	for name, t := range opts.Targets {
		svc, err := all.newService(name, t)
		if err != nil {
			return nil, err
		}
		all.named[name] = svc
		if svc.HTTP != nil {
			all.http = append(all.http, svc.HTTP)
		}
	}
	return all, nil
}

// service implements Services of [engine.Options].
func (all *targets) service(ctx context.Context, name string) (*engine.Service, error) {
	if svc := all.named[name]; svc != nil {
		return svc, nil
	}
	if all.find == nil {
		return nil, fmt.Errorf("%w: %s; add it to Options.Targets", intentlog.ErrUnknownTarget, ids.Quote(name))
	}

	name = strings.Clone(name) // The limits keep it, and FindTarget may too.

	// A slow FindTarget would hold up the jobs of other targets.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	t, err := all.find(ctx, name)
	if errors.Is(err, intentlog.ErrUnknownTarget) {
		return nil, err
	}
	if err != nil {
		// A pending action isn't held for this. Its polls would just stop, without anyone noticing.
		all.findFailures.Failed(ctx, name, "error", err)
		return nil, fmt.Errorf("%w: %s: %w", intentlog.ErrUnknownTarget, ids.Quote(name), err)
	}

	svc, err := all.newService(name, t)
	if err != nil {
		all.findFailures.Failed(ctx, name, "error", err)
		return nil, err
	}
	all.findFailures.Succeeded(ctx, name)
	return svc, nil
}

// newService validates a target, and converts it for the engine.
func (all *targets) newService(name string, t intentlog.Target) (*engine.Service, error) {
	if name != "" {
		if err := ids.Check("target", name, ids.Max); err != nil {
			return nil, err
		}
	}

	svc, err := engine.NewService(t)
	err = cmp.Or(t.Contract.Check(), err)
	switch {
	case t.InDoubt > intentlog.AtMostOnce:
		err = fmt.Errorf("InDoubt has the unknown value %d; use AtLeastOnce, AtMostOnce or zero", t.InDoubt)
	case err == nil && svc.HTTP == nil && svc.Send == nil:
		err = httpcall.ErrNoBase
	}
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", ids.QuoteID(name), err)
	}

	all.warnShortRetention(name, t.Contract)

	svc.InDoubt = t.InDoubt
	svc.MaxSends = t.MaxSends
	config := limit.Config{Parallel: t.Parallel, PerSecond: t.PerSecond, BreakerThreshold: t.BreakerThreshold}
	if svc.HTTP != nil {
		svc.HTTP.OnReplacedCredential = func(ctx context.Context, credential string) { all.warnReplacedCredential(ctx, name, credential) }
		svc.HTTP.OnReplacedKey = func(ctx context.Context) { all.warnReplacedKey(ctx, name) }
		config.Host = svc.HTTP.Host()
	}
	svc.Limiter = all.limits.Limiter(name, config)
	return svc, nil
}

// warnReplacedCredential warns that an SDK and its target have different credentials. That can
// mean, for example, that the SDK reads from a test account while its actions go to the live one.
func (all *targets) warnReplacedCredential(ctx context.Context, target, credential string) {
	all.warnOnce(ctx, target, "the SDK's credential differs from that of Target.Auth, which signs the action; "+
		"give both the same one, or use Options.FindTarget to give each account its own target", "credential", credential)
}

// warnReplacedKey warns of a Transport that changes idempotency keys. Otherwise nobody would notice
// until a response is lost.
func (all *targets) warnReplacedKey(ctx context.Context, target string) {
	all.warnOnce(ctx, target, "Target.Transport sent a request without the action's idempotency key, so retries aren't safe; "+
		`if it fetches tokens, do that in Target.Auth; if it changes the key, set yours in the intent or with HTTP.Key, or set HTTP.KeyHeader to "-" if the service has no keys`)
}

// warnUnprotected warns that a wrapped client has made a write without an ID.
func (all *targets) warnUnprotected(ctx context.Context, target string) {
	all.warnOnce(ctx, target, "a write without an ID is sent unrecorded, so it can take effect twice; "+
		"pass it a context from worker.WithID, or if it has no effect, list it in the contract's HTTP.NoEffect")
}

// warnGuessedLogin warns that a write under an ID was taken for a login. The rest of its path may be
// a secret.
func (all *targets) warnGuessedLogin(ctx context.Context, host, segment string) {
	_, warned := all.warnedLogins.LoadOrStore(host+"/"+segment, true)
	if !warned {
		all.logger.WarnContext(ctx, "a write under an ID looks like a login, and is sent unrecorded; if it is one, list it in the contract's HTTP.NoEffect; "+
			"otherwise it can take effect twice, so add a target whose Base is its whole URL", "host", strings.Clone(host), "last_segment", strings.Clone(segment))
	}
}

func (all *targets) warnOnce(ctx context.Context, target, message string, args ...any) {
	_, warned := all.warned.LoadOrStore([2]string{target, message}, true)
	if !warned {
		all.logger.With("target", target).WarnContext(ctx, message, args...)
	}
}

// warnShortRetention warns if jobs are deleted while the service still knows their keys. A job that
// is delivered again after that looks new, so the worker mistakes its old key for a fresh one, and
// may retry after the service has forgotten it. FindTarget may return thousands of targets with the
// same contract, so there is one warning for each value of KeyTTL.
func (all *targets) warnShortRetention(target string, c receipt.Contract) {
	keyTTL := c.KeyTTL
	for _, e := range c.Endpoints {
		keyTTL = max(keyTTL, e.KeyTTL)
	}
	if all.retention == 0 || all.retention >= keyTTL {
		return
	}

	_, warned := all.warnedTTLs.LoadOrStore(keyTTL, true)
	if !warned {
		all.logger.Warn("jobs are deleted before the service forgets their idempotency keys; raise Retention, or make sure that no job is delivered again after it",
			"target", target, "retention", all.retention, "key_ttl", keyTTL)
	}
}
