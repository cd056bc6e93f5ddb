package flussstore_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// The first worker creates the log's table, with three copies of each event.
func Example() {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{Tablets: 3, TCP: true})
	if err != nil {
		panic(err)
	}
	defer fake.Close()
	ctx := context.Background()
	bootstrap := fake.Bootstrap() // the host and port of any server in the cluster

	log, err := flussstore.Open(ctx, bootstrap, &flussstore.Options{Create: true, Replicas: 3})
	if err != nil {
		panic(err)
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, nil)
	if err != nil {
		panic(err)
	}
	defer w.Close()
	// Output:
}

// With only Create set, a new table gets the cluster's default number of replicas.
func ExampleOpen_create() {
	ctx := context.Background()
	log, err := flussstore.Open(ctx, "localhost:9123", &flussstore.Options{Create: true})
	if err != nil {
		panic(err)
	}
	defer log.Close()
}

// This example requires three copies of each event, two of which must exist before an append is
// acknowledged. The cluster promises less, so Open refuses it.
func ExampleOpen() {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{Tablets: 3, TCP: true})
	if err != nil {
		panic(err)
	}
	defer fake.Close()

	st, err := flussstore.Open(context.Background(), fake.Bootstrap(), &flussstore.Options{
		Create: true, Buckets: 3, Replicas: 3,
		Require: flussstore.Durability{Replicas: 3, MinISR: 2},
	})
	if errors.Is(err, store.ErrNotDurableEnough) {
		fmt.Println("refused:", store.ErrNotDurableEnough)
		return
	}
	if err != nil {
		panic(err)
	}
	defer st.Close()
	// Output: refused: the log does not meet the required durability
}
