package store_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// metered is a wrapper as a user would write it.
type metered struct{ store.WorkerStore }

func (m metered) Unwrap() store.Store { return m.WorkerStore }

// opaque is a wrapper that doesn't reveal the store inside.
type opaque struct{ store.WorkerStore }

// neverPurges is a wrapper that replaces an extension of the store inside.
type neverPurges struct{ metered }

func (neverPurges) Purge(context.Context, string) error { return errors.ErrUnsupported }

func has[T any](log store.WorkerStore) bool {
	_, ok := store.As[T](log)
	return ok
}

func TestAs(t *testing.T) {
	inner := memstore.New(nil)
	defer inner.Close()

	for name, tt := range map[string]struct {
		log  store.WorkerStore
		want bool
	}{
		"bare":            {inner, true},
		"wrapped twice":   {metered{metered{inner}}, true},
		"without Unwrap":  {metered{opaque{inner}}, false},
		"nothing wrapped": {metered{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.want, has[store.Purger](tt.log))
			require.False(t, has[store.RetentionChecker](tt.log))
		})
	}

	t.Run("the outermost wins", func(t *testing.T) {
		purger, ok := store.As[store.Purger](metered{neverPurges{metered{inner}}})
		require.True(t, ok)
		require.ErrorIs(t, purger.Purge(t.Context(), "job"), errors.ErrUnsupported)
	})
}

var errRetention = errors.New("the store keeps jobs for a day")

type fixedRetention struct{ store.WorkerStore }

func (fixedRetention) CheckRetention(time.Duration) error { return errRetention }

func TestOpenChecksRetentionThroughWrapper(t *testing.T) {
	log := metered{fixedRetention{memstore.New(nil)}}
	_, err := worker.Open(t.Context(), log, &worker.Options{Retention: time.Hour})
	require.ErrorIs(t, err, errRetention)
}
