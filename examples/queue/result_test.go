package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// shop is a checkoutWorker without River, and its two services.
type shop struct {
	*checkoutWorker
	payments, mail *intenttest.Service
	job            *river.Job[checkoutArgs]
}

func newShop(t *testing.T) *shop {
	configured := targets("", "", "")
	contract := configured["payments"].Contract
	contract.ParseObject = receipt.ByField("status", map[string]error{"paid": nil, "pending": receipt.ErrPending})

	s := &shop{
		payments: intenttest.NewService(t, contract),
		mail:     intenttest.NewService(t, configured["mail"].Contract),
		job: &river.Job[checkoutArgs]{
			JobRow: &rivertype.JobRow{Attempt: 1, MaxAttempts: maxAttempts, CreatedAt: time.Now()},
			Args:   checkoutArgs{Order: "order-1", Cents: 1799, Email: "ada@example.org"},
		},
	}
	s.checkoutWorker = &checkoutWorker{intents: intenttest.Open(t, &worker.Options{
		Targets: intentlog.Targets{"payments": s.payments.Target(), "mail": s.mail.Target()},
	})}
	return s
}

// work runs the job, and returns what River does with the result.
func (s *shop) work(ctx context.Context) string {
	switch err := s.Work(ctx, s.job); {
	case err == nil:
		return "complete"
	case errors.As(err, new(*river.JobSnoozeError)):
		return "snooze"
	case errors.As(err, new(*river.JobCancelError)):
		return "cancel"
	case s.job.Attempt >= s.job.MaxAttempts:
		return "discard"
	}
	return "retry"
}

func TestPendingCharge(t *testing.T) {
	s := newShop(t)
	s.payments.Next(intenttest.Pending)
	require.Equal(t, "snooze", s.work(t.Context()))

	s.job.CreatedAt = time.Now().Add(-2 * giveUpAfter)
	require.Equal(t, "snooze", s.work(t.Context()), "it is too late to give up")

	require.NoError(t, s.intents.Report(t.Context(), "order-1", "charge", s.payments.Settle(true)))
	require.Equal(t, "complete", s.work(t.Context()))
	require.Len(t, s.mail.Effects(), 1)
}

// A release has changed the request, which is a permanent error, but the recorded one is still
// open.
func TestChangedRequest(t *testing.T) {
	s := newShop(t)
	s.payments.Next(intenttest.Pending)
	require.Equal(t, "snooze", s.work(t.Context()))

	s.job.Args.Cents++
	require.Equal(t, "snooze", s.work(t.Context()))
}

func TestDeclinedCharge(t *testing.T) {
	s := newShop(t)
	s.payments.Next(intenttest.Respond(402, `{"message":"card 4111111111111111 was declined"}`))

	err := s.Work(t.Context(), s.job)
	require.ErrorAs(t, err, new(*river.JobCancelError))
	require.ErrorContains(t, err, `"order-1/charge" rejected`)
	require.NotContains(t, err.Error(), "4111")
	require.Zero(t, s.mail.Requests())
}

func TestOverdueBeforeFirstRun(t *testing.T) {
	s := newShop(t)
	s.job.CreatedAt = time.Now().Add(-2 * giveUpAfter)
	require.Equal(t, "cancel", s.work(t.Context()))

	s.job.CreatedAt = time.Now()
	require.Equal(t, "cancel", s.work(t.Context()), "the log has ended the job")
	require.Zero(t, s.payments.Requests())
}

func TestTimeout(t *testing.T) {
	s := newShop(t)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	require.Equal(t, "retry", s.work(ctx))

	s.job.MaxAttempts = s.job.Attempt
	require.Equal(t, "snooze", s.work(ctx))
}

func TestClosedWorker(t *testing.T) {
	s := newShop(t)
	require.NoError(t, s.intents.Close())
	require.Equal(t, "snooze", s.work(t.Context()))
}
