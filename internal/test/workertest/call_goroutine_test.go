package workertest

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// slowStream returns a worker whose service starts a stream after one second and ends it
// after two, and the number of requests that the service has received.
func slowStream(t *testing.T) (*intentlog.Worker, *atomic.Int32) {
	var sent atomic.Int32
	return open(t, memstore.New(), "w", intentlog.Target{Base: "https://bot.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		sent.Add(1)
		time.Sleep(time.Second)
		r, w := io.Pipe()
		go func() {
			_, _ = io.WriteString(w, "data: hello\n\n")
			time.Sleep(time.Second)
			_ = w.Close()
		}()
		resp := status(200, "Content-Type", "text/event-stream")
		resp.Body, resp.ContentLength = r, -1
		return resp, nil
	})}), &sent
}

// postUnread sends a request, and neither reads nor closes the response.
func postUnread(ctx context.Context, w *intentlog.Worker, url string) error {
	_, err := w.ClientFor(ctx).Post(url, "text/plain", strings.NewReader(url)) //nolint:bodyclose,noctx // on purpose
	return err
}

func TestCallFunctionReturned(t *testing.T) {
	for name, url := range map[string]string{"late_request": "https://bot.example/late", "late_unknown_target": "https://other.example/late"} {
		runBubble(t, name, func(t *testing.T) {
			w, sent := slowStream(t)
			late := make(chan error, 1)
			require.NoError(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
				err := postUnread(ctx, w, "https://bot.example/chat")
				go func() { // while Call waits for the end of the stream
					time.Sleep(100 * time.Millisecond)
					ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
					defer cancel()
					late <- postUnread(ctx, w, url)
				}()
				return err
			}))
			require.Error(t, <-late)
			require.Equal(t, int32(1), sent.Load())
		})
	}
	runBubble(t, "stream_opens_later", func(t *testing.T) {
		w, _ := slowStream(t)
		start := time.Now()
		require.NoError(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
			go func() { _ = postUnread(ctx, w, "https://bot.example/chat") }()
			time.Sleep(100 * time.Millisecond)
			return nil
		}))
		require.Equal(t, 2*time.Second, time.Since(start))
	})
	runBubble(t, "mismatch_found_later", func(t *testing.T) {
		log := memstore.NewWith(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			time.Sleep(time.Second)
			return nil, nil
		}})
		w := open(t, log, "w", intentlog.Target{Base: "https://bot.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			return status(201), nil
		})})
		require.NoError(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
			return postUnread(ctx, w, "https://bot.example/first")
		}))
		require.ErrorContains(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
			go func() { _ = postUnread(ctx, w, "https://bot.example/other") }()
			time.Sleep(100 * time.Millisecond)
			return nil
		}), "has returned")
	})
	runBubble(t, "context_ends_after_success", func(t *testing.T) {
		w, _ := slowStream(t)
		for _, job := range strings.Split("abcdefghijklmnopqrst", "") { // a select chooses at random
			ctx, cancel := context.WithCancel(t.Context())
			require.NoError(t, w.Call(ctx, job, "chat", func(ctx context.Context) error {
				defer cancel()
				_, _, _, err := post(ctx, w.Client(), "https://bot.example/chat", "x")
				return err
			}))
		}
	})
}
