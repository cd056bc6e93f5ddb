package sdkcall

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
)

// This file passes one request of an SDK to the engine, and a response back, for both Call and Wrap.

// attempts summarizes an SDK's attempts to send an action's request so far.
type attempts struct {
	succeeded bool // The SDK has received a successful response.
	responded bool // A response has come from the service, and not only from the log.
	recorded  bool // An attempt has recorded the action, or found it recorded.
}

// perform makes one more attempt with do, and tells the engine what the earlier ones have seen.
func (a *attempts) perform(want engine.Request, do func(engine.Request) (engine.Outcome, error)) (engine.Outcome, error) {
	want.IsSDKRetry = a.responded
	want.WasRecorded = a.recorded
	out, err := do(want)

	a.recorded = a.recorded || (out.Status != history.Unrequested && out.Waiting == "")
	a.responded = a.responded || want.Client.Response() != nil
	return out, err
}

// begin reads the body of a request, calls acquire for the action's lock, and converts the request
// with save. next is the program's own transport, or nil.
//
// It returns a copy of req, because the request can outlive the SDK's call, whose caller may then
// reuse its strings.
func begin(req *http.Request, acquire func(context.Context) error, next http.RoundTripper, save func(*http.Request, []byte) history.Request) (*http.Request, engine.Request, error) {
	body, invalid := httpcall.BufferBody(req)
	if invalid != nil && !errors.Is(invalid, intent.ErrInvalid) {
		return nil, engine.Request{}, invalid // The context ended before the body did.
	}
	if err := acquire(req.Context()); err != nil {
		return nil, engine.Request{}, err
	}

	req = cloneRequest(req)
	client := httpcall.NewClient(req, body)
	client.Transport = next
	return req, engine.Request{Request: save(req, body), Client: client, Invalid: invalid}, nil
}

// handOver returns resp with the action's status, or err if resp is nil. It closes the service's own
// response, unless the SDK is going to.
func handOver(req *http.Request, client *httpcall.Client, out engine.Outcome, resp *http.Response, err error) (*http.Response, error) {
	if own := client.Response(); own != nil && (resp != own || req.Context().Err() != nil) {
		_ = own.Body.Close()
	}
	if resp == nil {
		return nil, err
	}

	resp.Header.Set(OutcomeHeader, out.Status.String())
	return resp, nil
}

// await returns the result of try, which it runs in a goroutine that start provides. It releases
// lock when try has returned.
//
// With a goroutine of its own, the SDK can read a stream while it is recorded, and the outcome is
// recorded even if the SDK stops waiting.
func await(req *http.Request, client *httpcall.Client, lock <-chan struct{}, start func(context.Context, func()), try func() (*http.Response, error)) (*http.Response, error) {
	type reply struct {
		resp *http.Response
		err  error
	}
	replies := make(chan reply, 1)
	start(req.Context(), func() {
		got := reply{err: engine.ErrGoexit}
		defer func() {
			// Unlock first. Once the SDK sees the end of the response, its function may return.
			<-lock
			client.End(got.err)
			replies <- got
		}()
		got.resp, got.err = try()
	})

	select {
	case stream := <-client.Stream():
		return stream, nil
	case <-req.Context().Done():
		return nil, httpcall.ContextError(req.Context())
	case got := <-replies:
		if client.HasStream() { // The stream opened and ended before this select ran.
			return <-client.Stream(), nil
		}
		return got.resp, got.err
	}
}

// cloneRequest returns a copy of req with its own header, and its own bytes for the strings that
// describe the request.
func cloneRequest(req *http.Request) *http.Request {
	clone := req.WithContext(req.Context())
	clone.Header = headers.Clone(req.Header)
	clone.Trailer = headers.Clone(req.Trailer)

	u := *req.URL
	clone.URL = &u
	for _, s := range []*string{&clone.Method, &clone.Host, &u.Scheme, &u.Opaque, &u.Host, &u.Path, &u.RawPath, &u.RawQuery} {
		*s = strings.Clone(*s)
	}
	return clone
}
