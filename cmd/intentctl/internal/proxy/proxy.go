// Package proxy implements intentctl proxy, which lets programs in other languages use a worker
// over HTTP. The protocol and the configuration file are documented in docs/proxy.md.
package proxy

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/internal/sdkcall"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// The headers of the proxy's protocol, in addition to [worker.OutcomeHeader].
const (
	actionHeader  = "Intentlog-Action"
	expiresHeader = "Intentlog-Expires"
	tokenHeader   = "Intentlog-Token"
	reasonHeader  = "Intentlog-Reason"
	bodyHeader    = "Intentlog-Body"
)

// readTimeout limits how long a client may take to send a request, so that a body that never ends
// doesn't occupy the proxy forever. It doesn't limit the time until the response.
const readTimeout = time.Minute

// shutdownTimeout is how long a stopping proxy waits for requests in flight. Worker.Close would
// wait less than half as long, and every request that is canceled may need manual review.
const shutdownTimeout = time.Minute

// Serve runs the proxy and its worker until ctx ends. It then waits up to a minute for the requests
// in flight to be recorded, and returns nil. It doesn't close the log.
//
// listenAddr defaults to 127.0.0.1:7777. logger may be nil. The address that the proxy listens on
// is logged at level Info.
func Serve(ctx context.Context, log store.WorkerStore, configFile, listenAddr string, logger *slog.Logger) error {
	config, err := readConfig(configFile)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", cmp.Or(listenAddr, "127.0.0.1:7777"))
	if err != nil {
		return err
	}
	defer listener.Close()
	return serve(ctx, log, config, listener, safelog.New(logger))
}

func serve(ctx context.Context, log store.WorkerStore, config *config, listener net.Listener, logger *slog.Logger) error {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: config.targets, Retention: config.retention, Logger: logger})
	switch {
	case err != nil && ctx.Err() != nil:
		return nil // The caller asked for the shutdown before the proxy had started.
	case err != nil:
		return err
	}

	server := &http.Server{
		Handler:           &proxy{worker: w, services: config.services, token: config.token},
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       readTimeout,
		IdleTimeout:       -1, // The default, ReadTimeout, would race with clients that reuse a connection.
		ErrorLog:          newErrorLog(logger),

		DisableGeneralOptionsHandler: true, // It would answer without asking for the token.
	}

	logger.InfoContext(ctx, "proxy is listening", "url", "http://"+listener.Addr().String())

	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return w.Run(running) })
	group.Go(func() error { return server.Serve(listener) })
	<-running.Done()

	// Shut the worker down before the server, so that handlers that are only waiting return
	// promptly.
	_ = listener.Close()
	deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := w.Shutdown(deadline); err != nil {
		logger.WarnContext(ctx, "canceled the requests that were still in flight at shutdown; the next proxy or worker recovers them",
			"waited", shutdownTimeout)
	}

	// Clients get only a moment to read their responses. One that misses its response gets the
	// recorded outcome when it repeats the request.
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()

	_ = server.Shutdown(grace)
	_ = server.Close()

	err = group.Wait()
	if ctx.Err() != nil {
		return nil // The caller asked for the shutdown.
	}
	return err
}

// proxy is the HTTP handler. Clients authenticate to it with a shared token, and never see the
// targets' credentials.
type proxy struct {
	worker   *worker.Worker
	services map[string]*httpcall.Service // by target
	token    string

	healthChecks singleflight.Group
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The server has no idle timeout, so only a client with the token may keep its connection.
	hasToken := p.takeToken(r.Header)
	if !hasToken {
		w.Header().Set("Connection", "close")
	}

	if r.URL.Path == healthPath && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		p.health(w, r)
		return
	}

	if !hasToken {
		w.Header().Set("WWW-Authenticate", "Bearer")
		writeError(w, http.StatusUnauthorized, "invalid", errors.New("the proxy's token is missing or wrong; send it as Authorization: Bearer TOKEN"))
		return
	}

	// Only the server may close the body. After a timeout, the library closes it in the background,
	// and the server could then keep the connection and take the rest of the body for a new
	// request.
	r = r.WithContext(r.Context()) // a copy, because the server still uses the original
	if r.Body != http.NoBody {
		r.Body = io.NopCloser(r.Body)
	}

	target, path := splitTarget(r.RequestURI)
	switch service := p.services[target]; {
	case r.Method == http.MethodPost && r.RequestURI == "/-/cancel":
		p.update(w, r, p.cancel)
	case r.Method == http.MethodPost && r.RequestURI == "/-/report":
		p.update(w, r, p.worker.Report)
	case service == nil:
		writeError(w, http.StatusNotFound, "invalid", fmt.Errorf("target %s isn't in the proxy's configuration; use /TARGET/PATH, POST /-/cancel or POST /-/report", ids.Quote(target)))
	case r.Header[actionHeader] != nil:
		p.perform(w, r, target, path)
	default:
		forward(w, r, service, path)
	}
}

