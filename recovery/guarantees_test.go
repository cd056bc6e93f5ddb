package recovery_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// docs/contributing/testing.md names a test of this package for each guarantee that applies
// without a Worker.
// These are the ones that no other test covers.

func TestUnacknowledgedIntentIsNotSent(t *testing.T) {
	for name, isStored := range map[string]bool{"append lost": false, "acknowledgment lost": true} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.log = memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
				if isStored {
					return nil, errReset
				}
				return errReset, nil
			}})

			_, err := recovery.Send(t.Context(), s.log, order, s.target, nil)
			require.ErrorIs(t, err, errReset)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			require.Empty(t, s.received())
		})
	}
}

func TestHoldIsResolvedBeforeRetry(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.target.Contract = keys
		job := s.place("order", 1, errReset)[0]
		hold := s.hold(job)

		var last store.Record // when the retry arrives
		s.gateway = func(*http.Request) *http.Response {
			h, err := s.log.Load(t.Context(), job)
			require.NoError(t, err)
			last = h.Records[h.Events-1]
			return nil
		}
		require.NoError(t, s.recoverOnce(t.Context()))

		var resolution history.Resolution
		require.Equal(t, store.HoldResolved, last.Type)
		require.NoError(t, history.Decode(last.Detail, &resolution))
		require.Equal(t, hold.ID, resolution.Hold)
		require.Equal(t, history.ByLookup, resolution.By)
	})
}

func TestRecoverHoldsOverdueAction(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{Repeatable: true, PendingLimit: time.Hour}
		job := s.place("order", 1, receipt.ErrPending)[0]
		s.start()

		time.Sleep(59 * time.Minute)
		require.Equal(t, "pending", outcomeOf(s.outcome(job)))
		time.Sleep(2 * time.Minute)
		require.Equal(t, "held: overdue", outcomeOf(s.outcome(job)))
		require.Empty(t, s.received())
	})
}

func TestOpenJobsOutlastExpire(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		record(t, s.log, order, s.target.Contract) // and then crashed
		open := []string{"order", s.place("held", 1, errReset)[0], s.place("pending", 1, receipt.ErrPending)[0]}
		paid := s.place("paid", 1, nil)[0]
		time.Sleep(24 * time.Hour)

		deleted, err := s.log.Expire(t.Context(), time.Hour)
		require.NoError(t, err)
		require.Equal(t, 1, deleted)
		require.ErrorIs(t, s.outcome(paid), intentlog.ErrNotRecorded)
		for _, job := range open {
			require.ErrorIs(t, s.log.Delete(t.Context(), job), store.ErrJobOpen)
		}
	})
}

// The action is withdrawn after Recover has decided to retry it.
func TestWithdrawnActionIsNotSent(t *testing.T) {
	for _, how := range []string{"canceled", "expired"} {
		runShop(t, how, func(t *testing.T, s *shop) {
			s.expires = time.Now().Add(time.Hour)
			job := s.place("order", 1, receipt.ErrUnprocessed)[0]
			d := decisionOf(t, s.log, nil, s.options())
			require.Equal(t, recovery.Retry, d.Kind)

			if how == "canceled" {
				require.NoError(t, recovery.Cancel(t.Context(), s.log, job, "charge", intentlog.Cancellation{}))
			} else {
				time.Sleep(time.Hour)
			}

			claim, _ := d.Apply(t.Context())
			require.Nil(t, claim)
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, "no effect: "+how, outcomeOf(s.outcome(job)))
			require.Empty(t, s.received())
		})
	}
}

func TestRecoverReportsContradiction(t *testing.T) {
	log := memstore.New(nil)
	require.ErrorIs(t, record(t, log, order, payouts).Finish(t.Context(), nil, receipt.ErrRejected), intentlog.ErrNoEffect)

	reportPayout(t, log, "po_1", "paid")
	requireHeld(t, log, decisionOf(t, log, nil, nil), receipt.ReasonContradicted)
}
