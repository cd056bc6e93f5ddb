package projection_test

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/worker"
)

// mapSink is a Sink that keeps its rows in memory, by event ID. A real one would use a table whose
// primary key is the event ID.
type mapSink map[string]store.Event

func (s mapSink) Get(_ context.Context, ids []string) ([]store.Event, error) {
	var rows []store.Event
	for _, id := range ids {
		if row, ok := s[id]; ok {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// Put leaves existing rows unchanged, like INSERT ... ON CONFLICT DO NOTHING in SQL.
func (s mapSink) Put(_ context.Context, rows []store.Event) error {
	for _, row := range rows {
		if _, ok := s[row.EventID]; !ok {
			s[row.EventID] = row
		}
	}
	return nil
}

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

	sink := mapSink{}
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