// takeToken reports whether a request carries the proxy's token, and removes the headers that
// contain it so that the service never sees it. It looks in several places, because a client may
// give the token to an SDK as its API key, and SDKs differ in where they put that.
func (p *proxy) takeToken(h http.Header) (found bool) {
	isToken := func(text string) bool { return subtle.ConstantTimeCompare([]byte(text), []byte(p.token)) == 1 }
	user, password, _ := (&http.Request{Header: h}).BasicAuth()
	for name, candidates := range map[string][]string{
		"Authorization": {strings.TrimPrefix(h.Get("Authorization"), "Bearer "), user, password},
		"X-Api-Key":     {h.Get("X-Api-Key")},
		tokenHeader:     {h.Get(tokenHeader)},
	} {
		if slices.ContainsFunc(candidates, isToken) {
			h.Del(name)
			found = true
		}
	}
	return found
}

// splitTarget splits /TARGET/PATH?QUERY. The path and the query are not unescaped, so that the
// service receives them as the client wrote them.
func splitTarget(uri string) (target, path string) {
	target = strings.TrimPrefix(uri, "/")
	if end := strings.IndexAny(target, "/?"); end >= 0 {
		path = target[end:]
		target = target[:end]
	}
	target, _ = url.PathUnescape(target) // net/http has already refused invalid escapes.
	return target, path
}

// actionOf parses the Intentlog-Action header. Its errors wrap [intent.ErrInvalid].
func actionOf(r *http.Request) (job, name string, err error) {
	job, name = ids.Split(strings.Join(r.Header[actionHeader], ",")) // A repeated header is invalid, because of the comma.
	if err := ids.CheckAction(job, name); err != nil {
		return "", "", fmt.Errorf("%w: the header %s must have the form JOB/NAME: %w", intent.ErrInvalid, actionHeader, err)
	}
	return job, name, nil
}

// expiryOf parses the Intentlog-Expires header, and returns the zero time if there is none. Its
// errors wrap [intent.ErrInvalid].
func expiryOf(r *http.Request) (time.Time, error) {
	values := r.Header[expiresHeader]
	if values == nil {
		return time.Time{}, nil
	}
	expires, err := time.Parse(time.RFC3339, strings.Join(values, " "))
	if err != nil || expires.IsZero() {
		return time.Time{}, fmt.Errorf("%w: the header %s must be a time such as 2030-01-02T15:04:05Z", intent.ErrInvalid, expiresHeader)
	}
	return expires, nil
}

