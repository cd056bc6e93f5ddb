package sqltest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// SendsDuringScans checks that both APIs send while the given number of scans keep their
// connections.
func SendsDuringScans(t *testing.T, log store.WorkerStore, scans int) {
	// A scan hands out a job when it meets the next one, so it is still reading then.
	Confirm(t, log, "first")
	Confirm(t, log, "second")

	paid := 0
	target := intentlog.Target{
		Ready: func(context.Context) error { time.Sleep(200 * time.Millisecond); return nil }, // so that the claim needs a confirmation
		Send:  func(context.Context, receipt.Request) (*receipt.Receipt, error) { paid++; return nil, nil },
	}
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	require.NoError(t, err)
	defer w.Close()

	var begun, ended sync.WaitGroup
	release := make(chan struct{})
	defer ended.Wait()
	defer close(release)
	for range scans {
		begun.Add(1)
		hasBegun := sync.OnceFunc(begun.Done)
		ended.Go(func() {
			defer hasBegun()
			assert.NoError(t, log.Scan(t.Context(), true, func(store.History) error {
				hasBegun()
				<-release
				return nil
			}))
		})
	}
	begun.Wait()

	pay := intent.POST("bank", "/", 1)
	_, err = recovery.Send(t.Context(), log, pay.WithAction("sent", "pay"), target, nil)
	require.NoError(t, err)
	_, err = w.Do(t.Context(), "done", "pay", pay)
	require.NoError(t, err)
	require.Equal(t, 2, paid)
}
