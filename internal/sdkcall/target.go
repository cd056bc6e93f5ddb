package sdkcall

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
)

// This file finds the target of a wrapped write.

type targetKey struct{}

// WithTarget implements worker.WithTarget.
func WithTarget(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, targetKey{}, strings.Clone(name))
}

// A target is one that a wrapped write may belong to.
type target struct {
	name    string
	service *engine.Service
}

// namedTarget returns the target that [WithTarget] has put into a context, or the zero target.
func (w *Wrapper) namedTarget(ctx context.Context) (target, error) {
	name, isNamed := ctx.Value(targetKey{}).(string)
	if !isNamed {
		return target{}, nil
	}

	// FindTarget can't be canceled, and the program's timeout may be shorter than its own.
	var service *engine.Service
	found := make(chan error, 1)
	w.Go(ctx, func() {
		err := engine.ErrGoexit
		defer func() { found <- err }()
		service, err = w.Find(withoutID(ctx), name) // It may read its settings through this very client.
	})

	select {
	case <-ctx.Done():
		return target{}, httpcall.ContextError(ctx)
	case err := <-found:
		if err == nil && service.HTTP == nil {
			err = fmt.Errorf("%w: it has a Send function, but a wrapped write needs one that uses HTTP", intentlog.ErrUnknownTarget)
		}
		if err != nil {
			return target{}, fmt.Errorf("find the target %s of worker.WithTarget: %w", ids.Quote(name), err)
		}
		return target{name, service}, nil
	}
}

// ownersOf is like [Transport.ownersOf], and prefers the named target among equals.
func (w *Wrapper) ownersOf(req *http.Request, named target) []*httpcall.Service {
	if named.service == nil {
		return w.client.ownersOf(req.URL, nil)
	}
	return w.client.ownersOf(req.URL, named.service.HTTP)
}

// targetOf returns the target of a write, or an error unless it has exactly one owner.
func (w *Wrapper) targetOf(req *http.Request, owners []*httpcall.Service, named target) (target, error) {
	var problem string
	switch {
	case len(owners) == 1 && named.service != nil && owners[0] == named.service.HTTP:
		return named, nil
	case len(owners) == 1:
		return w.targets[owners[0]], nil
	case len(owners) > 1:
		var names []string
		for _, s := range owners {
			names = append(names, fmt.Sprintf("%q", w.targets[s].name))
		}
		slices.Sort(names)
		problem = fmt.Sprintf("is under the Base of the targets %s alike; choose one with worker.WithTarget", strings.Join(names, ", "))
	case named.service != nil:
		problem = fmt.Sprintf("is under the Base of no target, not even that of %s (at %s), which worker.WithTarget names; "+
			"correct that name or its Base, or make the request without the ID; %s", ids.Quote(named.name), named.service.HTTP.Origin(), loginAdvice)
	default:
		problem = "is under the Base of no target; add one to Options.Targets, name one of Options.FindTarget with worker.WithTarget, " +
			"or make the request without the ID; " + loginAdvice
	}

	// The path may be a secret, as in a webhook's URL.
	return target{}, fmt.Errorf("%w: %s to %s://%s %s", intentlog.ErrUnknownTarget, req.Method, req.URL.Scheme, req.URL.Host, problem)
}

const loginAdvice = "if it is a login that has inherited the ID, its target's contract must list it in HTTP.NoEffect, or its token is recorded in place of your write"
