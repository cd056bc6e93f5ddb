package workertest

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is tiny, so the collector would run all the time
	m.Run()
}

// open opens a worker with the target "bank" and closes it when the test ends.
func open(t *testing.T, log store.Store, name string, target intentlog.Target, more ...func(*intentlog.Options)) *intentlog.Worker {
	t.Helper()
	opts := &intentlog.Options{WorkerID: name, Targets: intentlog.Targets{"bank": target}}
	for _, set := range more {
		set(opts)
	}
	w, err := intentlog.Open(t.Context(), log, opts)
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// openFile opens a SQLite log and hides its path. Run would otherwise listen on a socket, which
// stops the clock of a bubble.
func openFile(t *testing.T, path string) store.Store {
	t.Helper()
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return struct{ store.Store }{log}
}

// startRun runs a worker until the test ends, or until stop is called.
func startRun(t *testing.T, w *intentlog.Worker) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = w.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return stop
}

// runBubble runs a subtest in a synctest bubble: sleeps take no time, and a leaked goroutine
// fails the test.
func runBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Helper()
		synctest.Test(t, test)
	})
}

func jobID(i int) string { return "job-" + string(rune('a'+i)) }

func isHeld(err error) bool { return errors.As(err, new(*intentlog.HeldError)) }

func mustHolds(t *testing.T, w *intentlog.Worker) []intentlog.Hold {
	all, err := w.Holds(t.Context())
	require.NoError(t, err)
	return all
}

// post makes a request as an SDK would, and returns what the SDK sees.
func post(ctx context.Context, c *http.Client, url, body string, header ...string) (status int, outcome, text string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", "", err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, "", "", err
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	return resp.StatusCode, resp.Header.Get(intentlog.OutcomeHeader), string(all), err
}

// sdkResult is the result of an SDK call.
type sdkResult struct {
	status  int
	outcome string
	text    string
	sdk     error // the SDK's own
	err     error // what Worker.Call returned
}

// callSDK runs an SDK call with one request as an action of job order-1.
func callSDK(ctx context.Context, w *intentlog.Worker, name, url, body string, header ...string) (a sdkResult) {
	a.err = w.Call(ctx, "order-1", name, func(ctx context.Context) error {
		a.status, a.outcome, a.text, a.sdk = post(ctx, w.Client(), url, body, header...)
		return a.sdk
	})
	return a
}

// rng is a seeded random source that is safe for concurrent use.
type rng struct {
	mu   sync.Mutex
	rand *rand.Rand
}

func (d *rng) intN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.IntN(n)
}

func newRNG(seed, test uint64) *rng { return &rng{rand: rand.New(rand.NewPCG(seed, test))} }

// failOnError fails the test when a worker logs an error, such as a corrupt history or a
// duplicate effect.
type failOnError struct {
	slog.Handler
	t *testing.T
}

func (l failOnError) Enabled(context.Context, slog.Level) bool { return true }
func (l failOnError) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError && !strings.HasPrefix(r.Message, "duplicate worker ID") {
		text := r.Message
		r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
		l.t.Error(text)
	}
	return nil
}

// errorCounter is a slog.Handler that counts errors.
type errorCounter struct {
	slog.Handler
	errors *atomic.Int32
}

func (q errorCounter) Enabled(context.Context, slog.Level) bool { return true }
func (q errorCounter) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		q.errors.Add(1)
	}
	return nil
}
