// Package pipenet serves HTTP over connections in memory, whose deadlines follow the clock of
// synctest.
package pipenet

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
)

// A Network has one listener, which gets the connections to every address.
type Network struct {
	conns  chan net.Conn
	closed context.Context
	close  func()

	mu      sync.Mutex
	servers []*serverConn
}

// New returns a Network that is closed when the test ends.
func New(t *testing.T) *Network {
	n := &Network{conns: make(chan net.Conn)}
	n.closed, n.close = context.WithCancel(t.Context())
	return n
}

// Serve returns a Network on which server runs until the test ends.
func Serve(t *testing.T, server *http.Server) *Network {
	n := New(t)
	go func() { _ = server.Serve(n) }()
	t.Cleanup(func() { _ = server.Close() })
	return n
}

// AsDefault replaces http.DefaultTransport with a clone that dials the network, until the test ends.
func (n *Network) AsDefault(t *testing.T) *http.Transport {
	original, _ := http.DefaultTransport.(*http.Transport)
	clone := original.Clone()
	clone.Proxy = nil
	clone.DialContext = n.Dial

	SetDefault(t, clone)
	return clone
}

// SetDefault replaces http.DefaultTransport until the test ends.
func SetDefault(t *testing.T, transport http.RoundTripper) {
	t.Setenv("PIPENET_IS_DEFAULT", "1") // This panics if the test is parallel, which it must not be.

	original := http.DefaultTransport
	http.DefaultTransport = transport
	t.Cleanup(func() { http.DefaultTransport = original })
}

// Dial has the signature of http.Transport.DialContext.
func (n *Network) Dial(context.Context, string, string) (net.Conn, error) {
	client, other := net.Pipe()
	server := &serverConn{Conn: other, dropped: make(chan struct{})}

	n.mu.Lock()
	n.servers = append(n.servers, server)
	n.mu.Unlock()

	select {
	case n.conns <- server:
		return client, nil
	case <-n.closed.Done():
		return nil, net.ErrClosed
	}
}

// Dials returns the number of connections that were ever made.
func (n *Network) Dials() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.servers)
}

// DropAll forgets the existing connections, as a firewall does with idle ones. A client finds out
// only after it has sent something.
func (n *Network) DropAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.servers {
		c.drop.Do(func() { close(c.dropped) })
	}
}

// Accept implements net.Listener.
func (n *Network) Accept() (net.Conn, error) {
	select {
	case conn := <-n.conns:
		return conn, nil
	case <-n.closed.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (n *Network) Close() error {
	n.close()
	return nil
}

// Addr implements net.Listener.
func (n *Network) Addr() net.Addr { return &net.TCPAddr{} }

type serverConn struct {
	net.Conn
	drop    sync.Once
	dropped chan struct{}
}

func (c *serverConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	select {
	case <-c.dropped:
		_ = c.Close()
		return 0, net.ErrClosed
	default:
		return n, err
	}
}
