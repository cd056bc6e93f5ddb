package recovery_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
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

// runShop runs a test with a shop whose contract allows no retry, so that any doubt shows as a
// hold.
func runShop(t *testing.T, name string, test func(*testing.T, *shop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.target.Contract = receipt.Contract{}
			test(t, s)
		})
	})
}

func (s *shop) claim(in intent.Intent) *recovery.Claim {
	claim, err := recovery.Record(s.t.Context(), s.log, in, s.target, nil)
	require.NoError(s.t, err)
	return claim
}

// Whatever the response, and however often the claim is used, there is one request.
func TestSendOnce(t *testing.T) {
	for status, want := range map[int]string{200: "confirmed", 307: "held: unexpected_response", 401: "held: auth", 429: "held: throttled", 500: "held: transport"} {
		runShop(t, want, func(t *testing.T, s *shop) {
			s.target.Auth = intentlog.Bearer("secret")
			s.gateway = func(*http.Request) *http.Response {
				resp := respond(status, "{}")
				resp.Header.Set("Location", "/v2/charges")
				return resp
			}

			claim := s.claim(order)
			for range 2 {
				_, err := claim.Send(t.Context())
				require.Equal(t, want, outcomeOf(err))
			}
			_, err := claim.Do(&http.Client{Transport: s}, newRequest(t, "POST", chargesURL, nil))
			require.Equal(t, want, outcomeOf(err))
			require.Equal(t, want, outcomeOf(claim.Finish(t.Context(), nil, receipt.ErrRejected)))
			require.Len(t, s.received(), 1)
		})
	}
}

func TestSendUnsent(t *testing.T) {
	mustNotSend := func(context.Context, receipt.Request) (*receipt.Receipt, error) { panic("sent") }
	newKey := intentlog.HeaderAuth("Idempotency-Key", "random")
	const base = "https://pay.example"

	for name, row := range map[string]struct {
		target          intentlog.Target
		ended, noMethod bool
		text            string
	}{
		"context ended":       {target: intentlog.Target{Base: base}, ended: true, text: "context canceled"},
		"context ended, Send": {target: intentlog.Target{Send: mustNotSend}, ended: true, text: "context canceled"},
		"Auth fails":          {target: intentlog.Target{Base: base, Auth: func(*http.Request) error { return errReset }}, text: "connection reset"},
		"Auth panics":         {target: intentlog.Target{Base: base, Auth: func(*http.Request) error { panic("no token") }}, text: "Target.Auth"},
		"Auth changes key":    {target: intentlog.Target{Base: base, Auth: newKey}, text: "Idempotency-Key"},
		"no Base":             {text: "set Target.Base, or use Claim.Do"},
		"no method":           {target: intentlog.Target{Base: base}, noMethod: true, text: "Claim.Do or set Target.Send"},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target = row.target
			s.target.Transport = s
			in := order
			if row.noMethod {
				in = intent.New("order", "charge", 1799)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if row.ended {
				cancel()
			}

			_, err := s.claim(in).Send(ctx)
			require.ErrorContains(t, err, row.text)
			require.Empty(t, s.received())
			require.False(t, s.hold("order").MayHaveArrived)

			retry, err := decisionOf(t, s.log, nil, nil).Apply(t.Context())
			require.NoError(t, err)
			_, err = retry.Send(t.Context())
			require.ErrorContains(t, err, "Options.Targets")
			require.False(t, s.hold("order").MayHaveArrived)
		})
	}
}

func TestSendChecksClaim(t *testing.T) {
	runShop(t, "intent expires during Auth", func(t *testing.T, s *shop) {
		s.target.Auth = func(*http.Request) error { time.Sleep(20 * time.Second); return nil }
		in := order
		in.Expires = time.Now().Add(10 * time.Second)
		_, err := s.claim(in).Send(t.Context())
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Empty(t, s.received())
	})

	runShop(t, "job is taken over", func(t *testing.T, s *shop) {
		s.target.Send = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil }
		claim := s.claim(order)
		time.Sleep(2 * time.Minute)
		require.NoError(t, s.recoverOnce(t.Context()))
		_, err := claim.Send(t.Context())
		require.Equal(t, "held: no_lookup", outcomeOf(err))
	})
}

func TestSendTimeLimits(t *testing.T) {
	slowSend := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		time.Sleep(10 * time.Second)
		return nil, nil
	}

	for name, row := range map[string]struct {
		target intentlog.Target
		text   string // of the error; empty for a success
	}{
		"context":           {intentlog.Target{}, "deadline exceeded"},
		"Timeout":           {intentlog.Target{Timeout: time.Second}, "raise Target.Timeout, and with package recovery, check that Options.Lease covers it"},
		"MaxDuration":       {intentlog.Target{MaxDuration: time.Second}, "raise Target.MaxDuration"},
		"Send, and context": {intentlog.Target{Send: slowSend}, ""},
		"Send, and Timeout": {intentlog.Target{Send: slowSend, Timeout: time.Second}, "raise Target.Timeout, and with package recovery, check that Options.Lease covers it"},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			defer time.Sleep(time.Minute) // for a Send that is still running
			s.gateway = hang
			s.target = row.target
			s.target.Base = "https://pay.example"
			s.target.Transport = s

			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := s.claim(order).Send(ctx)
			if row.text == "" {
				require.NoError(t, err)
				require.NoError(t, s.outcome("order"))
				return
			}
			require.ErrorContains(t, err, row.text)
			require.True(t, s.hold("order").MayHaveArrived)
		})
	}
}

