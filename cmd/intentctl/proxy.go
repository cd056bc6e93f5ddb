package main

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func proxyCommand() *command {
	return &command{
		name: "proxy", args: "CONFIG", what: "send requests for programs that are not written in Go", least: 1, most: 1,
		more: "It also performs what programs enqueue by SQL, and recovers what they left open.\n" +
			"A program sends POST http://127.0.0.1:7777/TARGET/PATH with the headers Intentlog-Action: JOB/NAME\n" +
			"and Authorization: Bearer TOKEN. docs/other-languages.md shows the configuration.",
		examples: []string{"intentctl proxy proxy.json"}, run: runProxy,
	}
}

// proxy lets programs use a worker by HTTP. Callers authenticate with a token, and
// never see the services' credentials.
type proxy struct {
	worker *intentlog.Worker
	client http.RoundTripper // follows no redirects, and puts no URL into errors
	bases  map[string]string // URLs, by target
	token  string
}

// runProxy serves until it is interrupted.
func runProxy(ctx context.Context, c *call) (err error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM) // sent when a pod is terminated
	defer stop()
	config, err := readProxyConfig(c.args[0])
	if err != nil {
		return err
	}
	targets, bases, err := config.targets()
	if err != nil {
		return err
	}
	log, err := c.openProxyLog(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	w, err := intentlog.Open(ctx, log, &intentlog.Options{
		Targets: targets, Retention: time.Duration(config.Retention), Logger: slog.New(slog.NewTextHandler(c.err, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	defer w.Close()
	p := &proxy{worker: w, client: w.Client().Transport, bases: bases}
	if p.token, err = expand(config.Token); err != nil {
		return fmt.Errorf("token: %w", err)
	}
	l, err := net.Listen("tcp", config.Listen)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.out, "http://%s\n", l.Addr())
	if p.token == "" {
		p.token = rand.Text()
		fmt.Fprintf(c.out, "token %s\n", p.token)
	}
	s := &http.Server{Handler: p, ReadHeaderTimeout: 10 * time.Second}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return w.Run(ctx) })
	all.Go(func() error { return s.Serve(l) })
	all.Go(func() error {
		<-ctx.Done()
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return s.Shutdown(last)
	})
	if err := all.Wait(); !errors.Is(err, context.Canceled) && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// openProxyLog opens the log for writing. It creates a missing file, because no other
// program would.
func (c *call) openProxyLog(ctx context.Context) (store.Store, error) {
	if _, err := os.Stat(c.log); c.embedded() && errors.Is(err, os.ErrNotExist) {
		log, err := sqlitestore.Open(ctx, c.log, nil)
		if err != nil {
			return nil, err
		}
		if err := log.Close(); err != nil {
			return nil, err
		}
	}
	return c.openLog(ctx, true)
}

// ServeHTTP sends a caller's request to its service, once.
func (p *proxy) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	if !p.authorized(r) {
		rw.Header().Set("WWW-Authenticate", "Bearer")
		refuse(rw, http.StatusUnauthorized, "", errors.New("send the proxy's token: Authorization: Bearer TOKEN"))
		return
	}
	target, _, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
	base, ok := p.bases[target]
	if !ok {
		refuse(rw, http.StatusNotFound, "", fmt.Errorf("no target %q in the configuration", target))
		return
	}
	// These would show the credentials to the caller, or take them outside the base.
	if r.Method == http.MethodTrace || slices.Contains(strings.FieldsFunc(r.URL.Path, func(c rune) bool { return strings.ContainsRune(`/\;`, c) }), "..") {
		refuse(rw, http.StatusBadRequest, "", errors.New("the method TRACE and paths with a dot segment are not allowed"))
		return
	}
	base, query, _ := strings.Cut(base, "?")
	url := strings.TrimSuffix(base, "/") + strings.TrimPrefix(r.URL.EscapedPath(), "/"+target)
	if query = strings.Trim(query+"&"+r.URL.RawQuery, "&"); query != "" {
		url += "?" + query
	}
	err := p.perform(rw, r, url)
	if err == nil {
		return
	}
	held, open := errors.AsType[*intentlog.HeldError](err)
	switch {
	case errors.Is(err, intent.ErrInvalid):
		refuse(rw, http.StatusBadRequest, "", err)
	case errors.Is(err, intentlog.ErrAbandoned):
		refuse(rw, http.StatusConflict, "abandoned", err)
	case intentlog.Permanent(err):
		refuse(rw, http.StatusConflict, "", err)
	case open && held.AutoResolves:
		rw.Header().Set("Retry-After", "10")
		refuse(rw, http.StatusServiceUnavailable, "held", err)
	case open:
		refuse(rw, http.StatusServiceUnavailable, "held", err)
	default:
		refuse(rw, http.StatusBadGateway, "", err)
	}
}

// authorized reports whether a request has the token, as an API key or in a separate header.
func (p *proxy) authorized(r *http.Request) bool {
	user, password, _ := r.BasicAuth()
	bearer := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	return slices.ContainsFunc([]string{bearer, user, password, r.Header.Get("X-Api-Key"), r.Header.Get("Intentlog-Token")}, func(shown string) bool {
		return subtle.ConstantTimeCompare([]byte(shown), []byte(p.token)) == 1
	})
}

// perform sends the request and copies the response. It returns an error if there is no
// response.
func (p *proxy) perform(rw http.ResponseWriter, r *http.Request, url string) error {
	send := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, r.Method, url, r.Body)
		if err != nil {
			return fmt.Errorf("%w: malformed URL", intent.ErrInvalid) // the base may be a secret
		}
		req.ContentLength, req.Header = r.ContentLength, r.Header.Clone()
		for _, name := range []string{"Authorization", "Intentlog-Token", "Intentlog-Action", "Connection", "Keep-Alive", "Te", "Upgrade", "Proxy-Connection"} {
			req.Header.Del(name)
		}
		if req.Header.Get("X-Api-Key") == p.token {
			req.Header.Del("X-Api-Key")
		}
		resp, err := p.client.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return respond(rw, resp)
	}
	action := r.Header.Get("Intentlog-Action")
	if action == "" { // fall back to a header that SDKs can set
		action = r.Header.Get("Idempotency-Key")
	}
	r.Header.Del("Idempotency-Key")
	slash := strings.LastIndexByte(action, '/')
	if slash < 0 {
		err := send(r.Context()) // a request without an effect; the client refuses others
		if errors.Is(err, intent.ErrInvalid) {
			return fmt.Errorf("%w: name the action in a header: Intentlog-Action: JOB/NAME", intent.ErrInvalid)
		}
		return err
	}
	job, name := action[:slash], action[slash+1:]
	done := false
	err := p.worker.Call(r.Context(), job, name, func(ctx context.Context) error {
		err := send(ctx)
		done = err == nil
		return err
	})
	if done {
		return nil // the caller has the service's own response
	}
	return err
}

