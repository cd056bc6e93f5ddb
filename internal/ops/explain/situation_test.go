package explain_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestStateRefusedJob(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Failing(receipt.ErrRejected)})
	require.Error(t, w.Job(t.Context(), "j", func(ctx context.Context, j *worker.Job) error {
		_, err := j.Do(ctx, "pay", intent.POST("bank", "/", nil))
		return err
	}))
	require.Equal(t, jobs.Refused, opstest.Read(t, w).State())
	for _, step := range explain.StepsOf(opstest.Read(t, w), false) {
		require.NotEqual(t, jobs.Done, step.State, step.Text)
	}
}

// A poll changes only the index, so the time of the next one comes from there.
func TestPendingSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accept := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
		}
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: accept, Contract: receipt.Contract{Lookup: accept, PollInterval: time.Hour, PendingLimit: 48 * time.Hour}})
		in := intent.POST("bank", "/", nil)
		in.Expires = time.Now().Add(time.Hour)
		_, err := w.Do(t.Context(), "j", "pay", in)
		require.ErrorIs(t, err, receipt.ErrPending)
		time.Sleep(3 * time.Hour)
		timeline := opstest.Recovered(t, w)
		require.Equal(t, jobs.Pending, timeline.State())
		require.Nil(t, caseOf(timeline))
		require.Empty(t, timeline.Foremost().CancelVerdict())
		require.Equal(t, "Reference: po_1; Pending since: 00:00 UTC; Next check: 04:00 UTC; Overdue: 3 January, 00:00 UTC", scheduleOf(t, w, timeline))

		time.Sleep(2 * time.Hour) // No worker is running.
		require.Contains(t, scheduleOf(t, w, opstest.Read(t, w)), "Next check: due since 04:00 UTC")
	})
}

// What the console says about an expiry stays true when that time passes without a new event.
func TestExpiryPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{KeyTTL: 48 * time.Hour}})
		in := intent.POST("bank", "/", nil)
		in.Expires = time.Now().Add(time.Hour)
		_, err := w.Do(t.Context(), "j", "pay", in)
		require.Error(t, err)

		before := opstest.Read(t, w)
		require.Equal(t, "Expires: 01:00 UTC", scheduleOf(t, w, before))
		require.Contains(t, caseOf(before).Safe, "safe until the request expires at 01:00 UTC")

		time.Sleep(time.Hour + 9*time.Minute)
		after := opstest.Read(t, w)
		require.Equal(t, "Expired: 01:00 UTC", scheduleOf(t, w, after))
		require.Empty(t, caseOf(after).Safe)
		require.Contains(t, caseOf(after).Next, "has since expired")
		require.NotContains(t, story(after), "Expires")
	})
}

// An operator's rejection of an expired hold is no expiry: a request may have arrived.
func TestStateAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}})
		in := intent.POST("bank", "/", nil)
		in.Expires = time.Now().Add(time.Minute)
		_, err := w.Do(t.Context(), "j", "sent", in)
		require.Error(t, err)
		require.NoError(t, w.Enqueue(t.Context(), "j", "unsent", in))
		time.Sleep(time.Hour)
		require.NoError(t, w.Resolve(t.Context(), caseOf(opstest.Recovered(t, w)).ID, intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "not there"}))
		timeline := opstest.Recovered(t, w)
		require.Equal(t, jobs.Rejected, jobs.StateOf(timeline.Job.Action("j/sent")))
		require.Equal(t, jobs.Expired, timeline.State())
	})
}

func TestStepsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := make(chan struct{})
		dying := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
			close(begun)
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		go dying.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil)) // its process dies
		<-begun
		w := opstest.Open(t, dying.Log(), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{Lookup: opstest.Absent}})
		require.Equal(t, `A worker started the job.
Saved the request POST / to Bank.
No response was recorded. The request may have arrived.
Another process continued the job.
Bank has no record, and a retry is not safe. Result of checking with Bank: no record.`, story(opstest.Recovered(t, w)))
	})
}
