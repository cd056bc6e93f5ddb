package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
)

const (
	// closeTimeout and the two seconds that Shutdown may overrun add up to 25 seconds, which fits
	// the default grace period of Kubernetes.
	closeTimeout = 23 * time.Second

	// After its deadline, Shutdown spends this long on recording the requests that it has canceled,
	// and as long again on telling the other workers.
	overtime = 900 * time.Millisecond
)

// Shutdown stops the worker gracefully. From the moment it is called, no request is started, by
// callers or by [Worker.Run]. Calls that are waiting return promptly with an error that matches
// [intentlog.ErrClosed], and so do later calls such as [Worker.Do]. Shutdown then waits until the
// requests in flight have finished and their outcomes are recorded, and until the functions of
// [Worker.Job] have returned.
//
// If ctx ends first, Shutdown cancels the remaining requests and functions, and returns an error
// that wraps the error of ctx. Another worker recovers those requests, as it would after a crash.
// Shutdown returns at most two seconds after ctx ends, even if the log doesn't respond or a
// function ignores its context.
//
// Shutdown doesn't close the log. A function that the worker has called, such as a Target's Send,
// must call Shutdown in another goroutine. Otherwise Shutdown waits for its own caller until ctx
// ends.
func (w *Worker) Shutdown(ctx context.Context) error {
	life := w.lifetime
	life.begin()

	var err error
	if !await(life.idle, ctx.Done()) {
		err = fmt.Errorf("shut down worker: canceled the calls that were still running; "+
			"to let slow requests finish, give Worker.Shutdown more time: %w", ctx.Err())
		life.cancelRequests()
		await(life.idle, time.After(overtime))
	}
	life.cancelLog()

	// The last heartbeat only lets other workers take over sooner, so it isn't worth a long wait.
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	if !await(life.stopped, ctx.Done()) {
		await(life.stopped, time.After(overtime))
	}
	life.cancelHeartbeat()
	return err
}

// Close is like [Worker.Shutdown] with a deadline, and returns within 25 seconds. That is less than
// the default Timeout of a [intentlog.Target], so a program with slow requests should call Shutdown
// instead.
func (w *Worker) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return w.Shutdown(ctx)
}

// await waits until done is closed or limit is ready, and reports whether done is closed.
func await[T any](done <-chan struct{}, limit <-chan T) bool {
	select {
	case <-done:
	case <-limit:
	}

	select {
	case <-done:
		return true
	default:
		return false
	}
}

// lifetime tracks the running calls of a worker, and the stages of its shutdown.
type lifetime struct {
	engine.Lifetime
	heartbeat context.Context // ends last, when Shutdown returns

	cancelOpen, cancelRequests, cancelLog, cancelHeartbeat context.CancelFunc

	idle    chan struct{} // closed when shutdown has begun and the last call has returned
	stopped chan struct{} // closed after the worker's last heartbeat

	mu    sync.Mutex
	calls int
}

func newLifetime() *lifetime {
	life := &lifetime{idle: make(chan struct{}), stopped: make(chan struct{})}
	life.Open, life.cancelOpen = context.WithCancel(context.Background())
	life.Requests, life.cancelRequests = context.WithCancel(context.Background())
	life.Log, life.cancelLog = context.WithCancel(context.Background())
	life.heartbeat, life.cancelHeartbeat = context.WithCancel(context.Background())
	return life
}

// begin starts the shutdown, unless it has already begun.
func (life *lifetime) begin() {
	life.mu.Lock()
	defer life.mu.Unlock()
	if life.Open.Err() != nil {
		return
	}

	life.cancelOpen()
	if life.calls == 0 {
		close(life.idle)
	}
}

// enter registers a call, so that Shutdown waits for it. The call must end with leave.
func (w *Worker) enter() (leave func(), err error) {
	life := w.lifetime
	life.mu.Lock()
	defer life.mu.Unlock()
	if life.Open.Err() != nil {
		return nil, intentlog.ErrClosed
	}

	life.calls++
	return life.leave, nil
}

func (life *lifetime) leave() {
	life.mu.Lock()
	defer life.mu.Unlock()

	life.calls--
	if life.calls == 0 && life.Open.Err() != nil {
		close(life.idle)
	}
}

// keepAlive sends heartbeats for as long as the worker may have a request in flight, so that no
// other worker takes over its jobs. It then reports that the worker has ended.
func (w *Worker) keepAlive(ctx context.Context) {
	defer close(w.lifetime.stopped)

	ctx, cancel := engine.EndWith(context.WithoutCancel(ctx), w.lifetime.heartbeat)
	defer cancel()

	w.heartbeat.Run(ctx, w.lifetime.Log.Done(), w.engine.Release)
	_ = w.heartbeat.Close(ctx) // If it fails, the others wait for TakeoverAfter.
}
