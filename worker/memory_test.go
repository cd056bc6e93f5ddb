package worker_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/alloctest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A worker remembers the names of the targets that have failed, for its warnings and its limits.
// Those names must not keep the requests in memory.
func TestFailedTargetsDoNotKeepRequests(t *testing.T) {
	const targets, size = 100, 200_000
	failingPoll := receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, errors.New("connection reset")
	}}

	for name, c := range map[string]struct {
		contract receipt.Contract
		err      error
		passes   int
	}{
		"request": {receipt.Contract{}, receipt.ErrUnprocessed, 1},
		"poll":    {failingPoll, receipt.ErrPending, 2},
	} {
		t.Run(name, func(t *testing.T) {
			log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
			require.NoError(t, err)
			defer log.Close()
			w, err := worker.Open(t.Context(), log, &worker.Options{FindTarget: func(context.Context, string) (intentlog.Target, error) {
				send := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, c.err }
				return intentlog.Target{Contract: c.contract, Send: send}, nil
			}})
			require.NoError(t, err)
			defer w.Close()

			// Another worker enqueues the requests, because it keeps its latest jobs in a cache.
			enqueuer, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "enqueuer"})
			require.NoError(t, err)
			defer enqueuer.Close()
			for i := range targets {
				in := intent.Intent{Target: fmt.Sprint("tenant-", i), Payload: []byte(strings.Repeat("x", size))}
				require.NoError(t, enqueuer.Enqueue(t.Context(), in.Target, "notify", in))
			}

			before := alloctest.Live()
			for range c.passes {
				actions, err := w.RunOnce(t.Context())
				require.NoError(t, err)
				require.Len(t, actions, targets)
			}
			require.Less(t, alloctest.Live()-before, targets*size/4)
		})
	}
}
