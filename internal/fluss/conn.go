package fluss

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// conn is a connection to one server. Callers write their own requests, and one goroutine reads
// all responses.
type conn struct {
	addr   string
	opts   *Options
	ctx    context.Context // ends when the connection is closed, with the reason as its cause
	close  context.CancelCauseFunc
	dialed time.Time

	ready    chan struct{} // closed after the handshake; the next three fields don't change then
	netConn  net.Conn
	versions map[wire.API]int16
	isTablet bool // the server is a tablet server, and not a coordinator

	writing   chan struct{} // a lock whose callers can stop waiting
	lastID    atomic.Int32
	responses atomic.Int64
	waiting   sync.Map // a chan wire.Response for the ID of each request in flight
}

func newConn(ctx context.Context, addr string, opts *Options) *conn {
	c := &conn{
		addr: addr, opts: opts, dialed: time.Now(), ready: make(chan struct{}), writing: make(chan struct{}, 1),
		versions: map[wire.API]int16{wire.API_API_VERSIONS: 0},
	}
	c.ctx, c.close = context.WithCancelCause(ctx)
	return c
}

// connectTimeout limits dialing and the handshake.
const connectTimeout = 10 * time.Second

// run opens the connection, and returns when it is closed.
func (c *conn) run() {
	ctx, cancel := context.WithTimeout(c.ctx, connectTimeout)
	defer cancel()
	netConn, err := c.opts.Dial(ctx, "tcp", c.addr)
	if err != nil {
		c.close(err)
		return
	}

	var reader sync.WaitGroup
	defer reader.Wait()
	defer netConn.Close()
	c.netConn, err = c.secure(ctx, netConn)
	if err == nil {
		reader.Go(func() { c.close(c.readResponses()) })
		err = c.handshake(ctx)
	}
	if err != nil {
		c.close(err)
		return
	}
	close(c.ready)
	<-c.ctx.Done()
}

func (c *conn) secure(ctx context.Context, netConn net.Conn) (net.Conn, error) {
	if c.opts.TLS == nil {
		return netConn, nil
	}
	config := c.opts.TLS.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(c.addr)
	}
	secure := tls.Client(netConn, config)
	return secure, secure.HandshakeContext(ctx)
}

func (c *conn) awaitReady(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-c.ctx.Done():
		return c.noResponse(context.Cause(c.ctx))
	case <-ctx.Done():
		return c.noResponse(ctx.Err())
	}
}

func (c *conn) noResponse(cause error) error {
	return fmt.Errorf("%w from %s: %w", errNoResponse, c.addr, cause)
}

// closeMisdirected closes a connection that seems to have reached the wrong server, and returns an
// error that is retried. When pods restart on each other's IP addresses, a name can briefly lead to
// another server. That connection is healthy, so nothing else would make us resolve the name again.
func (c *conn) closeMisdirected() error {
	c.close(errMisdirected)
	return c.noResponse(errMisdirected)
}

// redialAfter keeps an ordinary election from causing a new connection for every retry.
const redialAfter = 10 * time.Second

// closeIfNotLeader closes the connection if err says that its server isn't the leader. Servers
// don't report their IDs, so this is the only sign that two of the same kind have swapped
// addresses.
func (c *conn) closeIfNotLeader(err error) {
	switch CodeOf(err) {
	case wire.Code_NOT_LEADER_OR_FOLLOWER, wire.Code_UNKNOWN_TABLE_OR_BUCKET, wire.Code_NOT_COORDINATOR_LEADER:
		if time.Since(c.dialed) > redialAfter {
			c.close(errMisdirected)
		}
	}
}

// readResponses passes each response to its caller, and discards it if the caller has stopped
// waiting.
func (c *conn) readResponses() error {
	r := bufio.NewReaderSize(c.netConn, 64<<10)
	for {
		response, err := wire.ReadResponse(r)
		if err != nil {
			return err
		}
		if response.Kind == wire.KindFailure {
			// The code belongs to no request, so callers must not take it for a refusal.
			return fmt.Errorf("server closed the connection: %v", c.decodeRefusal(response.Body))
		}
		c.responses.Add(1)
		if caller, ok := c.waiting.LoadAndDelete(response.ID); ok {
			caller.(chan wire.Response) <- response
		}
	}
}

// call sends a request, and decodes its response into resp.
func (c *conn) call(ctx context.Context, api wire.API, req, resp proto.Message) error {
	version, ok := c.versions[api]
	if !ok {
		return fmt.Errorf("%s at %s: %w", api, c.addr, ErrUnsupported)
	}
	id := c.lastID.Add(1)
	frame, err := wire.EncodeRequest(api, version, id, req)
	if err != nil {
		return err
	}
	received := make(chan wire.Response, 1)
	c.waiting.Store(id, received)
	defer c.waiting.Delete(id)
	responsesBefore := c.responses.Load()
	if err := c.write(ctx, frame); err != nil {
		return c.noResponse(err)
	}

	timeout := time.NewTimer(c.opts.requestTimeout())
	defer timeout.Stop()
	select {
	case response := <-received:
		return c.decode(response, resp)
	case <-ctx.Done():
		return c.noResponse(ctx.Err())
	case <-c.ctx.Done():
		if len(received) > 0 { // a server closes the connection right after some refusals
			return c.decode(<-received, resp)
		}
		return c.noResponse(context.Cause(c.ctx))
	case <-timeout.C:
		if c.responses.Load() == responsesBefore { // the peer seems dead, so spare later requests the wait
			c.close(os.ErrDeadlineExceeded)
		}
		return c.noResponse(os.ErrDeadlineExceeded)
	}
}

