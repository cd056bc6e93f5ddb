package jobs_test

import (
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
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// The failure depends on the wording of the HTTP client's own timeouts.
func TestFailureOfSilentService(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	defer silent.Close()

	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Base: silent.URL, Timeout: time.Second})
	opstest.Hold(t, w, "pay", 1799)
	require.Equal(t, "timeout", opstest.Read(t, w).Foremost().Failure())
}

func TestFailureAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
		_, err := recovery.Record(t.Context(), w.Log(), intent.POST("bank", "/", 1799).WithAction("j", "pay"), intentlog.Target{}, nil)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		require.Equal(t, "unrecorded", opstest.Recovered(t, w).Foremost().Failure())
	})
}

func TestFailureAfterRestore(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	require.NoError(t, w.Enqueue(t.Context(), "j", "pay", intent.POST("bank", "/", nil)))
	require.NoError(t, engine.New(w.Log(), engine.Options{}).HoldRestored(t.Context(), "j"))
	require.Equal(t, "unrecorded", opstest.Read(t, w).Foremost().Failure())
}

func TestFailureOfContradiction(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	require.NoError(t, holds.Contradicted(t.Context(), w.Log(), "j"))
	require.Equal(t, "none", opstest.Read(t, w).Foremost().Failure())
}
