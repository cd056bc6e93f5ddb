package sdktest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// client is a client library with the service that it is made for.
type client struct {
	name string
	// pattern names the action's request, in the syntax of a contract's patterns.
	pattern string
	// keys is set if the service supports idempotency keys. Unless alwaysKeys is set, the
	// scenarios also run without them.
	keys, alwaysKeys bool
	http2            bool // the client requires HTTP/2
	// found is set if the contract's lookup can find the request's effect.
	found bool
	// needsSDK is set if only the SDK has the credentials, so a recovery can't send the request.
	needsSDK bool
	// busyInDoubt is set if the service's rate limit response doesn't prove that nothing happened.
	busyInDoubt bool
	target      intentlog.Target
	login       intentlog.Target // another service that it logs in to; may be zero
	vendor      vendor
	below       func(http.RoundTripper) http.RoundTripper // goes between the worker and the service; may be nil

	do     func(ctx context.Context, w *worker.Worker) (id string, err error)
	stream func(ctx context.Context, w *worker.Worker) (events int, err error)
	// own reports whether an error is the client's own one for a refusal by the service.
	own func(error) bool
}

// vendor defines a service's responses.
type vendor struct {
	header [2]string // the name and value that mark its own responses; may be zero
	// effect reports whether a request asks for the effect. Nil: all but the safe methods.
	effect func(r *http.Request, body []byte) bool
	key    func(r *http.Request, body []byte) string // nil: the Idempotency-Key
	done   func(w http.ResponseWriter, r *http.Request, e effect, pad string)
	refuse func(w http.ResponseWriter, r *http.Request)
	busy   func(w http.ResponseWriter, r *http.Request)
	allow  func(r *http.Request) bool // checks credentials; may be nil
	deny   func(w http.ResponseWriter)
	// other handles requests without an effect.
	other func(w http.ResponseWriter, r *http.Request, effects []effect)
}

// effect is an entry of the service's ledger.
type effect struct {
	n    int
	key  string
	path string
	body []byte
}

// fault is what goes wrong with one request for the effect.
type fault uint8

const (
	lose   fault = iota + 1 // the effect happens, the response is cut
	refuse                  // the service refuses the request
	busy                    // the service throttles the request
	crash                   // the effect happens, and the worker dies
	long                    // the response is longer than the log keeps
)

// world is one service with its ledger, and one log.
type world struct {
	client
	keeps   bool
	srv     *httptest.Server
	log     *memstore.Store
	worker  *worker.Worker
	down    atomic.Bool
	kill    func() // ends the call of a crashed worker
	lastErr error  // what the client returned last

	// mu guards the ledger.
	mu      sync.Mutex
	effects []effect
	sends   int
	faults  []fault
}

func newWorld(t *testing.T, c client, keeps bool) *world {
	s := &world{client: c, keeps: keeps, log: memstore.New(nil)}
	s.srv = httptest.NewUnstartedServer(s)
	s.srv.EnableHTTP2 = keeps || c.http2               // the other cases cover HTTP/1.1
	s.srv.Config.ErrorLog = log.New(io.Discard, "", 0) // responses are cut on purpose
	s.srv.StartTLS()
	require.NoError(t, s.startWorker(t.Context()))
	t.Cleanup(s.close)
	return s
}

// startWorker starts a new incarnation of the worker.
func (s *world) startWorker(ctx context.Context) (err error) {
	t := s.target
	if !s.keeps {
		t.Contract.KeyTTL = 0
		t.Contract.Endpoints = nil
	}
	t.Transport = s.transport()
	if s.below != nil {
		t.Transport = s.below(t.Transport)
	}
	login := s.login
	login.Base = cmp.Or(login.Base, "https://login.example")
	login.Transport = s.transport()
	s.worker, err = worker.Open(ctx, s.log, &worker.Options{WorkerID: "clients", Targets: intentlog.Targets{"service": t, "login": login}})
	return err
}

// transport reaches the server under every host name.
func (s *world) transport() *http.Transport {
	return &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			addr := s.srv.Listener.Addr().String()
			if s.down.Load() {
				addr = "127.0.0.1:1" // a closed port
			}
			return (&net.Dialer{Timeout: time.Minute}).DialContext(ctx, network, addr)
		},
	}
}

func (s *world) close() {
	_ = s.worker.Close()
	s.srv.CloseClientConnections()
	s.srv.Close()
}

// next injects faults into the next requests for the effect.
func (s *world) next(faults ...fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, faults...)
}

func (s *world) counted() (sends, effects int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sends, len(s.effects)
}

// ServeHTTP is the service.
func (s *world) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if name, value := s.vendor.header[0], s.vendor.header[1]; name != "" {
		w.Header().Set(name, value)
	}
	if s.vendor.allow != nil && !s.vendor.allow(r) {
		s.vendor.deny(w)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	asks := r.Method != http.MethodGet && r.Method != http.MethodHead
	if s.vendor.effect != nil {
		asks = s.vendor.effect(r, body)
	}
	if !asks {
		s.vendor.other(w, r, s.effects)
		return
	}
	s.sends++
	now := fault(0)
	if len(s.faults) > 0 {
		now = s.faults[0]
		s.faults = s.faults[1:]
	}
	switch now {
	case refuse:
		s.vendor.refuse(w, r)
		return
	case busy:
		s.vendor.busy(w, r)
		return
	}
	e := s.commit(r, body)
	switch now {
	case crash:
		_ = s.log.Close()
		time.AfterFunc(time.Second, s.kill) // some clients would retry for long
		panic(http.ErrAbortHandler)
	case lose:
		panic(http.ErrAbortHandler)
	}
	pad := ""
	if now == long {
		pad = padding
	}
	s.vendor.done(w, r, e, pad)
}

// commit records an effect, unless the service keeps keys and has seen this one.
func (s *world) commit(r *http.Request, body []byte) effect {
	key := r.Header.Get("Idempotency-Key")
	if s.vendor.key != nil {
		key = s.vendor.key(r, body)
	}
	for _, e := range s.effects {
		if s.keeps && key != "" && e.key == key {
			return e
		}
	}
	e := effect{n: len(s.effects) + 1, key: key, path: r.URL.Path, body: body}
	s.effects = append(s.effects, e)
	return e
}
