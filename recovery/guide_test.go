package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// Each test in this file shows a mistake that the guides warn of, and the remedy that they
// recommend.

// send records an action and sends its first request.
func (s *shop) send(in intent.Intent) error {
	claim, err := recovery.Record(s.t.Context(), s.log, in, s.target, nil)
	require.NoError(s.t, err)
	_, err = claim.Send(s.t.Context())
	return err
}

// A lookup that asks another account finds nothing, and SettlesWithin takes that for proof.
func TestGuideLookupAsksSameAccount(t *testing.T) {
	ofAcme := order
	ofAcme.Target = "payments/acme"

	for name, c := range map[string]struct {
		in      intent.Intent
		charges int
	}{
		"only send knows the account": {order, 2},
		"header in the intent":        {order.WithHeader("Account", "acme"), 1},
		"target for each tenant":      {ofAcme, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.target.Contract.KeyTTL = 0
				s.target.Contract.SettlesWithin = 5 * time.Minute
				s.gateway = func(r *http.Request) *http.Response {
					if r.Header.Get("Account") != "acme" {
						return respond(http.StatusNotFound, "{}") // The platform's own account has no charges.
					}
					if len(s.received()) == 1 {
						s.charges[keyOf(r)]++
						return respond(http.StatusGatewayTimeout, "")
					}
					return nil
				}
				acme := s.target
				acme.Auth = intentlog.HeaderAuth("Account", "acme")
				opts := &recovery.Options{Targets: intentlog.Targets{"payments": s.target, "payments/acme": acme}}

				send := func(claim *recovery.Claim) {
					req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://pay.example/charges", nil)
					require.NoError(t, err)
					req.Header.Set("Account", "acme")
					_, _ = claim.Do(&http.Client{Transport: s}, req)
				}
				send(record(t, s.log, c.in, s.target.Contract))
				time.Sleep(10 * time.Minute)
				if claim, _ := decisionOf(t, s.log, nil, opts).Apply(t.Context()); claim != nil {
					send(claim)
				}

				require.NoError(t, s.outcome("order"))
				require.Equal(t, c.charges, s.charges["order/charge"])
			})
		})
	}
}

// The gateway's first copy of a request takes effect, and only the 429 of its second copy reaches
// us.
func TestGuideGatewayThatResends(t *testing.T) {
	resend := func(s *shop) {
		s.gateway = func(r *http.Request) *http.Response {
			if len(s.received()) > 1 {
				return nil
			}
			s.charges[keyOf(r)]++
			return respond(http.StatusTooManyRequests, "")
		}
		in := order
		in.Expires = time.Now().Add(time.Minute)
		require.Error(s.t, s.send(in))
	}
	cancel := func(s *shop) error {
		return recovery.Cancel(s.t.Context(), s.log, "order", "charge", intentlog.Cancellation{})
	}

	withBothAPIs(t, "default/Cancel", func(t *testing.T, s *shop) {
		resend(s)
		require.NoError(t, cancel(s))
		require.Equal(t, 1, s.charges["order/charge"])
	})
	withBothAPIs(t, "default/Expires", func(t *testing.T, s *shop) {
		resend(s)
		time.Sleep(2 * time.Minute)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.ErrorIs(t, s.outcome("order"), intentlog.ErrNoEffect)
		require.Equal(t, 1, s.charges["order/charge"])
	})
	withBothAPIs(t, "empty RetryStatuses", func(t *testing.T, s *shop) {
		s.target.Contract.HTTP.RetryStatuses = []int{}
		resend(s)
		require.ErrorIs(t, cancel(s), intentlog.ErrTooLate)
		time.Sleep(2 * time.Minute)
		s.start()
		s.requirePaidWithin(time.Hour, []string{"order"})
	})
	withBothAPIs(t, "empty RetryStatuses without guarantees", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{}}}
		resend(s)
		s.start()
		time.Sleep(time.Hour)
		require.False(t, s.hold("order").AutoResolves)
	})
}

// The service answers 402 for an hour, until our account has credit again.
func TestGuideOutOfCredit(t *testing.T) {
	t.Parallel()
	byBody := func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		if strings.Contains(string(resp.Body), "out_of_credit") {
			return nil, receipt.ErrUnprocessed
		}
		return nil, nil
	}

	for name, c := range map[string]struct {
		http receipt.HTTP
		want error
	}{
		"FinalStatuses": {receipt.HTTP{FinalStatuses: []int{402}}, intentlog.ErrNoEffect},
		"RetryStatuses": {receipt.HTTP{RetryStatuses: []int{401, 402, 407, 429}}, nil},
		"ParseResponse": {receipt.HTTP{FinalStatuses: []int{402}, ParseResponse: byBody}, nil},
		"not listed":    {receipt.HTTP{}, intentlog.ErrAbandoned},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract = receipt.Contract{HTTP: c.http}
			s.target.InDoubt = intentlog.AtLeastOnce
			refilled := time.Now().Add(time.Hour)
			s.gateway = func(*http.Request) *http.Response {
				if time.Now().Before(refilled) {
					return respond(http.StatusPaymentRequired, `{"code":"out_of_credit"}`)
				}
				return nil
			}

			require.Error(t, s.send(order))
			s.start()
			time.Sleep(3 * time.Hour)
			switch {
			case c.want == nil:
				s.requirePaidWithin(time.Minute, []string{"order"})
			case name == "not listed" && !s.usesWorker: // Recover ignores InDoubt.
				require.Equal(t, receipt.ReasonUnclearRefusal, s.hold("order").Reason)
			default:
				require.ErrorIs(t, s.outcome("order"), c.want)
			}
		})
	}
}

