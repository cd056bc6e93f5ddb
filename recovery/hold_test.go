package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// requireHeld checks that a decision is a hold that needs an operator, and that applying it records
// nothing.
func requireHeld(t *testing.T, log store.Store, d recovery.Decision, reason receipt.Reason) intentlog.Hold {
	t.Helper()
	require.Equal(t, recovery.HoldUnknown, d.Kind)
	require.Equal(t, reason, d.Reason)

	before := headOf(t, log)
	claim, err := d.Apply(t.Context())
	require.Nil(t, claim)
	require.Equal(t, before, headOf(t, log))

	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.Equal(t, reason, held.Reason)
	require.False(t, held.AutoResolves)
	return held.Hold
}

func requireReceipt(t *testing.T, log store.Store, reference string) {
	t.Helper()
	r, err := recovery.Receipt(t.Context(), log, "order", "charge")
	require.NoError(t, err)
	require.Equal(t, reference, r.Reference)
}

// The service ignores the key, and answers both the first request and its retry.
func TestApplyDuplicateEffect(t *testing.T) {
	log := memstore.New(nil)
	first := record(t, log, order, keys)
	retry, err := decisionOf(t, log, nil, alone).Apply(t.Context())
	require.NoError(t, err)
	require.NoError(t, first.Finish(t.Context(), &receipt.Receipt{Reference: "ch_1"}, nil))
	require.NoError(t, retry.Finish(t.Context(), &receipt.Receipt{Reference: "ch_2"}, nil))

	hold := requireHeld(t, log, decisionOf(t, log, nil, nil), receipt.ReasonDuplicateEffect)
	requireReceipt(t, log, "ch_1")

	require.NoError(t, recovery.Resolve(t.Context(), log, hold.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "refunded ch_2"}))
	decisions, err := recovery.Recover(t.Context(), log, nil, nil)
	require.NoError(t, err)
	require.Empty(t, decisions)
}

func TestRecoverUnlistedTarget(t *testing.T) {
	intents := []intent.Intent{intent.POST("paymnets", "/charges", 1).WithAction("order", "charge"), intent.New("order", "charge", 1)}
	results := map[string]error{"crashed": nil, "unsent": receipt.ErrUnprocessed, "lost": errReset, "pending": receipt.ErrPending}
	for _, in := range intents {
		for state, result := range results {
			t.Run(in.Target+"_"+state, func(t *testing.T) {
				log := memstore.New(nil)
				claim := record(t, log, in, keys)
				if state != "crashed" {
					_ = claim.Finish(t.Context(), nil, result)
				}

				lookup := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					t.Error("the lookup belongs to another service")
					return nil, receipt.ErrAbsent
				}
				hold := requireHeld(t, log, decisionOf(t, log, lookup, withContract(keys)), receipt.ReasonUnknownTarget)
				require.Contains(t, hold.Message, strconv.Quote(in.Target))
			})
		}
	}
}

func TestResolve(t *testing.T) {
	for verdict, want := range map[intentlog.Verdict]string{
		intentlog.Confirm: "confirmed []",
		intentlog.Reject:  "no effect: rejected []",
		intentlog.Resend:  "held: in_flight [order/charge: Retry]",
	} {
		t.Run(string(verdict), func(t *testing.T) {
			ctx := t.Context()
			log := plain{memstore.New(nil)}
			record(t, log, order, receipt.Contract{})

			var held *intentlog.HeldError
			for range 2 { // The second pass has nothing to record, and nothing to postpone the job with.
				_, err := decisionOf(t, log, nil, alone).Apply(ctx)
				require.ErrorAs(t, err, &held)
			}

			require.ErrorIs(t, recovery.Resolve(ctx, log, held.ID, intentlog.Resolution{Verdict: verdict}), intent.ErrInvalid)
			decision := intentlog.Resolution{Verdict: verdict, By: "ada", Why: "asked the bank"}
			require.ErrorIs(t, recovery.Resolve(ctx, log, "", decision), intentlog.ErrNotHeld)
			require.NoError(t, recovery.Resolve(ctx, log, held.ID, decision))
			require.ErrorIs(t, recovery.Resolve(ctx, log, held.ID, decision), intentlog.ErrNotHeld)

			next, err := recovery.Recover(ctx, log, nil, nil)
			require.NoError(t, err)
			_, err = recovery.Receipt(ctx, log, "order", "charge")
			require.Equal(t, want, fmt.Sprint(outcomeOf(err), " ", next))
		})
	}
}

