package borrow

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// A world is what one kind of call runs in: a worker, a service and a job of its own.
//
// It is also the worker's store, tracer and log handler, and keeps everything that those receive.
// Real ones do so for a while: a store finishes a write after its caller's deadline, and a tracer
// exports its spans in batches.
type world struct {
	store.WorkerStore
	Lender

	t      *testing.T
	job    string
	worker *worker.Worker
	bank   intentlog.Target

	status int           // of the service's responses
	stall  func()        // if not nil, called before the service responds
	age    time.Duration // added to the log's clock

	mu       sync.Mutex
	received []any
}

func newWorld(t *testing.T, log store.WorkerStore, job string) *world {
	w := &world{WorkerStore: log, t: t, job: job, status: http.StatusCreated}
	w.bank = intentlog.Target{Base: "https://bank.example", Transport: w, Contract: receipt.Contract{
		Reference:   "id",
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil}),
	}}

	var err error
	w.worker, err = worker.Open(t.Context(), w, &worker.Options{
		WorkerID: job,
		Targets:  intentlog.Targets{"bank": w.bank},
		FindTarget: func(ctx context.Context, name string) (intentlog.Target, error) {
			w.keep(ctx, name) // as a cache of tenants would
			return w.bank, nil
		},
		Tracer: w,
		Logger: slog.New(w),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.worker.Close()) })
	return w
}

func (w *world) keep(values ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.received = append(w.received, values...)
}

const paid = `{"id":"po_1","status":"paid"}`

// RoundTrip is the service.
func (w *world) RoundTrip(req *http.Request) (*http.Response, error) {
	if w.stall != nil {
		w.stall()
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: w.status, Header: header, Body: io.NopCloser(strings.NewReader(paid)), Request: req}, nil
}

// untilInFlight returns a context that ends when a request reaches the service. The service doesn't
// respond until the test ends, and the success must then be recorded.
func (w *world) untilInFlight() context.Context {
	ctx, cancel := context.WithCancel(w.t.Context())
	released := make(chan struct{})
	w.stall = func() {
		cancel()
		<-released
	}

	w.t.Cleanup(func() {
		w.Overwrite()
		close(released)
		require.NoError(w.t, w.worker.Close())

		h, err := w.WorkerStore.Load(context.Background(), w.job)
		require.NoError(w.t, err)
		var types []string
		for _, r := range h.Records {
			types = append(types, r.Type)
		}
		require.Contains(w.t, types, store.ActionConfirmed)
	})
	return ctx
}

// payout returns an intent that consists only of lent values.
func (w *world) payout(target string) intent.Intent {
	return intent.Intent{
		Action:  w.String(w.job + "/pay"),
		Target:  w.String(target),
		Method:  w.String("POST"),
		Path:    w.String("/payouts"),
		Header:  http.Header{w.String("X-Account"): {w.String("acct_1")}},
		Payload: w.Bytes(`{"amount":1799}`),
	}
}

// payWithSDK sends a request that consists only of lent values, as the function of a Call.
func (w *world) payWithSDK(ctx context.Context) error {
	req, err := w.newRequest(ctx)
	if err != nil {
		return err
	}
	resp, err := w.worker.Client().Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (w *world) newRequest(ctx context.Context) (*http.Request, error) {
	body := strings.NewReader(w.String(`{"amount":1799}`))
	req, err := http.NewRequestWithContext(ctx, w.String("POST"), w.String("https://bank.example/payouts"), body)
	if err != nil {
		return nil, err
	}
	req.Header.Set(w.String("X-Account"), w.String("acct_1"))
	return req, nil
}

func (w *world) cancellation() intentlog.Cancellation {
	return intentlog.Cancellation{By: w.String("ada"), Why: w.String("a mistake")}
}

func (w *world) resolution() intentlog.Resolution {
	verdict := intentlog.Verdict(w.String(string(intentlog.Confirm)))
	return intentlog.Resolution{Verdict: verdict, By: w.String("ada"), Why: w.String("I checked"), Reference: w.String("po_1")}
}

var ordinaryPayout = intent.POST("bank", "/payouts", map[string]int{"amount": 1799})

// enqueue records the job's action without lending anything.
func (w *world) enqueue() {
	require.NoError(w.t, w.worker.Enqueue(w.t.Context(), w.job, "pay", ordinaryPayout))
}

// hold puts the job's action on hold without lending anything, and returns the hold's ID.
func (w *world) hold() string {
	w.status = http.StatusInternalServerError
	_, err := w.worker.Do(w.t.Context(), w.job, "pay", ordinaryPayout)
	var held *intentlog.HeldError
	require.ErrorAs(w.t, err, &held)
	return held.ID
}

// confirm performs the job's action without lending anything.
func (w *world) confirm() {
	_, err := w.worker.Do(w.t.Context(), w.job, "pay", ordinaryPayout)
	require.NoError(w.t, err)
}

func (w *world) Load(ctx context.Context, job string) (store.History, error) {
	w.keep(ctx, job)
	h, err := w.WorkerStore.Load(ctx, job)
	h.Now = h.Now.Add(w.age)
	return h, err
}

func (w *world) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	w.keep(ctx, job, after, events, index)
	return w.WorkerStore.Append(ctx, job, after, events, index)
}

func (w *world) Delete(ctx context.Context, jobs ...string) error {
	w.keep(ctx, jobs)
	return w.WorkerStore.Delete(ctx, jobs...)
}

func (w *world) Start(ctx context.Context, s worker.Span) context.Context {
	w.keep(ctx, s)
	return ctx
}

func (w *world) End(ctx context.Context, s worker.Span, err error) { w.keep(ctx, s, err) }
func (w *world) Traceparent(context.Context) string                { return "" }

func (w *world) Handle(ctx context.Context, r slog.Record) error {
	w.keep(ctx, r.Clone())
	return nil
}

func (w *world) WithAttrs(attrs []slog.Attr) slog.Handler {
	w.keep(attrs)
	return w
}

func (w *world) WithGroup(string) slog.Handler            { return w }
func (w *world) Enabled(context.Context, slog.Level) bool { return true }
