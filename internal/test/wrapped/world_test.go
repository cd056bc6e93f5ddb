package wrapped_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/pipenet"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const deskURL = "http://desk.example"

var withKeys = receipt.Contract{KeyTTL: 24 * time.Hour}

// desk is a help desk that files a ticket for each write.
type desk struct {
	dedupes bool // by Idempotency-Key, for each account

	mu      sync.Mutex
	script  []reaction
	writes  []request
	reads   []request
	tickets []request
}

type request struct {
	method, uri, body string
	header            http.Header
}

// account returns whom a request acts for. The library can't guess the meaning of X-Db.
func (r request) account() string { return r.header.Get("X-Db") + r.header.Get("X-Account") }

// A reaction handles a write in place of the desk. file files the ticket, and returns the response.
type reaction func(w http.ResponseWriter, r request, file func() string)

func loseResponse(_ http.ResponseWriter, _ request, file func() string) {
	file()
	panic(http.ErrAbortHandler)
}

func loseRequest(http.ResponseWriter, request, func() string) { panic(http.ErrAbortHandler) }

func succeed(w http.ResponseWriter, _ request, file func() string) { _, _ = io.WriteString(w, file()) }

func respond(status int, body string, header ...string) reaction {
	return func(w http.ResponseWriter, _ request, _ func() string) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func (d *desk) next(script ...reaction) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.script = append(d.script, script...)
}

func (d *desk) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body)
	r := request{req.Method, req.Host + req.RequestURI, string(body), req.Header}
	w.Header().Set("Content-Type", "application/json")
	if r.method == http.MethodGet {
		d.search(w, r)
		return
	}

	d.mu.Lock()
	d.writes = append(d.writes, r)
	react := reaction(succeed)
	if len(d.script) > 0 {
		react = d.script[0]
		d.script = d.script[1:]
	}
	d.mu.Unlock()
	react(w, r, func() string { return d.file(r) })
}

func (d *desk) file(r request) string {
	d.mu.Lock()
	defer d.mu.Unlock()

	key := r.header.Get("Idempotency-Key")
	i := slices.IndexFunc(d.tickets, func(old request) bool {
		return d.dedupes && key != "" && old.header.Get("Idempotency-Key") == key && old.account() == r.account()
	})
	if i < 0 {
		i = len(d.tickets)
		d.tickets = append(d.tickets, r)
	}
	return fmt.Sprintf(`{"id":"t%d"}`, i+1)
}

// search returns the first ticket of the account. Strangers, and the token "other", see none.
func (d *desk) search(w http.ResponseWriter, r request) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.reads = append(d.reads, r)
	i := slices.IndexFunc(d.tickets, func(ticket request) bool {
		return strings.HasSuffix(ticket.uri, "/tickets") && ticket.account() == r.account()
	})
	switch token := r.header.Get("Authorization"); {
	case token == "Bearer expired":
		w.WriteHeader(http.StatusUnauthorized)
	case i < 0 || token == "" || token == "Bearer other":
		w.WriteHeader(http.StatusNotFound)
	default:
		fmt.Fprintf(w, `{"id":"t%d"}`, i+1)
	}
}

// withLookup adds a lookup, whose objects are like the responses.
func withLookup(c receipt.Contract) receipt.Contract {
	c.Reference = "id"
	c.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
	c.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		resp, err := r.Get(ctx, "/search")
		if resp.StatusCode == http.StatusNotFound {
			return nil, receipt.ErrAbsent
		}
		return &receipt.Receipt{Response: resp}, err
	}
	return c
}

// world is one run of a program.
type world struct {
	*testing.T
	*desk
	client    *http.Client
	transport http.RoundTripper // the program's own
	seen      []string          // what the program got for each request
	errs      []error           // and the errors among that

	// These are zero if the program isn't wrapped.
	worker *worker.Worker
	log    *memstore.Store
	opts   worker.Options

	mu       sync.Mutex
	warnings []string
	alerts   []intentlog.Hold
}

// compare runs a program as it is, and then wrapped.
func compare(t *testing.T, target intentlog.Target, program func(*world)) (plain, wrapped *world) {
	t.Helper()
	return run(t, target, false, program), run(t, target, true, program)
}

// run runs a program in simulated time. A wrapped one has a worker whose Run is running.
func run(t *testing.T, target intentlog.Target, isWrapped bool, program func(*world)) (w *world) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w = &world{T: t, desk: &desk{dedupes: target.Contract.KeyTTL > 0}}
		network := pipenet.Serve(t, &http.Server{Handler: w.desk})
		w.transport = network.AsDefault(t).Clone()
		w.client = &http.Client{Transport: w.transport}
		defer w.client.CloseIdleConnections()

		if isWrapped {
			target.Base = deskURL
			w.log = memstore.New(nil)
			w.opts = worker.Options{Targets: intentlog.Targets{"desk": target}, OnHold: w.onHold, Logger: slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))}
			w.worker = w.open(w.opts)
			w.client.Transport = w.worker.Wrap(w.transport)
			go func(opened *worker.Worker) { _ = opened.Run(t.Context()) }(w.worker)
			synctest.Wait()
		}
		program(w)
	})
	return w
}

