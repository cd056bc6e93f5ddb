package rulings_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

// SQLite sorts all active jobs for each page.
func TestSelectTakesFewPages(t *testing.T) {
	log := &otherBacklog{jobs: 200_000}
	_, err := rulings.Batch{State: backlog.AnyState, Target: "mail"}.Select(t.Context(), log, rulings.Ruling{Verdict: jobs.Cancel}, 0)
	require.NoError(t, err)
	require.Zero(t, log.jobs)
	require.Less(t, len(log.pages), 15)
	require.Less(t, log.pages[0], 1000)
}

// otherBacklog lists jobs that no query selects.
type otherBacklog struct {
	store.WorkerStore
	jobs  int
	pages []int // the size of each
}

func (b *otherBacklog) List(_ context.Context, f store.Filter) ([]store.Entry, error) {
	n := min(b.jobs, f.Limit)
	b.jobs -= n
	b.pages = append(b.pages, n)
	return make([]store.Entry, n), nil
}