// outgoing converts a client's request to the one to send to the service. Its errors wrap
// [intent.ErrInvalid].
func outgoing(r *http.Request, service *httpcall.Service, path string) (*http.Request, error) {
	// Even unrecorded requests are checked, because the proxy adds credentials to them. TRACE would
	// echo those to the client, and ".." in the path would send them to another endpoint.
	if err := headers.Check(r.Method, path, nil); err != nil {
		return nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	req, err := http.NewRequestWithContext(r.Context(), r.Method, service.URL(path), r.Body)
	if err != nil {
		return nil, fmt.Errorf("%w: malformed URL", intent.ErrInvalid) // err contains the base URL, which may be a secret.
	}

	req.ContentLength = r.ContentLength
	req.Header = r.Header.Clone()
	maps.DeleteFunc(req.Header, func(name string, _ []string) bool {
		return headers.Connection(name) || slices.Contains([]string{actionHeader, expiresHeader, tokenHeader}, name)
	})
	return req, nil
}

// forward sends a request that isn't an action to the service, without recording it. It refuses
// requests that may have an effect.
func forward(w http.ResponseWriter, r *http.Request, service *httpcall.Service, path string) {
	// The service may answer while the transport is still reading the body. If that read then fails
	// on a malformed trailer, the server may not notice, and take the bytes after it for a new
	// request.
	if r.ContentLength < 0 {
		w.Header().Set("Connection", "close")
	}

	req, err := outgoing(r, service, path)
	if err != nil {
		writeError(w, http.StatusBadRequest, "invalid", err)
		return
	}

	// Worker.Client can't be used here: it chooses the target by URL, and several may share a base.
	resp, err := (&sdkcall.Transport{Services: []*httpcall.Service{service}}).RoundTrip(req)
	switch {
	case errors.Is(err, intentlog.ErrUnexpectedRequest):
		writeError(w, http.StatusBadRequest, "invalid", fmt.Errorf("%.40s %.320s may have an effect, so it wasn't sent; name the action with the header "+
			"%s: JOB/NAME, or if it has no effect, add it to no_effect in the target's contract", r.Method, r.URL.EscapedPath(), actionHeader))
	case err != nil:
		writeError(w, http.StatusBadGateway, "", err)
	default:
		abortIf(relay(w, resp.StatusCode, "", resp))
	}
}

// perform records and sends a request as an action, and responds with its outcome.
func (p *proxy) perform(w http.ResponseWriter, r *http.Request, target, path string) {
	job, name, actionErr := actionOf(r)
	expires, expiryErr := expiryOf(r)
	req, requestErr := outgoing(r, p.services[target], path)
	if err := cmp.Or(actionErr, expiryErr, requestErr); err != nil {
		writeOutcome(w, nil, err)
		return
	}

	var resp *http.Response
	isStream := false
	anyRequest := intent.Pattern{Target: target, Request: "/{path...}", Expires: expires}
	err := p.worker.Call(r.Context(), job, name, anyRequest, func(ctx context.Context) (err error) {
		resp, err = sdkcall.Perform(req.WithContext(ctx), path)
		if err != nil {
			return err
		}
		if resp.Header.Get(worker.OutcomeHeader) != "" {
			return nil // The response is complete, and its outcome is recorded.
		}

		// The service is streaming, so the outcome isn't known until the stream ends. The client
		// must not see a complete body before the outcome is recorded, which a Content-Length would
		// allow.
		resp.Header.Del("Content-Length")

		// A failed stream is signaled by breaking the connection. HTTP/1.0 has no chunked encoding,
		// so its clients would take that for the end of the body. They get the whole stream at
		// once.
		if !r.ProtoAtLeast(1, 1) {
			resp.Body = buffered(resp.Body)
			return nil
		}

		isStream = true
		return relay(w, http.StatusOK, "streaming", resp)
	})

	if isStream {
		abortIf(err)
		return
	}

	writeOutcome(w, resp, err)
}

// buffered reads a stream to its end, and returns a copy. If the stream fails or is too long, it
// returns the closed stream instead, whose reads fail.
func buffered(stream io.ReadCloser) io.ReadCloser {
	const maxSize = 16 << 20
	defer stream.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, stream, maxSize))
	if err != nil {
		return stream
	}
	return io.NopCloser(bytes.NewReader(body))
}

// writeOutcome responds with the result of Worker.Call. resp is the service's response, or nil.
//
// The status code is derived from the outcome, because the service's own can be misleading: it may
// answer 200 for a payment that is pending or declined, and 400 for the retry of one that
// succeeded.
func writeOutcome(w http.ResponseWriter, resp *http.Response, err error) {
	if resp != nil {
		defer resp.Body.Close()
	}

	rejected, isRejected := errors.AsType[*intentlog.RejectedError](err)
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case err == nil, resp != nil && errors.Is(err, receipt.ErrNoBody):
		status := resp.StatusCode
		if status/100 != 2 || status == http.StatusAccepted {
			status = http.StatusOK
		}
		writeRecorded(w, status, "confirmed", resp)
	case isPending && pending.Waiting != "":
		writeError(w, http.StatusServiceUnavailable, "waiting", err)
	case isPending && resp != nil:
		writeRecorded(w, http.StatusAccepted, "pending", resp)
	case isRejected:
		w.Header().Set(reasonHeader, string(rejected.Reason))
		switch {
		case resp == nil || rejected.Reason != receipt.ReasonRejected:
			writeError(w, http.StatusUnprocessableEntity, "rejected", err)
		case resp.StatusCode/100 == 4: // Keep the status, so that an SDK raises its usual error.
			writeRecorded(w, resp.StatusCode, "rejected", resp)
		default:
			writeRecorded(w, http.StatusUnprocessableEntity, "rejected", resp)
		}
	case isHeld && held.Waiting != "":
		writeError(w, http.StatusServiceUnavailable, "waiting", err)
	case isHeld:
		w.Header().Set(reasonHeader, string(held.Reason))
		if held.AutoResolves {
			w.Header().Set("Retry-After", "10")
		}
		if held.Response.StatusCode/100 == 2 && strings.Contains(held.Message, "in HTTP.ParseResponse") {
			err = fmt.Errorf("%w; if such a response is a success, add the request to trust_2xx in the proxy's contract", err)
		}
		writeError(w, http.StatusServiceUnavailable, "held", err)
	case errors.Is(err, intentlog.ErrAbandoned):
		writeError(w, http.StatusGatewayTimeout, "abandoned", err)
	case errors.Is(err, intentlog.ErrMismatch):
		writeError(w, http.StatusConflict, "mismatch", err)
	case errors.Is(err, intent.ErrInvalid), errors.Is(err, intentlog.ErrJobDone):
		writeError(w, http.StatusBadRequest, "invalid", err)
	default:
		writeError(w, http.StatusInternalServerError, "unknown", err)
	}
}

