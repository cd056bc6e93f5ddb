package intenttest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/receipt"
)

// An Effect describes a request that has taken effect or is pending.
type Effect struct {
	Key    string // the idempotency key; empty if the request had none
	Method string
	Path   string // relative to the service's base URL, without the query
	Body   string
}

// A Service is a fake HTTP service. It records an effect for each request, unless the request
// repeats an earlier one and the contract promises that repetitions have no effect. Reads, logins
// and requests that match the contract's HTTP.NoEffect are not effects.
//
// The service runs in memory, so it works in a [testing/synctest] bubble. It opens a socket only if
// you call [Service.URL].
//
// Set the fields before calling [Service.Target].
type Service struct {
	// Base is the base URL of the service's target. Set it to the real service's URL to test an SDK
	// that isn't configured with [Service.URL]. Whatever it is, every request that the worker or
	// its client sends to the target arrives at this fake. The default is a made-up URL, which the
	// worker's client treats as the same as [Service.URL].
	Base string

	// Body returns the response body for the n-th effect, counting from 1. The contract judges it,
	// so it must look like the real service's. A body that begins with "data:" or "event:" is sent
	// as an event stream.
	//
	// The default is a small JSON object, such as {"id":"effect-1"}, that counts as an effect under
	// any contract. It also has the ID in the field that Contract.Reference names.
	Body func(n int) string

	// Status is the status of successful responses. Defaults to 200, or to the real service's usual
	// status with the built-in contracts for GitHub, PagerDuty and SendGrid.
	Status int

	// Reads handles the requests that have no effect. The default responds with a JSON object that
	// passes for an OAuth access token.
	Reads http.Handler

	tb       testing.TB
	contract receipt.Contract

	host       string            // of the default Base
	inMemory   http.RoundTripper // reaches the service without a socket
	listen     func() string     // opens the socket once, and returns its URL
	socketHost atomic.Value      // a string, once the socket is open

	// mu guards the fields below.
	mu       sync.Mutex
	objects  []object
	requests int
	faults   []behavior
	logs     []*log // the logs of the workers that use the service
}

// object is what the service has created for a request.
type object struct {
	Effect

	// actionKey is the value of the key header or of actionHeader. It is empty if the request
	// didn't come from a worker.
	actionKey string
	state     string // "pending", then "succeeded" or "failed"; empty if it was never pending
}

// actionHeader carries the action's key if the contract has no header for it. Without it, the
// lookup couldn't tell apart two actions that send the same request.
const actionHeader = "Intenttest-Action"

// services numbers the services. Each needs a host of its own, because that is how a worker tells
// them apart.
var services atomic.Int64

// NewService starts a service that deduplicates requests as the given contract promises, but
// doesn't replay error responses. The contract may be one from package provider or your own. The
// service is closed when the test ends.
func NewService(tb testing.TB, contract receipt.Contract) *Service {
	tb.Helper()

	s := &Service{tb: tb, contract: contract, host: fmt.Sprintf("intenttest-%d.invalid", services.Add(1))}
	s.inMemory = httptest.NewTestServer(tb, http.HandlerFunc(s.serve)).Client().Transport

	socket := httptest.NewTestServer(tb, http.HandlerFunc(s.serve))
	s.listen = sync.OnceValue(func() string {
		socket.Start()
		s.socketHost.Store(socket.Listener.Addr().String())
		return socket.URL
	})
	return s
}

// URL makes the service listen on a local socket too, and returns its URL. Use it to configure an
// SDK or any other client.
//
// Don't call URL in a synctest bubble, where time stands still while a socket is open. Set
// [Service].Base there, or give the SDK the Base of [Service.Target].
func (s *Service) URL() string { return s.listen() }

