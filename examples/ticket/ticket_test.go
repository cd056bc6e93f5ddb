package ticket_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/examples/ticket"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// handlerTransport answers requests without a network, which synctest requires.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// A ticket fails long after startup, and nothing redelivers it.
func TestResume(t *testing.T) {
	var requests atomic.Int32
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	http.DefaultTransport = handlerTransport{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		helpDesk().ServeHTTP(w, r)
	})}

	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		desk := ticket.Desk("https://desk.example", "secret")
		w, err := ticket.Open(ctx, memstore.New(nil), desk)
		require.NoError(t, err)
		defer w.Close()
		defer stop()
		go ticket.Resume(ctx, w, desk)

		time.Sleep(time.Hour + time.Second)
		require.ErrorContains(t, ticket.Work(ctx, w, desk, "ticket-1042"), "503")

		// Another function's job is unfinished too.
		require.Error(t, w.Job(ctx, "order-1", func(context.Context, *worker.Job) error { return io.ErrUnexpectedEOF }))

		time.Sleep(time.Minute)
		_, err = w.Receipt(ctx, "ticket-1042", "followup")
		require.NoError(t, err)
		require.EqualValues(t, 3, requests.Load())

		unfinished, err := w.Unfinished(ctx)
		require.NoError(t, err)
		require.Equal(t, []string{"order-1"}, unfinished)
	})
}
