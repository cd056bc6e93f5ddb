package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/protect"
)

// Lifetime signals the stages of a worker's shutdown to its engine. The contexts end in the
// order of the fields. A nil context never ends.
type Lifetime struct {
	// Open ends when shutdown begins. No request or lookup is started after that, and calls stop
	// waiting.
	Open context.Context
	// Requests ends when shutdown has run out of time. It cancels the requests and lookups that are
	// still in flight.
	Requests context.Context
	// Log ends a moment later, once the results of those requests could be recorded. It cancels all
	// calls to the store.
	Log context.Context
}

func (l Lifetime) withDefaults() Lifetime {
	never := context.Background()
	return Lifetime{Open: cmp.Or(l.Open, never), Requests: cmp.Or(l.Requests, never), Log: cmp.Or(l.Log, never)}
}

// EndWith returns a copy of ctx that also ends when stage does. The caller must call cancel.
func EndWith(ctx, stage context.Context) (_ context.Context, cancel context.CancelFunc) {
	ctx, cancelCopy := context.WithCancel(ctx)
	if stage.Err() != nil {
		cancelCopy() // AfterFunc would do that only in another goroutine.
	}
	stop := context.AfterFunc(stage, cancelCopy)
	return ctx, func() {
		stop()
		cancelCopy()
	}
}

// outlast returns a copy of ctx that ends only when grace has passed since ctx did. If ctx has
// already ended, that time counts from now. The caller must call cancel.
func outlast(ctx context.Context, grace time.Duration) (_ context.Context, cancel context.CancelFunc) {
	extended, cancelExtended := context.WithCancel(context.WithoutCancel(backoff.NoteDeadline(ctx, ctx)))
	stop := context.AfterFunc(ctx, func() {
		_ = backoff.Sleep(extended, grace)
		cancelExtended()
	})
	return extended, func() {
		stop()
		cancelExtended()
	}
}

// interruption returns why a call must not start anything new: its caller has left, or shutdown has
// begun. It returns nil if the call may continue.
func (e *Engine) interruption(ctx context.Context) error {
	if e.Options.Lifetime.Open.Err() != nil {
		return intentlog.ErrClosed
	}
	return ctx.Err()
}

// isInterruption reports whether err only says that a call stopped early, and nothing about its
// job.
func isInterruption(err error) bool {
	return errors.Is(err, intentlog.ErrClosed) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// sleep waits until d has passed or early is closed. early may be nil. If the call is interrupted
// first, sleep returns why.
func (e *Engine) sleep(ctx context.Context, d time.Duration, early <-chan struct{}) error {
	select {
	case <-time.After(d):
	case <-early:
	case <-ctx.Done():
	case <-e.Options.Lifetime.Open.Done():
	}
	return e.interruption(ctx)
}

// requestContext returns the context for a request or a lookup. The service may act on a request
// whether or not its caller is still waiting, so only shutdown cancels it.
//
// Calling detach doesn't cancel the context, because an SDK may still be reading a streamed
// response.
func (e *Engine) requestContext(ctx context.Context) (_ context.Context, detach func() bool) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return ctx, context.AfterFunc(e.Options.Lifetime.Requests, cancel)
}

// CallStore calls a method of the store with a time limit.
func (e *Engine) CallStore(ctx context.Context, call func(context.Context) error) error {
	if e.Options.Lifetime.Log.Err() != nil {
		return intentlog.ErrClosed
	}

	ctx, cancel := context.WithTimeout(ctx, maxStoreCall)
	defer cancel()
	defer context.AfterFunc(e.Options.Lifetime.Log, cancel)()

	err := protect.Call("the store", func() error { return call(ctx) })
	if err != nil && e.Options.Lifetime.Log.Err() != nil {
		return intentlog.ErrClosed
	}
	return err
}

// ErrGoexit reports that user code ended the goroutine with runtime.Goexit, as t.FailNow does.
var ErrGoexit = errors.New("call ended without a result; a callback may have called runtime.Goexit, as t.FailNow does")
