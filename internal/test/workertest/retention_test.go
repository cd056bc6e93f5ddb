package workertest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

var long = flag.Bool("long", false, "run TestRetentionUnderLoad for ten minutes")

// Retention deletes all jobs of a log that takes 10,000 calls a second. With -long, the
// files must also stay below twice the size of the retained jobs.
func TestRetentionUnderLoad(t *testing.T) {
	testenv.Long(t)
	const perSecond = 10_000
	lasts, keep := 5*time.Second, 4*time.Second // a call may take half of it
	if *long {
		lasts, keep = 10*time.Minute, time.Minute
	}
	path := filepath.Join(t.TempDir(), "intents.db")
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer st.Close()
	var sent atomic.Int64
	w, err := intentlog.Open(t.Context(), st, &intentlog.Options{Retention: keep, Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: fmt.Sprint(sent.Add(1))}, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	ctx, stop := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- w.Run(ctx) }()
	defer func() {
		stop()
		require.ErrorIs(t, <-ran, context.Canceled)
	}()

	begun := time.Now()
	var calls atomic.Int64
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for time.Since(begun) < lasts {
				n := calls.Add(1)
				time.Sleep(time.Duration(n)*time.Second/perSecond - time.Since(begun))
				if _, err := w.Do(t.Context(), fmt.Sprint("order-", n), "charge", pay(int(n))); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	whole, most, early := int64(0), int64(0), int64(0) // bytes, and the calls until then
	for time.Since(begun) < lasts {
		time.Sleep(100 * time.Millisecond)
		now := logSize(t, path)
		if most = max(most, now); time.Since(begun) <= keep {
			whole, early = now, calls.Load()
		}
	}
	wg.Wait()
	require.Equal(t, calls.Load(), sent.Load())
	if *long {
		t.Log("calls:", calls.Load())
		t.Log("megabytes of a minute:", whole>>20)
		t.Log("megabytes at most:", most>>20)
		bytes := float64(whole) / float64(early) * float64(calls.Load()) * keep.Seconds() / lasts.Seconds()
		require.Less(t, float64(most), 2*bytes, "twice the size of the retained jobs")
	}
	errLeft := errors.New("a job is left")
	require.Eventually(t, func() bool {
		err := st.Scan(t.Context(), true, func(store.History) error { return errLeft })
		if !errors.Is(err, errLeft) {
			require.NoError(t, err)
		}
		return err == nil
	}, 10*keep+time.Minute, 100*time.Millisecond, "all are deleted")
}

// logSize returns the total size of a log's files.
func logSize(t *testing.T, path string) (bytes int64) {
	for _, end := range []string{"", "-wal"} {
		info, err := os.Stat(path + end)
		require.NoError(t, err)
		bytes += info.Size()
	}
	return bytes
}
