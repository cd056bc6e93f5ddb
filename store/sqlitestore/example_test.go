package sqlitestore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// This example uses the store directly. Most programs pass it to package recovery or worker
// instead.
func Example() {
	dir, err := os.MkdirTemp("", "intents")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	st, err := sqlitestore.Open(ctx, filepath.Join(dir, "intents.db"), nil)
	if err != nil {
		panic(err)
	}
	defer st.Close()
	claim := store.Event{JobID: "order-1729", EventID: "order-1729/1.a/1", Attempt: 1, Step: 1, Type: store.Started}
	_, err = st.Append(ctx, "order-1729", store.Head{}, []store.Event{claim}, store.Index{})
	fmt.Println("stored:", err == nil)
	_, err = st.Append(ctx, "order-1729", store.Head{}, []store.Event{claim}, store.Index{})
	fmt.Println("again:", errors.Is(err, store.ErrConflict))

	h, err := st.Load(ctx, "order-1729")
	fmt.Println(h.Events, h.Last, err)
	// Output:
	// stored: true
	// again: true
	// 1 order-1729/1.a/1 <nil>
}
