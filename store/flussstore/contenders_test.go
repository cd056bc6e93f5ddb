package flussstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// contenders is a set of writers that compete for the same jobs. It records the result of each
// append.
type contenders struct {
	mu      sync.Mutex
	results []appendResult
	stored  atomic.Int64
}

type appendResult struct {
	events []store.Event
	err    error
}

// write makes the given number of calls, or stops early if ctx ends. Each call loads a job, claims
// it, and appends until an append fails.
func (c *contenders) write(ctx context.Context, st *Store, calls int) {
	for k := 0; k < calls && ctx.Err() == nil; k++ {
		job := fmt.Sprint("job-", k%3)
		h, err := st.Load(ctx, job)
		if err != nil {
			continue
		}
		attempt := int32(1)
		id := uuid.New().String()
		if h.Events > 0 {
			attempt = h.Records[h.Events-1].Attempt + 1
		}
		for i := 0; i < 3 && err == nil; i++ {
			events := make([]store.Event, 1+(k+i)%3)
			for n := range events {
				step := h.Events + int32(n) + 1
				events[n] = store.Event{JobID: job, EventID: ids.Event(job, attempt, id, step), Attempt: attempt, Step: step, Type: store.ComputeStarted}
			}
			if i == 0 {
				events[0].Type = store.Started
			}
			_, err = st.Append(ctx, job, h.Head, events, store.Index{State: store.State((k + i) % 4)})
			c.mu.Lock()
			c.results = append(c.results, appendResult{events, err})
			c.mu.Unlock()
			if err == nil {
				c.stored.Add(1)
			}
			h.Events = events[len(events)-1].Step
			h.Last = events[len(events)-1].EventID
		}
	}
}

// verify reads the log with two stores, which must return the same histories. An acknowledged
// append must be complete, a refused one absent, and one in doubt either complete or absent.
func (c *contenders) verify(t *testing.T, one, two *Store) {
	t.Helper()
	there := map[string]bool{}
	require.NoError(t, two.Scan(t.Context(), true, func(h store.History) error {
		same, err := one.Load(t.Context(), h.Job)
		require.NoError(t, err)
		require.Equal(t, same.Head, h.Head)
		for i := range h.Records {
			require.Equal(t, same.Records[i].Event, h.Records[i].Event)
			require.InDelta(t, same.Records[i].CommitMS, h.Records[i].CommitMS, float64(maxEarly.Milliseconds()))
			there[h.Records[i].EventID] = true
		}
		return nil
	}))
	for _, a := range c.results {
		n := 0
		for i := range a.events {
			if there[a.events[i].EventID] {
				n++
			}
		}
		switch complete := n == len(a.events); {
		case a.err == nil && !complete:
			t.Errorf("of an acknowledged append there are %d of %d events: %v", n, len(a.events), a.events)
		case errors.Is(a.err, store.ErrConflict) && n > 0:
			t.Errorf("of a refused append there are %d of %d events: %v", n, len(a.events), a.events)
		case n > 0 && !complete:
			t.Errorf("of an append in doubt there are %d of %d events: %v", n, len(a.events), a.events)
		}
	}
}
