package flussstore_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/worker"
)

// Each delivery goes to a new process, which knows only what it reads from the server.
func TestWrappedCallReplacesRequest(t *testing.T) {
	testenv.Long(t)
	l := newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{Retention: day})
	received := make(chan string, 10)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- string(body)
		if string(body) == "old" {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer service.Close()

	deliver := func(body string) (status int, err error) {
		w := workerOn(t, l.open(), "worker", intentlog.Targets{"desk": {Base: service.URL}})
		defer w.Close()
		req, err := http.NewRequestWithContext(worker.WithID(t.Context(), "ticket"), http.MethodPost, service.URL+"/tickets", strings.NewReader(body))
		require.NoError(t, err)
		resp, err := w.Wrap(nil).RoundTrip(req)
		if err != nil {
			return 0, err
		}
		return resp.StatusCode, resp.Body.Close()
	}

	for _, step := range []struct {
		body string
		want int
	}{{"old", http.StatusTooManyRequests}, {"new", http.StatusOK}, {"new", http.StatusOK}} {
		status, err := deliver(step.body)
		require.NoError(t, err)
		require.Equal(t, step.want, status)
	}
	_, err := deliver("old")
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.Len(t, received, 2)
	require.Equal(t, []string{"old", "new"}, []string{<-received, <-received})

	report, err := projection.Import(t.Context(), l.open(), nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, report.Jobs)
}
