package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/store"
)

// watchedLog is a log that reports its failures to the operator, whichever part of the worker meets
// them. The engine, the runner and the heartbeat therefore don't log the errors of these methods.
type watchedLog struct {
	store.WorkerStore
	logger    *slog.Logger
	failures  faillog.Log // by method, because reads keep succeeding while a full disk fails all appends
	regressed atomic.Bool
}

var _ store.Wrapper = (*watchedLog)(nil)

func watchLog(log store.WorkerStore, logger *slog.Logger) *watchedLog {
	return &watchedLog{WorkerStore: log, logger: logger, failures: faillog.Log{Logger: logger, Message: "log unavailable", Subject: "method"}}
}

// watch notes the result of a call to the store that began at the given time. It returns err
// unchanged.
func (l *watchedLog) watch(ctx context.Context, method string, begun time.Time, err error) error {
	const slow = time.Second
	isForOneJob := method == "Load" || method == "View" || method == "Append"

	switch {
	case err == nil:
		l.failures.Succeeded(ctx, method)
	case errors.Is(err, store.ErrLogRegressed):
		l.logRegression(ctx, err)
	case errors.Is(ctx.Err(), context.Canceled), ctx.Err() != nil && time.Since(begun) < slow:
		// The caller has left, or gave the store too little time.
	case errors.Is(err, store.ErrConflict), errors.Is(err, store.ErrTooLarge), errors.Is(err, errors.ErrUnsupported):
		// The store works, and has refused the call.
	case isForOneJob && errors.Is(err, store.ErrCorrupt):
		// The job is reported as a hold.
	default:
		l.failures.Failed(ctx, method, "error", err)
	}
	return err
}

// logRegression logs the first error that shows lost events. Unlike other errors of a log it is
// permanent, and continuing to use the log can repeat requests.
func (l *watchedLog) logRegression(ctx context.Context, err error) {
	alreadyLogged := l.regressed.Swap(true)
	if !alreadyLogged {
		l.logger.ErrorContext(ctx, "log has lost events, so requests may be repeated", "error", err,
			"hint", "stop all workers, and run intentctl restored before you start them again")
	}
}

// Unwrap returns the underlying log, for its optional interfaces.
func (l *watchedLog) Unwrap() store.Store { return l.WorkerStore }

func (l *watchedLog) Load(ctx context.Context, job string) (store.History, error) {
	begun := time.Now()
	h, err := l.WorkerStore.Load(ctx, job)
	return h, l.watch(ctx, "Load", begun, err)
}

func (l *watchedLog) View(ctx context.Context, job string) (store.History, error) {
	begun := time.Now()
	h, err := l.WorkerStore.View(ctx, job)
	return h, l.watch(ctx, "View", begun, err)
}

func (l *watchedLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	begun := time.Now()
	now, err := l.WorkerStore.Append(ctx, job, after, events, index)
	if err == nil && len(events) == 0 {
		return now, nil // An empty append stores no events, so it doesn't show that appends work.
	}
	return now, l.watch(ctx, "Append", begun, err)
}

func (l *watchedLog) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	begun := time.Now()
	due, err := l.WorkerStore.Due(ctx, queue, limit, lease, room)
	return due, l.watch(ctx, "Due", begun, err)
}

func (l *watchedLog) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	begun := time.Now()
	err := l.WorkerStore.Postpone(ctx, job, events, wait)
	return l.watch(ctx, "Postpone", begun, err)
}

func (l *watchedLog) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	begun := time.Now()
	entries, err := l.WorkerStore.List(ctx, f)
	return entries, l.watch(ctx, "List", begun, err)
}

func (l *watchedLog) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	begun := time.Now()
	groups, err := l.WorkerStore.Count(ctx, f)
	return groups, l.watch(ctx, "Count", begun, err)
}

func (l *watchedLog) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	begun := time.Now()
	others, err := l.WorkerStore.Heartbeat(ctx, me)
	return others, l.watch(ctx, "Heartbeat", begun, err)
}
