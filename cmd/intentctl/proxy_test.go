package main

import (
	"bufio"
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/pgstore"
)

// shopBank charges once for each key, and wants a credential.
type shopBank struct {
	mu      sync.Mutex
	charges map[string]string // bodies, by key
	strange []string          // headers that it should not get
}

func (b *shopBank) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, values := range r.Header {
		if strings.HasPrefix(name, "Intentlog") || strings.Contains(strings.Join(values, " "), "shown") {
			b.strange = append(b.strange, name)
		}
	}
	if r.Header.Get("Authorization") != "Bearer secret" {
		http.Error(rw, "who are you?", http.StatusUnauthorized)
		return
	}
	body, _ := io.ReadAll(r.Body)
	if r.Method == http.MethodPost {
		b.charges[r.Header.Get("Idempotency-Key")] = string(body)
	}
	rw.Header().Set("Content-Type", "application/json")
	rw.WriteHeader(http.StatusCreated)
	_, _ = io.WriteString(rw, `{"id":"ch_1"}`)
}

func (b *shopBank) charged() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.charges)
}

// startProxy runs the command on a log, or on a new file, and returns its URL.
func startProxy(t *testing.T, bank, log string) string {
	t.Helper()
	key := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(key, []byte("secret\n"), 0o600))
	return startProxyWith(t, log, `"payments": {"base": "`+bank+`/v1", "key_ttl": "24h", "headers": {"Authorization": "Bearer ${`+key+`}"}}`)
}

func startProxyWith(t *testing.T, log, targets string) string {
	t.Helper()
	dir := t.TempDir()
	if log == "" {
		log = filepath.Join(dir, "intents.db")
	}
	config := filepath.Join(dir, "proxy.json")
	require.NoError(t, os.WriteFile(config, []byte(`{"listen": "127.0.0.1:0", "token": "${PROXY_TOKEN}", "targets": {`+targets+`}}`), 0o600))
	t.Setenv("PROXY_TOKEN", "shown")
	ctx, stop := context.WithCancel(t.Context())
	out, in := io.Pipe()
	var errs strings.Builder
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, []string{"-log", log, "proxy", config}, os.Getenv, in, &errs)
		in.Close()
	}()
	url, err := bufio.NewReader(out).ReadString('\n')
	t.Cleanup(func() {
		stop()
		require.Equal(t, fine, <-done, errs.String())
	})
	require.NoError(t, err, "it did not start")
	return strings.TrimSpace(url)
}

func TestProxy(t *testing.T) {
	b := &shopBank{charges: map[string]string{}}
	srv := httptest.NewServer(b)
	defer srv.Close()
	proxy := startProxy(t, srv.URL, "")

	t.Run("refuses", func(t *testing.T) {
		for name, c := range map[string]struct {
			path, token, action string
			status              int
		}{
			"no_token":          {"/payments/charges", "", "order-1/charge", 401},
			"another_token":     {"/payments/charges", "secret", "order-1/charge", 401},
			"an_unknown_target": {"/mail/messages", "shown", "order-1/charge", 404},
			"no_action":         {"/payments/charges", "shown", "", 400},
			"invalid_name":      {"/payments/charges", "shown", "order 1/charge", 400},
			"another_place":     {"/payments/../../admin", "shown", "order-1/charge", 400},
		} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, proxy+c.path, strings.NewReader("{}"))
			require.NoError(t, err)
			req.Header.Set("Authorization", "Bearer "+c.token)
			req.Header.Set("Intentlog-Action", c.action)
			resp, err := http.DefaultTransport.RoundTrip(req)
			require.NoError(t, err)
			body, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			require.Equal(t, c.status, resp.StatusCode, "%s: %s", name, body)
		}
		require.Empty(t, b.charged())
	})
	t.Run("curl", func(t *testing.T) {
		if _, err := exec.LookPath("curl"); err != nil {
			t.Skip("curl is missing")
		}
		for range 2 { // the second response comes from the log
			out, err := exec.CommandContext(t.Context(), "curl", "-s", "-i", proxy+"/payments/charges", "-H", "Authorization: Bearer shown",
				"-H", "Intentlog-Action: order-1/charge", "--json", `{"amount":1799}`).CombinedOutput()
			require.NoError(t, err, string(out))
			require.Contains(t, string(out), "201 Created")
			require.Contains(t, string(out), "Intentlog-Outcome: confirmed")
			require.Contains(t, string(out), `{"id":"ch_1"}`)
		}
	})
	t.Run("python", func(t *testing.T) {
		testenv.Feature(t, testenv.Python, exec.CommandContext(t.Context(), "python3", "-c", "import requests").Run)
		cmd := exec.CommandContext(t.Context(), "python3", "testdata/charge.py")
		cmd.Env = append(os.Environ(), "PROXY="+proxy, "PROXY_TOKEN=shown", "NO_PROXY=127.0.0.1")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
		require.Equal(t, "201 ch_1\n201 ch_1\n409\n", string(out))
		require.JSONEq(t, `{"amount": 5}`, b.charged()["order-2/charge"])
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, b.strange, "the caller's token stays here")
	for key := range b.charges {
		require.Contains(t, []string{"order-1/charge", "order-2/charge"}, key)
	}
}

