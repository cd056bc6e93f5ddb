package alert_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/examples/alert"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/javatest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// A payment's response is lost while Slack is down. Exactly one alert must arrive after
// a restart.
func TestPostAfterRestart(t *testing.T) {
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			conn.Close() // the outcome is unknown
		}
	}))
	defer bank.Close()
	ports, release, err := javatest.Ports(1) // Slack is down at first
	require.NoError(t, err)
	defer release()
	address := fmt.Sprint("127.0.0.1:", ports[0])
	file := filepath.Join(t.TempDir(), "intents.db")

	// run runs a worker until it has reported a hold and, if until is not nil, a
	// message has arrived.
	run := func(work func(*worker.Worker), until <-chan string) (message string) {
		log, err := sqlitestore.Open(t.Context(), file, nil)
		require.NoError(t, err)
		defer log.Close()
		var w *worker.Worker
		notified := make(chan int, 10)
		w, err = worker.Open(t.Context(), log, &worker.Options{
			WorkerID: "shop",
			Targets: intentlog.Targets{
				"bank": {Base: bank.URL}, "slack": alert.Slack("http://" + address + "/services/T0/B0/secret"),
			},
			OnHold: func(ctx context.Context, holds []intentlog.Hold) {
				ctx, cancel := context.WithTimeout(ctx, time.Second) // don't wait for Slack to come back
				defer cancel()
				alert.Post(ctx, w, "https://shop.example/holds/", holds)
				notified <- len(holds)
			},
		})
		require.NoError(t, err)
		defer w.Close()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = w.Run(ctx) }()
		work(w)
		require.Positive(t, <-notified)
		if until != nil {
			message = <-until
		}
		return message
	}

	run(func(w *worker.Worker) {
		_, err := w.Do(t.Context(), "order-1729", "charge", intent.POST("bank", "/charges", map[string]int{"amount": 1799}))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}, nil)

	messages := make(chan string, 10)
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	slack := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil || r.URL.Path != "/services/T0/B0/secret" {
			http.Error(w, "invalid_payload", http.StatusBadRequest)
			return
		}
		messages <- message.Text
		_, _ = w.Write([]byte("ok"))
	})}
	served := make(chan error, 1)
	go func() { served <- slack.Serve(listener) }()

	nothing := func(*worker.Worker) {}
	require.Equal(t, "An action is on <https://shop.example/holds/|hold>.\n"+
		"• <https://shop.example/holds/job?id=order-1729|order-1729/charge> (transport): needs a decision", run(nothing, messages))
	run(nothing, nil) // reports the hold again, and sends nothing
	require.NoError(t, slack.Close())
	require.True(t, errors.Is(<-served, http.ErrServerClosed))
	require.Empty(t, messages)
}

// Slack refuses the message, because the webhook was revoked. The hold must not go unnoticed.
func TestPostRefused(t *testing.T) {
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))

	slack := intenttest.NewService(t, alert.Slack("").Contract)
	slack.Next(intenttest.Respond(http.StatusGone, "channel_is_archived"))
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"slack": slack.Target()}})

	hold := intentlog.Hold{Message: "no such IBAN: DE02"}
	hold.Intent.Action = "order-1729/charge"
	alert.Post(t.Context(), w, "https://shop.example/holds/", []intentlog.Hold{hold})

	require.Regexp(t, `level=ERROR msg="action is held" .*order-1729/charge`, logged.String())
	require.Contains(t, logged.String(), `level=ERROR msg="alert not posted"`)
	require.NotContains(t, logged.String(), "DE02")
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Each hold gets its alert once Slack is back, and the alerts that were waiting get none.
func TestPostDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := time.Now().Add(time.Hour)
		messages := make(chan string, 1000)
		slack := alert.Slack("https://slack.example/hook")
		slack.Transport = roundTrip(func(r *http.Request) (*http.Response, error) {
			if time.Now().Before(back) {
				return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
			}
			body, err := io.ReadAll(r.Body)
			messages <- string(body)
			return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
		})
		bank := intentlog.Target{
			Base:      "https://bank.example",
			Transport: roundTrip(func(*http.Request) (*http.Response, error) { return nil, io.EOF }),
		}

		var w *worker.Worker
		w = intenttest.Open(t, &worker.Options{
			Targets: intentlog.Targets{"bank": bank, "slack": slack},
			OnHold:  func(ctx context.Context, holds []intentlog.Hold) { alert.Post(ctx, w, "https://shop.example/", holds) },
		})
		go func() { _ = w.Run(t.Context()) }()

		for i := range 3 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", intent.POST("bank", "/charges", i)))
			time.Sleep(10 * time.Minute)
		}
		time.Sleep(3 * time.Hour)

		require.Len(t, messages, 3)
		for range 3 {
			require.NotContains(t, <-messages, "alert-")
		}
		holds, err := w.Holds(t.Context())
		require.NoError(t, err)
		require.Len(t, holds, 3, "only the payments")
	})
}
