package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/store/memstore"
)

const (
	paid     = `{"id":"ch_1","status":"paid","key":"order-1729/charge","amount":1799}`
	declined = `{"id":"ch_1","status":"declined","key":"order-1729/charge","amount":1799}`
	absent   = `{"error":"no_such_charge"}`
)

func TestLookup(t *testing.T) {
	lookuptest.Check(t, lookuptest.Example{
		Contract:     payments.Contract,
		Lookup:       lookup,
		Intent:       intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge"),
		Absent:       lookuptest.Answer{Status: 404, Body: absent},
		Own:          paid,
		OtherAction:  strings.Replace(paid, "1729", "1730", 1),
		OtherContent: strings.Replace(paid, "1799", "2500", 1),
	})
}

// service answers each request with a status and a body. With status 0, it never answers, and with
// a negative one, it can't be reached.
type service func(*http.Request) (status int, body string)

func (s service) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := s(r)
	if status == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if status < 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// use makes the program call s, and returns what it logs.
func use(t *testing.T, s service) *strings.Builder {
	transport := http.DefaultTransport
	logger := slog.Default()
	t.Cleanup(func() {
		http.DefaultTransport = transport
		slog.SetDefault(logger)
	})

	var logged strings.Builder
	slog.SetDefault(slog.New(slog.NewJSONHandler(&logged, nil)))
	http.DefaultTransport = s
	payments.Base = "https://payments.example"
	return &logged
}

// simulate charges an order, which must be held at first, and then recovers for a period of
// simulated time. It returns what the program has logged, and the outcome that a redelivery gets.
func simulate(t *testing.T, period time.Duration, s service) (_ string, outcome error) {
	logged := use(t, s)
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		require.ErrorAs(t, chargeOrder(t.Context(), log, "order-1729"), new(*intentlog.HeldError))

		deadline := time.Now().Add(period - time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Until(deadline), cancel)
		require.ErrorIs(t, keepRecovering(ctx, log), context.Canceled)
		require.Less(t, time.Since(deadline), time.Minute, "the loop ends with its context, or with the request in flight")

		outcome = chargeOrder(t.Context(), log, "order-1729")
	})
	return logged.String(), outcome
}

// The program gets a charge through an outage without a restart, and logs nothing that the service
// said.
func TestChargeLoop(t *testing.T) {
	var requests int
	var charges []string
	logged, outcome := simulate(t, 10*time.Minute, func(r *http.Request) (int, string) {
		requests++
		switch {
		case requests <= 5:
			return http.StatusServiceUnavailable, `{"message":"can't charge DE89370400440532013000"}`
		case r.Method == http.MethodGet:
			return http.StatusNotFound, absent
		case requests == 7: // The first retry hangs.
			return 0, ""
		}
		charges = append(charges, r.Header.Get("Idempotency-Key"))
		return http.StatusOK, paid
	})
	require.NoError(t, outcome)
	require.Equal(t, []string{"order-1729/charge"}, charges)
	require.Contains(t, logged, "HoldUnknown")
	require.NotContains(t, logged, "DE89")
	require.NotContains(t, logged, "needs manual review")
}

// The 402 is lost, and the lookup finds the declined charge.
func TestChargeLostDecline(t *testing.T) {
	_, outcome := simulate(t, 10*time.Minute, func(r *http.Request) (int, string) {
		if r.Method == http.MethodGet {
			return http.StatusOK, declined
		}
		return 0, ""
	})
	require.ErrorIs(t, outcome, intentlog.ErrNoEffect)
}

func TestChargeAlertsOperator(t *testing.T) {
	logged, outcome := simulate(t, 10*time.Minute, func(r *http.Request) (int, string) {
		if r.Method == http.MethodGet {
			return http.StatusNotFound, absent
		}
		return http.StatusBadRequest, `{"message":"can't charge DE89370400440532013000"}`
	})

	var held *intentlog.HeldError
	require.ErrorAs(t, outcome, &held)
	require.Contains(t, logged, "status 400")
	require.Contains(t, logged, `"needs manual review","hold":{"id":"`+held.ID)
	require.NotContains(t, logged, "DE89")
}

// The request is lost, and its retry is declined. The next lookup settles that without an operator.
func TestChargeDeclinedRetry(t *testing.T) {
	statuses := []int{0, http.StatusNotFound, http.StatusPaymentRequired, http.StatusOK}
	requests := 0
	logged, outcome := simulate(t, 10*time.Minute, func(*http.Request) (int, string) {
		requests++
		if statuses[requests-1] == http.StatusNotFound {
			return http.StatusNotFound, absent
		}
		return statuses[requests-1], declined
	})
	require.ErrorIs(t, outcome, intentlog.ErrNoEffect)
	require.NotContains(t, logged, "needs manual review")
}

// None of these needs a decision about the order, and none ends until somebody fixes its cause.
func TestChargeReportsStall(t *testing.T) {
	const hangs, unreachable, notFound = 0, -1, http.StatusNotFound
	for name, status := range map[string]struct{ request, lookup int }{
		"wrong API key":         {401, 401},
		"missing permission":    {403, notFound},
		"unreachable":           {unreachable, unreachable},
		"outage":                {503, 503},
		"requests fail":         {500, notFound},
		"requests hang":         {hangs, notFound},
		"requests throttled":    {429, notFound},
		"always in progress":    {409, notFound},
		"lookups fail":          {hangs, 500},
		"lookups hang":          {hangs, hangs},
		"lookups throttled":     {hangs, 429},
		"lookups not permitted": {hangs, 403},
	} {
		t.Run(name, func(t *testing.T) {
			stalled := func(r *http.Request) (int, string) {
				if r.Method == http.MethodGet {
					return status.lookup, absent
				}
				return status.request, "{}"
			}
			logged, _ := simulate(t, 59*time.Minute, stalled)
			require.NotContains(t, logged, `"level":"ERROR"`)

			logged, _ = simulate(t, 65*time.Minute, stalled)
			require.Contains(t, logged, `"level":"ERROR","msg":"stalled"`)
			require.NotContains(t, logged, "needs manual review")
		})
	}
}

// The program is interrupted while the service is working on its request, or on the retry.
func TestChargeInterrupt(t *testing.T) {
	for _, isRetry := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			isReady := !isRetry
			use(t, func(r *http.Request) (int, string) {
				if !isReady {
					return http.StatusTooManyRequests, "{}"
				}
				interrupt()
				time.Sleep(time.Second)
				if r.Context().Err() != nil {
					return 0, ""
				}
				return http.StatusOK, paid
			})

			log := memstore.New(nil)
			_ = chargeOrder(ctx, log, "order-1729")
			isReady = true
			require.ErrorIs(t, keepRecovering(ctx, log), context.Canceled)
			require.NoError(t, chargeOrder(t.Context(), log, "order-1729"))
		})
	}
}
