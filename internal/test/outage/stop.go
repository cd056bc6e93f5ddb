package outage

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Stop ends Worker.Run in the middle of a backlog in an empty log. It checks that the next worker
// sends the rest, without waiting for the leases of the first.
func Stop(t *testing.T, log store.WorkerStore) {
	const backlog = 200

	var sent atomic.Int32
	sending := make(chan struct{})
	closing := make(chan struct{})
	open := func() *worker.Worker {
		w, err := worker.Open(t.Context(), log, &worker.Options{
			TakeoverAfter: time.Hour, // A lease outlasts the test.
			Targets: intentlog.Targets{"email": {Parallel: 4, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if sent.Add(1) == 1 {
					close(sending)
				}
				<-closing
				return nil, nil
			}}},
		})
		require.NoError(t, err)
		return w
	}

	first := open()
	for i := range backlog {
		require.NoError(t, first.Enqueue(t.Context(), fmt.Sprint("welcome-", i), "send", intent.POST("email", "/messages", i)))
	}
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		<-sending
		stop()
		close(closing)
	}()
	_ = first.Run(ctx)
	defer first.Close() // Not sooner, because on SQLite that releases the jobs too.

	due, err := log.Due(t.Context(), store.Enqueued, backlog, 0, nil)
	require.NoError(t, err)
	require.Equal(t, backlog, len(due)+int(sent.Load()), "every job is either sent or due")

	next := open()
	defer next.Close()
	go next.Run(t.Context())
	waitFor(t, next, func(s worker.Stats) bool { return s.Active+s.Held == 0 })
	require.EqualValues(t, backlog, sent.Load())
}