// The service creates an object under an ID that we choose, and refuses to create it again. The
// first response is lost.
func TestGuideRefusedRepeat(t *testing.T) {
	t.Parallel()
	alreadyExists := func(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		if r.MayHaveArrived && (resp.StatusCode == http.StatusConflict || resp.StatusCode == http.StatusPreconditionFailed) {
			return &receipt.Receipt{}, nil
		}
		return nil, nil
	}
	lookup := lookuptest.Trusting("/charges/lookup?key=")

	for name, c := range map[string]struct {
		contract    receipt.Contract
		needsReview bool
	}{
		"Repeatable":    {receipt.Contract{Repeatable: true}, true},
		"KeyTTL":        {receipt.Contract{KeyTTL: time.Hour}, true},
		"Lookup":        {receipt.Contract{Repeatable: true, Lookup: lookup, Reference: "id"}, false},
		"ParseResponse": {receipt.Contract{Repeatable: true, HTTP: receipt.HTTP{ParseResponse: alreadyExists}}, false},
	} {
		for _, status := range []int{http.StatusConflict, http.StatusPreconditionFailed} {
			withBothAPIs(t, name+"/"+http.StatusText(status), func(t *testing.T, s *shop) {
				s.target.Contract = c.contract
				s.charges["order-0/charge"] = 1
				s.gateway = func(r *http.Request) *http.Response {
					if r.Method == http.MethodGet {
						return nil
					}
					return respond(status, "")
				}

				jobs := s.place("order", 1, io.ErrUnexpectedEOF)
				s.start()
				time.Sleep(3 * time.Hour)
				if !c.needsReview {
					s.requirePaidWithin(time.Minute, jobs)
					return
				}
				require.False(t, s.hold(jobs[0]).AutoResolves)
				if name == "KeyTTL" && status == http.StatusConflict {
					require.Equal(t, receipt.ReasonKeyExpired, s.hold(jobs[0]).Reason)
				}
			})
		}
	}
}

// The service takes the key in the path, and remembers it for each device. The first response is
// lost, and the program logs in again before it recovers.
func TestGuideKeyInPath(t *testing.T) {
	for name, c := range map[string]struct {
		nextDevice string
		keyTTL     time.Duration
		messages   int
	}{
		"same device":               {"first", time.Hour, 1},
		"new device":                {"second", time.Hour, 2},
		"new device without KeyTTL": {"second", 0, 1},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			contract := receipt.Contract{KeyTTL: c.keyTTL, HTTP: receipt.HTTP{KeyHeader: "-", Key: receipt.UUIDKey(nil)}}
			contract.HTTP.Check = func(r receipt.Request) error {
				if path.Base(r.Intent.Path) != r.Key {
					return errors.New("the path must end with the key")
				}
				return nil
			}
			s.target.Contract = contract
			s.target.Auth = intentlog.Bearer("first")
			messages := map[string]bool{}
			s.gateway = func(r *http.Request) *http.Response {
				assert.Equal(t, "/messages", path.Dir(r.URL.Path))
				messages[r.Header.Get("Authorization")+r.URL.Path] = true
				if len(s.received()) == 1 {
					return respond(http.StatusGatewayTimeout, "")
				}
				return respond(http.StatusOK, "{}")
			}

			in := intent.PUT("payments", "/messages/"+contract.Key("order/charge"), []byte("hello"))
			require.Error(t, s.send(in.WithAction("order", "charge")))
			s.target.Auth = intentlog.Bearer(c.nextDevice)
			time.Sleep(2 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))

			require.Len(t, messages, c.messages)
			require.Equal(t, c.keyTTL > 0, s.outcome("order") == nil)
		})
	}
}

