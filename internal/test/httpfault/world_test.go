package httpfault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/faultproxy"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const (
	job     = "ticket-1"
	action  = "ticket-1/followup"
	payload = `{"outcome":"needs-followup","ticket":"ticket-1"}`
)

// world is a worker's log, the service with its ledger, and the network in between.
type world struct {
	t            *testing.T
	log          store.WorkerStore
	ledger       *fakeservice.Ledger
	url          string
	contract     receipt.Contract
	served       chan string // the caller of each finished request
	proxy        *faultproxy.Proxy
	incarnations int
	usesClaims   bool // the program uses package recovery instead of a Worker
}

func newWorld(t *testing.T) *world {
	t.Helper()
	l, err := fakeservice.Open(filepath.Join(t.TempDir(), "service.db"))
	require.NoError(t, err)
	s := fakeservice.NewService(l)
	served := make(chan string, 10_000)
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		defer func() { served <- strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ") }()
		s.ServeHTTP(rw, r)
	}))
	proxy := faultproxy.New(faultproxy.HTTP)
	t.Cleanup(func() {
		proxy.Close() // first, so that the server has no open connections
		srv.Close()
		require.NoError(t, l.Close())
	})
	contract := receipt.Protocol("/receipts/", receipt.Forever)
	return &world{
		t: t, log: memstore.New(nil), ledger: l, url: srv.URL, contract: contract, served: served, proxy: proxy,
	}
}

// withBothAPIs runs a test once with a Worker, and once with Claim.Send and Recover.
func withBothAPIs(t *testing.T, test func(*testing.T, *world)) {
	for _, api := range []string{"Worker", "Send"} {
		t.Run(api, func(t *testing.T) {
			w := newWorld(t)
			w.usesClaims = api == "Send"
			test(t, w)
		})
	}
}

// incarnation is one run of the program.
type incarnation struct {
	worker  *worker.Worker // nil if the program uses claims
	targets intentlog.Targets
	who     string
	w       *world
}

// open starts the program with the given request timeout.
func (w *world) open(timeout time.Duration) *incarnation {
	w.t.Helper()
	w.incarnations++
	who := fmt.Sprintf("incarnation-%d", w.incarnations)
	wire := &http.Transport{DialContext: w.proxy.Dial}
	w.t.Cleanup(wire.CloseIdleConnections)
	l := &incarnation{who: who, w: w, targets: intentlog.Targets{"tickets": {
		Base: w.url, Auth: intentlog.Bearer(who), Contract: w.contract, Transport: observed{wire, w}, Timeout: timeout,
	}}}

	if !w.usesClaims {
		var err error
		l.worker, err = worker.Open(w.t.Context(), w.log, &worker.Options{WorkerID: "tickets-0", Targets: l.targets})
		require.NoError(w.t, err)
	}
	return l
}

func (l *incarnation) Close() error {
	if l.worker == nil {
		return nil
	}
	return l.worker.Close()
}

var followup = intent.POST("tickets", "/followups", []byte(payload))

// do makes the call. A claim sends only once, so a few passes of recovery take the place of a
// Worker's retries.
func (l *incarnation) do() (*receipt.Receipt, error) {
	ctx := l.w.t.Context()
	if l.worker != nil {
		return l.worker.Do(ctx, job, "followup", followup)
	}

	claim, err := recovery.Record(ctx, l.w.log, followup.WithAction(job, "followup"), l.targets["tickets"], nil)
	require.NoError(l.w.t, err)
	if got, err := claim.Send(ctx); !errors.As(err, new(*intentlog.HeldError)) {
		return got, err
	}
	for range 3 {
		l.recoverOnce()
	}
	return recovery.Receipt(ctx, l.w.log, job, "followup")
}

// recoverOnce makes one pass of recovery, and returns the outcomes of the actions that were open.
func (l *incarnation) recoverOnce() (outcomes []error) {
	t := l.w.t
	if l.worker != nil {
		actions, err := l.worker.RunOnce(t.Context())
		require.NoError(t, err)
		for _, a := range actions {
			outcomes = append(outcomes, a.Err)
		}
		return outcomes
	}

	decisions, err := recovery.Recover(t.Context(), l.w.log, nil, &recovery.Options{Targets: l.targets, Alone: true})
	require.NoError(t, err)
	for _, d := range decisions {
		claim, err := d.Apply(t.Context())
		if claim != nil {
			_, err = claim.Send(t.Context())
		}
		outcomes = append(outcomes, err)
	}
	return outcomes
}

// observed fails the test if a request is sent before it is recorded (guarantee 1).
// [world.verify] checks that every request had the same body and key (guarantee 2).
type observed struct {
	http.RoundTripper
	w *world
}

func (o observed) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != http.MethodPost {
		return o.RoundTripper.RoundTrip(req)
	}
	h, err := o.w.log.Load(req.Context(), job)
	if err != nil {
		return nil, err
	}
	logged := slices.ContainsFunc(h.Records, func(r store.Record) bool {
		return r.Type == store.ActionRequested && r.ActionID == req.Header.Get("Idempotency-Key")
	})
	if !logged {
		o.w.t.Error("a request without an intent in the log")
	}
	return o.RoundTripper.RoundTrip(req)
}

// arrived waits until the service has handled n requests of an incarnation. Call it
// once for each incarnation.
func (w *world) arrived(who string, n int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for n > 0 {
		select {
		case from := <-w.served:
			if from == who {
				n--
			}
		case <-ctx.Done():
			w.t.Fatal("the late requests never arrived")
		}
	}
}

// verify compares the log with the service's ledger after all actions have ended, and
// checks that a restarted worker has nothing to do.
func (w *world) verify() {
	w.t.Helper()
	before, err := w.log.Load(w.t.Context(), job)
	require.NoError(w.t, err)
	j, err := history.Read(&before)
	require.NoError(w.t, err)
	require.Equal(w.t, history.Confirmed, j.Action(action).Status)
	snap, err := w.ledger.Snapshot(w.t.Context())
	require.NoError(w.t, err)
	require.Len(w.t, snap.Effects, 1)
	for _, s := range snap.Sends() {
		require.Equal(w.t, payload, s.Payload)
		require.Equal(w.t, action, s.Key)
	}
	again := w.open(20 * time.Second)
	require.Empty(w.t, again.recoverOnce())
	require.NoError(w.t, again.Close())
	after, err := w.log.Load(w.t.Context(), job)
	require.NoError(w.t, err)
	require.Equal(w.t, before.Events, after.Events)
	now, err := w.ledger.Snapshot(w.t.Context())
	require.NoError(w.t, err)
	require.Len(w.t, now.Sends(), len(snap.Sends()))
}

// effects counts them in the ledger.
func (w *world) effects() int {
	w.t.Helper()
	snap, err := w.ledger.Snapshot(w.t.Context())
	require.NoError(w.t, err)
	return len(snap.Effects)
}

// post reports whether the frame is a request with an effect.
func post(f faultproxy.Frame) bool {
	return !f.Response && bytes.HasPrefix(f.Bytes, []byte("POST /followups"))
}
