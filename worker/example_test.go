package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// Charge is the body of a request to the payment service.
type Charge struct {
	Amount int `json:"amount"`
}

// serve runs a shop with one handler, which charges an order.
func serve(ctx context.Context, file, paymentsURL, paymentsKey string, listener net.Listener) error {
	log, err := sqlitestore.Open(ctx, file, nil)
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{
		Targets: intentlog.Targets{"payments": {
			Base: paymentsURL,
			Auth: intentlog.Bearer(paymentsKey),
			Contract: receipt.Contract{ // Declare only what the service documents. Without ParseObject, a 2xx means "paid".
				KeyTTL: 24 * time.Hour,
				HTTP:   receipt.HTTP{FinalStatuses: []int{402}}, // a declined card
			},
		}},
		Logger: slog.Default(),
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds { // Logging the slice would include the service's messages.
				slog.ErrorContext(ctx, "payment on hold", "hold", h) // Alert an operator.
			}
		},
	})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx) // Recover the requests that an earlier process left open.

	http.HandleFunc("POST /orders/{id}/charge", func(rw http.ResponseWriter, r *http.Request) {
		charge := intent.POST("payments", "/charges", Charge{Amount: 1799})
		_, err := w.Do(r.Context(), r.PathValue("id"), "charge", charge)
		switch {
		case err == nil:
			fmt.Fprintln(rw, "paid")
		case errors.Is(err, intent.ErrInvalid): // Test this first, because it can match ErrNoEffect too.
			slog.Error("invalid charge", "error", err)
			http.Error(rw, "invalid order", http.StatusBadRequest)
		case errors.Is(err, intentlog.ErrNoEffect):
			http.Error(rw, "not paid", http.StatusPaymentRequired)
		case intentlog.IsPermanent(err): // For example, the order was charged with another amount.
			slog.Error("charge failed", "error", err)
			http.Error(rw, "contact support", http.StatusConflict)
		default: // The outcome isn't known yet. If the request is recorded, Run continues it.
			http.Error(rw, "ask again later", http.StatusServiceUnavailable)
		}
	})
	return http.Serve(listener, nil)
}

// A customer clicks twice. The second call returns the recorded outcome and sends nothing. The
// third call is refused, because a job ID can't contain "#".
func Example() {
	requests := 0
	payments := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests++
		io.WriteString(w, `{"id":"ch_1"}`)
	}))
	defer payments.Close()
	dir, err := os.MkdirTemp("", "intentlog")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	shop, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	ended := make(chan error)
	go func() {
		ended <- serve(context.Background(), filepath.Join(dir, "intents.db"), payments.URL, "secret", shop)
	}()
	for _, order := range []string{"order-1729", "order-1729", "#1001"} {
		resp, err := http.Post("http://"+shop.Addr().String()+"/orders/"+url.PathEscape(order)+"/charge", "", nil)
		if err != nil {
			panic(err)
		}
		io.Copy(os.Stdout, resp.Body)
		resp.Body.Close()
	}
	fmt.Println(requests, "request")
	shop.Close()
	<-ended
	// Output:
	// paid
	// paid
	// invalid order
	// 1 request
}