// Target returns a target that sends its requests to the service. It has no Auth; add one if the
// worker has to resend an SDK's request by itself.
//
// The target's contract makes the same promises and checks as the original, with these differences:
//
//   - If it has a Lookup, that searches the recorded effects. It finds every effect, even where the
//     real lookup needs the action's ID in the request.
//   - If it has a FromService, that accepts any response except a web page.
//   - The service's default bodies bypass ParseResponse, ParseObject and ObjectIsResponse.
func (s *Service) Target() intentlog.Target {
	c := s.contract
	if c.HTTP.KeyHeader == "-" {
		c.HTTP.KeyHeader = actionHeader
	}
	if c.Lookup != nil {
		c.Lookup = s.lookup
	}
	if c.HTTP.FromService != nil {
		c.HTTP.FromService = func(resp receipt.Response) bool {
			return httpbody.MediaType(resp.Header.Get("Content-Type")) != "text/html"
		}
	}

	if parse := c.HTTP.ParseResponse; parse != nil {
		c.HTTP.ParseResponse = func(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
			if id := s.defaultID(resp.Body); id != "" {
				return &receipt.Receipt{Reference: id}, nil
			}
			return parse(r, resp)
		}
	}
	if parse := c.ParseObject; parse != nil {
		byStatus := receipt.ByField("status", map[string]error{
			"": nil, "succeeded": nil, "pending": receipt.ErrPending, "failed": receipt.ErrRejected,
		})
		c.ParseObject = func(r receipt.Request, body []byte) (string, error) {
			if id := s.defaultID(body); id != "" {
				_, err := byStatus(r, body)
				return id, err
			}
			return parse(r, body)
		}
	}
	if isResponse := c.HTTP.ObjectIsResponse; isResponse != nil {
		c.HTTP.ObjectIsResponse = func(r receipt.Request, body []byte) bool {
			return s.defaultID(body) != "" || isResponse(r, body)
		}
	}

	return intentlog.Target{Base: cmp.Or(s.Base, "http://"+s.host), Contract: c, Transport: transport{s}, Timeout: 5 * time.Second}
}

// transport sends every request to a [Service], whatever its host. It also lets [Open] recognize
// the service's targets, and register the worker's log for [Crash].
type transport struct{ service *Service }

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	return t.service.inMemory.RoundTrip(r)
}

// IsAlias lets the worker's client recognize [Service.URL] as the default Base.
func (t transport) IsAlias(alias, host string) bool {
	return host == t.service.host && alias == t.service.socketHost.Load()
}

// Effects returns the recorded effects in order. It includes pending effects, but not failed ones.
func (s *Service) Effects() []Effect {
	s.mu.Lock()
	defer s.mu.Unlock()

	var effects []Effect
	for _, o := range s.objects {
		if o.state != "failed" {
			effects = append(effects, o.Effect)
		}
	}
	return effects
}

// Requests returns the number of requests that the service has received, including those that had
// no effect.
func (s *Service) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.requests
}

// Settle makes the oldest pending effect succeed or fail, which the lookup reports from then on. It
// returns the object that a webhook would contain, for recovery.Report or Worker.Report. If no
// effect is pending, the test fails.
func (s *Service) Settle(succeeds bool) []byte {
	s.tb.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.IndexFunc(s.objects, func(o object) bool { return o.state == "pending" })
	if i < 0 {
		s.tb.Error("intenttest: Settle: no effect is pending; call Next(intenttest.Pending) before the request")
		return nil
	}

	s.objects[i].state = "failed"
	if succeeds {
		s.objects[i].state = "succeeded"
	}
	return s.responseFor(i).Body
}

func (s *Service) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	in := intent.Intent{Method: r.Method, Path: s.belowBase(r.URL.RequestURI()), Header: r.Header, Payload: body}

	s.mu.Lock()
	s.requests++
	s.mu.Unlock()

	if s.isRead(in) {
		r.Body = io.NopCloser(bytes.NewReader(body))
		if s.Reads != nil {
			s.Reads.ServeHTTP(w, r)
		} else {
			defaultRead(w, r)
		}
		return
	}

	resp, responds := s.perform(in)
	if !responds {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(resp.Body) // the client may be gone
}

// belowBase removes the path of Base from the start of a request's path.
func (s *Service) belowBase(path string) string {
	base, err := url.Parse(s.Base)
	if err != nil {
		return path // worker.Open reports this
	}
	return strings.TrimPrefix(path, strings.TrimSuffix(base.EscapedPath(), "/"))
}

