package recovery_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

const graphQLError = `{"data":null,"errors":[{"message":"no such board"}]}`

// refuse makes the shop's service answer every POST with an error and the given status.
func (s *shop) refuse(status int) {
	s.gateway = func(r *http.Request) *http.Response {
		if r.Method == http.MethodPost {
			return respond(status, graphQLError)
		}
		return nil
	}
}

// An error with status 200 is only a guess, so like an unlisted 400 it must lead neither to another
// request nor to ErrNoEffect, whatever the contract promises.
func TestErrorWithStatus200IsHeld(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(*receipt.Contract, *intent.Intent){
		"no promise":    func(*receipt.Contract, *intent.Intent) {},
		"KeyTTL":        func(c *receipt.Contract, _ *intent.Intent) { c.KeyTTL = time.Hour },
		"Repeatable":    func(c *receipt.Contract, _ *intent.Intent) { c.Repeatable = true },
		"SettlesWithin": func(c *receipt.Contract, _ *intent.Intent) { c.SettlesWithin = time.Minute },
		"KeyTTL, no lookup": func(c *receipt.Contract, _ *intent.Intent) {
			c.KeyTTL = time.Hour
			c.Lookup = nil
		},
		"Expires": func(c *receipt.Contract, in *intent.Intent) {
			c.SettlesWithin = time.Minute
			in.Expires = time.Now().Add(10 * time.Minute)
		},
	} {
		for _, status := range []int{http.StatusOK, http.StatusBadRequest} {
			withBothAPIs(t, fmt.Sprint(name, "/", status), func(t *testing.T, s *shop) {
				in := order
				s.target.Contract.KeyTTL = 0
				setUp(&s.target.Contract, &in)
				s.refuse(status)

				require.Equal(t, "held: unclear_refusal", outcomeOf(s.submit(in)))
				s.start()
				time.Sleep(2 * time.Hour)

				require.Equal(t, "held: unclear_refusal", outcomeOf(s.submit(in)), "a redelivery")
				require.Equal(t, 1, s.posts())
				hold := s.hold("order")
				require.False(t, hold.AutoResolves)
				require.Contains(t, hold.Message, "no such board")
			})
		}
	}
}

func TestErrorWithStatus200CanBeResolved(t *testing.T) {
	withBothAPIs(t, "the lookup finds the effect", func(t *testing.T, s *shop) {
		s.refuse(http.StatusOK)
		require.Error(t, s.submit(order))

		s.charges[order.Action] = 1
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome("order"))
	})

	withBothAPIs(t, "an operator resends it", func(t *testing.T, s *shop) {
		healthy := s.gateway
		s.refuse(http.StatusOK)
		require.Error(t, s.submit(order))

		s.gateway = healthy
		s.allowResend("order")
		require.NoError(t, s.recoverOnce(t.Context()))
		s.requirePaidWithin(0, []string{"order"})
	})
}

func TestErrorWithStatus200IsAbandoned(t *testing.T) {
	for _, inDoubt := range []intentlog.InDoubt{intentlog.AtMostOnce, intentlog.AtLeastOnce} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.usesWorker = true
			s.target.InDoubt = inDoubt
			s.refuse(http.StatusOK)

			require.ErrorIs(t, s.submit(order), intentlog.ErrAbandoned)
			require.Equal(t, 1, s.posts())
		})
	}
}

func TestErrorWithStatus200LeavesBreakerClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.refuse(http.StatusOK)
		w := s.openWorker()
		for i := range 50 {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", charge)
			require.Equal(t, "held: unclear_refusal", outcomeOf(err))
		}
		require.Equal(t, 50, s.posts())
	})
}

// The service quotes the token wherever its message may be cut off.
func TestErrorWithStatus200HidesCredentials(t *testing.T) {
	const token = "tok_Zq8vLw3Kp7Rt5Yx1Nb6Mc4Hd9Fg2Js0AeUiOo"
	for padding := 0; padding < 260; padding += 20 {
		withBothAPIs(t, fmt.Sprint(padding), func(t *testing.T, s *shop) {
			s.target.Auth = intentlog.Bearer(token)
			s.gateway = func(*http.Request) *http.Response {
				return respond(http.StatusOK, `{"error":"`+strings.Repeat(".", padding)+token+` is invalid"}`)
			}

			err := s.submit(order)
			require.ErrorContains(t, err, "HTTP.ParseResponse")
			require.NotContains(t, err.Error(), token[:12])
			require.NotContains(t, s.hold("order").Message, token[:12])
		})
	}
}

// An SDK would take the response for a success.
func TestErrorWithStatus200IsKeptFromSDK(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.refuse(http.StatusOK)
		w := s.openWorker()

		for range 2 { // The second call is answered from the log.
			var sdkErr error
			err := w.Call(t.Context(), "order", "charge", intent.Pattern{Target: "payments", Request: "POST /charges"}, func(ctx context.Context) error {
				req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.target.Base+"/charges", strings.NewReader("{}"))
				require.NoError(t, err)
				_, sdkErr = w.Client().Do(req) //nolint:bodyclose // There must be no response.
				return sdkErr
			})
			require.Equal(t, "held: unclear_refusal", outcomeOf(sdkErr))
			require.Equal(t, "held: unclear_refusal", outcomeOf(err))
		}
		require.Equal(t, 1, s.posts())
	})
}
