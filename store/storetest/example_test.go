package storetest_test

import (
	"testing"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/storetest"
)

// metered stands for your own store, or your wrapper around one.
type metered struct{ store.Store }

func (m metered) Unwrap() store.Store { return m.Store }

func ExampleRun() {
	var t *testing.T // the argument of your test function

	storetest.Run(t, func(*testing.T) storetest.Harness {
		log := memstore.New(nil)
		again := func() (store.Store, error) { return metered{log.Reopen()}, nil }
		return storetest.Harness{Store: metered{log}, Reopen: again, Another: again}
	})
}
