package sqlitestore_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// Two processes in one pod have the same POD_NAME. The second one must leave a request alone while
// the first is sending it, and may recover it as soon as the first has died.
func TestProcessesSharePodName(t *testing.T) {
	const pathVariable, bankVariable = "SQLITESTORE_TEST_POD_LOG", "SQLITESTORE_TEST_POD_BANK"
	startWorker := func(path, bank string) *worker.Worker {
		w, err := worker.Open(t.Context(), open(t, path, nil), &worker.Options{
			Targets: intentlog.Targets{"bank": {Base: bank, Contract: receipt.Contract{Repeatable: true}}},
		})
		require.NoError(t, err)
		t.Cleanup(func() { w.Close() })
		return w
	}

	if path := os.Getenv(pathVariable); path != "" { // this is the first process
		_, err := startWorker(path, os.Getenv(bankVariable)).Do(context.Background(), "invoice", "pay", intent.POST("bank", "/payouts", 5))
		t.Fatal("the request ended before the process was killed:", err)
	}

	var requests atomic.Int32
	inFlight := proctest.NewBarrier()
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 1 {
			inFlight.Pass()()
		}
	}))
	defer bank.Close()
	defer inFlight.Open()

	exe, err := os.Executable()
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "log.db")
	env := []string{"POD_NAME=shop-0", pathVariable + "=" + path, bankVariable + "=" + bank.URL}
	first, err := proctest.Start(env, exe, "-test.run=^TestProcessesSharePodName$")
	require.NoError(t, err)
	defer first.Close()
	require.NoError(t, first.Reached(t.Context(), inFlight))

	t.Setenv("POD_NAME", "shop-0")
	decisions, err := startWorker(path, bank.URL).RunOnce(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, requests.Load(), "the first process is still sending the request")
	require.Empty(t, decisions)

	require.NoError(t, first.Kill())
	decisions, err = startWorker(path, bank.URL).RunOnce(t.Context())
	require.NoError(t, err)
	require.Len(t, decisions, 1)
	require.NoError(t, decisions[0].Err)
}
