package workertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// slowService returns a worker whose service takes a second for a request and refuses the path
// /x, and the number of requests that the service has received.
func slowService(t *testing.T) (*intentlog.Worker, *atomic.Int32) {
	var sent atomic.Int32
	contract := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400}}}
	return open(t, memstore.New(), "w", intentlog.Target{Base: "https://bot.example", Contract: contract, Transport: roundTrip(func(req *http.Request) (*http.Response, error) {
		sent.Add(1)
		time.Sleep(time.Second)
		if req.URL.Path == "/x" {
			return status(400), nil
		}
		return status(201), nil
	})}), &sent
}

// launch starts a request for each letter of paths, in that order, and doesn't wait for them.
func launch(ctx context.Context, w *intentlog.Worker, paths string) {
	for _, path := range paths {
		go func() { _ = postUnread(ctx, w, "https://bot.example/"+string(path)) }()
		time.Sleep(10 * time.Millisecond)
	}
}

func TestCallOverlappingRequests(t *testing.T) {
	for name, c := range map[string]struct {
		fn         func(context.Context, *intentlog.Worker) error
		err        string // a part of Call's error
		sent       int32
		incomplete bool // according to Receipt
	}{
		"left_waiting": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "ab")
			return nil
		}, "has returned", 1, true},
		"left_waiting_after_error": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "abc")
			return io.EOF
		}, "EOF", 1, false},
		"worker_closes": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "ab")
			go w.Close()
			time.Sleep(2 * time.Second)
			return nil
		}, "closed", 1, false},
		"timeout_before_success": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "a")
			ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			launch(ctx, w, "b")
			time.Sleep(2 * time.Second)
			return nil
		}, "deadline exceeded", 1, true},
		"refusal_before_success": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "xa")
			time.Sleep(3 * time.Second)
			return nil
		}, "rejected", 2, false},
		"fallback_after_refusal": {func(ctx context.Context, w *intentlog.Worker) error {
			_ = postUnread(ctx, w, "https://bot.example/x")
			return postUnread(ctx, w, "https://bot.example/a")
		}, "", 2, false},
		"fallback_left_in_progress": {func(ctx context.Context, w *intentlog.Worker) error {
			_ = postUnread(ctx, w, "https://unknown.example/a")
			launch(ctx, w, "a")
			return nil
		}, "", 1, false},
		"duplicate_left_waiting": {func(ctx context.Context, w *intentlog.Worker) error {
			launch(ctx, w, "aa")
			return nil
		}, "", 1, false},
	} {
		runBubble(t, name, func(t *testing.T) {
			w, sent := slowService(t)
			err := w.Call(t.Context(), "order", "chat", func(ctx context.Context) error { return c.fn(ctx, w) })
			if c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
				require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			}
			time.Sleep(time.Minute)
			require.Equal(t, c.sent, sent.Load())
			_, err = w.Receipt(t.Context(), "order", "chat")
			require.Equal(t, c.incomplete, errors.Is(err, intentlog.ErrCallIncomplete), err)
		})
	}
}

func TestCallHedgedStream(t *testing.T) {
	runBubble(t, "duplicate_canceled", func(t *testing.T) {
		w, sent := slowStream(t)
		require.NoError(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
			hedge, cancel := context.WithTimeout(ctx, 1500*time.Millisecond) // while the stream arrives
			defer cancel()
			time.AfterFunc(100*time.Millisecond, func() { _, _, _, _ = post(hedge, w.Client(), "https://bot.example/chat", "x") })
			_, _, _, err := post(ctx, w.Client(), "https://bot.example/chat", "x")
			return err
		}))
		require.Equal(t, int32(1), sent.Load())
		_, err := w.Receipt(t.Context(), "order", "chat")
		require.NoError(t, err)
	})
}

// A request is no fallback for a stream that the client goes on reading.
func TestCallRefusedStream(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
		if a.Code == 200 {
			return nil, receipt.ErrRejected
		}
		return nil, nil
	}}}
	target := intentlog.Target{Base: "https://bot.example", Contract: contract, Transport: roundTrip(func(req *http.Request) (*http.Response, error) {
		if req.URL.Path != "/stream" {
			return status(201), nil
		}
		return respondWith(200, "Content-Type", "text/event-stream", "event: error\n\n")(), nil
	})}
	for name, c := range map[string]struct {
		steps string // a starts another request; the other letters act on the stream
		fails bool
	}{
		"overlapped":            {"arc", true},
		"end_overlapped":        {"earc", true},
		"fallback_after_event":  {"eac", false},
		"fallback_after_end":    {"rarc", false},
		"fallback_after_cancel": {"xarc", false},
		"fallback_after_close":  {"ca", false},
		"read_after_close":      {"car", false},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(), "w", target)
			err := w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
				streaming, cancel := context.WithCancel(ctx)
				defer cancel()
				resp, err := w.ClientFor(streaming).Post("https://bot.example/stream", "text/plain", nil)
				require.NoError(t, err)
				for _, step := range c.steps {
					switch step {
					case 'e': // the only event, but not io.EOF
						_, _ = resp.Body.Read(make([]byte, 100))
					case 'x':
						cancel()
					case 'r':
						_, _ = io.ReadAll(resp.Body)
					case 'c':
						_ = resp.Body.Close()
					case 'a':
						launch(ctx, w, "a")
					}
				}
				time.Sleep(time.Second)
				return nil
			})
			if c.fails {
				require.ErrorContains(t, err, "rejected")
				require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			} else {
				require.NoError(t, err)
			}
		})
	}
}

func TestCallStreamBreaksDuringOtherRequest(t *testing.T) {
	runBubble(t, "overlapped", func(t *testing.T) {
		contract := receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrRejected }}
		w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bot.example", Contract: contract, Transport: roundTrip(func(req *http.Request) (*http.Response, error) {
			if req.URL.Path != "/stream" {
				return status(201), nil
			}
			body, service := io.Pipe()
			time.AfterFunc(time.Second, func() { _ = service.CloseWithError(io.ErrUnexpectedEOF) })
			resp := status(200, "Content-Type", "text/event-stream")
			resp.Body = body
			return resp, nil
		})})
		err := w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
			go func() { _, _, _, _ = post(ctx, w.Client(), "https://bot.example/stream", "x") }()
			time.Sleep(100 * time.Millisecond)
			launch(ctx, w, "a")
			time.Sleep(time.Minute)
			return nil
		})
		require.ErrorContains(t, err, "rejected")
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	})
}

// Only its response shows that this request is a login. It has no effect, so it can't fail the call.
func TestCallAbandonedLogin(t *testing.T) {
	runBubble(t, "overlapped", func(t *testing.T) {
		w := open(t, memstore.New(), "w", intentlog.Target{Base: "https://bot.example", Transport: roundTrip(func(req *http.Request) (*http.Response, error) {
			time.Sleep(time.Second)
			if req.URL.Path == "/gate/login" {
				return respondWith(201, "Content-Type", "application/json", `{"token":"ghs_secret","expires_in":60}`)(), nil
			}
			return status(201), nil
		})})
		require.NoError(t, w.Call(t.Context(), "order", "mail", func(ctx context.Context) error {
			impatient, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			go func() { _ = postUnread(impatient, w, "https://bot.example/gate/login") }()
			time.Sleep(100 * time.Millisecond)
			return postUnread(ctx, w, "https://bot.example/mails")
		}))
	})
}
