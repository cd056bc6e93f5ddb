package httpcall_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// client saves and sends requests as a worker does, and records the results.
type client struct {
	s         *httpcall.Service
	live      *httpcall.Live // of the last request
	responses []decide.Response
	err       error // the worker's own failure, if any
	late      bool  // the call ends before the client waits for a stream
}

var errHeld = errors.New("held")

func (c *client) RoundTrip(req *http.Request) (*http.Response, error) {
	path, _, ok := c.s.Below(req.URL)
	if !ok {
		return nil, errors.New("another service")
	}
	saved, err := c.s.Save(req, "pay", path)
	if err != nil {
		return nil, err
	}
	saved.Action = action
	r := receipt.Request{Key: action, Intent: saved.Intent}
	for name, values := range saved.Also {
		for _, value := range values {
			r.Intent = r.Intent.WithHeader(name, value)
		}
	}
	live := httpcall.NewLive(req, action)
	c.live = live
	var a decide.Response
	done := make(chan struct{})
	go func() {
		defer close(done)
		a = decide.Send(context.WithoutCancel(live.Context()), c.s.Send, r)
		c.responses = append(c.responses, a)
		live.End(c.err)
	}()
	if c.late {
		<-done
	}
	if resp := live.WaitStream(done); resp != nil {
		return resp, nil
	}
	if a.Result != decide.Accepted {
		err = errHeld
	}
	return live.Response(a.Result == decide.Accepted), err
}

func (c *client) post(t *testing.T, body string, header ...string) (*http.Response, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.s.Base+"/charges", strings.NewReader(body))
	require.NoError(t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return c.RoundTrip(req)
}

func TestLiveResponse(t *testing.T) {
	c := &client{s: serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "X-Sum")
		w.Header().Set("Set-Cookie", "a=b")
		w.WriteHeader(402)
		_, _ = io.WriteString(w, "declined")
		w.Header().Set("X-Sum", "1")
	})}
	resp, err := c.post(t, "")
	require.ErrorIs(t, err, errHeld)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "declined", string(body))
	require.Equal(t, "402 Payment Required", resp.Status)
	require.Equal(t, "a=b", resp.Header.Get("Set-Cookie"))
	require.Equal(t, "1", resp.Trailer.Get("X-Sum"))
	require.Equal(t, "HTTP/1.1", resp.Proto)
}

func TestLiveSignedRequest(t *testing.T) {
	var got *http.Request
	c := &client{s: serve(t, httpcall.Service{}, func(_ http.ResponseWriter, r *http.Request) { got = r })}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, c.s.Base+"/bucket/key?x-id=PutObject&token=t", strings.NewReader("data"))
	require.NoError(t, err)
	req.Host, req.Close = "bucket.example", true
	for name, value := range map[string]string{
		"Authorization": "AWS4-HMAC-SHA256 Credential=x, SignedHeaders=accept-encoding;host, Signature=y",
		"X-Amz-Date":    "20260101T000000Z", "Accept-Encoding": "identity", "Accept": "a", "User-Agent": "sdk",
	} {
		req.Header.Set(name, value)
	}
	resp, err := c.RoundTrip(req)
	require.NoError(t, err)
	require.Equal(t, 200, resp.StatusCode)
	require.Equal(t, "bucket.example", got.Host)
	require.True(t, got.Close)
	require.Equal(t, "/bucket/key?x-id=PutObject&token=t", got.RequestURI)
	for name := range req.Header {
		require.Equal(t, req.Header[name], got.Header[name], name)
	}
}

// The first request was never sent. The next call has a new signature and a new time.
func TestLiveSignedTime(t *testing.T) {
	for _, row := range []struct{ header, value, covered, want string }{
		{"Authorization", "SharedKey account:c2ln", "X-Ms-Date", "now"},
		{"Webhook-Signature", "v1,c2ln", "Webhook-Timestamp", "now"},
		{"Cb-Access-Sign", "c2ln", "Cb-Access-Timestamp", "now"},
		{"Authorization", "Bearer x", "Stripe-Version", "then"}, // it belongs to the body that was saved
	} {
		var got string
		s := serve(t, httpcall.Service{}, func(_ http.ResponseWriter, r *http.Request) { got = r.Header.Get(row.covered) })
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.Base+"/charges", nil)
		require.NoError(t, err)
		req.Header.Set(row.header, row.value)
		req.Header.Set(row.covered, "now")
		r := savedRequest()
		r.Intent = r.Intent.WithHeader(row.covered, "then")
		require.Equal(t, decide.Accepted, s.Send(httpcall.NewLive(req, action).Context(), r).Result)
		require.Equal(t, row.want, got, row.value)
	}
}

