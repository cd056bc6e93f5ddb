package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/worker"
)

func TestListFailures(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	require.NoError(t, outage.Emails(ctx, f.Store, 31))

	out := f.run(ctx, exitAttention, "list")
	require.Regexp(t, `welcome-000 .* 503 \(no relay for user0@example.com\)\n`, out)
	require.Regexp(t, `welcome-030 .* disconnected \(EOF\)\n`, out)
	require.Regexp(t, `--failure 503 +26, such as welcome-000\n +--failure disconnected +5, such as welcome-026\n`, out)

	out = f.run(ctx, exitAttention, "list --hide")
	require.Regexp(t, `(?s)welcome-000 [^\n]* 503\n.*welcome-030 [^\n]* disconnected\n`, out)
	require.NotContains(t, out, "example.com")

	for _, flags := range []string{"", " --largest", " --csv", " --json", " --hide", " --hide --csv", " --job welcome"} {
		out := f.run(ctx, exitAttention, "list --failure disconnected"+flags)
		require.Equal(t, 5, strings.Count(out, "On hold"), flags)
		require.Equal(t, 5, strings.Count(out, "disconnected"), flags)
	}

	// A failure that no hold has must not look as if nothing were on hold.
	require.Contains(t, f.run(ctx, exitOK, "list --failure 502"), "--failure 503")
	f.run(ctx, exitOK, "list --failure 502 --json")
	require.Contains(t, f.run(ctx, exitUsage, "list --failure EOF"), "disconnected")
	f.run(ctx, exitUsage, "list --failure 503 --state pending")
}

func TestListShowsServicesLink(t *testing.T) {
	t.Parallel()
	const link = "https://console.example.com/apis/mail?project=42"
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"message":"Enable it at %s"}`, link)
	}))
	defer service.Close()

	f := filled(t, 0)
	w, err := worker.Open(t.Context(), f.Store, &worker.Options{Targets: intentlog.Targets{"mail": {Base: service.URL}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "welcome", "send", intent.POST("mail", "/messages", 1))
	require.ErrorContains(t, err, link)
	require.Contains(t, f.run(t.Context(), exitAttention, "list"), link)
}

// The delivered emails are too recent to be among the rows that list shows.
func TestDecideByFailure(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	ctx := t.Context()
	require.NoError(t, outage.Emails(ctx, f.Store, 60))
	require.Contains(t, f.run(ctx, exitAttention, "list --failure 503"), "Showing 50 of 55 requests.")

	for _, command := range []string{"retry", "confirm", "reject"} {
		require.Regexp(t, `--failure 503 +55, such as welcome-000\n +--failure disconnected +5, such as welcome-055\n`, f.run(ctx, exitOK, command+" --target mail"))
	}
	out := f.run(ctx, exitOK, "retry --failure 503")
	require.Contains(t, out, "--count 55")
	require.NotContains(t, out, "different ways")

	require.Contains(t, f.run(ctx, exitOK, "retry --failure 503"+goAhead(out)), "55 decisions saved")
	out = f.run(ctx, exitAttention, "list")
	require.Equal(t, 5, strings.Count(out, "On hold"))
	require.Equal(t, 5, strings.Count(out, "disconnected"))
}
