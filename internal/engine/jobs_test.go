package engine

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// A store may go through its whole index for each page, so a backlog must take few of them.
func TestListTakesFewPages(t *testing.T) {
	log := &backlog{jobs: 50_000}
	listed := 0
	require.NoError(t, List(t.Context(), log, store.Filter{}, func(store.Entry) { listed++ }))
	require.Equal(t, 50_000, listed)
	require.Less(t, log.pages, 10)
}

type backlog struct{ jobs, pages int }

func (b *backlog) List(_ context.Context, f store.Filter) ([]store.Entry, error) {
	n := min(b.jobs, cmp.Or(f.Limit, 100))
	b.jobs -= n
	b.pages++
	return make([]store.Entry, n), nil
}