func TestLiveEncodedResponse(t *testing.T) {
	var z bytes.Buffer
	w := gzip.NewWriter(&z)
	_, _ = io.WriteString(w, `{"id":1}`)
	_ = w.Close()
	c := &client{s: serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(z.Bytes())
	})}
	resp, err := c.post(t, "", "Accept-Encoding", "gzip")
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, z.Bytes(), body)
	require.Equal(t, `{"id":1}`, string(c.responses[0].Receipt.Body), "the log can be read")
	require.Empty(t, c.responses[0].Receipt.Header.Get("Content-Encoding"))
}

func TestResponseGzipBomb(t *testing.T) {
	var z bytes.Buffer
	w := gzip.NewWriter(&z)
	_, _ = w.Write(make([]byte, 1<<20))
	_ = w.Close()
	bomb := bytes.Repeat(z.Bytes(), 300)
	c := &client{s: serve(t, httpcall.Service{MaxResponse: int64(len(bomb))}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(bomb)
	})}
	_, err := c.s.Get(t.Context(), receipt.Request{}, "/") // the transport unpacks it
	require.ErrorContains(t, err, "more than 268435456 bytes")

	resp, err := c.post(t, "", "Accept-Encoding", "gzip")
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	require.NoError(t, err)
	require.Equal(t, len(bomb), len(c.responses[0].Receipt.Body), "it stays packed")
}

func TestLiveLongResponse(t *testing.T) {
	long := strings.Repeat("0123456789abcdef", 1<<16)
	c := &client{s: serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, long) })}
	resp, err := c.post(t, "")
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, long, string(body))
	require.Len(t, c.responses, 1)
	require.Equal(t, decide.Accepted, c.responses[0].Result)
	require.Empty(t, c.responses[0].Receipt.Body)
	require.Equal(t, "1048576", c.responses[0].Receipt.Header.Get("Content-Length"))
}

// plain is a transport that buffers each response, as a logging transport does.
type plain struct{ http.RoundTripper }

func (p plain) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, err
}

func TestLiveLongResponseBuffered(t *testing.T) {
	long := strings.Repeat("0123456789abcdef", 1<<16)
	c := &client{s: serve(t, httpcall.Service{Transport: plain{http.DefaultTransport}}, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, long)
	})}
	resp, err := c.post(t, "")
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, len(long), len(body))
	require.Equal(t, "1048576", c.responses[0].Receipt.Header.Get("Content-Length"))
}

// cut is a body that returns an error once, together with its last bytes.
type cut struct{ left int }

func (c *cut) Read(p []byte) (n int, err error) {
	if c.left == 0 {
		return 0, io.EOF
	}
	n = min(len(p), c.left)
	if c.left -= n; c.left == 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func (c *cut) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: 200, ProtoMajor: 2, Header: http.Header{}, Body: io.NopCloser(c), Request: r}, nil
}

func TestLiveLongResponseCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &client{s: service(t, httpcall.Service{Base: "http://pay.test", MaxResponse: 100, Transport: &cut{101}})}
		resp, err := c.post(t, "")
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Len(t, body, 101)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, decide.Lost, c.responses[0].Result)
	})
}

// events is a stream that waits for its client between two events.
func events(next chan struct{}, last string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for _, event := range []string{"data: 1\n\n", "data: 2\n\n", last} {
			_, _ = io.WriteString(w, event)
			_ = http.NewResponseController(w).Flush()
			<-next
		}
	}
}

func TestStreamEvents(t *testing.T) {
	next := make(chan struct{})
	c := &client{s: serve(t, httpcall.Service{}, events(next, "data: 3\n\n"))}
	resp, err := c.post(t, "")
	require.NoError(t, err)
	for _, want := range []string{"data: 1\n\n", "data: 2\n\n", "data: 3\n\n"} {
		got := make([]byte, len(want))
		_, err := io.ReadFull(resp.Body, got)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
		require.Empty(t, c.responses, "nothing is recorded before the end")
		next <- struct{}{}
	}
	_, err = resp.Body.Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
	require.Equal(t, decide.Accepted, c.responses[0].Result)
	require.Equal(t, "data: 1\n\ndata: 2\n\ndata: 3\n\n", string(c.responses[0].Receipt.Body))
}

