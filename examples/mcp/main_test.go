package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// TestMain runs the server if a test has started this binary.
func TestMain(m *testing.M) {
	if os.Getenv("MCP_SERVER") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// fixture is a fake service and the server process that calls it.
type fixture struct {
	*testing.T
	service *httptest.Server
	file    string
	dedupes bool // whether the service deduplicates by idempotency key

	mu      sync.Mutex
	server  *exec.Cmd
	kill    bool // kill the server after the next effect
	effects []string
	keys    map[string]bool
}

func newFixture(t *testing.T, dedupes bool) *fixture {
	w := &fixture{T: t, file: filepath.Join(t.TempDir(), "intents.db"), dedupes: dedupes, kill: true, keys: map[string]bool{}}
	w.service = httptest.NewServer(w)
	t.Cleanup(w.service.Close)
	return w
}

func (w *fixture) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if bytes.Contains(body, []byte(`"amount":-`)) {
		http.Error(rw, "the amount must be positive", http.StatusBadRequest)
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !w.dedupes || !w.keys[key] {
		w.keys[key] = true
		w.effects = append(w.effects, string(body))
	}
	if w.kill {
		w.kill = false
		_ = w.server.Process.Kill()
		panic(http.ErrAbortHandler)
	}
	fmt.Fprint(rw, "ref-1")
}

func (w *fixture) performed() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.effects)
}

// session starts the server and connects a client to it.
func (w *fixture) session(do func(call func(tool string, arguments any) (text string, err error))) {
	cmd := exec.Command(os.Args[0], "-log", w.file, "-chat", "desk-7", "-payments", w.service.URL+"/pay", "-mail", w.service.URL+"/mail")
	cmd.Env = append(os.Environ(), "MCP_SERVER=1")
	cmd.Stderr = os.Stderr
	client := mcp.NewClient(&mcp.Implementation{Name: "agent", Version: "1.0.0"}, nil)
	w.mu.Lock()
	w.server = cmd
	w.mu.Unlock()
	session, err := client.Connect(w.Context(), &mcp.CommandTransport{Command: cmd}, nil)
	require.NoError(w, err)
	defer session.Close()
	do(func(tool string, arguments any) (string, error) {
		result, err := session.CallTool(w.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
		if err != nil {
			return "", err
		}
		return result.Content[0].(*mcp.TextContent).Text, nil
	})
}

func TestChargeKilled(t *testing.T) {
	w := newFixture(t, true)
	charge := Charge{Order: "order-1729", Amount: 1799}
	w.session(func(call func(string, any) (string, error)) {
		_, err := call("charge", charge)
		require.Error(t, err, "the server is dead")
	})
	w.session(func(call func(string, any) (string, error)) {
		for range 2 {
			text, err := call("charge", charge)
			require.NoError(t, err)
			require.Equal(t, "Done. ref-1", text)
		}
	})
	require.Equal(t, []string{`{"order":"order-1729","amount":1799}`}, w.performed())
}

func TestChargeCorrected(t *testing.T) {
	w := newFixture(t, true)
	w.kill = false
	w.session(func(call func(string, any) (string, error)) {
		text, err := call("charge", Charge{Order: "order-1729", Amount: -20})
		require.NoError(t, err)
		require.Contains(t, text, "had no effect")
		require.Contains(t, text, "the amount must be positive")

		for _, amount := range []string{"20.0", "20"} {
			text, err = call("charge", json.RawMessage(`{"order":"order-1729","amount":`+amount+`}`))
			require.NoError(t, err)
			require.Equal(t, "Done. ref-1", text)
		}
	})
	require.Equal(t, []string{`{"order":"order-1729","amount":20}`}, w.performed())
}

func TestMailRephrased(t *testing.T) {
	w := newFixture(t, false)
	mail := Email{To: "ada@example.org", Text: "We will look into it."}
	reworded := Email{To: "ada@example.org", Text: "We are looking into it!"}
	w.session(func(call func(string, any) (string, error)) {
		_, err := call("send_mail", mail)
		require.Error(t, err, "the server is dead")
	})
	w.session(func(call func(string, any) (string, error)) {
		text, err := call("send_mail", mail)
		require.NoError(t, err)
		require.Contains(t, text, "not known yet whether the request took effect")
		text, err = call("send_mail", reworded)
		require.NoError(t, err)
		require.Contains(t, text, "Nothing was sent.")
		require.Contains(t, text, "We will look into it.")
	})
	require.Len(t, w.performed(), 1)

	decide(t, w.file)
	w.session(func(call func(string, any) (string, error)) {
		text, err := call("send_mail", mail)
		require.NoError(t, err)
		require.Contains(t, text, "The request took effect")
		text, err = call("send_mail", reworded) // now it is a new email
		require.NoError(t, err)
		require.Equal(t, "Done. ref-1", text)
	})
	require.Len(t, w.performed(), 2)
}

// decide confirms the held email, as an operator would.
func decide(t *testing.T, file string) {
	log, err := sqlitestore.Open(t.Context(), file, nil)
	require.NoError(t, err)
	defer log.Close()
	w, err := worker.Open(context.Background(), log, &worker.Options{WorkerID: "mcp"})
	require.NoError(t, err)
	defer w.Close()
	holds, err := w.Holds(t.Context())
	require.NoError(t, err)
	require.Len(t, holds, 1)
	require.NoError(t, w.Resolve(t.Context(), holds[0].ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "it is in the Sent folder"}))
}