// A program without a Worker must be able to follow the advice in its errors.
func TestErrorsNameNoWorker(t *testing.T) {
	ctx := t.Context()
	log := memstore.New(nil)
	refusal := func(in intent.Intent) error {
		target := intentlog.Target{Contract: receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"pin"}}}}
		_, err := recovery.Record(ctx, log, in, target, nil)
		return err
	}
	other := intent.POST("payments", "/charges", 2).WithAction("order", "charge")
	resolution := intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "checked"}

	claim := record(t, log, order, keys)
	errs := []error{refusal(other), refusal(charge.WithAction("order", "next")), recovery.Resolve(ctx, log, "order", resolution)}
	errs = append(errs, claim.Finish(ctx, nil, receipt.ErrRejected), refusal(other))
	for _, err := range errs {
		require.NotRegexp(t, "(?i)worker", err.Error())
	}

	for _, in := range []intent.Intent{
		charge.WithHeader("Authorization", "secret"),
		intent.POST("payments", "/charges?api_key=secret", 1),
		intent.POST("payments", "/charges", map[string]int{"pin": 1234}),
	} {
		require.Regexp(t, "Target.Auth.*Claim.Do", refusal(in.WithAction("new", "charge")).Error())
	}
}

// Lookups get a 502 for a while, and then answer that they can't tell.
func TestHoldDropsOldLookupError(t *testing.T) {
	for _, reason := range []receipt.Reason{receipt.ReasonNoLookup, receipt.ReasonKeyExpired, receipt.ReasonExpired} {
		withBothAPIs(t, string(reason), func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 0
			if reason == receipt.ReasonKeyExpired {
				s.target.Contract.KeyTTL = 10 * time.Minute
			}
			if reason == receipt.ReasonExpired {
				s.expires = time.Now().Add(10 * time.Minute)
			}
			until := time.Now().Add(time.Hour)
			s.target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
				if time.Now().Before(until) {
					return nil, errors.New("status 502")
				}
				return nil, receipt.ReasonNoLookup
			}
			job := s.place("order", 1, errReset)[0]
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, "lookup: status 502", s.hold(job).Message)

			time.Sleep(30 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
			during := s.hold(job)
			d := decisionOf(t, s.log, nil, s.options())
			require.Equal(t, "lookup: status 502", d.Message)
			_, err := d.Apply(t.Context())
			require.ErrorContains(t, err, "lookup: status 502")

			time.Sleep(2 * time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			after := s.hold(job)
			require.Equal(t, reason, after.Reason)
			require.Empty(t, after.Message)
			require.Equal(t, reason == during.Reason, after.ID == during.ID, "only a new reason makes a new hold")

			d = decisionOf(t, s.log, nil, s.options())
			require.Empty(t, d.Message)
			_, err = d.Apply(t.Context())
			require.NotContains(t, err.Error(), "502")
			require.Equal(t, after.ID, s.hold(job).ID)
		})
	}
}

func TestDecisionShowsThrottledLookup(t *testing.T) {
	for first, want := range map[error]string{
		errors.New("reset"): "reset; lookup: status 429",
		receipt.ErrPending:  "lookup: status 429",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.gateway = throttle("GET", time.Minute)
			job := s.place("order", 1, first)[0]
			before := s.outcome(job)

			d := decisionOf(t, s.log, nil, s.options())
			require.Equal(t, want, d.Message)
			_, _ = d.Apply(t.Context())
			require.Equal(t, before, s.outcome(job))
		})
	}
}

func TestDecisionAndApplyShowSameMessage(t *testing.T) {
	results := []error{
		receipt.ErrAbsent, receipt.ErrInFlight, receipt.ErrConflict, receipt.ReasonNoLookup, receipt.ReasonThrottled, receipt.ReasonAuth,
		errors.New("status 502"), fmt.Errorf("status 429: %w", receipt.ReasonThrottled), fmt.Errorf("on hold: %w", receipt.ReasonUnclearRefusal),
	}
	for _, response := range []error{errReset, fmt.Errorf("status 400: %w", receipt.ReasonUnclearRefusal)} {
		for _, first := range results {
			for _, second := range results {
				log := memstore.New(nil)
				_ = record(t, log, order, receipt.Contract{}).Finish(t.Context(), nil, response)

				for _, result := range []error{first, second} {
					d := decisionOf(t, log, finds(result, 0), nil)
					_, err := d.Apply(t.Context())
					var held *intentlog.HeldError
					require.ErrorAs(t, err, &held)
					require.Equal(t, d.Message, held.Message, "%v, then %v, then %v", response, first, second)
				}
			}
		}
	}
}

// An operator who renews the key may be spared the decision.
func TestExpiredHoldShowsRefusedLookup(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.gateway = func(*http.Request) *http.Response { return respond(http.StatusUnauthorized, "{}") }
		s.expires = time.Now().Add(time.Minute)
		job := s.place("order", 1, errReset)[0]
		s.start()

		time.Sleep(time.Hour)
		require.Equal(t, receipt.ReasonExpired, s.hold(job).Reason)
		require.Equal(t, "lookup: status 401", s.hold(job).Message)
	})
}

// A loop has no circuit breaker, so during an overload it would resend its whole backlog again and
// again.
func TestRecoverIgnoresInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.target.Contract = receipt.Contract{}
		s.target.InDoubt = intentlog.AtLeastOnce
		job := s.place("order", 1, errReset)[0]
		s.start()

		time.Sleep(time.Hour)
		require.Empty(t, s.received())
		require.False(t, s.hold(job).AutoResolves)
	})
}
