package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// serving starts intentctl serve, and returns the address that it prints.
func serving(t *testing.T, args ...string) string {
	ctx, stop := context.WithCancel(t.Context())
	r, w := io.Pipe()
	ended := make(chan exitStatus, 1)
	go func() {
		var errs bytes.Buffer
		status := run(ctx, append([]string{"serve"}, args...), w, &errs)
		w.CloseWithError(fmt.Errorf("intentctl serve ended: %s", errs.String()))
		ended <- status
	}()
	t.Cleanup(func() {
		stop()
		require.Zero(t, <-ended)
	})
	line := make([]byte, 1000)
	n, err := r.Read(line)
	require.NoError(t, err)
	return string(bytes.TrimSpace(line[:n]))
}

// read returns the response to a request.
func read(t *testing.T, ask func() (*http.Response, error)) (int, string) {
	t.Helper()
	res, err := ask()
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(body)
}

// A decision made in the console reaches a worker that has the same file open.
func TestServeBesideWorker(t *testing.T) {
	path := t.TempDir() + "/intents.db"
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer log.Close()
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errors.New("lost") },
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "invoice", "pay", intent.POST("bank", "/", map[string]string{"to": "Nordwind"}))
	require.Error(t, err)
	go w.Run(t.Context())

	address := serving(t, "--log", path, "--by", "ada")
	base, _, _ := strings.Cut(address, "?")
	status, _ := read(t, func() (*http.Response, error) { return http.Get(base) })
	require.Equal(t, http.StatusForbidden, status, "only who has the key of the address comes in")
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar}
	status, body := read(t, func() (*http.Response, error) { return browser.Get(address) })
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, body, "1 job needs a decision")
	require.Contains(t, body, "Nordwind")

	holds, err := w.Holds(t.Context())
	require.NoError(t, err)
	status, body = read(t, func() (*http.Response, error) {
		return browser.PostForm(base+"decide", url.Values{"id": {"invoice"}, "hold": {holds[0].ID}, "decision": {"confirm"}, "why": {"on the statement"}})
	})
	require.Equal(t, http.StatusOK, status, body)
	require.Contains(t, body, "ada")
	r, err := w.Receipt(t.Context(), "invoice", "pay")
	require.NoError(t, err)
	require.Equal(t, "ada", r.By)
}

// A proxy serves the console under a path prefix, on a host that it shares with other programs.
func TestServeBehindPrefix(t *testing.T) {
	path := t.TempDir() + "/intents.db"
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	require.NoError(t, log.Close())

	address, err := url.Parse(serving(t, "--log", path))
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address.Host})
	front := httptest.NewServer(http.StripPrefix("/console", forward))
	defer front.Close()

	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar}
	for _, page := range []string{"/console/?" + address.RawQuery, "/console/list"} {
		status, body := read(t, func() (*http.Response, error) { return browser.Get(front.URL + page) })
		require.Equal(t, http.StatusOK, status, body)
	}

	neighbor, err := url.Parse(front.URL + "/wiki/")
	require.NoError(t, err)
	require.Empty(t, jar.Cookies(neighbor), "the key must not be sent to other programs")
}
