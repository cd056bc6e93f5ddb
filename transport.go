package intentlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// OutcomeHeader is the header in which [Worker.Client] adds the recorded outcome to each
// response: "confirmed", "rejected", "held" or "abandoned". Streamed responses don't have
// it, because their outcome is known only at their end.
const OutcomeHeader = "Intentlog-Outcome"

// ErrBodyNotStored reports that the request took effect, but that its response body isn't
// in the log: it was longer than Target.MaxResponse, or an operator or a lookup confirmed the
// effect. A client that repeats such a request gets this error when it reads the response
// body, and [Worker.Call] returns it if the client fails.
var ErrBodyNotStored = errors.New("request took effect, but its response body was not stored")

// maxRefusals limits the error responses that an SDK receives for one request. Most SDKs stop
// retrying earlier. Others would retry forever, and get the same response from the log.
const maxRefusals = 12

// Client returns an HTTP client that makes the requests of an existing SDK durable. Pass
// the client to the SDK, and call the SDK within [Worker.Call]:
//
//	sc := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackends(w.Client())))
//	err := w.Call(ctx, "order-1729", "charge", func(ctx context.Context) (err error) {
//		pi, err = sc.V1PaymentIntents.Create(ctx, params)
//		return err
//	})
//
// A request's URL must be below the Base of one of the worker's targets, or belong to a
// target that Options.FindTarget returns.
//
// Requests without effects are sent and not recorded. These are requests with the methods
// GET, HEAD, OPTIONS and TRACE, those that match HTTP.SafePaths or HTTP.IsQuery of the
// contract, and logins, such as OAuth token requests. Target.Auth signs them if the SDK
// didn't, except for logins.
//
// The SDK receives the service's responses and returns its usual errors. It receives a
// [HeldError] instead if there was no response, if an earlier request may have taken effect
// although the last one was rejected, or if the SDK keeps retrying.
func (w *Worker) Client() *http.Client { return &http.Client{Transport: &transport{w: w}} }

// ClientFor returns a client like that of [Worker.Client], for SDKs that don't pass on the
// caller's context. All its requests belong to the [Worker.Call] that ctx comes from.
func (w *Worker) ClientFor(ctx context.Context) *http.Client {
	return &http.Client{Transport: &transport{w: w, bound: ctx}}
}

// transport sends the requests of [Worker.Client].
type transport struct {
	w      *Worker
	bound  context.Context // of [Worker.ClientFor]; nil to use the request's context
	warned sync.Map        // targets whose missing credentials were logged
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.bound == nil {
		return t.roundTrip(req.WithContext(req.Context())) // a copy, whose body may be replaced
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	if t.bound.Err() != nil { // AfterFunc would cancel it a moment later
		cancel(context.Cause(t.bound))
	}
	stop := context.AfterFunc(t.bound, func() { cancel(context.Cause(t.bound)) })
	end := func() {
		stop() // otherwise the bound context keeps a reference to the request
		cancel(nil)
	}
	resp, err := t.roundTrip(req.WithContext(valuesContext{ctx, t.bound}))
	if err != nil {
		end()
		return nil, err
	}
	if _, upgraded := resp.Body.(io.Writer); !upgraded {
		resp.Body = &lastRead{resp.Body, end}
	}
	return resp, nil
}

// lastRead is a response body that calls end when it is closed.
type lastRead struct {
	io.ReadCloser
	end func()
}

func (b *lastRead) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

func (t *transport) roundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	call, _ := ctx.Value(callKey{}).(*sdkCall)
	if call != nil {
		call.requested.Store(true)
	}
	target, path, svc, err := t.w.services.at(ctx, req.URL)
	switch {
	case httpcall.Signing(ctx) || httpcall.IsLogin(req):
		if svc == nil {
			return http.DefaultTransport.RoundTrip(req)
		}
		return svc.web.Transport.RoundTrip(req)
	case svc == nil && httpcall.Safe(req.Method):
		return http.DefaultTransport.RoundTrip(req)
	case svc != nil && (httpcall.Safe(req.Method) || svc.web.SafePath(path)):
		return svc.web.Pass(req)
	}
	if req.Body != nil {
		defer req.Body.Close()
	}
	if err != nil {
		return nil, call.refuse(err)
	}
	saved, err := svc.web.Save(req, target, path)
	if err == nil && svc.web.IsQuery(saved.Intent) {
		return svc.web.Pass(req)
	}
	if call == nil {
		return nil, noEffect{fmt.Errorf("%w: %s %s outside Worker.Call: call the SDK within Worker.Call and pass on its context, or use Worker.ClientFor; "+
			"if the request has no effect, add its path to HTTP.SafePaths",
			intent.ErrInvalid, req.Method, req.URL.Path)}
	}
	want := engine.Request{Intent: saved.Intent, Also: saved.Also, Missing: saved.Terms.Missing, Direct: true}
	if errors.Is(err, intent.ErrInvalid) { // report ErrMismatch if the name is already recorded
		want, err = engine.Request{Wrong: err}, nil
	}
	if err != nil {
		return nil, call.refuse(fmt.Errorf("action %q: %w", ids.Action(call.job, call.name), err))
	}
	if missing := want.Missing; len(missing) > 0 && svc.web.Auth == nil {
		if _, reported := t.warned.LoadOrStore(target, true); !reported {
			t.w.logger.WarnContext(ctx, "retries will lack client credentials",
				"target", target, "headers", missing, "hint", "set Target.Auth")
		}
	}
	leave := call.enter(svc.Service, want.Intent)
	resp, err := call.perform(req, svc, want)
	leave(resp, err)
	return resp, err
}

