package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// intentctl and the console show a worker's open circuit breaker until the service recovers.
func TestOpenBreaker(t *testing.T) {
	testenv.Long(t)
	t.Run("sqlite", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "intents.db")
		log, err := sqlitestore.Open(t.Context(), path, nil)
		require.NoError(t, err)
		testOpenBreaker(t, log, path)
	})

	t.Run("postgres", func(t *testing.T) {
		url := pgtest.Run(t, nil).URL("postgres")
		runAt(t, url, exitOK, "migrate")
		log, err := pgstore.Open(t.Context(), url, nil)
		require.NoError(t, err)
		testOpenBreaker(t, log, url)
	})

	t.Run("fluss", func(t *testing.T) {
		fake, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true})
		require.NoError(t, err)
		defer fake.Close()
		opts := &flussstore.Options{Create: true, Retention: time.Hour, ReadRemote: flussstore.RemoteDir(t.TempDir())}
		log, err := flussstore.Open(t.Context(), fake.Bootstrap(), opts)
		require.NoError(t, err)
		testOpenBreaker(t, log, "fluss://"+fake.Bootstrap())
	})
}

func testOpenBreaker(t *testing.T, log store.WorkerStore, address string) {
	defer log.Close()
	runAt(t, address, exitOK, "list")

	var recovered atomic.Bool
	w, err := worker.Open(t.Context(), log, &worker.Options{TakeoverAfter: 4 * time.Second, Targets: intentlog.Targets{"bank": {
		BreakerThreshold: 1,
		Contract:         receipt.Contract{KeyTTL: time.Hour},
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			if !recovered.Load() {
				return nil, io.ErrUnexpectedEOF
			}
			return &receipt.Receipt{}, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	for i := range 7 {
		require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("invoice-", i), "pay", intent.POST("bank", "/payouts", nil)))
	}
	go w.Run(t.Context())

	list := func() string {
		var out bytes.Buffer
		run(t.Context(), []string{"--log", address, "list"}, &out, &out)
		return out.String()
	}
	require.Eventually(t, func() bool { return strings.Contains(list(), "circuit breaker") }, time.Minute, 100*time.Millisecond)
	const warning = `Bank keeps failing \(POST /payouts\)\. Its circuit breaker has been open since .*\d\d:\d\d UTC, and 7 requests are waiting`
	require.Regexp(t, warning, runAt(t, address, exitAttention, "list"))

	page := httptest.NewRecorder()
	console.Handler(w, nil).ServeHTTP(page, httptest.NewRequest("GET", "http://localhost/", nil))
	require.Regexp(t, warning, page.Body.String())

	recovered.Store(true)
	require.Eventually(t, func() bool { return !strings.Contains(list(), "circuit breaker") }, time.Minute, 100*time.Millisecond)
}

// A wrong health check stops every request, so the tools must name it, even if they hide its
// message.
func TestFailingReadyIsShown(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "intents.db")
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer log.Close()

	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	desk := intentlog.Target{Base: server.URL, Ready: intentlog.HealthCheck(server.URL + "/typo")}
	_, err = recovery.Send(t.Context(), log, intent.POST("desk", "/tickets", []byte("{}")).WithAction("sent-once", "ticket"), desk, nil)
	require.ErrorAs(t, err, new(*intentlog.HeldError))

	w, err := worker.Open(t.Context(), log, &worker.Options{TakeoverAfter: 4 * time.Second, Targets: intentlog.Targets{"desk": desk}})
	require.NoError(t, err)
	defer w.Close()
	for range 5 { // This opens the breaker.
		_, err = w.RunOnce(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, w.Enqueue(t.Context(), "enqueued", "ticket", intent.POST("desk", "/tickets", []byte("{}"))))

	const cause = "Target.Ready failed: health check: status 404"
	require.Contains(t, runAt(t, path, exitAttention, "list"), cause)
	require.Contains(t, runAt(t, path, exitOK, "trace", "sent-once"), cause)
	for command, status := range map[string]exitStatus{"list --hide": exitAttention, "trace --hide sent-once": exitOK} {
		out := runAt(t, path, status, strings.Fields(command)...)
		require.Contains(t, out, "Target.Ready failed")
		require.NotContains(t, out, "health check: status")
	}

	list := func() string { return runAt(t, path, exitAttention, "list") }
	for deadline := time.Now().Add(time.Minute); !strings.Contains(list(), "circuit breaker") && time.Now().Before(deadline); {
		time.Sleep(100 * time.Millisecond)
	}
	require.Regexp(t, `Desk isn't ready: the program's health check keeps failing.* 2 requests are waiting`, list())
	t.Log(list(), runAt(t, path, exitOK, "trace", "sent-once"))
}
