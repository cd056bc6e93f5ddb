package flussstore_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/storetest"
)

func TestConformanceOnTheFake(t *testing.T) {
	for _, buckets := range []int{1, 3} {
		t.Run(fmt.Sprintf("buckets=%d", buckets), func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, func(t *testing.T) storetest.Harness {
				fake, err := flusstest.NewFake(flusstest.FakeOptions{Tablets: 2})
				require.NoError(t, err)
				t.Cleanup(fake.Close)
				return harness(t, fake.Bootstrap(), newTable(t, fake.Bootstrap(), flussstore.Options{Buckets: buckets, Dial: fake.Dial}))
			})
		})
	}
}

func TestConformanceOnFluss(t *testing.T) {
	testenv.Long(t)
	c := flusstest.SharedCluster(t)
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		return harness(t, c.Bootstrap(), newTable(t, c.Bootstrap(), flussstore.Options{Buckets: 2}))
	})
}

// harness opens a log. The kit's index entries can't be derived from its events, so the stores
// share them.
func harness(t *testing.T, bootstrap string, o flussstore.Options) storetest.Harness {
	t.Helper()
	indexes := &sync.Map{}
	open := func() (store.Store, error) {
		st, err := flussstore.Open(context.Background(), bootstrap, &o)
		if err != nil {
			return nil, err
		}
		if o.Buckets > 1 {
			st.SetRunSize(4)
		}
		st.SetIndexer(func(h *store.History) (store.Index, error) {
			index, known := indexes.Load(h.Last)
			if !known {
				return store.Index{}, errors.New("unknown event")
			}
			return index.(store.Index), nil
		})
		return indexRecorder{st, indexes}, nil
	}
	st, err := open()
	require.NoError(t, err)
	h := storetest.Harness{Store: st, Reopen: open, Another: open}
	if strings.HasSuffix(t.Name(), "due/concurrent_workers") {
		h.Another = nil // a lease is known in one process
	}
	return h
}

// indexRecorder notes what each append says about its job.
type indexRecorder struct {
	*flussstore.Store
	indexes *sync.Map
}

func (s indexRecorder) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if len(events) > 0 {
		s.indexes.Store(events[len(events)-1].EventID, index)
	}
	return s.Store.Append(ctx, job, after, events, index)
}

// newTable creates a log in a new database, and returns options that name it.
func newTable(t *testing.T, bootstrap string, o flussstore.Options) flussstore.Options {
	t.Helper()
	o.Create = true
	o.Replicas = cmp.Or(o.Replicas, 1)
	flusstest.RetryMissedTables(t, func() error {
		o.Database = "d" + uuid.New().String()[:8]
		o.Table = "t" + uuid.New().String()[:8]
		st, err := flussstore.OpenUnchecked(t.Context(), bootstrap, &o)
		if err != nil {
			return err
		}
		return st.Close()
	})

	o.Create = false
	if o.Retention < history.MinRetention {
		o.Retention = 0 // Open would refuse it, and the table has recorded it.
	}
	return o
}
