package proxy

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/store/memstore"
)

// serveInMemory runs a proxy for the target "bank" until the test ends. Its token is "t".
func serveInMemory(t *testing.T) *pipenet.Network {
	config, err := parseConfig([]byte(`{"token": "t", "targets": {"bank": {"base": "http://bank.example.com"}}}`))
	require.NoError(t, err)

	network := pipenet.New(t)
	done := make(chan error, 1)
	go func() { done <- serve(t.Context(), memstore.New(nil), config, network, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return network
}

// askOnce sends a request on a new connection, and reports whether that is still open after wait.
func askOnce(t *testing.T, network *pipenet.Network, request string, wait time.Duration) (status int, body string, isOpen bool) {
	conn, err := network.Dial(t.Context(), "", "")
	assert.NoError(t, err)
	defer conn.Close()
	go func() { _, _ = io.WriteString(conn, request) }()

	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if !assert.NoError(t, err) {
		return 0, "", false
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)

	_ = conn.SetReadDeadline(time.Now().Add(wait))
	_, err = conn.Read(make([]byte, 1))
	return resp.StatusCode, string(text), err != io.EOF
}

func TestOnlyTheTokenKeepsAConnection(t *testing.T) {
	for request, wantOpen := range map[string]bool{
		"GET /bank/ HTTP/1.1":                               false,
		"GET " + healthPath + " HTTP/1.1":                   false,
		"OPTIONS * HTTP/1.1":                                false,
		"GET /other/ HTTP/1.1\r\nAuthorization: Bearer old": false,
		"GET /other/ HTTP/1.1\r\nAuthorization: Bearer t":   true,
		"GET " + healthPath + " HTTP/1.1\r\nX-Api-Key: t":   true,
	} {
		synctest.Test(t, func(t *testing.T) {
			_, _, isOpen := askOnce(t, serveInMemory(t), request+"\r\nHost: a\r\n\r\n", time.Hour)
			require.Equal(t, wantOpen, isOpen, request)
		})
	}
}

func TestErrorsShortenOversizedNames(t *testing.T) {
	long := strings.Repeat("a", 100_000)
	for _, request := range []string{
		"POST /" + long + " HTTP/1.1",
		"POST /bank/" + long + " HTTP/1.1",
		"POST /bank/ HTTP/1.1\r\nIntentlog-Action: " + long + "/a",
		"POST /-/cancel HTTP/1.1\r\nIntentlog-Action: a/" + long,
	} {
		synctest.Test(t, func(t *testing.T) {
			status, body, _ := askOnce(t, serveInMemory(t), request+"\r\nX-Api-Key: t\r\nHost: a\r\n\r\n", 0)
			require.Equal(t, 4, status/100)
			require.Less(t, len(body), 1000, "%.40s", request)
		})
	}
}

func TestBurstKeepsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bank := pipenet.Serve(t, &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			time.Sleep(time.Millisecond)
		})})
		bank.AsDefault(t)
		network := serveInMemory(t)

		for wave := range 15 {
			var clients sync.WaitGroup
			for i := range 32 {
				clients.Go(func() {
					request := fmt.Sprintf("POST /bank/ HTTP/1.1\r\nHost: a\r\nX-Api-Key: t\r\nIntentlog-Action: %d-%d/a\r\nContent-Length: 2\r\n\r\n{}", wave, i)
					status, body, _ := askOnce(t, network, request, time.Millisecond)
					assert.Equal(t, http.StatusOK, status, body)
				})
			}
			clients.Wait()
		}
		require.LessOrEqual(t, bank.Dials(), 2*32)
	})
}
