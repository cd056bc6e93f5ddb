package flussstore_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// The log was created once, with "intentctl create" or Options.Create.
func Example() {
	ctx := context.Background()

	// The address is the host and port of any server in the cluster.
	log, err := flussstore.Open(ctx, "localhost:9123", nil)
	if err != nil {
		panic(err)
	}
	defer log.Close()

	desk := intentlog.Target{Base: "https://desk.example"}
	in := intent.POST("desk", "/tickets", map[string]string{"subject": "Parcel is late"}).WithAction("order-1", "ticket")
	if _, err := recovery.Send(ctx, log, in, desk, nil); err != nil {
		fmt.Println("not confirmed:", err)
	}
}

// This example creates a log for a trial on a single server. It fails if the log exists. Without
// Replicas, a log has three copies of each event, which takes three tablet servers.
func ExampleOpen_create() {
	ctx := context.Background()
	log, err := flussstore.Open(ctx, "localhost:9123", &flussstore.Options{Create: true, Replicas: 1})
	if err != nil {
		panic(err)
	}
	defer log.Close()
}

// This example requires three copies of each event, two of which must exist before an append is
// acknowledged. Open refuses a cluster that promises less.
func ExampleOpen() {
	log, err := flussstore.Open(context.Background(), "localhost:9123", &flussstore.Options{
		Require: flussstore.Durability{Replicas: 3, MinISR: 2},
	})
	if errors.Is(err, store.ErrNotDurableEnough) {
		fmt.Println("refused:", err)
		return
	}
	if err != nil {
		panic(err)
	}
	defer log.Close()
}
