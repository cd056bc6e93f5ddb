// Package safelog protects the library from the program's log handler, and keeps the services'
// messages out of the errors that are logged.
//
// The library logs from its own goroutines, where no caller could recover from a panic, and
// sometimes while it holds a receipt that isn't recorded yet.
package safelog

import (
	"context"
	"log/slog"
)

// New returns a logger that writes to logger, and drops a record if the handler panics on it. There
// is nowhere to report such a panic. If logger is nil, warnings and errors go to [slog.Default].
func New(logger *slog.Logger) *slog.Logger {
	if logger == nil {
		return slog.New(handler{defaultHandler(func() slog.Handler { return slog.Default().Handler() })})
	}
	return slog.New(handler{logger.Handler()})
}

type handler struct{ next slog.Handler }

func ignorePanic() { _ = recover() }

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	defer ignorePanic()
	return h.next.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	defer ignorePanic()
	return h.next.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) (derived slog.Handler) {
	derived = h // After a panic, logging continues without the attributes.
	defer ignorePanic()
	return handler{h.next.WithAttrs(attrs)}
}

func (h handler) WithGroup(name string) (derived slog.Handler) {
	derived = h
	defer ignorePanic()
	return handler{h.next.WithGroup(name)}
}

// defaultHandler passes warnings and errors to the handler that it returns. It asks again for each
// record, because a program may call [slog.SetDefault] after it has opened its log.
type defaultHandler func() slog.Handler

func (h defaultHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h().Enabled(ctx, level)
}

func (h defaultHandler) Handle(ctx context.Context, r slog.Record) error { return h().Handle(ctx, r) }

func (h defaultHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return defaultHandler(func() slog.Handler { return h().WithAttrs(attrs) })
}

func (h defaultHandler) WithGroup(name string) slog.Handler {
	return defaultHandler(func() slog.Handler { return h().WithGroup(name) })
}
