package store_test

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// This example reads the events that a worker has recorded for one request.
func Example() {
	ctx := context.Background()
	var log store.WorkerStore = memstore.New(nil) // or any other store
	defer log.Close()

	send := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil }
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"mail": {Send: send}}})
	if err != nil {
		panic(err)
	}
	defer w.Close()

	_, err = w.Do(ctx, "order-1729", "email", intent.Intent{Target: "mail", Payload: []byte("Thank you!")})
	if err != nil {
		panic(err)
	}

	history, err := log.View(ctx, "order-1729")
	if err != nil {
		panic(err)
	}
	for _, event := range history.Records {
		fmt.Println(event.Step, event.Type)
	}
	// Output:
	// 1 STARTED
	// 2 ACTION_REQUESTED
	// 3 ACTION_CONFIRMED
}
