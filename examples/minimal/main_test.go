package main

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLostResponse(t *testing.T) {
	var mu sync.Mutex
	var keys []string
	payments := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, r.Header.Get("Idempotency-Key"))
		if len(keys) == 1 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer payments.Close()
	t.Setenv("PAYMENTS_URL", payments.URL)
	t.Setenv("PAYMENTS_KEY", "secret")
	t.Setenv("INTENTLOG_LOG", filepath.Join(t.TempDir(), "intents.db"))

	var out bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, nil)))

	main()
	require.Regexp(t, `msg=charge error.*transport.*\n.*Retry.* error=<nil>\n$`, out.String())

	out.Reset()
	main()
	require.Regexp(t, `msg=charge error=<nil>\n$`, out.String())

	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, []string{"order-1729/charge", "order-1729/charge"}, keys)
}
