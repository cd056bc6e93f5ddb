// Package outage takes a program through an outage of its service or its log, on a real store and
// in real time. Package worker tests many more outages in simulated time.
package outage

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Run enqueues a backlog of emails in an empty log while their service answers 503. The service has
// no idempotency keys, so every failed request needs manual review. Run checks that only a few
// requests fail, and that all the others are delivered once the service is back.
func Run(t *testing.T, log store.WorkerStore) {
	const (
		backlog  = 300
		mostHeld = 75 // as promised in docs/outages.md
	)

	var isBack atomic.Bool
	var failed, delivered atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		if isBack.Load() {
			delivered.Add(1)
			return
		}
		failed.Add(1)
		rw.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer service.Close()

	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"email": {Base: service.URL}}})
	require.NoError(t, err)
	defer w.Close()
	for i := range backlog {
		require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("welcome-", i), "send", intent.POST("email", "/messages", i)))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(ctx) })
	defer running.Wait()
	defer cancel()

	// The outage lasts until the breaker has been open long enough for two probes.
	waitFor(t, w, func(s worker.Stats) bool {
		return len(s.Breakers) == 1 && time.Since(s.Breakers[0].Since) > 2*time.Second
	})
	isBack.Store(true)
	waitFor(t, w, func(s worker.Stats) bool {
		return s.Active == 0 && len(s.Breakers) == 0 && int64(s.Held) == failed.Load()
	})

	t.Logf("%d held, %d delivered", failed.Load(), delivered.Load())
	require.LessOrEqual(t, failed.Load(), int64(mostHeld))
	require.Equal(t, backlog-failed.Load(), delivered.Load())
}

// waitFor waits until the worker's statistics satisfy ok.
func waitFor(t *testing.T, w *worker.Worker, ok func(worker.Stats) bool) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for {
		stats, err := w.Stats(t.Context())
		require.NoError(t, err)
		if ok(stats) {
			return
		}
		require.True(t, time.Now().Before(deadline), "gave up waiting: %+v", stats)
		time.Sleep(50 * time.Millisecond)
	}
}
