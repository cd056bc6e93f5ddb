package worker_test

import (
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
)

// lineWriter sends each line of a logger to a channel.
type lineWriter chan string

func (lines lineWriter) Write(line []byte) (int, error) {
	lines <- string(line)
	return len(line), nil
}

// The example's handler gives each outcome its own answer, and logs nothing that the service said.
func TestExampleHandler(t *testing.T) {
	mux := http.DefaultServeMux
	logger := slog.Default()
	output := log.Writer()
	t.Cleanup(func() {
		http.DefaultServeMux = mux
		slog.SetDefault(logger)
		log.SetOutput(output) // SetDefault has redirected it, and nobody reads the channel any more.
	})
	lines := make(lineWriter, 100)
	http.DefaultServeMux = http.NewServeMux()
	slog.SetDefault(slog.New(slog.NewJSONHandler(lines, nil)))

	statuses := map[string]int{"paid/charge": 200, "declined/charge": 402, "unclear/charge": 400, "repriced/charge": 200}
	payments := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(statuses[r.Header.Get("Idempotency-Key")])
		io.WriteString(w, `{"message":"about DE89370400440532013000"}`)
	}))
	defer payments.Close()

	// An earlier release has charged this order with another amount.
	file := filepath.Join(t.TempDir(), "intents.db")
	earlier := open(t, openFile(t, file), "earlier", intentlog.Target{Base: payments.URL})
	_, err := earlier.Do(t.Context(), "repriced", "charge", intent.POST("bank", "/charges", Charge{Amount: 1}))
	require.NoError(t, err)

	shop, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- serve(t.Context(), file, payments.URL, "secret", shop) }()
	defer func() {
		shop.Close()
		<-ended
	}()

	for order, want := range map[string]string{"paid": "paid", "declined": "not paid", "unclear": "ask again later", "repriced": "contact support"} {
		for range 2 {
			status, _, text, err := post(t.Context(), http.DefaultClient, "http://"+shop.Addr().String()+"/orders/"+order+"/charge", "")
			require.NoError(t, err)
			require.Equal(t, want+"\n", text)
			require.Equal(t, order == "paid", status/100 == 2, "%s: status %d", order, status)
		}
	}

	for line := range lines {
		require.NotContains(t, line, "DE89")
		if strings.Contains(line, "payment on hold") {
			break
		}
	}
}
