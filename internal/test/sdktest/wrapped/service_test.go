package wrapped

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// A fault is what goes wrong with one write.
type fault string

const (
	lose   fault = "lose"   // the write takes effect, and the connection is cut
	refuse fault = "refuse" // the service refuses it for good
	busy   fault = "busy"   // the service throttles it
)

// A service is a fake that responds as its vendor documents. Its handler runs under mu.
type service struct {
	server *httptest.Server

	mu      sync.Mutex
	faults  []fault
	writes  int
	effects [][]byte          // the bodies of the writes that took effect
	keys    map[string]string // responses, by idempotency key
	deleted int               // SQS's messages that a consumer has deleted
	logins  int               // how often credentials were issued
}

type handler func(s *service, w http.ResponseWriter, r *http.Request, body []byte)

func newService(t *testing.T, serve handler, faults ...fault) *service {
	s := &service{faults: faults, keys: map[string]string{}}
	s.server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		serve(s, w, r, body)
	}))
	t.Cleanup(s.server.Close)
	return s
}

// write counts a write, and returns its fault.
func (s *service) write() (f fault) {
	s.writes++
	if len(s.faults) > 0 {
		f = s.faults[0]
		s.faults = s.faults[1:]
	}
	return f
}

// commit records an effect, and returns its number.
func (s *service) commit(body []byte) int {
	s.effects = append(s.effects, body)
	return len(s.effects)
}

type counts struct{ writes, effects, logins int }

func (s *service) counts() counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return counts{s.writes, len(s.effects), s.logins}
}

// plain returns a client that reaches the fake under every host name.
func (s *service) plain() *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, s.server.Listener.Addr().String())
		},
	}}
}

// wrapped returns the plain client after wrapping it. Run is running, and must send nothing.
func (s *service) wrapped(t *testing.T, target intentlog.Target) (*http.Client, *worker.Worker) {
	return s.wrappedWith(t, &worker.Options{Targets: intentlog.Targets{"service": target}})
}

func (s *service) wrappedWith(t *testing.T, opts *worker.Options) (*http.Client, *worker.Worker) {
	w := intenttest.Open(t, opts)
	go w.Run(t.Context())

	client := s.plain()
	client.Transport = w.Wrap(client.Transport)
	return client, w
}

// respond writes a JSON response, unless the fault is to lose it.
func respond(w http.ResponseWriter, f fault, status int, format string, args ...any) {
	if f == lose {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	fmt.Fprintf(w, format, args...)
}