// write sends a frame. Once writing has begun, ctx doesn't interrupt it, because a partial frame
// would break the connection for all callers.
func (c *conn) write(ctx context.Context, frame []byte) error {
	select {
	case c.writing <- struct{}{}:
		defer func() { <-c.writing }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := context.Cause(c.ctx); err != nil {
		return err
	}
	_ = c.netConn.SetWriteDeadline(time.Now().Add(c.opts.requestTimeout())) // if it fails, so does Write
	_, err := c.netConn.Write(frame)
	if err != nil {
		c.close(err)
	}
	return err
}

func (c *conn) decode(response wire.Response, resp proto.Message) error {
	if response.Kind == wire.KindError {
		return c.decodeRefusal(response.Body)
	}
	if err := proto.Unmarshal(response.Body, resp); err != nil {
		return c.noResponse(fmt.Errorf("%w: %w", errProtocol, err))
	}
	return nil
}

func (c *conn) decodeRefusal(body []byte) error {
	var m wire.ErrorResponse
	if err := proto.Unmarshal(body, &m); err != nil {
		return c.noResponse(fmt.Errorf("%w: %w", errProtocol, err))
	}
	return &serverError{c.addr, m.GetCode(), m.GetMessage()}
}

// bucketResult is the part of a response that is about one bucket.
type bucketResult interface {
	GetBucket() int32
	GetCode() wire.Code
	GetMessage() string
}

// resultFor returns the only result in a response, which must be for the given bucket, and the
// error that it reports, if any.
func resultFor[R bucketResult](c *conn, bucket int32, results []R) (result R, err error) {
	if len(results) != 1 || results[0].GetBucket() != bucket {
		return result, fmt.Errorf("%w: %s didn't respond for bucket %d alone", errProtocol, c.addr, bucket)
	}
	result = results[0]
	if result.GetCode() != wire.Code_NONE {
		return result, &serverError{c.addr, result.GetCode(), result.GetMessage()}
	}
	return result, nil
}

// handshake agrees on the version of each API, and authenticates.
func (c *conn) handshake(ctx context.Context) error {
	var m wire.APIVersionsResponse
	if err := c.call(ctx, wire.API_API_VERSIONS, &wire.APIVersionsRequest{Software: new("intentlog"), Version: new("1")}, &m); err != nil {
		return err
	}
	for _, r := range m.Ranges {
		if r.GetApi() == wire.API_PRODUCE_LOG {
			c.isTablet = true
		}
		newest := int32(0)
		if r.GetApi() == wire.API_PUT_KV || r.GetApi() == wire.API_LOOKUP {
			newest = 1
		}
		if version := min(newest, r.GetMax()); version >= r.GetMin() {
			c.versions[r.GetApi()] = int16(version)
		}
	}
	if c.opts.User == "" {
		return nil
	}
	return c.authenticate(ctx)
}

func (c *conn) authenticate(ctx context.Context) error {
	o := c.opts
	isBootstrapHost := slices.ContainsFunc(o.Bootstrap, func(addr string) bool { return hostOf(addr) == hostOf(c.addr) })
	if !isBootstrapHost && o.AllowAddr == nil && !verifiesHost(o.TLS) {
		return fmt.Errorf("%w to a host that is not in the bootstrap list; add the host to the list, or use TLS", ErrUnsafePassword)
	}
	if o.TLS == nil && !o.AllowPlaintextCredentials && !c.isLoopback() {
		return fmt.Errorf("%w without TLS to an address that is not loopback; use TLS, or allow plaintext credentials", ErrUnsafePassword)
	}
	c.versions[wire.API_AUTHENTICATE] = 0
	token := []byte("\x00" + o.User + "\x00" + o.Password)
	var m wire.AuthenticateResponse
	if err := c.call(ctx, wire.API_AUTHENTICATE, &wire.AuthenticateRequest{Mechanism: new("PLAIN"), Token: token}, &m); err != nil {
		return fmt.Errorf("authenticate as %q: %w", o.User, err)
	}
	if len(m.Challenge) > 0 {
		return fmt.Errorf("%w: PLAIN has no challenge", errProtocol)
	}
	return nil
}

// verifiesHost reports whether a certificate proves that a server has the name that was dialed.
func verifiesHost(config *tls.Config) bool {
	if config == nil {
		return false
	}
	return !config.InsecureSkipVerify || config.VerifyConnection != nil || config.VerifyPeerCertificate != nil
}

// hostOf returns the host of an address. It returns "localhost" for every loopback address.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	if net.ParseIP(host).IsLoopback() {
		return "localhost"
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// isLoopback reports whether the peer is this machine, both by the name that was dialed and by
// the address that was reached.
func (c *conn) isLoopback() bool {
	peer, isTCP := c.netConn.RemoteAddr().(*net.TCPAddr)
	return hostOf(c.addr) == "localhost" && (!isTCP || peer.IP.IsLoopback())
}
