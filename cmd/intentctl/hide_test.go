package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// Services quote the requests that they refuse, so their messages are hidden along with payloads.
func TestServiceMessageIsHidden(t *testing.T) {
	t.Parallel()
	const iban = "DE89370400440532013000"
	f := filled(t, 0)
	ctx := t.Context()

	refuse := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if r.Job == "rejected" {
			return nil, fmt.Errorf("%w: account %s is closed", receipt.ErrRejected, iban)
		}
		return nil, fmt.Errorf("account %s is unknown", iban)
	}
	w, err := worker.Open(ctx, f.Store, &worker.Options{Targets: intentlog.Targets{"bank": {Send: refuse}}})
	require.NoError(t, err)
	defer w.Close()

	page := func(path string, hide bool) string {
		response := httptest.NewRecorder()
		console.Handler(w, &console.Options{HidePayloads: hide}).ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
		require.Equal(t, http.StatusOK, response.Code, path)
		return response.Body.String()
	}

	for _, job := range []string{"held", "rejected"} {
		_, err := w.Do(ctx, job, "payout", intent.POST("bank", "/payouts", map[string]int{"amount": 1}))
		require.ErrorContains(t, err, iban)

		for _, command := range []string{"trace " + job, "trace --json " + job, "find --csv " + job} {
			require.Contains(t, f.run(ctx, exitOK, command), iban, command)
			require.NotContains(t, f.run(ctx, exitOK, command+" --hide"), iban, command)
		}

		require.Contains(t, page("/job?id="+job, false), iban)
		for _, path := range []string{"/job?id=" + job, "/", "/list", "/export", "/find?text=" + job[:3]} {
			require.NotContains(t, page(path, true), iban, path)
		}
	}
}
