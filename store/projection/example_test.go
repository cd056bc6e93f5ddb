package projection_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/worker"
)

// The second import finds nothing to add.
func ExampleImport() {
	ctx := context.Background()
	log := memstore.New(nil) // or any other store
	defer log.Close()

	w, err := worker.Open(ctx, log, nil)
	if err != nil {
		panic(err)
	}
	defer w.Close()
	err = w.Enqueue(ctx, "order-1729", "charge", intent.POST("payments", "/charges", map[string]int{"amount": 1799}))
	if err != nil {
		panic(err)
	}

	dir, err := os.MkdirTemp("", "events")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	sink, err := projection.OpenSQLite(filepath.Join(dir, "events.db"))
	if err != nil {
		panic(err)
	}
	defer sink.Close()

	for range 2 {
		report, err := projection.Import(ctx, log, sink)
		if err != nil {
			panic(err)
		}
		fmt.Printf("%d events, %d new\n", report.Events, report.Written)
	}
	// Output:
	// 2 events, 2 new
	// 2 events, 0 new
}
