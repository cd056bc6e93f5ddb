package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// recordingTracer is a Tracer that records one line for each step.
type recordingTracer struct {
	mu    sync.Mutex
	spans int
	lines []string
}

func (n *recordingTracer) Start(ctx context.Context, _ worker.Span) context.Context {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.spans++
	return context.WithValue(ctx, spanKey{}, n.spans)
}

func (n *recordingTracer) End(ctx context.Context, s worker.Span, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	line := fmt.Sprintf("%d %s", ctx.Value(spanKey{}), s.Kind)
	if s.Kind == "append" {
		line += fmt.Sprintf(" %d events", s.Events)
	} else {
		line += fmt.Sprintf(" %s at %s, attempt %d", s.Action, s.Target, s.Attempt)
	}
	if s.First != "" {
		line += ", first " + s.First[36:52]
	}
	if err != nil {
		line += fmt.Sprintf(": %.40s", err)
	}
	n.lines = append(n.lines, line)
}

func (n *recordingTracer) Traceparent(ctx context.Context) string {
	return fmt.Sprintf("00-%032x-%016x-01", 7, ctx.Value(spanKey{}))
}

type spanKey struct{}

// If a full disk fails the check for pauses, a call gets no further, so the alert on failed appends
// has only that check to go by. A check that succeeds must not pass for an append that works.
func TestTracerSeesFailedPauseCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isFull atomic.Bool
		st := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Append" && isFull.Load() {
				return errors.New("disk full"), nil
			}
			return nil, nil
		}})
		seen := &recordingTracer{}
		w := open(t, st, "w", (&fakeService{}).target(receipt.Contract{}), func(o *worker.Options) { o.Tracer = seen })
		for _, job := range []string{"first", "second"} {
			_, err := w.Do(t.Context(), job, "charge", pay(1))
			require.NoError(t, err)
			time.Sleep(2 * time.Second) // The next call checks again.
		}
		require.NotContains(t, strings.Join(seen.lines, "\n"), "append 0 events")

		isFull.Store(true)
		_, err := w.Do(t.Context(), "third", "charge", pay(1))
		require.ErrorContains(t, err, "disk full")
		require.Contains(t, strings.Join(seen.lines, "\n"), "append 0 events: disk full")
	})
}

func TestTracerSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		seen := &recordingTracer{}
		traced := func(o *worker.Options) { o.Tracer = seen }
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}), traced)
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, []string{
			"2 append 2 events",
			"3 send order/charge at bank, attempt 1, first 0000000000000001: connection reset",
			"4 lookup order/charge at bank, attempt 1, first 0000000000000001",
			"5 append 2 events",
			"1 do order/charge at bank, attempt 1, first 0000000000000001",
		}, seen.lines)

		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = w.Do(ctx, "late", "charge", pay(1))
		require.Error(t, err)
		require.NoError(t, w.Close())
		seen.lines = nil
		w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}), traced)
		_, err = w.RunOnce(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{
			"11 lookup late/charge at bank, attempt 1, first 0000000000000006",
			"12 append 3 events",
			"10 recover late/charge at bank, attempt 2, first 0000000000000006",
		}, seen.lines)
	})
}

func TestStatsHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		stats, err := w.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, worker.Stats{}, stats)
		_, err = w.Do(t.Context(), "done", "charge", pay(1))
		require.NoError(t, err)
		begun := time.Now()
		for i := range 3 {
			svc.next(loseResponse)
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			time.Sleep(time.Minute)
		}
		stats, err = w.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, worker.Stats{
			Held: 3, Oldest: begun,
			Holds: []worker.HeldStats{{Target: "bank", Reason: receipt.ReasonTransport, Held: 3}},
		}, stats)
	})
}

// panickingTracer panics in one of its methods, for one kind of span or for all.
type panickingTracer struct {
	recordingTracer
	method string
	kind   worker.SpanKind
}

func (p *panickingTracer) Start(ctx context.Context, s worker.Span) context.Context {
	if p.method == "Start" && s.Kind == p.kind {
		panic("broken")
	}
	return p.recordingTracer.Start(ctx, s)
}

func (p *panickingTracer) End(ctx context.Context, s worker.Span, err error) {
	p.recordingTracer.End(ctx, s, err)
	if p.method == "End" && s.Kind == p.kind {
		panic("broken")
	}
}

func (p *panickingTracer) Traceparent(ctx context.Context) string {
	if p.method == "Traceparent" {
		panic("broken")
	}
	return ""
}

// panickingHandler is a log handler that counts its records, and panics on each.
type panickingHandler struct {
	slog.Handler
	records *atomic.Int32
}

func (h panickingHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h panickingHandler) Handle(context.Context, slog.Record) error {
	h.records.Add(1)
	panic("broken")
}

// The worker logs the tracer's panic, so the handler's panic is tested at the same delicate points.
func TestPanicInTracerAndLogHandler(t *testing.T) {
	for _, method := range []string{"Start", "End", "Traceparent"} {
		for _, kind := range []worker.SpanKind{worker.SpanDo, worker.SpanSend, worker.SpanAppend} {
			runBubble(t, method+"/"+string(kind), func(t *testing.T) {
				svc := &fakeService{}
				tracer := &panickingTracer{method: method, kind: kind}
				var records atomic.Int32
				w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
					o.Tracer = tracer
					o.Logger = slog.New(panickingHandler{records: &records})
				})

				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.NoError(t, err)
				require.Equal(t, "confirmed", recorded(t, w))
				require.Equal(t, 1, svc.sent())
				require.EqualValues(t, 1, records.Load())
				require.Len(t, tracer.lines, tracer.spans, "End is called only for spans that have started")
			})
		}
	}
}