func TestTargetFields(t *testing.T) {
	t.Parallel()
	runShop(t, "MaxResponse is ignored", func(t *testing.T, s *shop) {
		s.target.MaxResponse = 10
		s.gateway = func(*http.Request) *http.Response { return respond(200, strings.Repeat("x", 16<<20)) }
		got, err := s.claim(order).Send(t.Context())
		require.NoError(t, err)
		require.Equal(t, 16<<20, len(got.Body))
	})

	runShop(t, "InDoubt is ignored", func(t *testing.T, s *shop) {
		s.target.InDoubt = intentlog.AtMostOnce
		s.gateway = hang
		_, _ = s.claim(order).Send(t.Context())
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonNoLookup, s.hold("order").Reason)
	})

	runShop(t, "Equivalent", func(t *testing.T, s *shop) {
		require.NoError(t, s.claim(order).Finish(t.Context(), nil, nil))
		other := intent.POST("payments", "/charges", "one").WithAction("order", "charge")
		_, err := recovery.Record(t.Context(), s.log, other, s.target, nil)
		require.ErrorIs(t, err, intentlog.ErrMismatch)

		s.target.Equivalent = func(_, _ intent.Intent) bool { return true }
		_, err = recovery.Record(t.Context(), s.log, other, s.target, nil)
		require.ErrorAs(t, err, new(*recovery.RecordedError))
	})

	runShop(t, "Do keeps a tenant's token", func(t *testing.T, s *shop) {
		s.target.Auth = func(*http.Request) error { return io.EOF }
		s.gateway = func(r *http.Request) *http.Response { return respond(200, r.Header.Get("Authorization")) }
		req := newRequest(t, "POST", chargesURL, nil)
		req.Header.Set("Authorization", "Bearer tenant")
		got, err := s.claim(order).Do(&http.Client{Transport: s}, req)
		require.NoError(t, err)
		require.Equal(t, "Bearer tenant", string(got.Body))
	})

	runShop(t, "invalid", func(t *testing.T, s *shop) {
		for field, target := range map[string]intentlog.Target{"Base": {Base: "pay.example"}, "Timeout": {Timeout: 30}} {
			_, err := recovery.Record(t.Context(), s.log, order, target, nil)
			require.ErrorContains(t, err, field)
			require.ErrorIs(t, s.outcome("order"), intentlog.ErrNotRecorded)
		}
	})
}

func TestSendAgainAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		s := newShop(t)
		s.log = memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) { return failure, nil }})
		claim := s.claim(order)

		failure = errReset
		_, err := claim.Send(t.Context())
		require.ErrorIs(t, err, errReset)

		failure = nil
		_, err = claim.Send(t.Context())
		require.NoError(t, err)
		s.requirePaidWithin(0, []string{"order"})
	})
}

// A redelivery gets the first call's outcome, and sends nothing.
func TestSendAgain(t *testing.T) {
	for want, first := range map[string]struct {
		status int
		body   string
	}{
		"confirmed":             {200, `{"id":"ch_1"}`},
		"pending":               {200, `{"id":"ch_1","state":"queued"}`},
		"no effect: rejected":   {422, "{}"},
		"held: unclear_refusal": {400, "{}"},
		"held: throttled":       {429, "{}"},
		"held: transport":       {504, "{}"},
	} {
		runShop(t, want, func(t *testing.T, s *shop) {
			s.target.Contract = receipt.Contract{KeyTTL: time.Hour, Reference: "id", ParseObject: byState, HTTP: receipt.HTTP{FinalStatuses: []int{422}}}
			s.gateway = func(*http.Request) *http.Response { return respond(first.status, first.body) }

			for _, isRedelivery := range []bool{false, true} {
				got, err := recovery.Send(t.Context(), s.log, order, s.target, nil)
				require.Equal(t, want, outcomeOf(err))
				if err == nil {
					require.Equal(t, "ch_1", got.Reference)
					require.Equal(t, first.body, string(got.Body))
				} else {
					require.Nil(t, got)
					require.Equal(t, isRedelivery, errors.As(err, new(*recovery.RecordedError)))
				}
			}

			_, err := recovery.Send(t.Context(), s.log, intent.POST("payments", "/charges", 2).WithAction("order", "charge"), s.target, nil)
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.Len(t, s.received(), 1)
		})
	}
}

// cancelingLog ends a context as an append begins.
type cancelingLog struct {
	store.Store
	cancel context.CancelFunc
}

func (l cancelingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	l.cancel()
	return l.Store.Append(ctx, job, after, events, index)
}

func TestSendAndItsContext(t *testing.T) {
	runShop(t, "already ended", func(t *testing.T, s *shop) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := recovery.Send(ctx, s.log, order, s.target, nil)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, s.outcome("order"), intentlog.ErrNotRecorded)
	})

	runShop(t, "canceled while recording", func(t *testing.T, s *shop) {
		ctx, cancel := context.WithCancel(t.Context())
		_, err := recovery.Send(ctx, cancelingLog{s.log, cancel}, order, s.target, nil)
		require.NoError(t, err)
	})

	runShop(t, "deadline during the request", func(t *testing.T, s *shop) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := recovery.Send(ctx, s.log, order, s.target, nil)
		require.NoError(t, err)
		require.Error(t, ctx.Err())
	})

	runShop(t, "service hangs", func(t *testing.T, s *shop) {
		s.gateway = hang
		s.target.Timeout = 5 * time.Second
		begun := time.Now()
		_, err := recovery.Send(t.Context(), s.log, order, s.target, nil)
		require.Equal(t, "held: transport", outcomeOf(err))
		require.Equal(t, s.target.Timeout, time.Since(begun))
	})
}
