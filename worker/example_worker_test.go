package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// openBank returns a worker with the target "bank", which gives the same response to every request.
func openBank(status int, body string) (w *worker.Worker, stop func()) {
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Println("the bank gets", r.Header.Get("Idempotency-Key"))
		w.WriteHeader(status)
		io.WriteString(w, body)
	}))
	contract := receipt.Contract{
		Reference:   "id",
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "processing": receipt.ErrPending, "failed": receipt.ErrRejected}),
	}
	w, err := worker.Open(context.Background(), memstore.New(nil), &worker.Options{
		Targets: intentlog.Targets{"bank": {Base: bank.URL, Contract: contract}},
	})
	if err != nil {
		panic(err)
	}
	return w, func() { w.Close(); bank.Close() }
}

func ExampleOpen() {
	ctx := context.Background()
	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{ // or sqlitestore, pgstore, flussstore
		Targets: intentlog.Targets{"bank": {
			Base:     "https://bank.example/v1",
			Auth:     intentlog.Bearer("token"),
			Contract: receipt.Contract{KeyTTL: 24 * time.Hour},
		}},
		Logger: slog.Default(),
		OnHold: func(ctx context.Context, holds []intentlog.Hold) { // In production, alert an operator.
			for _, h := range holds {
				slog.ErrorContext(ctx, "action is held", "hold", h)
			}
		},
	})
	if err != nil {
		panic(err)
	}
	defer w.Close()
	go w.Run(ctx)
	// Output:
}

// The second call returns the recorded receipt.
func ExampleWorker_Do() {
	w, stop := openBank(http.StatusCreated, `{"id": "tr_1", "status": "paid"}`)
	defer stop()
	for range 2 {
		r, err := w.Do(context.Background(), "invoice-7", "payout", intent.POST("bank", "/payouts", map[string]int{"cents": 9250}))
		fmt.Println(r.Reference, err)
	}
	// Output:
	// the bank gets invoice-7/payout
	// tr_1 <nil>
	// tr_1 <nil>
}

// The function stands in for an SDK that was given the worker's client. The second time, it gets
// the recorded response.
func ExampleWorker_Call() {
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Println("the bank gets", r.Header.Get("Idempotency-Key"))
		io.WriteString(w, "tr_1")
	}))
	defer bank.Close()
	ctx := context.Background()
	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {Base: bank.URL}}})
	if err != nil {
		panic(err)
	}
	defer w.Close()

	for range 2 {
		err := w.Call(ctx, "invoice-7", "payout", intent.Match("bank", "POST /payouts"), func(ctx context.Context) error {
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL+"/payouts", strings.NewReader("cents=9250"))
			resp, err := w.Client().Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			fmt.Println("the SDK gets", string(body))
			return err
		})
		if err != nil {
			panic(err)
		}
	}
	// Output:
	// the bank gets invoice-7/payout
	// the SDK gets tr_1
	// the SDK gets tr_1
}

// Enqueue only records the request. Run sends it, and so does RunOnce.
func ExampleWorker_Enqueue() {
	w, stop := openBank(http.StatusCreated, `{"id": "tr_1", "status": "paid"}`)
	defer stop()
	ctx := context.Background()
	fmt.Println("enqueued:", w.Enqueue(ctx, "invoice-7", "payout", intent.POST("bank", "/payouts", map[string]int{"amount": 1799})))
	if _, err := w.RunOnce(ctx); err != nil {
		panic(err)
	}
	r, err := w.Receipt(ctx, "invoice-7", "payout")
	fmt.Println(r.Reference, err)
	// Output:
	// enqueued: <nil>
	// the bank gets invoice-7/payout
	// tr_1 <nil>
}

// The bank accepts a payout, and later reports the result in a webhook.
func ExampleWorker_Report() {
	w, stop := openBank(http.StatusAccepted, `{"id": "tr_1", "status": "processing"}`)
	defer stop()
	ctx := context.Background()
	_, err := w.Do(ctx, "invoice-7", "payout", intent.POST("bank", "/payouts", map[string]int{"amount": 1799}))
	if pending, ok := errors.AsType[*intentlog.PendingError](err); ok {
		fmt.Println("pending as", pending.Receipt.Reference)
	}

	if err := w.Report(ctx, "invoice-7", "payout", []byte(`{"id": "tr_1", "status": "paid"}`)); err != nil {
		panic(err)
	}
	r, err := w.Receipt(ctx, "invoice-7", "payout")
	fmt.Println(r.Reference, err)
	// Output:
	// the bank gets invoice-7/payout
	// pending as tr_1
	// tr_1 <nil>
}

// Only an action that was not sent can be canceled.
func ExampleWorker_Cancel() {
	w, stop := openBank(http.StatusBadGateway, "")
	defer stop()
	ctx := context.Background()
	payout := intent.POST("bank", "/payouts", map[string]int{"amount": 1799})
	if err := w.Enqueue(ctx, "invoice-7", "payout", payout); err != nil {
		panic(err)
	}
	fmt.Println(w.Cancel(ctx, "invoice-7", "payout", intentlog.Cancellation{By: "ada", Why: "wrong account"}))
	_, err := w.Do(ctx, "invoice-7", "payout", payout)
	fmt.Println(err)

	_, _ = w.Do(ctx, "invoice-8", "payout", payout) // a 502 proves nothing
	fmt.Println("too late:", errors.Is(w.Cancel(ctx, "invoice-8", "payout", intentlog.Cancellation{By: "ada"}), intentlog.ErrTooLate))
	// Output:
	// <nil>
	// action "invoice-7/payout" canceled by ada: wrong account
	// the bank gets invoice-8/payout
	// too late: true
}

// The bank has neither idempotency keys nor a lookup, so after a 502 the action needs manual
// review.
func ExampleWorker_Resolve() {
	w, stop := openBank(http.StatusBadGateway, "")
	defer stop()
	ctx := context.Background()
	_, err := w.Do(ctx, "invoice-7", "payout", intent.POST("bank", "/payouts", map[string]int{"amount": 1799}))
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		fmt.Println("may have arrived:", held.MayHaveArrived)
		fmt.Println(w.Resolve(ctx, held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "on the statement", Reference: "tr_1"}))
	}
	r, err := w.Receipt(ctx, "invoice-7", "payout")
	fmt.Println(r.Reference, r.By, err)
	// Output:
	// the bank gets invoice-7/payout
	// may have arrived: true
	// <nil>
	// tr_1 ada <nil>
}
