package main

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// answering responds to every request with one status, and counts them.
type answering struct{ status, requests int }

func (a *answering) RoundTrip(*http.Request) (*http.Response, error) {
	a.requests++
	return &http.Response{StatusCode: a.status, Body: http.NoBody}, nil
}

func TestRequestsOfSandbox(t *testing.T) {
	ctx := t.Context()
	path := filepath.Join(t.TempDir(), "intents.db")
	log, err := sqlitestore.Open(ctx, path, nil)
	require.NoError(t, err)
	defer log.Close()

	charge := func(base string, service *answering) {
		w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"bank": {Base: base, Transport: service, MaxSends: 1}}})
		require.NoError(t, err)
		defer w.Close()
		for _, job := range []string{"trial", "real"} {
			_, _ = w.Do(ctx, job, "charge", intent.POST("bank", "/charges", 1))
		}
	}
	charge("https://sandbox.example.com", &answering{status: http.StatusTooManyRequests})

	live := &answering{status: http.StatusCreated}
	charge("https://api.example.com", live)
	require.Zero(t, live.requests)
	require.Contains(t, runAt(t, path, exitOK, "trace", "trial"), "saved for a sandbox")

	runAt(t, path, exitOK, "cancel", "trial", "--by", "ada", "--why", "a trial")
	runAt(t, path, exitOK, "retry", "real", "--by", "ada", "--why", "a real order")
	charge("https://api.example.com", live)
	require.Equal(t, 1, live.requests)
}
