//go:build unix

package main

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// terminate sends SIGTERM to this process, and waits until it has arrived.
func terminate(t *testing.T) {
	arrived := make(chan os.Signal, 1)
	signal.Notify(arrived, syscall.SIGTERM)
	defer signal.Stop(arrived)
	if assert.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM)) {
		<-arrived
	}
}

// terminator is an output that stops the program once that has written to it.
type terminator struct {
	t   *testing.T
	out *bytes.Buffer
}

func (w terminator) Write(line []byte) (int, error) {
	defer terminate(w.t)
	return w.out.Write(line)
}

// The first response is lost, and the program is told to stop during the retry.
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
		terminate(t)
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
	slog.SetDefault(slog.New(slog.NewTextHandler(terminator{t, &out}, nil)))
	main()
	require.Regexp(t, `msg=charge error=<nil>\n$`, out.String())

	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, []string{"order-1729/charge", "order-1729/charge"}, keys)
}
