package console_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

func Example() {
	ctx := context.Background()
	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, errors.New("the connection broke") // The bank may or may not have paid.
		},
	}}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer w.Close()

	// The outcome of this payout is unknown, so it is put on hold.
	w.Do(ctx, "invoice-20817", "payout", intent.POST("bank", "/payouts", map[string]string{"amount": "92.50"}))

	signedIn := func(r *http.Request) string { return r.Header.Get("X-User") } // Use your own authentication here.
	http.Handle("/holds/", http.StripPrefix("/holds", console.Handler(w, &console.Options{User: signedIn, Name: "billing"})))

	response := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(response, httptest.NewRequest("GET", "/holds/job?id=invoice-20817", nil))
	fmt.Println(response.Code)

	holds, _ := w.Holds(ctx)
	fmt.Println(holds[0])
	// Output:
	// 200
	// invoice-20817/payout is held (transport): the connection broke
}