// update handles a cancellation or a report. It passes the action and the request's body to record.
func (p *proxy) update(w http.ResponseWriter, r *http.Request, record func(ctx context.Context, job, name string, body []byte) error) {
	job, name, actionErr := actionOf(r)
	body, bodyErr := httpcall.BufferBody(r)
	err := cmp.Or(actionErr, bodyErr)
	if err == nil {
		err = record(r.Context(), job, name, body)
	}

	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, intentlog.ErrNotRecorded):
		writeError(w, http.StatusNotFound, "", err)
	case errors.Is(err, intentlog.ErrTooLate), errors.Is(err, intentlog.ErrContradicted):
		writeError(w, http.StatusConflict, "", err)
	case errors.Is(err, intent.ErrInvalid), errors.Is(err, receipt.ReasonUnexpectedResponse):
		writeError(w, http.StatusBadRequest, "", err)
	default:
		writeError(w, http.StatusInternalServerError, "", err)
	}
}

// cancel cancels an action. body is empty, or a JSON object with the fields of a Cancellation.
func (p *proxy) cancel(ctx context.Context, job, name string, body []byte) error {
	var note intentlog.Cancellation
	var err error
	if len(body) > 0 {
		err = decodeStrictly(body, &note)
	}
	if err == nil && note.By != "" {
		err = history.CheckOperator(note.By)
	}
	if err != nil {
		return fmt.Errorf(`%w: the body must be empty or {"by": NAME, "why": TEXT, "stop": true}, in which each is optional: %w`, intent.ErrInvalid, err)
	}
	return p.worker.Cancel(ctx, job, name, note)
}

// writeRecorded relays a response whose outcome is recorded. If the body wasn't recorded, the
// client gets an empty one, and a header that says so.
func writeRecorded(w http.ResponseWriter, status int, outcome string, resp *http.Response) {
	body := bufio.NewReader(resp.Body)
	resp.Body = io.NopCloser(body)
	if _, err := body.Peek(1); err != nil && err != io.EOF {
		resp.Body = http.NoBody
		w.Header().Set(bodyHeader, "not-stored")
	}
	abortIf(relay(w, status, outcome, resp))
}

// relay copies a service's response to the client as it arrives, and closes it.
func relay(w http.ResponseWriter, status int, outcome string, resp *http.Response) error {
	defer resp.Body.Close()

	for name, values := range resp.Header {
		isHopByHop := headers.Connection(name) && name != "Content-Length"
		if !isHopByHop && !strings.HasPrefix(name, "Intentlog-") {
			w.Header()[name] = values
		}
	}
	if outcome != "" {
		w.Header().Set(worker.OutcomeHeader, outcome)
	}

	w.WriteHeader(status)
	_, err := io.Copy(flusher{w}, resp.Body)
	return err
}

// flusher flushes after each write. It fails if the client doesn't read for a minute.
type flusher struct{ w http.ResponseWriter }

func (f flusher) Write(data []byte) (int, error) {
	control := http.NewResponseController(f.w)
	_ = control.SetWriteDeadline(time.Now().Add(time.Minute))
	defer control.SetWriteDeadline(time.Time{}) // The service's stream may be idle for longer than that.
	n, err := f.w.Write(data)
	return n, cmp.Or(err, control.Flush())
}

// abortIf breaks the connection if err isn't nil, so that the client doesn't mistake a partial
// response for a complete one.
func abortIf(err error) {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}

// writeError writes an error response that comes from the proxy, not from the service.
func writeError(w http.ResponseWriter, status int, outcome string, err error) {
	w.Header().Set("Content-Type", "application/json")
	if outcome != "" {
		w.Header().Set(worker.OutcomeHeader, outcome)
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()}) // The client may have disconnected.
}
