package intentlog_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/pipenet"
)

func TestHealthCheck(t *testing.T) {
	requests := make(chan *http.Request, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		status, _ := strconv.Atoi(r.FormValue("status"))
		w.Header().Set("Location", "/healthz?status=200")
		w.WriteHeader(status)
	}))
	defer server.Close()

	for _, status := range []string{"200", "204", "301", "307", "401", "404", "429", "502", "503"} {
		err := intentlog.HealthCheck(server.URL + "/healthz?status=" + status)(t.Context())
		if status[0] == '2' {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "status "+status)
			require.Equal(t, status[0] != '5', strings.Contains(err.Error(), "correct the check's URL"), status)
		}

		r := <-requests
		require.Empty(t, requests, "a redirect was followed")
		require.Equal(t, http.MethodGet, r.Method)
		require.Empty(t, r.Header.Get("Authorization"))
	}

	withUser := strings.Replace(server.URL, "://", "://ada:p%40ss@", 1)
	require.NoError(t, intentlog.HealthCheck(withUser+"/healthz?status=200")(t.Context()))
	user, password, _ := (<-requests).BasicAuth()
	require.Equal(t, "ada p@ss", user+" "+password)
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestHealthCheckHidesURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "http://[secret")
		w.WriteHeader(http.StatusFound)
	}))
	defer server.Close()
	closed := httptest.NewServer(nil)
	closed.Close()

	requireHidden := func(url string) {
		err := intentlog.HealthCheck(url)(t.Context())
		require.Error(t, err, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
	for _, url := range []string{
		"", "secret", "/secret", "secret:password@desk.example/healthz", "https:///secret", "https://ada:secret/1@desk.example",
		"https://desk.example/secret%zz", "https://desk.example/secret\n",
		server.URL + "/secret?token=secret", strings.Replace(closed.URL, "://", "://secret:secret@", 1) + "/secret?token=secret",
	} {
		requireHidden(url)
	}

	// A password's first digits pass for a port, and a peer that echoes the request quotes its
	// path.
	require.NotContains(t, intentlog.HealthCheck("http://127.0.0.1:987654/x@desk.example")(t.Context()).Error(), "987654")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\n\r\n", r.RequestURI)
	}))
	defer echo.Close()
	requireHidden(echo.URL + "/healthz?token=secret")

	client := &http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: r.URL.Host, Err: "no such host"}}
	})}
	pipenet.SetDefault(t, roundTrip(client.Do))
	requireHidden("https://secret/token@desk.example")
}

// endless is a body that never ends, and counts the bytes that were read.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	e.read += len(p)
	return len(p), nil
}

func TestHealthCheckIsBounded(t *testing.T) {
	body := &endless{}
	pipenet.SetDefault(t, roundTrip(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/hang" {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body)}, nil
	}))

	require.NoError(t, intentlog.HealthCheck("https://desk.example/endless")(t.Context()))
	require.Equal(t, 64<<10, body.read)

	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		require.ErrorIs(t, intentlog.HealthCheck("https://desk.example/hang")(t.Context()), context.DeadlineExceeded)
		require.Equal(t, 10*time.Second, time.Since(begun))
	})
}

func TestHealthCheckNamesCause(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	untrusted.StartTLS()
	defer untrusted.Close()
	require.ErrorContains(t, intentlog.HealthCheck(untrusted.URL)(t.Context()), "TLS certificate")

	untrusted.Close()
	require.ErrorContains(t, intentlog.HealthCheck(untrusted.URL)(t.Context()), "refused")
}
