package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// The guide shows the demo's table.
func TestDemo(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(t.Context(), &out))
	require.Regexp(t, `\nas it is +10 +8 +6 +0 +0\nwrapped +6 +6 +0 +0 +1\n$`, out.String())

	guide, err := os.ReadFile("../../docs/adopting.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(out.String(), "\n\n")
	require.Contains(t, string(guide), table)
}

// serve is the startup code of the README and docs/adopting.md.
func serve(ctx context.Context, logPath string, desk *Client, consume func(*worker.Worker) error) error {
	log, err := sqlitestore.Open(ctx, logPath, nil) // such as /var/lib/shop/intents.db
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"desk": {Base: desk.URL}}})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx)
	desk.HTTP.Transport = w.Wrap(desk.HTTP.Transport)

	return consume(w)
}

func startDesk(t *testing.T, faults map[step]fault) (*helpDesk, func() *Client) {
	service := newHelpDesk(faults)
	server := httptest.NewServer(service)
	t.Cleanup(server.Close)
	return service, func() *Client { return &Client{URL: server.URL, Token: deskToken, HTTP: &http.Client{}} }
}

// Without a contract, and with a restart before each delivery.
func TestGuide(t *testing.T) {
	ctx := t.Context()
	service, newClient := startDesk(t, map[step]fault{
		{"busy", "comments"}: rateLimit, {"lost", "tickets"}: loseResponse, {"dropped", "tickets"}: rateLimit,
	})
	logPath := filepath.Join(t.TempDir(), "intents.db")
	deliver := func(order Order) error {
		desk := newClient()
		return serve(ctx, logPath, desk, func(*worker.Worker) error { return handle(ctx, desk, order) })
	}
	operate := func(f func(*worker.Worker) error) { require.NoError(t, serve(ctx, logPath, newClient(), f)) }
	confirm := func(id string, response *receipt.Response) {
		operate(func(w *worker.Worker) error {
			_, err := w.Receipt(ctx, id, "call")
			held, ok := errors.AsType[*intentlog.HeldError](err)
			require.True(t, ok && !held.AutoResolves, err)
			return w.Resolve(ctx, held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "it exists", Response: response})
		})
	}

	require.Equal(t, &StatusError{http.StatusTooManyRequests}, deliver(Order{"busy", "Ada"}))
	require.NoError(t, deliver(Order{"busy", "Ada"}))
	require.NoError(t, deliver(Order{"busy", "Ada"}))
	require.ErrorIs(t, deliver(Order{"busy", "Eve"}), intentlog.ErrMismatch)

	for range 2 {
		require.Equal(t, &StatusError{http.StatusGatewayTimeout}, deliver(Order{"lost", "Ada"}))
	}
	confirm("lost/ticket", &receipt.Response{Body: []byte(`{"id": 3}`)})
	require.NoError(t, deliver(Order{"lost", "Ada"}))

	for _, order := range []string{"busy", "lost"} {
		require.Equal(t, 1, service.count(step{order, "tickets"}))
		require.Equal(t, 1, service.count(step{order, "comments"}))
	}

	order := Order{"dropped", "Ada"}
	require.Error(t, deliver(order))
	operate(func(w *worker.Worker) error {
		err := w.Cancel(ctx, order.ID+"/ticket", "call", intentlog.Cancellation{})
		return err
	})
	require.ErrorIs(t, deliver(order), intentlog.ErrNoEffect)
	require.Zero(t, service.count(step{"dropped", "tickets"}))
}

// Without ObjectIsResponse, the lookup confirms the ticket, but the program doesn't get it.
func TestLookupWithoutResponse(t *testing.T) {
	service, newClient := startDesk(t, map[step]fault{{"lost", "tickets"}: loseResponse})
	desk := newClient()
	target := intentlog.Target{Base: desk.URL, Contract: receipt.Contract{Reference: "id", Lookup: findByOrder}}
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"desk": target}})
	require.NoError(t, err)
	defer w.Close()
	desk.HTTP.Transport = w.Wrap(desk.HTTP.Transport)

	require.Error(t, handle(t.Context(), desk, Order{ID: "lost"}))
	require.ErrorIs(t, handle(t.Context(), desk, Order{ID: "lost"}), receipt.ErrNoBody)
	require.Equal(t, 1, service.count(step{"lost", "tickets"}))
}

// With Auth, Run settles a lost response before the message comes again.
func TestRunLooksUp(t *testing.T) {
	_, newClient := startDesk(t, map[step]fault{{"lost", "tickets"}: loseResponse})
	desk := newClient()
	target := intentlog.Target{Base: desk.URL, Auth: intentlog.Bearer(deskToken), Contract: receipt.Contract{Reference: "id", Lookup: findByOrder}}
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"desk": target}})
	require.NoError(t, err)
	defer w.Close()
	desk.HTTP.Transport = w.Wrap(desk.HTTP.Transport)

	require.Error(t, handle(t.Context(), desk, Order{ID: "lost"}))
	require.ErrorIs(t, w.Cancel(t.Context(), "lost/ticket", "call", intentlog.Cancellation{}), intentlog.ErrTooLate)

	go w.Run(t.Context())
	require.Eventually(t, func() bool {
		_, err := w.Receipt(t.Context(), "lost/ticket", "call")
		return err == nil
	}, time.Minute, 10*time.Millisecond)
}
