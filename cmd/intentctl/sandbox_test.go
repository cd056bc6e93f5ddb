package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// answering responds to every request with one status, and counts them.
type answering struct{ status, requests int }

func (a *answering) RoundTrip(*http.Request) (*http.Response, error) {
	a.requests++
	return &http.Response{StatusCode: a.status, Body: http.NoBody}, nil
}

const (
	sandboxHost = "https://sandbox.example.com"
	liveHost    = "https://api.example.com"
)

// charge calls a bank once for each job, and returns the number of requests that it got.
func (f file) charge(base string, status int, jobs ...string) int {
	service := &answering{status: status}
	w, err := worker.Open(f.t.Context(), f.Store, &worker.Options{Targets: intentlog.Targets{"bank": {Base: base, Transport: service, MaxSends: 1}}})
	require.NoError(f.t, err)
	defer w.Close()

	for _, job := range jobs {
		_, _ = w.Do(f.t.Context(), job, "charge", intent.POST("bank", "/charges", 1))
	}
	return service.requests
}

// page returns a page of the console.
func (f file) page(path string) string {
	w := httptest.NewRecorder()
	console := webui.Handler(f.Store, nil, webui.Options{User: func(*http.Request) string { return "ada" }})
	console.ServeHTTP(w, httptest.NewRequestWithContext(f.t.Context(), http.MethodGet, path, nil))
	return w.Body.String()
}

const duplicate = `twice|duplicate\b`

func TestRequestsOfSandbox(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 0)
		f.charge(sandboxHost, http.StatusTooManyRequests, "trial", "real")
		require.Zero(t, f.charge(liveHost, http.StatusCreated, "trial", "real"))
		require.NoError(t, bankWorker(t, f).Enqueue(t.Context(), "new", "charge", intent.POST("bank", "/", 1)))

		list := f.run(t.Context(), exitAttention, "list")
		require.Contains(t, list, "or retry it to send it to the current host")
		dryRun := f.ok("retry --job real")
		for _, text := range []string{list, dryRun, f.ok("trace trial"), f.page("/"), f.page("/list"), f.page("/job?id=trial")} {
			require.Contains(t, text, "saved for a sandbox")
			require.NotRegexp(t, "is missing|automatically\\.<|Ask a developer|"+duplicate, text)
		}
		require.Contains(t, f.page("/list"), `value="retry"`)

		f.ok("cancel trial" + asAda)
		require.NotRegexp(t, duplicate, f.ok("retry --job real"+goAhead(dryRun))+f.ok("trace real")+f.page("/find?decided=1h"))
		require.Equal(t, 1, f.charge(liveHost, http.StatusCreated, "trial", "real"))
	})
}

func TestSandboxAmongUnknownTargets(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	f.charge(sandboxHost, http.StatusTooManyRequests, "trial")
	f.charge(liveHost, http.StatusCreated, "trial")
	w := bankWorker(t, f)
	require.NoError(t, w.Enqueue(t.Context(), "tenant", "charge", intent.POST("bank/acme", "/", 1)))
	_, err := w.RunOnce(t.Context(), "tenant")
	require.NoError(t, err)

	require.Contains(t, f.run(t.Context(), exitAttention, "list"), "saved for a sandbox, or the program's target for Bank is missing")
	require.NotContains(t, f.run(t.Context(), exitAttention, "list --target bank/acme"), "sandbox")
}

// The hold for the review says nothing of the sandbox.
func TestReviewOfSandboxRequest(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	f.charge(sandboxHost, http.StatusBadRequest, "real")
	f.charge(liveHost, http.StatusCreated, "real")
	for _, text := range []string{f.ok("trace real"), f.ok("retry --job real"), f.page("/list"), f.page("/job?id=real")} {
		require.Contains(t, text, "a retry is put on hold once more")
	}

	for sent := range 2 {
		f.ok("retry " + f.holdOf("real") + asAda)
		require.Equal(t, sent, f.charge(liveHost, http.StatusCreated, "real"))
	}
}

func TestRetryOfUnsentRequestIsNoDuplicate(t *testing.T) {
	t.Parallel()
	for _, result := range []error{receipt.ErrUnprocessed, receipt.ReasonUnreachable, receipt.ReasonAuth, receipt.ReasonMissingCredentials} {
		withMailer(t, func(t *testing.T, m *mailer) {
			m.send(errors.Join(result, receipt.ErrUnprocessed), m.enqueue("order", 1, "mail")...)
			dryRun := m.ok("retry --target mail")
			before := dryRun + m.ok("trace order-0") + m.page("/list") + m.page("/job?id=order-0")
			require.NotRegexp(t, duplicate, before+m.ok("retry --target mail"+goAhead(dryRun))+m.ok("trace order-0"), result)
		})
	}
}
