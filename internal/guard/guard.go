// Package guard calls the user's Logger and Tracer so that neither can stop a request, even if
// it panics, blocks or calls the worker.
package guard

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Guard runs the callbacks of one worker.
type Guard struct {
	records chan func()   // pending log records
	done    chan struct{} // closed when all records are written

	mu      sync.Mutex
	closed  bool // records is closed
	running int  // Tracer methods that have not returned
	stuck   bool // skip the Tracer until all of them have
}

// New returns a Guard. The caller must close it.
func New() *Guard {
	g := &Guard{records: make(chan func(), 1024), done: make(chan struct{})}
	go func() {
		defer close(g.done)
		for write := range g.records {
			contained(write)
		}
	}()
	return g
}

// contained calls fn and recovers from a panic.
func contained(fn func()) {
	defer func() { _ = recover() }()
	fn()
}

// Close waits at most a second for pending log records.
func (g *Guard) Close() {
	g.mu.Lock()
	g.closed = true
	close(g.records)
	g.mu.Unlock()
	select {
	case <-g.done:
	case <-time.After(time.Second):
	}
}

// maxTracing limits the Tracer methods that run at once. A Tracer that calls the worker is
// called again by that call, and would recurse without end.
const maxTracing = 1000

// Call runs fn, a call of a Tracer method, unless the Tracer is stuck. It waits for at most a
// second.
func (g *Guard) Call(fn func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if g.enter() {
			defer g.leave()
			contained(fn)
		}
	}()
	select {
	case <-done:
	case <-time.After(time.Second):
		g.mu.Lock()
		defer g.mu.Unlock()
		g.stuck = g.running > 0
	}
}

func (g *Guard) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stuck = g.stuck || g.running >= maxTracing; !g.stuck {
		g.running++
	}
	return !g.stuck
}

func (g *Guard) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	g.stuck = g.stuck && g.running > 0
}

// Logger returns a logger that passes its records to to asynchronously, in order. It drops
// records if to can't keep up.
func (g *Guard) Logger(to *slog.Logger) *slog.Logger {
	if to == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(&asyncHandler{g, to.Handler()})
}

type asyncHandler struct {
	*Guard
	to slog.Handler
}

func (h *asyncHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h *asyncHandler) Handle(ctx context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	select {
	case h.records <- func() {
		if h.to.Enabled(ctx, r.Level) {
			_ = h.to.Handle(ctx, r)
		}
	}:
	default:
	}
	return nil
}

func (h *asyncHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &asyncHandler{h.Guard, h.to.WithAttrs(attrs)}
}

func (h *asyncHandler) WithGroup(name string) slog.Handler {
	return &asyncHandler{h.Guard, h.to.WithGroup(name)}
}
