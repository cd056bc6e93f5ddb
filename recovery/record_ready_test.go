package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

// The calls' connection to the log is cut while their checks are running. None of them is lost, as it
// would be if the check came first, and none needs a review.
func TestKillDuringReady(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{}
		doomed := s.target
		doomed.Ready = takes(t, 5*time.Second)
		doomed.Send = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errReset }

		log := s.log.Reopen()
		var jobs []string
		for i := range 20 {
			jobs = append(jobs, fmt.Sprint("order-", i))
			in := charge.WithAction(jobs[i], "charge")
			go func() { _, _ = recovery.Send(t.Context(), log, in, doomed, nil) }()
		}
		synctest.Wait()
		require.NoError(t, log.Close())

		s.start()
		s.requirePaidWithin(5*time.Minute, jobs)
		time.Sleep(2 * time.Minute)
	})
}

func TestClaimUsesRecordsCheckForASecond(t *testing.T) {
	for wait, calls := range map[time.Duration]int{900 * time.Millisecond: 1, 1100 * time.Millisecond: 2} {
		runShop(t, wait.String(), func(t *testing.T, s *shop) {
			c := s.failReady()
			claim := s.claim(order)
			c.isFailing.Store(false)
			time.Sleep(wait)

			_, _ = claim.Send(t.Context())
			require.EqualValues(t, calls, c.calls.Load())
			require.Len(t, s.charges, calls-1)
		})
	}
}

func TestRecordDoesNotCheckPausedTarget(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		c := s.failReady()
		require.NoError(t, recovery.Pause(t.Context(), s.log, "payments", intentlog.Cancellation{}, time.Time{}))
		require.Equal(t, "held: paused", outcomeOf(s.submit(order)))
		require.Zero(t, c.calls.Load())
	})
}

func TestRequestIsTakenDuringReady(t *testing.T) {
	for name, take := range map[string]func(*shop) error{
		"by recovery": func(s *shop) error { return s.recoverOnce(s.t.Context()) },
		"by Cancel": func(s *shop) error {
			return recovery.Cancel(s.t.Context(), s.log, "order", "charge", intentlog.Cancellation{})
		},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			slow := s.target
			slow.Ready = func(context.Context) error {
				assert.NoError(t, take(s))
				return nil
			}

			claim, err := recovery.Record(t.Context(), s.log, order, slow, nil)
			require.Nil(t, claim)
			before, ok := errors.AsType[*recovery.RecordedError](err)
			require.True(t, ok, "%v", err)
			require.Equal(t, s.outcome("order"), before.Err)
			require.Equal(t, before.Err == nil, s.posts() == 1)
		})
	}
}
