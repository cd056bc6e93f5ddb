package bothapis

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/store/memstore"
)

// callers sends requests with the default transport, to a service without idempotency keys.
type callers struct {
	network *pipenet.Network
	base    *http.Transport
	program *Program
	jobs    atomic.Int32
	reviews atomic.Int32
}

func respondSlowly(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	time.Sleep(20 * time.Millisecond)
	_, _ = io.WriteString(w, `{}`)
}

func newCallers(t *testing.T, api API) *callers {
	c := &callers{network: pipenet.Serve(t, &http.Server{Handler: http.HandlerFunc(respondSlowly)})}
	c.base = c.network.AsDefault(t)
	c.program = api.Open(t, memstore.New(nil), intentlog.Target{Base: "http://api.example.com"})
	return c
}

// waves sends n requests at once, repeatedly, and returns the number of new connections.
func (c *callers) waves(count, n int, wait time.Duration) int {
	before := c.network.Dials()
	for range count {
		var wave sync.WaitGroup
		for range n {
			wave.Go(func() {
				if _, err := c.program.Do(fmt.Sprint("order-", c.jobs.Add(1)), name, order); err != nil {
					c.reviews.Add(1)
				}
			})
		}
		wave.Wait()
		time.Sleep(wait)
	}
	return c.network.Dials() - before
}

const commit = 5 * time.Millisecond

func TestDefaultTransportKeepsConnections(t *testing.T) {
	Run(t, "of a burst", func(t *testing.T, api API) {
		c := newCallers(t, api)
		require.LessOrEqual(t, c.waves(15, 32, commit), 2*32)
		require.Zero(t, c.reviews.Load())
	})

	Run(t, "of a lone caller, except after a burst", func(t *testing.T, api API) {
		c := newCallers(t, api)
		require.Equal(t, 1, c.waves(10, 1, 10*time.Second))

		c.waves(2, 32, time.Second)
		require.Equal(t, 10, c.waves(10, 1, 10*time.Second))
		require.Equal(t, 1, c.waves(10, 1, 10*time.Second))
	})

	Run(t, "only as the program's own limits allow", func(t *testing.T, api API) {
		c := newCallers(t, api)
		c.base.MaxIdleConnsPerHost = 4
		require.Greater(t, c.waves(5, 32, commit), 3*32)
	})
}

func TestDeadIdleConnectionsCostNoReviews(t *testing.T) {
	Run(t, "between bursts and after them", func(t *testing.T, api API) {
		c := newCallers(t, api)
		for range 5 {
			c.waves(3, 32, commit)
			time.Sleep(time.Second)
			c.network.DropAll()
		}
		c.waves(30, 1, 5*time.Second)
		require.Zero(t, c.reviews.Load())
	})

	Run(t, "except the one that a lone caller keeps using", func(t *testing.T, api API) {
		c := newCallers(t, api)
		c.waves(3, 32, commit)
		c.waves(10, 1, 100*time.Millisecond)
		c.network.DropAll()
		c.waves(1, 32, 0)
		require.EqualValues(t, 1, c.reviews.Load())
	})
}

// Such a server lets a connection wait until another one has closed.
func TestServerWithThreadForEachConnection(t *testing.T) {
	Run(t, "8 threads and 32 callers", func(t *testing.T, api API) {
		var effects atomic.Int32
		threads := make(chan struct{}, 8)
		var served sync.Map
		network := pipenet.Serve(t, &http.Server{
			ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
				return context.WithValue(ctx, connKey{}, conn)
			},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if _, hasThread := served.LoadOrStore(r.Context().Value(connKey{}), true); !hasThread {
					threads <- struct{}{}
				}
				effects.Add(1)
				respondSlowly(w, r)
			}),
			ConnState: func(conn net.Conn, state http.ConnState) {
				if _, hasThread := served.Load(conn); hasThread && state == http.StateClosed {
					<-threads
				}
			},
		})
		c := &callers{network: network, base: network.AsDefault(t)}
		c.program = api.Open(t, memstore.New(nil), intentlog.Target{Base: "http://api.example.com"})

		end := time.Now().Add(40 * time.Second)
		var all sync.WaitGroup
		for range 32 {
			all.Go(func() {
				for time.Now().Before(end) {
					c.waves(1, 1, 10*commit)
				}
			})
		}
		all.Wait()
		require.Zero(t, c.reviews.Load())
		require.Equal(t, c.jobs.Load(), effects.Load())
	})
}

type connKey struct{}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

func TestBurstDoesNotBypassMocks(t *testing.T) {
	Run(t, "one that responds", func(t *testing.T, api API) {
		c := newCallers(t, api)
		mock := &service{}
		c.base.RegisterProtocol("http", mock)
		require.Zero(t, c.waves(3, 32, commit))
		require.EqualValues(t, 96, mock.writes.Load())
	})

	Run(t, "one that asks a test server", func(t *testing.T, api API) {
		c := newCallers(t, api)
		server := pipenet.Serve(t, &http.Server{Handler: http.HandlerFunc(respondSlowly)})
		toServer := &http.Transport{DialContext: server.Dial}
		c.base.RegisterProtocol("http", roundTripFunc(func(req *http.Request) (*http.Response, error) {
			req = req.Clone(req.Context())
			req.URL.Host = "mock.example.com"
			return toServer.RoundTrip(req)
		}))
		require.Zero(t, c.waves(3, 32, commit))
		assert.Zero(t, c.reviews.Load())
	})

	Run(t, "one that is set up after Open", func(t *testing.T, api API) {
		c := newCallers(t, api)
		mock := &service{}
		http.DefaultTransport = mock // newCallers restores it.
		require.Zero(t, c.waves(1, 1, 0))
		require.EqualValues(t, 1, mock.writes.Load())
	})

	Run(t, "a dialer that is replaced during an idle period", func(t *testing.T, api API) {
		c := newCallers(t, api)
		c.waves(2, 32, time.Second)

		other := pipenet.Serve(t, &http.Server{Handler: http.HandlerFunc(respondSlowly)})
		c.base.DialContext = other.Dial
		require.Zero(t, c.waves(1, 1, 0))
		require.Equal(t, 1, other.Dials())
	})
}
