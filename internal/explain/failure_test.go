package explain_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// status returns the error for a response with the given status.
func status(code int) error {
	_, err := receipt.Contract{}.Judge(receipt.Request{}, receipt.Response{StatusCode: code})
	return err
}

func TestFailure(t *testing.T) {
	keyed := receipt.Contract{KeyTTL: time.Hour}
	for name, c := range map[string]struct {
		bank             intentlog.Target
		checks           int
		failure, message string
	}{
		"status":    {intentlog.Target{Send: failing(status(503))}, 0, "503", ""},
		"broken":    {intentlog.Target{Send: lose}, 0, "disconnected", "unexpected EOF"},
		"slow":      {intentlog.Target{Send: failing(context.DeadlineExceeded)}, 0, "timeout", "context deadline exceeded"},
		"own error": {intentlog.Target{Send: failing(errors.New("451 try later"))}, 0, "error", "451 try later"},
		"throttled": {intentlog.Target{Send: failing(status(429))}, 0, "429", ""},
		"not sent":  {intentlog.Target{Send: failing(fmt.Errorf("EOF: %w", receipt.ErrUnprocessed))}, 0, "unsent", "EOF: request was not processed"},

		"same twice":          {intentlog.Target{Send: failing(status(503)), Contract: keyed}, 1, "503", ""},
		"broken, then 503":    {intentlog.Target{Send: failing(io.EOF, status(503)), Contract: keyed}, 1, "503+disconnected", "status 503"},
		"broken, then 429":    {intentlog.Target{Send: failing(io.EOF, status(429)), Contract: keyed}, 1, "disconnected", "status 429"},
		"retried in one call": {intentlog.Target{Send: failing(io.EOF, status(503)), Contract: keyed, MaxSends: 2}, 0, "503+unrecorded", "status 503"},

		"lookup fails later": {
			intentlog.Target{Send: failing(status(503)), Contract: receipt.Contract{Lookup: failing(receipt.ErrAbsent, status(502))}}, 1, "503", "lookup: status 502",
		},
		"only the lookup has a status": {
			intentlog.Target{Send: lose, Contract: receipt.Contract{Lookup: failing(status(503))}}, 0, "unrecorded", "lookup: status 503",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := open(t, memstore.New(nil), c.bank)
				hold(t, w, "pay", nil)
				for range c.checks {
					time.Sleep(time.Minute)
					recovered(t, w)
				}

				row := explain.ActionRow(read(t, w).Foremost()).Summary(false)
				require.Equal(t, c.failure, row.Failure)
				require.Equal(t, c.message, row.Message)
				hidden := explain.ActionRow(read(t, w).Foremost()).Summary(true)
				require.Equal(t, c.failure, hidden.Failure)
				require.Empty(t, hidden.Message)
			})
		})
	}
}

// The failure depends on the wording of the HTTP client's own timeouts.
func TestFailureOfSilentService(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	defer silent.Close()

	w := open(t, memstore.New(nil), intentlog.Target{Base: silent.URL, Timeout: time.Second})
	hold(t, w, "pay", 1799)
	require.Equal(t, "timeout", read(t, w).Foremost().Failure())
}

func TestFailureAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), intentlog.Target{Send: lose})
		_, err := recovery.Record(t.Context(), w.Log(), intent.POST("bank", "/", 1799).WithAction("j", "pay"), intentlog.Target{}, nil)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		require.Equal(t, "unrecorded", recovered(t, w).Foremost().Failure())
	})
}

func TestFailureAfterRestore(t *testing.T) {
	w := open(t, memstore.New(nil), intentlog.Target{Send: lose})
	require.NoError(t, w.Enqueue(t.Context(), "j", "pay", intent.POST("bank", "/", nil)))
	require.NoError(t, engine.New(w.Log(), engine.Options{}).HoldRestored(t.Context(), "j"))
	require.Equal(t, "unrecorded", read(t, w).Foremost().Failure())
}

func TestFailureOfContradiction(t *testing.T) {
	w := open(t, memstore.New(nil), intentlog.Target{Send: lose})
	require.NoError(t, holds.Contradicted(t.Context(), w.Log(), "j"))
	require.Equal(t, "none", read(t, w).Foremost().Failure())
}

// A request that may have been delivered must not be selected because its retry got a 503.
func TestSelectByFailure(t *testing.T) {
	w := open(t, memstore.New(nil), intentlog.Target{Send: failing(status(502), io.EOF, status(503))})
	decide := func(id string, verdict intentlog.Verdict) {
		require.NoError(t, w.Resolve(t.Context(), id, intentlog.Resolution{Verdict: verdict, By: "ada", Why: "asked"}))
	}
	decide(hold(t, w, "earlier", nil), intentlog.Confirm)
	decide(hold(t, w, "pay", nil), intentlog.Resend)
	hold(t, w, "pay", nil)

	for failure, want := range map[string]int{"502": 0, "503": 0, "disconnected": 0, "503+disconnected": 1, "disconnected+503": 1} {
		b := explain.Batch{Failure: failure}
		_, err := b.Clean()
		require.NoError(t, err)
		s, err := b.Select(t.Context(), w.Log(), explain.Ruling{Verdict: "retry"}, 0)
		require.NoError(t, err)
		require.Equal(t, want, s.Ready(), failure)
	}
}
