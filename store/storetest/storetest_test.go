package storetest_test

import (
	"testing"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/storetest"
)

func harness(st *memstore.Store) storetest.Harness {
	again := func() (store.Store, error) { return st.Reopen(), nil }
	return storetest.Harness{Store: st, Reopen: again, Another: again}
}

func TestMemstore(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) storetest.Harness { return harness(memstore.New(nil)) })
}
