package sqlitestore_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/borrow"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

func TestBorrowedArguments(t *testing.T) {
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	borrow.Run(t, log)
}

// cancelingLog ends the caller's context when an append begins.
type cancelingLog struct {
	store.WorkerStore
	cancel context.CancelFunc
}

func (l cancelingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	l.cancel()
	return l.WorkerStore.Append(ctx, job, after, events, x)
}

// Do returns while its append waits for another program's lock, and the job ID is then overwritten.
func TestBorrowedJobIDWhileLocked(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log.db")
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer log.Close()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	desk := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return &receipt.Receipt{}, nil }}
	w, err := worker.Open(t.Context(), cancelingLog{log, cancel}, &worker.Options{Targets: intentlog.Targets{"desk": desk}})
	require.NoError(t, err)
	defer w.Close()

	other, err := sql.Open("sqlite", "file:"+path+"?_txlock=immediate&_pragma=busy_timeout(5000)")
	require.NoError(t, err)
	defer other.Close()
	lock, err := other.BeginTx(t.Context(), nil)
	require.NoError(t, err)

	var lender borrow.Lender
	ticket := intent.POST("desk", "/tickets", nil)
	_, err = w.Do(ctx, lender.String("order-1"), "ticket", ticket)
	require.ErrorIs(t, err, context.Canceled)
	lender.Overwrite()
	require.NoError(t, lock.Rollback())

	_, err = w.Do(t.Context(), "order-1", "ticket", ticket)
	require.NoError(t, err)
	require.NoError(t, w.Close())

	var jobs []string
	require.NoError(t, log.Scan(t.Context(), true, func(h store.History) error {
		jobs = append(jobs, h.Job)
		return nil
	}))
	require.Equal(t, []string{"order-1"}, jobs)
}
