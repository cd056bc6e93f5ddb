package control

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/intentlog/intentlog/recovery"
)

// Worker lists the functions that the tool can call.
type Worker struct {
	Plan       func(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
	Recover    func(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
	ResolveAll func(ctx context.Context, holds []string, decision, by, why string) []error
	Confirm    func(ctx context.Context, hold, reference, by, why string) error
	DeleteJobs func(ctx context.Context, jobs ...string) error
}

// Serve handles the tool's requests until ctx ends. log is the path of the log's file,
// which the caller has open for writing. Serve replaces a socket that a dead process
// left behind. If another worker of this process is serving the socket, Serve waits
// until that worker stops.
func Serve(ctx context.Context, log string, w Worker, logger *slog.Logger) error {
	l, err := listen(log)
	for errors.Is(err, errInUse) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(5 * time.Second):
		}
		l, err = listen(log)
	}
	if err != nil {
		return err
	}
	s := &http.Server{
		Handler: w.handler(), ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:    slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-ctx.Done()
		// Remove the socket first, so that a new worker can create its own. Shutdown
		// then waits for decisions in progress.
		if err := os.Remove(socketPath(log)); err != nil {
			logger.WarnContext(ctx, "intentctl socket not removed", "error", err)
		}
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		s.Shutdown(last)
	}()
	err = s.Serve(l)
	if ctx.Err() != nil {
		<-done
		return nil
	}
	return err
}

var errInUse = errors.New("socket is in use by another worker")

// listen creates the socket in a private directory, sets its mode, and moves it into
// place. Otherwise other users could connect between bind and chmod.
func listen(log string) (net.Listener, error) {
	if c, err := Dial(log); err == nil {
		c.Close()
		return nil, errInUse
	}
	dir, err := os.MkdirTemp(filepath.Dir(log), ".ctl-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path, free, err := shortPath(filepath.Join(dir, "s"))
	if err != nil {
		return nil, err
	}
	defer free()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // it is renamed below
	if err := errors.Join(os.Chmod(filepath.Join(dir, "s"), 0o600), os.Rename(filepath.Join(dir, "s"), socketPath(log))); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// handler implements the protocol: one JSON document in each direction.
func (w Worker) handler() http.Handler {
	mux := http.NewServeMux()
	handle := func(path string, fn func(context.Context, request, *response)) {
		mux.HandleFunc("POST "+path, func(rw http.ResponseWriter, r *http.Request) {
			var q request
			if err := json.NewDecoder(http.MaxBytesReader(rw, r.Body, 64<<20)).Decode(&q); err != nil {
				http.Error(rw, err.Error(), http.StatusBadRequest)
				return
			}
			var a response
			fn(r.Context(), q, &a)
			rw.Header().Set("Content-Type", "application/json")
			json.NewEncoder(rw).Encode(a) // the client notices a failure
		})
	}
	handle("/plan", func(ctx context.Context, q request, a *response) {
		all, err := w.Plan(ctx, q.Jobs...)
		a.add(all)
		a.failure = failureOf(err)
	})
	handle("/recover", func(ctx context.Context, q request, a *response) {
		all, err := w.Recover(ctx, q.Jobs...)
		a.add(all)
		a.failure = failureOf(err)
	})
	handle("/resolve", func(ctx context.Context, q request, a *response) {
		// Record the decision even if the operator disconnects.
		for _, err := range w.ResolveAll(context.WithoutCancel(ctx), q.Holds, q.Decision, q.By, q.Why) {
			a.Resolved = append(a.Resolved, failureOf(err))
		}
	})
	handle("/confirm", func(ctx context.Context, q request, a *response) {
		a.failure = failureOf(w.Confirm(context.WithoutCancel(ctx), q.Hold, q.Reference, q.By, q.Why))
	})
	handle("/delete", func(ctx context.Context, q request, a *response) { a.failure = failureOf(w.DeleteJobs(ctx, q.Jobs...)) })
	return mux
}
