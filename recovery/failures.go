package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/safelog"
)

// failureKind says what has failed. Each kind has its own limit on lines, so that one which lasts
// hides no other.
type failureKind uint8

const (
	logFailure failureKind = iota
	applyFailure
	retryFailure
	alertFailure
	failureKinds
)

// failures logs the failures of a loop, and keeps the first few for [RunOnce]. It is safe for
// concurrent use.
type failures struct {
	logger *slog.Logger
	logs   [failureKinds]faillog.Log

	mu         sync.Mutex
	first      []error
	count      int
	unfinished error // why the context has cut a pass short
}

func newFailures(logger *slog.Logger) *failures {
	return &failures{logger: logger, logs: [...]faillog.Log{
		logFailure:   {Logger: logger, Message: "recovery can't read the log"},
		applyFailure: {Logger: logger, Message: "recovery can't apply a decision", Subject: "action"},
		retryFailure: {Logger: logger, Message: "Retry failed", Subject: "action"},
		alertFailure: {Logger: logger, Message: "OnHold failed"},
	}}
}

// add notes a failure. action is empty if it concerns none. An error that only says that ctx has
// ended isn't logged, because a shutdown is routine.
func (f *failures) add(ctx context.Context, kind failureKind, action string, err error) {
	if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.unfinished = fmt.Errorf("the pass is unfinished: %w", ctx.Err())
		return
	}

	text := describe(err)
	if kind == retryFailure { // The user's client may have put a URL into it.
		text = slog.StringValue(decide.ErrorText(errors.New(text.String()), ""))
		err = fmt.Errorf("retry of %q: %w", action, err)
	}
	f.logs[kind].FailedBadly(ctx, action, "error", text)
	f.keep(err)
}

// keep notes a failure without logging it.
func (f *failures) keep(err error) {
	const kept = 10
	f.mu.Lock()
	defer f.mu.Unlock()

	f.count++
	if f.count <= kept {
		f.first = append(f.first, err)
	}
}

// end notes that what may have failed before has succeeded.
func (f *failures) end(ctx context.Context, kind failureKind, action string) {
	f.logs[kind].Succeeded(ctx, action)
}

// watch logs an error unless stop is called in time. function names the option that is being called.
func (f *failures) watch(ctx context.Context, function string, limit time.Duration, attrs ...any) (stop func() bool) {
	return time.AfterFunc(limit, func() {
		f.logger.ErrorContext(ctx, function+" has not returned", append(attrs, "duration", limit, "hint", "give its requests a timeout")...)
	}).Stop
}

// err returns the failures so far, or nil.
func (f *failures) err() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	var more error
	if n := f.count - len(f.first); n > 0 {
		more = fmt.Errorf("and %d more failures", n)
	}
	return errors.Join(f.unfinished, errors.Join(f.first...), more)
}

// describe returns an error's text without what a service has said. err may be nil.
func describe(err error) slog.Value {
	if err == nil {
		return slog.AnyValue(nil)
	}
	return safelog.Error(err)
}
