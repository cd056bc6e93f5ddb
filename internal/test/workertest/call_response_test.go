package workertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// An SDK fails on the empty response of an action that an operator confirmed. The caller
// learns why.
func TestCallAfterOperatorConfirmed(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	parse := func(ctx context.Context) error {
		_, _, text, err := post(ctx, w.Client(), pay.URL(), "1")
		if err == nil && text == "" {
			err = errors.New("no JSON")
		}
		if err != nil {
			return errors.New("SDK: " + err.Error())
		}
		return nil
	}
	pay.Next(intenttest.LoseResponse)
	held, ok := errors.AsType[*intentlog.HeldError](w.Call(t.Context(), "order-1", "charge", parse))
	require.True(t, ok)
	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Confirm, "ada", "the dashboard has it"))
	err := w.Call(t.Context(), "order-1", "charge", parse)
	require.ErrorIs(t, err, intentlog.ErrBodyNotStored)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Equal(t, 1, pay.Requests())
}

func TestCallOversizedResponse(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	sends := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		sends++
		fmt.Fprint(w, long)
	}))
	defer srv.Close()
	w := intenttest.Open(t, intentlog.Targets{"ai": {Base: srv.URL, Contract: keysForHour}})
	a := callSDK(t.Context(), w, "answer", srv.URL, "")
	require.NoError(t, a.err)
	require.Equal(t, long, a.text)
	a = callSDK(t.Context(), w, "answer", srv.URL, "")
	require.Equal(t, 200, a.status, "the effect exists")
	require.ErrorIs(t, a.err, intentlog.ErrBodyNotStored)
	require.Equal(t, 1, sends)
}

func TestCallLongResponseWithinMaxResponse(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	pay := intenttest.NewService(t, keysForHour)
	pay.Body = func(int) string { return long }
	target := pay.Target()
	target.MaxResponse = int64(len(long))
	w := intenttest.Open(t, intentlog.Targets{"pay": target})
	for range 2 {
		a := callSDK(t.Context(), w, "charge", pay.URL(), "")
		require.NoError(t, a.err)
		require.Equal(t, long, a.text)
	}
	require.Equal(t, 1, pay.Requests())
}

func TestCallOversizedRefusal(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusPaymentRequired)
		fmt.Fprint(w, strings.Repeat("x", 300<<10))
	}))
	defer srv.Close()
	w := intenttest.Open(t, intentlog.Targets{"pay": {Base: srv.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}}})
	require.NoError(t, callSDK(t.Context(), w, "charge", srv.URL, "").sdk)
	a := callSDK(t.Context(), w, "charge", srv.URL, "")
	require.Equal(t, 402, a.status)
	require.Equal(t, "rejected", a.outcome)
	require.ErrorContains(t, a.sdk, "body was not stored")
	require.NotErrorIs(t, a.err, intentlog.ErrBodyNotStored, "that would say that the effect exists")
	require.ErrorIs(t, a.err, intentlog.ErrNoEffect)
}

// The caller wants to read the stream after Call, and perhaps never does.
func TestCallReturnsOpenStream(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "text/event-stream")
		for i := range 5 {
			fmt.Fprintf(rw, "data: %d\n\n", i)
		}
	}))
	defer srv.Close()
	w := intenttest.Open(t, intentlog.Targets{"ai": {Base: srv.URL}})
	var resp *http.Response
	require.NoError(t, w.Call(t.Context(), "order", "ask", func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL, strings.NewReader("x"))
		require.NoError(t, err)
		resp, err = w.Client().Do(req)
		return err
	}))
	require.NoError(t, resp.Body.Close())
	r, err := w.Receipt(t.Context(), "order", "ask")
	require.NoError(t, err)
	require.Contains(t, string(r.Body), "data: 4")
}

// streamTransport responds with a short stream.
type streamTransport struct{}

func (streamTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}},
		Body: io.NopCloser(strings.NewReader("data: hello\n\n")), Request: r,
	}, nil
}

func TestCallStreamNeverRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(), "w", (&fakeService{}).target(keysForDay), func(o *intentlog.Options) {
			o.Targets["bot"] = intentlog.Target{Base: "http://bot.test", Contract: keysForDay, Transport: streamTransport{}}
		})
		go func() {
			_ = w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
				_, err := w.ClientFor(ctx).Post("http://bot.test/", "", nil) //nolint:bodyclose // never read or closed
				return err
			})
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// An SDK retries a request whose response was truncated or ended with an error. A
// lookup has confirmed the effect in the meantime.
func TestCallBrokenStream(t *testing.T) {
	for name, row := range map[string]struct {
		media string
		end   func(http.ResponseWriter)
		err   error
	}{
		"truncated": {"text/event-stream", func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, io.ErrUnexpectedEOF},
		"grpc_unavailable": {"application/grpc", func(w http.ResponseWriter) {
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "14")
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var effects atomic.Int32
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				effects.Add(1)
				w.Header().Set("Content-Type", row.media)
				_, _ = io.WriteString(w, "data: hel")
				_ = http.NewResponseController(w).Flush()
				row.end(w)
			}))
			defer srv.Close()
			contract := receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				return &receipt.Receipt{Reference: "chat-1", Response: receipt.Response{Code: 200, Body: []byte("data: hello\n\n")}}, nil
			}}
			w := open(t, memstore.New(), "w", intentlog.Target{Base: srv.URL, Contract: contract})
			ask := func(ctx context.Context) (string, error) {
				req, err := http.NewRequestWithContext(ctx, http.MethodPost, srv.URL+"/chats", strings.NewReader(`{"say":"hello"}`))
				require.NoError(t, err)
				resp, err := w.Client().Do(req)
				if err != nil {
					return "", err
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				return string(body), err
			}
			require.NoError(t, w.Call(t.Context(), "order", "chat", func(ctx context.Context) error {
				said, err := ask(ctx)
				require.ErrorIs(t, err, row.err)
				require.Equal(t, "data: hel", said)
				_, err = ask(ctx)
				require.NoError(t, err, "the response is replayed from the log")
				_, err = ask(ctx)
				require.ErrorIs(t, err, intentlog.ErrActionReused, "the SDK already has the response")
				return nil
			}))
			require.EqualValues(t, 1, effects.Load())
		})
	}
}