// A service gets one retry at a time, so 200 that hang for 30 seconds each keep it busy for 100
// minutes. Only a target on the same host has to wait.
func TestGuideHangingService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mailBase   string // empty for that of the payments
		usesWorker bool
		want       string
	}{
		"same host":    {"", false, "no effect: expired"},
		"another host": {"https://mail.example", false, "confirmed"},
		"Worker":       {"", true, "confirmed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.target.Contract = receipt.Contract{KeyTTL: 24 * time.Hour}
				s.gateway = func(r *http.Request) *http.Response {
					if r.URL.Path == "/charges" {
						<-r.Context().Done()
					}
					return nil
				}
				mail := s.target
				mail.Base = cmp.Or(c.mailBase, mail.Base)
				all := intentlog.Targets{"payments": s.target, "mail": mail}

				s.place("order", 200, io.ErrUnexpectedEOF)
				email := intent.POST("mail", "/emails", []byte("hello")).WithAction("welcome", "email")
				email.Expires = time.Now().Add(time.Hour)
				_ = record(t, s.log, email, s.target.Contract).Finish(t.Context(), nil, receipt.ErrUnprocessed)

				ctx, stop := context.WithCancel(t.Context())
				var loop sync.WaitGroup
				defer loop.Wait()
				defer stop()
				if c.usesWorker {
					w, err := worker.Open(ctx, s.log, &worker.Options{Targets: all})
					require.NoError(t, err)
					defer w.Close()
					loop.Go(func() { _ = w.Run(ctx) })
				} else {
					retry := func(ctx context.Context, claim *recovery.Claim) error {
						_, err := claim.Send(ctx)
						return err
					}
					loop.Go(func() { _ = recovery.Run(ctx, s.log, nil, &recovery.Options{Targets: all, Retry: retry}) })
				}

				outcome := "held"
				for deadline := time.Now().Add(3 * time.Hour); strings.HasPrefix(outcome, "held") && time.Now().Before(deadline); {
					time.Sleep(time.Minute)
					_, err := recovery.Receipt(ctx, s.log, "welcome", "email")
					outcome = outcomeOf(err)
				}
				require.Equal(t, c.want, outcome)
			})
		})
	}
}

// A decline whose response was lost gives a decision other than Retry, Reconcile and HoldUnknown.
// The action stays open until that decision is applied.
func TestGuideLostDecline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.target.Contract.ParseObject = receipt.ByField("status", map[string]error{"declined": receipt.ErrRejected})
		s.gateway = func(*http.Request) *http.Response { return respond(http.StatusOK, `{"id":"ch_1","status":"declined"}`) }
		job := s.place("order", 1, io.ErrUnexpectedEOF)[0]

		d := decisionOf(t, s.log, nil, s.options())
		require.Equal(t, recovery.Rejected, d.Kind)
		require.Equal(t, "held: transport", outcomeOf(s.outcome(job)))

		_, _ = d.Apply(t.Context())
		require.ErrorIs(t, s.outcome(job), intentlog.ErrNoEffect)
	})
}

// A response is lost, and the next release looks for its requests in another way.
func TestGuideNewLookupJudgesOldRequests(t *testing.T) {
	for path, charges := range map[string]int{"/charges/lookup?key=v2-": 2, "/charges/lookup?version=2&key=": 1} {
		withBothAPIs(t, fmt.Sprint(charges), func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 0
			s.target.Contract.SettlesWithin = time.Minute
			job := s.place("order", 1, io.ErrUnexpectedEOF)[0]
			s.charges[job+"/charge"] = 1

			s.target.Contract.Lookup = lookuptest.Trusting(path)
			time.Sleep(2 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
			require.NoError(t, s.outcome(job))
			require.Equal(t, charges, s.charges[job+"/charge"])
		})
	}
}

// Twenty orders are waiting unsent when a gateway begins to answer 502.
func TestGuideStopLoopDuringOutage(t *testing.T) {
	for isStopped, charges := range map[bool]int{false: 0, true: 20} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.target.Contract.KeyTTL = 0
			s.place("order", 20, receipt.ErrUnprocessed)

			healthy := s.gateway
			s.gateway = func(*http.Request) *http.Response { return respond(http.StatusBadGateway, "") }
			if !isStopped {
				require.NoError(t, s.recoverOnce(t.Context()))
			}

			s.gateway = healthy
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Len(t, s.charges, charges)
		})
	}
}

// A request takes three minutes, and the loop makes a pass after two.
func TestGuideLeaseCoversTimeout(t *testing.T) {
	for lease, reviews := range map[time.Duration]int{0: 0, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.target.Contract.KeyTTL = 0
			s.target.Timeout = 5 * time.Minute
			opts := s.options()
			opts.Lease = lease

			s.gateway = func(r *http.Request) *http.Response {
				if r.Method == http.MethodPost {
					time.Sleep(2 * time.Minute)
					decisions, err := recovery.Recover(t.Context(), s.log, nil, opts)
					assert.NoError(t, err)
					assert.Len(t, decisions, reviews)
					time.Sleep(time.Minute)
				}
				return nil
			}
			_, err := recovery.Send(t.Context(), s.log, order, s.target, opts)
			require.NoError(t, err)
		})
	}
}

// The first attempt takes effect and loses its response. The service refuses a second one.
func TestGuideSendMustNotRetry(t *testing.T) {
	for retries := range 2 {
		withBothAPIs(t, fmt.Sprint(retries), func(t *testing.T, s *shop) {
			create := func(key string) error {
				if s.charges[key] > 0 {
					return receipt.ErrRejected
				}
				s.charges[key]++
				return io.ErrUnexpectedEOF
			}
			s.target = intentlog.Target{Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				err := create(r.Key)
				for range retries {
					err = create(r.Key)
				}
				return nil, err
			}}

			require.Equal(t, retries > 0, errors.Is(s.submit(order), intentlog.ErrNoEffect))
			require.Equal(t, 1, s.charges["order/charge"])
		})
	}
}
