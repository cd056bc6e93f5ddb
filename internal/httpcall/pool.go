package httpcall

import (
	"cmp"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file keeps the connections of a burst of requests, for targets without a Transport.
//
// Each caller commits to the log between two requests, so most connections are idle for a moment,
// and http.DefaultTransport closes all but two of them. Keeping more for its 90 seconds would be
// worse: a request on a connection that has died in the meantime may need a manual review. So the
// extra connections are kept only briefly, in a clone of that transport.
//
// A clone lacks the protocols of RegisterProtocol, which some mocks use. That is why a host gets
// one only after net/http has discarded a real connection to it.

const (
	burstConns    = 128
	burstIdleTime = 500 * time.Millisecond

	// cloneTime is how long a clone gets new requests. Some servers have a thread for each of a few
	// connections, and let the others wait until one closes. In a burst, the connections that are
	// being served are never idle for long, so the requests on the others would time out.
	cloneTime = 2 * time.Second

	// burstTime is how long a burst lasts after its last busy moment. It outlasts the connections
	// that were left idle in http.DefaultTransport, so that no request returns to a dead one.
	burstTime = 100 * time.Second
)

// bursts is global because package recovery has no object that lives longer than one call.
var bursts = burstTable{byHost: map[burstKey]*burst{}}

type burstTable struct {
	mu     sync.Mutex // also guards the fields of each burst
	byHost map[burstKey]*burst
}

type burstKey struct {
	base         *http.Transport
	scheme, host string
}

// A burst is the state of a host that gets more requests at once than the base keeps connections.
type burst struct {
	clone    *http.Transport
	clonedAt time.Time
	inFlight int
	usedAt   time.Time // when a request last returned
	busyAt   time.Time // when the base last had too few connections, or would have had
}

// burstTransport sends a request through http.DefaultTransport, or through a clone of it during a
// burst. Like an http.Client, it reads that variable for each request, because a test may replace
// it at any time.
type burstTransport struct{}

func (burstTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	base, ok := http.DefaultTransport.(*http.Transport)
	if !ok || req.URL == nil || hasOwnLimits(base) {
		return http.DefaultTransport.RoundTrip(req)
	}

	key := burstKey{base, req.URL.Scheme, req.URL.Host}
	if b, clone := bursts.join(key); b != nil {
		defer bursts.leave(b)
		return clone.RoundTrip(req)
	}

	w := &discardWatch{key: key, req: req}
	w.trace.GetConn = w.onGetConn
	w.trace.PutIdleConn = w.onPutIdleConn
	return base.RoundTrip(req.WithContext(httptrace.WithClientTrace(req.Context(), &w.trace)))
}

// hasOwnLimits reports whether the program has chosen how many connections a transport may have.
func hasOwnLimits(t *http.Transport) bool {
	const usualMaxIdle = 100 // that of http.DefaultTransport
	return t.DisableKeepAlives || t.MaxConnsPerHost != 0 || t.MaxIdleConnsPerHost != 0 || (t.MaxIdleConns != 0 && t.MaxIdleConns != usualMaxIdle)
}

// A discardWatch starts a burst if its request's connection is discarded for lack of room.
type discardWatch struct {
	key   burstKey
	req   *http.Request
	trace httptrace.ClientTrace

	mu     sync.Mutex
	dialed string // the address for which the transport wanted a connection
}

func (w *discardWatch) onGetConn(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dialed = addr
}

func (w *discardWatch) onPutIdleConn(err error) {
	// net/http doesn't export this error. The others mean that the connection is broken or unwanted.
	if err != nil && strings.Contains(err.Error(), "too many idle connections") && w.wasDirect() {
		bursts.begin(w.key)
	}
}

// wasDirect reports whether the connection was for the request's host or its proxy. Otherwise it is
// that of a mock which has passed the request to a test server.
func (w *discardWatch) wasDirect() bool {
	w.mu.Lock()
	dialed := w.dialed
	w.mu.Unlock()

	next := &url.URL{Scheme: w.key.scheme, Host: w.key.host}
	if proxyFor := w.key.base.Proxy; proxyFor != nil {
		proxy, _ := proxyFor(w.req) // The transport has just called it without an error.
		next = cmp.Or(proxy, next)
	}

	usualPort := map[string]string{"http": "80", "https": "443"}[next.Scheme]
	return dialed == net.JoinHostPort(next.Hostname(), cmp.Or(next.Port(), usualPort))
}

// begin starts a burst, unless the host has one.
func (t *burstTable) begin(key burstKey) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	if b := t.byHost[key]; b != nil {
		b.busyAt = now
		return
	}

	maps.DeleteFunc(t.byHost, func(_ burstKey, b *burst) bool { return now.Sub(b.busyAt) > burstTime })
	key.scheme = strings.Clone(key.scheme) // Both are parts of a URL, which may have secrets.
	key.host = strings.Clone(key.host)
	t.byHost[key] = &burst{busyAt: now}
}

// join returns the host's burst and the transport to use, or nil if there is no burst. Call leave
// when the request has returned.
func (t *burstTable) join(key burstKey) (*burst, *http.Transport) {
	t.mu.Lock()
	defer t.mu.Unlock()

	b := t.byHost[key]
	if b == nil {
		return nil, nil
	}

	now := time.Now()
	if now.Sub(b.busyAt) > burstTime {
		delete(t.byHost, key)
		return nil, nil
	}

	// After an idle period the clone has no connections to lose, and the program may have changed
	// the base.
	wasIdle := b.inFlight == 0 && now.Sub(b.usedAt) > burstIdleTime
	if wasIdle || now.Sub(b.clonedAt) > cloneTime {
		if b.clone != nil {
			go b.clone.CloseIdleConnections() // The busy ones follow when their responses are read.
		}
		b.clone = cloneForBurst(key.base)
		b.clonedAt = now
	}

	b.inFlight++
	if b.inFlight > http.DefaultMaxIdleConnsPerHost {
		b.busyAt = now
	}
	return b, b.clone
}

func (t *burstTable) leave(b *burst) {
	t.mu.Lock()
	defer t.mu.Unlock()

	b.inFlight--
	b.usedAt = time.Now()
}

func cloneForBurst(base *http.Transport) *http.Transport {
	clone := base.Clone()
	clone.MaxIdleConns = burstConns
	clone.MaxIdleConnsPerHost = burstConns
	clone.IdleConnTimeout = min(cmp.Or(max(base.IdleConnTimeout, 0), burstIdleTime), burstIdleTime)

	// If the base has turned HTTP/2 on by itself, the clone offers it too, and must then speak it.
	if config := clone.TLSClientConfig; config != nil && slices.Contains(config.NextProtos, "h2") {
		clone.ForceAttemptHTTP2 = true
	}
	return clone
}