// keyOf returns a request's idempotency key, or "" if it isn't sent in a header.
func (s *Service) keyOf(in intent.Intent) string {
	return in.Header.Get(cmp.Or(s.contract.HTTP.KeyHeader, "Idempotency-Key"))
}

// actionKeyOf returns the key that a worker adds to the request of an action, or "".
func (s *Service) actionKeyOf(in intent.Intent) string {
	return cmp.Or(s.keyOf(in), in.Header.Get(actionHeader))
}

// isRead reports whether a request has no effect. It follows the rules by which Worker.Call lets a
// request pass without recording it.
func (s *Service) isRead(in intent.Intent) bool {
	request := pattern.Request{Method: in.Method, Path: in.Path, Header: in.Header}
	if httpbody.IsForm(in.Header.Get("Content-Type")) {
		request.Form = pattern.Form{Encoded: string(in.Payload), Unreadable: in.Header.Get("Content-Encoding") != ""}
	}

	if pattern.MatchAny(s.contract.HTTP.NoEffect, request) {
		return true
	}
	if s.actionKeyOf(in) != "" {
		return false // even a GET can be an action
	}

	form, _ := url.ParseQuery(request.Form.Encoded) // a malformed form is not a login
	isLogin := form.Has("grant_type")
	return isLogin || in.Method == http.MethodGet || in.Method == http.MethodHead || in.Method == http.MethodOptions
}

// perform handles a request for an effect, with the next fault if there is one.
func (s *Service) perform(in intent.Intent) (_ receipt.Response, responds bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	fault := noFault
	if len(s.faults) > 0 {
		fault = s.faults[0]
		s.faults = s.faults[1:]
	}

	if fault.pending && s.contract.ParseObject == nil {
		s.tb.Error("intenttest.Pending: the worker will take the response for a success; set the contract's ParseObject")
	}
	if fault.crash && len(s.logs) == 0 {
		s.tb.Error("intenttest.Crash: there is no worker to crash; open it with intenttest.Open")
	}

	if !fault.effect {
		header := http.Header{"Content-Type": {contentTypeOf(fault.body)}}
		return receipt.Response{StatusCode: fault.status, Header: header, Body: []byte(fault.body)}, fault.responds
	}

	resp := s.responseFor(s.record(in, fault.pending))
	if fault.crash {
		for _, log := range s.logs {
			_ = log.Close() // it may be closed already
		}
	}
	return resp, fault.responds
}

// record creates an object for a request, unless the contract promises to deduplicate it. It
// returns the object's index.
func (s *Service) record(in intent.Intent, pending bool) int {
	o := object{Effect: effectOf(in), actionKey: s.actionKeyOf(in)}
	o.Key = s.keyOf(in)
	if pending {
		o.state = "pending"
	}

	promises := s.contract.EndpointOf(in)
	hasKey := o.Key != "" || s.contract.HTTP.KeyHeader == "-" // in which case the key is in the body
	if promises.Repeatable || (promises.KeyTTL > 0 && hasKey) {
		isSame := func(earlier object) bool {
			return (o.actionKey != "" && earlier.actionKey == o.actionKey) || earlier.Effect == o.Effect
		}
		if i := slices.IndexFunc(s.objects, isSame); i >= 0 {
			return i
		}
	}

	s.objects = append(s.objects, o)
	return len(s.objects) - 1
}

// effectOf describes a request, except for its key.
func effectOf(in intent.Intent) Effect {
	path, _, _ := strings.Cut(in.Path, "?")
	if unescaped, err := url.PathUnescape(path); err == nil {
		path = unescaped
	}
	return Effect{Method: in.Method, Path: path, Body: string(in.Payload)}
}

// lookup finds an action's object by its key. The body is no good for that, since the recorded one
// lacks the credentials that were sent. It is compared only for a request that a program has sent
// with its own HTTP code, without any key.
func (s *Service) lookup(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.IndexFunc(s.objects, func(o object) bool {
		return o.actionKey == r.Key || (o.actionKey == "" && o.Effect == effectOf(r.Intent))
	})
	if i < 0 {
		return nil, receipt.ErrAbsent
	}

	resp := s.responseFor(i)
	return &receipt.Receipt{Key: r.Key, Reference: s.defaultID(resp.Body), Response: resp}, nil
}
