package httpfault

import (
	"bytes"
	"context"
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
	"github.com/intentlog/intentlog/receipt"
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

// incarnation is one incarnation of the worker.
type incarnation struct {
	*worker.Worker
	who string
	w   *world
}

// open starts a worker with the given request timeout.
func (w *world) open(timeout time.Duration) *incarnation {
	w.t.Helper()
	w.incarnations++
	who := fmt.Sprintf("incarnation-%d", w.incarnations)
	wire := &http.Transport{DialContext: w.proxy.Dial}
	w.t.Cleanup(wire.CloseIdleConnections)
	opened, err := worker.Open(w.t.Context(), w.log, &worker.Options{
		WorkerID: "tickets-0",
		Targets: intentlog.Targets{"tickets": {
			Base: w.url, Auth: intentlog.Bearer(who), Contract: w.contract, Transport: observed{wire, w}, Timeout: timeout,
		}},
	})
	require.NoError(w.t, err)
	return &incarnation{opened, who, w}
}

// do makes the call.
func (l *incarnation) do() (*receipt.Receipt, error) {
	return l.Do(l.w.t.Context(), job, "followup", intent.POST("tickets", "/followups", []byte(payload)))
}

// observed fails the test if a request is sent before it is recorded, or with a
// different body (guarantees 1 and 2).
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
	_, err = again.RunOnce(w.t.Context())
	require.NoError(w.t, err)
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
