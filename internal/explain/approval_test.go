package explain_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// lateLog doesn't list one job until a time, like a log whose commit is still in progress.
type lateLog struct {
	store.WorkerStore
	job   string
	until time.Time
}

func (l lateLog) List(ctx context.Context, f store.Filter) (visible []store.Entry, err error) {
	all, err := l.WorkerStore.List(ctx, f)
	for _, e := range all {
		if e.Job != l.job || !time.Now().Before(l.until) {
			visible = append(visible, e)
		}
	}
	return visible, err
}

func TestDryRunOnBusyLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		log := memstore.New(nil)
		hangs := false
		send := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			if hangs {
				time.Sleep(10 * time.Second)
			}
			return nil, io.ErrUnexpectedEOF
		}
		w := open(t, log, intentlog.Target{Send: send, BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}})
		do := func(job string) {
			_, err := w.Do(ctx, job, "pay", intent.POST("bank", "/", 1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		for _, job := range []string{"plain", "late", "retried"} {
			do(job)
		}
		b := explain.Batch{Auto: new(true), Seen: time.Now()}

		// One is being retried just as the dry run looks, and another hold is too new for it.
		time.Sleep(time.Millisecond)
		do("new")
		hangs = true
		go w.RunOnce(ctx, "retried")
		synctest.Wait()
		hangs = false
		defer time.Sleep(time.Minute)

		reject := explain.Ruling{Verdict: history.Reject, By: "ada"}
		dryRun, err := b.DryRun(ctx, lateLog{log, "late", time.Now().Add(500 * time.Millisecond)}, reject)
		require.NoError(t, err)
		require.Equal(t, 3, dryRun.Ready())

		do("newer")
		s, err := b.Select(ctx, log, reject, dryRun.Ready())
		require.NoError(t, err)
		require.True(t, s.Approve(dryRun.Ready()))
	})
}
