package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// A customer asks to be forgotten just after an order. The example moves the log's clock instead of
// waiting, as your own tests can.
func ExampleErase() {
	ctx := context.Background()
	var waited time.Duration
	log := memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(waited) }})

	mail := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil }}
	in := intent.POST("mail", "/messages", map[string]string{"to": "ann@example.com"})
	if _, err := recovery.Send(ctx, log, in.WithAction("acme/c-17/order-1", "receipt"), mail, nil); err != nil {
		panic(err)
	}

	for {
		kept, err := recovery.Erase(ctx, log, "acme/c-17/*")
		if !errors.Is(err, store.ErrJobOpen) {
			fmt.Println("done:", err)
			break
		}
		fmt.Println("not yet:", kept)
		waited += time.Hour
	}
	// Output:
	// not yet: [acme/c-17/order-1]
	// done: <nil>
}