// valuesContext is a context that also has the values of a second one.
type valuesContext struct {
	context.Context
	more context.Context
}

func (b valuesContext) Value(key any) any {
	if v := b.Context.Value(key); v != nil {
		return v
	}
	return b.more.Value(key)
}

// recordedResponse returns the recorded response, and reports whether the client may receive it. It may
// not if the response would misrepresent the outcome.
func recordedResponse(out engine.Outcome, r *receipt.Receipt, err error) (kept receipt.Response, ok bool) {
	kept = out.Response
	rejected, no := errors.AsType[*RejectedError](err)
	switch {
	case err == nil:
		return r.Response, true
	case no && kept.Code == 0: // rejected by an operator
		return receipt.Response{
			Code: http.StatusUnprocessableEntity, Header: http.Header{"Content-Type": {"text/plain"}}, Body: []byte(rejected.Error()),
		}, true
	case no:
		return kept, true
	case !errors.As(err, new(*HeldError)) && !errors.Is(err, ErrAbandoned), out.Waiting != "", kept.Code == 0:
		return kept, false
	case kept.Code >= 300 && kept.Code < 400: // many SDKs treat a redirect as a success
		return kept, false
	}
	return kept, !out.Doubt || kept.Code >= 500
}

// rebuilt returns a recorded response as an [http.Response]. If an operator confirmed the
// action and there is no response, the status is 200 and the body can't be read.
func rebuilt(req *http.Request, a receipt.Response, status history.Status) *http.Response {
	missing := len(a.Body) == 0 && (a.Code == 0 || a.Header.Get("Repr-Digest") != "" && a.Header.Get("Content-Length") != "0")
	if a.Code == 0 {
		a.Code = http.StatusOK
	}
	resp := &http.Response{
		Status: strconv.Itoa(a.Code) + " " + http.StatusText(a.Code), StatusCode: a.Code,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: req,
		Header: a.Header.Clone(), Body: io.NopCloser(bytes.NewReader(a.Body)), ContentLength: int64(len(a.Body)),
	}
	if resp.Header == nil {
		resp.Header = http.Header{}
	}
	if len(a.Body) > 0 && strings.HasPrefix(a.Header.Get("Content-Type"), "application/grpc") {
		resp.Trailer = http.Header{} // where gRPC expects its status after a body
		for _, name := range []string{"Grpc-Status", "Grpc-Message", "Grpc-Status-Details-Bin"} {
			if values := resp.Header[name]; values != nil {
				resp.Trailer[name] = values
				delete(resp.Header, name)
			}
		}
	}
	if missing {
		reason := errors.New("response body was not stored")
		if status == history.Confirmed {
			reason = ErrBodyNotStored
		}
		resp.ContentLength, resp.Body = -1, missingBody{reason}
	}
	return resp
}

type missingBody struct{ error }

func (n missingBody) Read([]byte) (int, error) { return 0, n.error }
func (n missingBody) Close() error             { return nil }

// at returns the target of a URL: the one in Options.Targets with the longest matching base,
// or else the one that Options.FindTarget returns.
func (s *services) at(ctx context.Context, u *url.URL) (target, path string, svc *service, err error) {
	best := -1
	for name, other := range s.named {
		if other.web == nil {
			continue
		}
		if rest, length, ok := other.web.Below(u); ok && length > best {
			target, path, svc, best = name, rest, other, length
		}
	}
	switch {
	case svc != nil:
		return target, path, svc, nil
	case s.find == nil:
		return "", "", nil, fmt.Errorf("%w: no target has a Base for %s://%s", ErrUnknownTarget, u.Scheme, u.Host)
	}
	if target, err = s.nameOf(ctx, u); err != nil {
		return "", "", nil, err
	}
	if svc, err = s.service(ctx, target); err != nil {
		return "", "", nil, err
	}
	if svc.web != nil {
		if path, _, ok := svc.web.Below(u); ok {
			return target, path, svc, nil
		}
	}
	return "", "", nil, fmt.Errorf("%w: the Base of target %q does not match the URL at %s", ErrUnknownTarget, target, u.Host)
}