// TestProxyEnqueuedBySQL adds actions in transactions, in Go and in Python.
func TestProxyEnqueuedBySQL(t *testing.T) {
	s := pgtest.Run(t, nil)
	url := s.URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	b := &shopBank{charges: map[string]string{}}
	srv := httptest.NewServer(b)
	defer srv.Close()
	startProxy(t, srv.URL, url)
	charged := func(key string) func() bool {
		return func() bool { return strings.Contains(b.charged()[key], "1799") }
	}
	c, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer c.Close(t.Context())
	_, err = c.Exec(t.Context(), `SELECT intentlog.enqueue('order-1729', 'charge', 'payments', 'POST', '/charges', '{"amount":1799}')`)
	require.NoError(t, err)
	require.Eventually(t, charged("order-1729/charge"), 30*time.Second, 20*time.Millisecond)
	testenv.Feature(t, testenv.Python, exec.CommandContext(t.Context(), "python3", "-c", "import psycopg2").Run)
	cmd := exec.CommandContext(t.Context(), "python3", "testdata/enqueue.py")
	cmd.Env = append(os.Environ(), "DATABASE_URL="+url)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Eventually(t, charged("order-1730/charge"), 30*time.Second, 20*time.Millisecond)
	require.False(t, charged("order-1731/charge")(), "it was rolled back")
}

func TestProxyInvalidConfig(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                     "has no targets",
		`{"target": {}}`:         `unknown field "target"`,
		`{"targets": {"a": {}}}`: "no base",
		`{"targets": {"a/b": {"base": "http://a"}}}`:                             "has a slash",
		`{"targets": {"a": {"contract": "Strype"}}}`:                             `did you mean "Stripe"`,
		`{"targets": {"a": {"base": "http://a", "in_doubt": "x"}}}`:              "want at_least_once",
		`{"targets": {"a": {"contract": "Stripe", "basic": "${NOT_THERE_42}"}}}`: "no NOT_THERE_42",
	} {
		path := filepath.Join(t.TempDir(), "proxy.json")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		var errs strings.Builder
		require.Equal(t, failed, run(t.Context(), []string{"-log", "x.db", "proxy", path}, os.Getenv, io.Discard, &errs))
		require.Contains(t, errs.String(), want)
	}
}

// TestProxyContracts finds the functions of package provider.
func TestProxyContracts(t *testing.T) {
	files, err := filepath.Glob("../../receipt/provider/*.go")
	require.NoError(t, err)
	n := 0
	for _, path := range files {
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if ok && fn.Recv == nil && fn.Name.IsExported() && len(fn.Type.Params.List) == 0 && !strings.HasSuffix(path, "_test.go") {
				require.Contains(t, contracts, fn.Name.Name)
				n++
			}
		}
	}
	require.Len(t, contracts, n)
}