// respond streams a response to the caller.
func respond(rw http.ResponseWriter, resp *http.Response) error {
	if resp.Header.Get(intentlog.OutcomeHeader) != "" { // not a stream
		if _, err := resp.Body.Read(nil); err != nil && !errors.Is(err, io.EOF) {
			resp.Body = http.NoBody
			resp.Header.Del("Content-Length")
			resp.Header.Del("Content-Encoding")
			resp.Header.Set("Intentlog-Body", "not-stored")
		}
	}
	for name, values := range resp.Header {
		if name != "Connection" && name != "Transfer-Encoding" && name != "Keep-Alive" {
			rw.Header()[name] = values
		}
	}
	rw.WriteHeader(resp.StatusCode)
	room := make([]byte, 32<<10)
	for {
		n, err := resp.Body.Read(room)
		if n > 0 {
			if _, err := rw.Write(room[:n]); err != nil {
				panic(http.ErrAbortHandler) // the caller has disconnected
			}
			_ = http.NewResponseController(rw).Flush() // the next write reports any error
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			panic(http.ErrAbortHandler) // the caller must notice the truncation
		}
	}
}

// refuse writes an error response of the proxy itself.
func refuse(rw http.ResponseWriter, status int, outcome string, err error) {
	rw.Header().Set("Content-Type", "application/json")
	if outcome != "" {
		rw.Header().Set(intentlog.OutcomeHeader, outcome)
	}
	rw.WriteHeader(status)
	_ = json.NewEncoder(rw).Encode(map[string]string{"error": err.Error()}) // the caller may have disconnected
}