func (w *world) open(opts worker.Options) *worker.Worker {
	opened, err := worker.Open(w.Context(), w.log.Reopen(), &opts)
	require.NoError(w, err)
	w.Cleanup(func() { _ = opened.Close() })
	return opened
}

// release replaces the program's worker with one that has another target.
func (w *world) release(target intentlog.Target) {
	require.NoError(w, w.worker.Close())

	target.Base = deskURL
	w.opts.Targets = intentlog.Targets{"desk": target}
	opened := w.open(w.opts)
	go func() { _ = opened.Run(w.Context()) }()
	w.worker = opened
	w.client.Transport = opened.Wrap(w.transport)
}

func (w *world) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.warnings = append(w.warnings, string(line))
	return len(line), nil
}

func (w *world) onHold(_ context.Context, holds []intentlog.Hold) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alerts = append(w.alerts, holds...)
}

func (w *world) alerted() (reasons []receipt.Reason) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.alerts {
		reasons = append(reasons, h.Reason)
	}
	return reasons
}

const job = "order-1/ticket"

// id returns the context of a new delivery of the order.
func (w *world) id() context.Context { return worker.WithID(w.Context(), job) }

const ticket = `{"subject":"late","tags":["a","b"]}`

// deliver handles the order's message once.
func (w *world) deliver(header ...string) string {
	return w.post(w.id(), deskURL+"/tickets", ticket, header...)
}

// post makes a write with a token, and returns the status and the body of its response, or "error".
func (w *world) post(ctx context.Context, url, body string, header ...string) string {
	return w.do(ctx, http.MethodPost, url, body, header...)
}

func (w *world) do(ctx context.Context, method, url, body string, header ...string) string {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	require.NoError(w, err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer program")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Del(pair[0])
		if pair[1] != "" {
			req.Header.Set(pair[0], pair[1])
		}
	}

	result := "error"
	resp, err := w.client.Do(req)
	if err == nil {
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		require.NoError(w, err)
		result = strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", string(text)))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = append(w.seen, result)
	if err != nil {
		w.errs = append(w.errs, err)
	}
	return result
}

// newPost returns a write of the ticket, for a test that needs the response itself.
func (w *world) newPost(ctx context.Context, path string) *http.Request {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, deskURL+path, strings.NewReader(ticket))
	require.NoError(w, err)
	req.Header.Set("Content-Type", "application/json")
	return req
}

// order returns the context of a delivery of another order.
func (w *world) order(n int) context.Context {
	return worker.WithID(w.Context(), fmt.Sprint("order-", n))
}

// reviews counts the jobs that are held for an operator.
func (w *world) reviews() (n int) {
	require.NoError(w, w.log.Scan(context.Background(), true, func(h store.History) error {
		state, err := history.Read(&h)
		if a := state.Open(); a != nil && a.Status == history.Held && !decide.AutoResolves(a.Hold.Reason, a.Hold.Manual) {
			n++
		}
		return err
	}))
	return n
}

func (w *world) lastErr() error { return w.errs[len(w.errs)-1] }

// hold returns the hold of the order's action.
func (w *world) hold() *intentlog.HeldError { return w.holdOf(job) }

func (w *world) holdOf(job string) *intentlog.HeldError {
	_, err := w.worker.Receipt(w.Context(), job, "call")
	held, ok := errors.AsType[*intentlog.HeldError](err)
	require.True(w, ok, "%v", err)
	return held
}

// requireHeld checks the reason of that hold, if the program is wrapped.
func (w *world) requireHeld(reason receipt.Reason) {
	w.Helper()
	if w.worker != nil {
		require.Equal(w, reason, w.hold().Reason)
	}
}

// resolve decides that hold, if the program is wrapped. response may be nil.
func (w *world) resolve(v intentlog.Verdict, response *receipt.Response) {
	if w.worker != nil {
		require.NoError(w, w.worker.Resolve(w.Context(), w.hold().ID, intentlog.Resolution{Verdict: v, By: "ada", Why: "checked", Response: response}))
	}
}

// events returns the details of all events in the log.
func (w *world) events() (details []string) {
	if w.log == nil {
		return nil
	}
	require.NoError(w, w.log.Scan(context.Background(), true, func(h store.History) error {
		for _, r := range h.Records {
			details = append(details, r.Detail)
		}
		return nil
	}))
	return details
}

// sent returns one header of each write.
func (w *world) sent(header string) (values []string) {
	for _, r := range w.writes {
		values = append(values, r.header.Get(header))
	}
	return values
}

const first, second = `200 {"id":"t1"}`, `200 {"id":"t2"}`
