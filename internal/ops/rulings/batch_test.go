package rulings_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/test/opstest"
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
		w := opstest.Open(t, log, intentlog.Target{Send: send, BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}})
		do := func(job string) {
			_, err := w.Do(ctx, job, "pay", intent.POST("bank", "/", 1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
		for _, job := range []string{"plain", "late", "retried"} {
			do(job)
		}
		b := rulings.Batch{Auto: new(true), Seen: time.Now()}

		// One is being retried just as the dry run looks, and another hold is too new for it.
		time.Sleep(time.Millisecond)
		do("new")
		hangs = true
		go w.RunOnce(ctx, "retried")
		synctest.Wait()
		hangs = false
		defer time.Sleep(time.Minute)

		reject := rulings.Ruling{Verdict: history.Reject, By: "ada", TakesResolving: true}
		dryRun, err := b.DryRun(ctx, lateLog{log, "late", time.Now().Add(500 * time.Millisecond)}, reject)
		require.NoError(t, err)
		require.Equal(t, 3, dryRun.Ready())

		do("newer")
		s, err := b.Select(ctx, log, reject, dryRun.Ready())
		require.NoError(t, err)
		require.True(t, s.Approve(dryRun.Ready()))
	})
}

// A request that may have been delivered must not be selected because its retry got a 503.
func TestSelectByFailure(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Failing(opstest.Status(502), io.EOF, opstest.Status(503))})
	decide := func(id string, verdict intentlog.Verdict) {
		require.NoError(t, w.Resolve(t.Context(), id, intentlog.Resolution{Verdict: verdict, By: "ada", Why: "asked"}))
	}
	decide(opstest.Hold(t, w, "earlier", nil), intentlog.Confirm)
	decide(opstest.Hold(t, w, "pay", nil), intentlog.Resend)
	opstest.Hold(t, w, "pay", nil)

	for failure, want := range map[string]int{"502": 0, "503": 0, "disconnected": 0, "503+disconnected": 1, "disconnected+503": 1} {
		b := rulings.Batch{Failure: failure}
		_, err := b.Clean()
		require.NoError(t, err)
		s, err := b.Select(t.Context(), w.Log(), rulings.Ruling{Verdict: "retry"}, 0)
		require.NoError(t, err)
		require.Equal(t, want, s.Ready(), failure)
	}
}
