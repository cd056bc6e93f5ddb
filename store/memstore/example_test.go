package memstore_test

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// This example simulates a restart. The second worker finds the email in the log, and doesn't send
// it again.
func Example() {
	ctx := context.Background()
	send := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		fmt.Println("sending", r.Key)
		return nil, nil
	}

	run := func(log *memstore.Store) error {
		defer log.Close()
		w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"mail": {Send: send}}})
		if err != nil {
			return err
		}
		defer w.Close()

		_, err = w.Do(ctx, "order-1729", "email", intent.Intent{Target: "mail", Payload: []byte("Thank you!")})
		return err
	}

	log := memstore.New(nil)
	fmt.Println("first run:", run(log))
	fmt.Println("second run:", run(log.Reopen()))
	// Output:
	// sending order-1729/email
	// first run: <nil>
	// second run: <nil>
}