func TestStreamFirstRead(t *testing.T) {
	c := &client{s: serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: 1\n\n")
	})}
	resp, err := c.post(t, "")
	require.NoError(t, err)
	defer resp.Body.Close()
	n, err := resp.Body.Read(make([]byte, 100))
	require.NoError(t, err)
	require.Equal(t, 9, n)
}

func TestStreamBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &client{s: bubble(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, "data: 1\n\n")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})}
		resp, err := c.post(t, "")
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Equal(t, "data: 1\n\n", string(body))
		require.NoError(t, resp.Body.Close())
		require.Equal(t, decide.Lost, c.responses[0].Result)
	})
}

func TestStreamRecordedBeforeEOF(t *testing.T) {
	c := &client{err: errors.New("the log is full"), s: serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
	})}
	for i := range 40 { // select chooses at random if the stream has both opened and ended
		c.late = i > 0
		resp, err := c.post(t, "")
		require.NoError(t, err)
		require.NotNil(t, resp)
		_, err = io.ReadAll(resp.Body)
		require.ErrorIs(t, err, c.err)
	}
}

// The connection's end doesn't replace the last event, and that doesn't replace ParseResponse.
func TestStreamEndOfConnection(t *testing.T) {
	const last = "data: [DONE]\n\n"
	long := strings.Repeat("data: "+strings.Repeat("x", 1<<10)+"\n\n", 17<<10)
	byStatus := func(receipt.Request, receipt.Response) (*receipt.Receipt, error) { return nil, nil }
	for name, row := range map[string]struct {
		body   string
		parse  func(receipt.Request, receipt.Response) (*receipt.Receipt, error)
		result decide.Result
	}{
		"complete":          {last, nil, decide.Accepted},
		"complete_parsed":   {last, byStatus, decide.Accepted},
		"empty":             {"", nil, decide.Lost},
		"truncated":         {"data: x\n\nda", nil, decide.Lost},
		"JSON":              {"{}", byStatus, decide.Lost},
		"long":              {long + last, nil, decide.Accepted},
		"too_long_to_parse": {long + last, byStatus, decide.Lost},
	} {
		t.Run(name, func(t *testing.T) {
			s := httpcall.Service{HTTP: receipt.HTTP{StreamEnd: "[DONE]", ParseResponse: row.parse}}
			c := &client{s: serve(t, s, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				w.Header().Set("Transfer-Encoding", "identity") // the body ends with the connection
				_, _ = io.WriteString(w, row.body)
			})}
			resp, err := c.post(t, "")
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, resp.Body)
			<-c.live.Ended()
			require.Equal(t, row.result, c.responses[0].Result)
		})
	}
}

func TestStreamLastEvent(t *testing.T) {
	for name, row := range map[string]struct {
		end, last string
		result    decide.Result
	}{
		"by its data":              {"[DONE]", "data: [DONE]\n\n", decide.Accepted},
		"by its name":              {"message_stop", "event: message_stop\r\ndata: {}\r\n\r\n", decide.Accepted},
		"missing":                  {"[DONE]", "data: 3\n\n", decide.Lost},
		"marker inside other data": {"[DONE]", "data: say [DONE]\n\n", decide.Lost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				next := make(chan struct{}, 3)
				next <- struct{}{}
				next <- struct{}{}
				if row.result == decide.Lost {
					next <- struct{}{}
				} else {
					defer close(next) // the service keeps the stream open
				}
				c := &client{s: bubble(t, httpcall.Service{HTTP: receipt.HTTP{StreamEnd: row.end}}, events(next, row.last))}
				resp, err := c.post(t, "")
				require.NoError(t, err)
				_, err = io.ReadAll(resp.Body)
				require.Equal(t, row.result == decide.Accepted, err == nil, "%v", err)
				require.NoError(t, resp.Body.Close())
				require.Equal(t, row.result, c.responses[0].Result)
			})
		})
	}
}

func TestStreamClosedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := make(chan struct{}, 3)
		c := &client{s: bubble(t, httpcall.Service{}, events(next, "data: 3\n\n"))}
		resp, err := c.post(t, "")
		require.NoError(t, err)
		next <- struct{}{}
		next <- struct{}{}
		next <- struct{}{} // the rest arrives in time
		require.NoError(t, resp.Body.Close())
		require.Equal(t, decide.Accepted, c.responses[0].Result)

		c = &client{s: c.s}
		resp, err = c.post(t, "")
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, decide.Lost, c.responses[0].Result, "the rest of the stream is unknown")
		close(next)
	})
}

// Closing a browser cancels the handler's context. The request still takes effect.
func TestStreamCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := make(chan struct{})
		s := bubble(t, httpcall.Service{}, events(next, "data: 3\n\n"))
		ctx, leave := context.WithCancel(t.Context())
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Base+"/charges", strings.NewReader(""))
		require.NoError(t, err)
		c := &client{s: s}
		resp, err := c.RoundTrip(req)
		require.NoError(t, err)
		_, err = io.ReadFull(resp.Body, make([]byte, len("data: 1\n\n")))
		require.NoError(t, err)
		leave()
		_, err = io.ReadAll(resp.Body)
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, resp.Body.Close())
		require.Empty(t, c.responses)
		for range 3 {
			next <- struct{}{}
		}
		synctest.Wait()
		require.Equal(t, decide.Accepted, c.responses[0].Result)
		require.Equal(t, "data: 1\n\ndata: 2\n\ndata: 3\n\n", string(c.responses[0].Receipt.Body))
	})
}

func TestStreamIdleAndClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := make(chan struct{})
		defer close(next)
		c := &client{s: bubble(t, httpcall.Service{}, events(next, ""))}
		resp, err := c.post(t, "")
		require.NoError(t, err)
		_, err = io.ReadFull(resp.Body, make([]byte, len("data: 1\n\n")))
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Len(t, c.responses, 1)
		require.Equal(t, decide.Lost, c.responses[0].Result)
	})
}

func TestSendRPCErrors(t *testing.T) {
	frame := func(flags byte, text string) string {
		return string([]byte{flags, 0, 0, 0, byte(len(text))}) + text
	}
	for name, row := range map[string]struct {
		media, body, grpc string
		result            decide.Result
		reason            receipt.Reason
	}{
		"gRPC ok":              {"application/grpc", frame(0, "x"), "0", decide.Accepted, ""},
		"gRPC refused":         {"application/grpc+proto", "", "3", decide.Lost, receipt.ReasonUnclearRefusal},
		"gRPC unavailable":     {"application/grpc", "", "14", decide.Lost, receipt.ReasonTransport},
		"gRPC without its end": {"application/grpc", frame(0, "x"), "", decide.Lost, receipt.ReasonTransport},
		"Connect ok":           {"application/connect+json", frame(0, "x") + frame(2, "{}"), "", decide.Accepted, ""},
		"Connect refused":      {"application/connect+json", frame(0, "x") + frame(2, `{"error":{"code":"unauthenticated"}}`), "", decide.Lost, receipt.ReasonAuth},
		"Connect without end":  {"application/connect+proto", frame(0, "x"), "", decide.Lost, receipt.ReasonTransport},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", row.media)
				w.Header().Set("Trailer", "Grpc-Status")
				_, _ = io.WriteString(w, row.body)
				if row.grpc != "" {
					w.Header().Set("Grpc-Status", row.grpc)
				}
			})
			a := s.Send(t.Context(), savedRequest())
			require.Equal(t, row.result, a.Result, a.Message())
			require.Equal(t, row.reason, a.Reason)
		})
	}
}

func TestLiveOtherAction(t *testing.T) {
	var got []string
	s := serve(t, httpcall.Service{}, func(_ http.ResponseWriter, r *http.Request) { got = append(got, r.Header.Get("X-Own")) })
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.Base, nil)
	require.NoError(t, err)
	req.Header.Set("X-Own", "1")
	live := httpcall.NewLive(req, action)
	earlier := savedRequest()
	earlier.Intent.Action = "order-1/reserve"
	s.Send(live.Context(), earlier)
	require.Nil(t, live.Response(true), "nothing was sent for it")
	s.Send(live.Context(), savedRequest())
	require.Equal(t, 200, live.Response(true).StatusCode)
	require.Equal(t, []string{"", "1"}, got)
}
