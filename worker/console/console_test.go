package console_test

import (
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

func TestNilLoggerUsesDefault(t *testing.T) {
	st := memstore.New(nil)
	w, err := worker.Open(t.Context(), st, &worker.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer w.Close()

	var printed strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&printed)

	handler := console.Handler(w, nil)
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
	require.Empty(t, printed.String())

	require.NoError(t, st.Close())
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
	require.Contains(t, printed.String(), "WARN log unavailable")
}
