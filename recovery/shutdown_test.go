package recovery_test

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// slowAcks stores each append at once, and acknowledges it after the next of its delays.
type slowAcks struct {
	store.Store
	delays []time.Duration
}

func (l *slowAcks) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	now, err := l.Store.Append(ctx, job, after, events, x)
	if err != nil || len(events) == 0 || len(l.delays) == 0 {
		return now, err
	}

	delay := l.delays[0]
	l.delays = l.delays[1:]
	return now, backoff.Sleep(ctx, delay)
}

// interruptRetry applies the shop's only decision with a context that ends after a second, and
// returns how long that took.
func (s *shop) interruptRetry(delays ...time.Duration) time.Duration {
	d := decisionOf(s.t, &slowAcks{s.log, delays}, nil, s.options())
	require.Equal(s.t, recovery.Retry, d.Kind)

	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	begun := time.Now()
	claim, err := d.Apply(ctx)
	require.Nil(s.t, claim)
	require.ErrorIs(s.t, err, context.DeadlineExceeded)
	return time.Since(begun)
}

func TestShutdownDuringApply(t *testing.T) {
	withBothAPIs(t, "an unsent request stays unsent", func(t *testing.T, s *shop) {
		s.target.Contract.KeyTTL = 0
		jobs := s.place("order", 1, receipt.ErrUnprocessed)
		s.interruptRetry(4*time.Second, 4*time.Second)

		require.False(t, s.hold(jobs[0]).MayHaveArrived)
		require.Empty(t, s.received())
		s.start()
		s.requirePaidWithin(10*time.Second, jobs)
	})

	withBothAPIs(t, "an earlier request stays in doubt", func(t *testing.T, s *shop) {
		job := s.place("order", 1, io.ErrUnexpectedEOF)[0]
		s.interruptRetry(2 * time.Second)

		require.ErrorIs(t, recovery.Cancel(t.Context(), s.log, job, "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
		time.Sleep(s.target.Contract.KeyTTL)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonKeyExpired, s.hold(job).Reason)
	})

	withBothAPIs(t, "an operator's permission is kept", func(t *testing.T, s *shop) {
		s.target.Contract.KeyTTL = 0
		jobs := s.place("order", 1, io.ErrUnexpectedEOF)
		s.allowResend(jobs[0])
		s.interruptRetry(2 * time.Second)

		s.start()
		s.requirePaidWithin(10*time.Second, jobs)
	})

	runShop(t, "a context that has already ended writes nothing", func(t *testing.T, s *shop) {
		job := s.place("order", 1, receipt.ErrUnprocessed)[0]
		before := s.hold(job).ID
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		claim, err := decisionOf(t, s.log, nil, s.options()).Apply(ctx)
		require.Nil(t, claim)
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, before, s.hold(job).ID)
	})

	runShop(t, "the log hangs", func(t *testing.T, s *shop) {
		s.place("order", 1, receipt.ErrUnprocessed)
		require.Equal(t, 6*time.Second, s.interruptRetry(time.Hour))
	})

	runShop(t, "the log hangs after the claim", func(t *testing.T, s *shop) {
		s.place("order", 1, receipt.ErrUnprocessed)
		require.Equal(t, 7*time.Second, s.interruptRetry(2*time.Second, time.Hour))
	})
}

// lockedLog makes each append wait two seconds for a lock.
type lockedLog struct{ store.Store }

func (l lockedLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if err := backoff.Sleep(ctx, 2*time.Second); err != nil {
		return time.Time{}, err
	}
	return l.Store.Append(ctx, job, after, events, x)
}

// If Record outlasted its context as Apply does, recovery would send the request of a call that had
// timed out.
func TestRecordEndsWithItsContext(t *testing.T) {
	runShop(t, "locked log", func(t *testing.T, s *shop) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := recovery.Record(ctx, lockedLog{s.log}, order, s.target, nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.Sleep(time.Minute)
		require.ErrorIs(t, s.outcome("order"), intentlog.ErrNotRecorded)
	})
}
