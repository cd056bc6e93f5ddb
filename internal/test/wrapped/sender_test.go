package wrapped_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// This file tests who sends a request, and what is sent.

func TestRecoveryNeverSends(t *testing.T) {
	auth := intentlog.Bearer("worker")
	for name, row := range map[string]struct {
		target intentlog.Target
		fault  reaction
	}{
		"unprocessed": {intentlog.Target{Auth: auth}, respond(429, "")},
		"with keys":   {intentlog.Target{Auth: auth, Contract: withLookup(withKeys)}, loseRequest},
		"repeatable":  {intentlog.Target{Auth: auth, Contract: receipt.Contract{Repeatable: true}}, respond(503, "")},
		"settled":     {intentlog.Target{Auth: auth, Contract: withLookup(receipt.Contract{SettlesWithin: time.Second})}, loseRequest},
		"AtLeastOnce": {intentlog.Target{Auth: auth, InDoubt: intentlog.AtLeastOnce}, respond(503, "")},
	} {
		t.Run(name, func(t *testing.T) {
			plain, wrapped := compare(t, row.target, func(w *world) {
				w.next(row.fault)
				w.deliver()
				w.post(worker.WithID(w.Context(), "order-1/fallback"), deskURL+"/fallback", ticket)
				time.Sleep(5 * time.Minute)
				w.recoverInEveryWay()
				w.requireHeld(receipt.ReasonAwaitingCall)
			})
			require.Equal(t, plain.seen, wrapped.seen)
			require.Len(t, wrapped.writes, len(plain.writes))
		})
	}
}

func (w *world) recoverInEveryWay() {
	if w.worker == nil {
		return
	}
	_, err := w.worker.RunOnce(w.Context(), job)
	require.NoError(w, err)

	retry := func(ctx context.Context, claim *recovery.Claim) error {
		_, err := claim.Send(ctx)
		return err
	}
	require.NoError(w, recovery.RunOnce(w.Context(), w.log, nil, &recovery.Options{Targets: w.opts.Targets, Retry: retry, Alone: true}))

	// Another action of the job makes its caller try to get the first one out of the way.
	_, err = w.worker.Do(w.Context(), job, "other", intent.POST("desk", "/other", []byte("{}")))
	require.ErrorAs(w, err, new(*intentlog.HeldError))
}

func TestPausedCallIsNotSentAfterResume(t *testing.T) {
	w := run(t, intentlog.Target{Auth: intentlog.Bearer("worker"), Contract: withKeys}, true, func(w *world) {
		require.NoError(w, recovery.Pause(w.Context(), w.log, "desk", intentlog.Cancellation{}, time.Time{}))
		w.deliver("Idempotency-Key", "own-1")
		require.Equal(w, receipt.ReasonPaused, heldFor(w.lastErr()))

		require.NoError(w, recovery.Resume(w.Context(), w.log, "desk", intentlog.Cancellation{}))
		time.Sleep(time.Hour)
		require.Empty(w, w.writes)
		w.requireHeld(receipt.ReasonAwaitingCall)
		w.deliver("Idempotency-Key", "own-2")
	})
	require.Equal(t, []string{"own-1"}, w.sent("Idempotency-Key"))
}

func heldFor(err error) receipt.Reason {
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		return held.Reason
	}
	return ""
}

func TestOneSendForEachRoundTrip(t *testing.T) {
	target := intentlog.Target{Auth: intentlog.Bearer("worker"), Contract: withKeys, MaxSends: 9}
	plain, wrapped := compare(t, target, func(w *world) {
		w.next(respond(401, ""), respond(429, ""), respond(503, ""), loseResponse, respond(307, "", "Location", "/tickets/"))
		begun := time.Now()
		for range 5 {
			w.deliver()
		}
		require.Zero(w, time.Since(begun))
	})
	require.Equal(t, []string{"401", "429", "503", "error", second}, plain.seen)
	require.Equal(t, []string{"401", "429", "503", "error", first}, wrapped.seen)
	require.Equal(t, plain.sent("Authorization"), wrapped.sent("Authorization"))
	require.Len(t, wrapped.tickets, 1)
}

func TestLookupCredentials(t *testing.T) {
	inBody := withLookup(receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"token"}, BearerField: "token"}})
	settles := withLookup(receipt.Contract{SettlesWithin: time.Second})
	for name, row := range map[string]struct {
		target       intentlog.Target
		body, header string
		want         string
	}{
		"Auth":           {intentlog.Target{Contract: withLookup(receipt.Contract{}), Auth: intentlog.Bearer("worker")}, ticket, "Bearer program", "Bearer worker"},
		"its own":        {intentlog.Target{Contract: settles}, ticket, "Bearer program", "Bearer program"},
		"in the body":    {intentlog.Target{Contract: inBody}, `{"token":"program"}`, "", "Bearer program"},
		"wrong accounts": {intentlog.Target{Contract: settles, Auth: intentlog.Bearer("other")}, ticket, "Bearer program", "Bearer program"},
	} {
		t.Run(name, func(t *testing.T) {
			plain, wrapped := compare(t, row.target, func(w *world) {
				w.next(loseResponse)
				for range 2 {
					w.post(w.id(), deskURL+"/tickets", row.body, "Authorization", row.header)
					time.Sleep(10 * time.Minute)
				}
			})
			require.Len(t, plain.tickets, 2)
			require.Len(t, wrapped.writes, 1)
			require.Equal(t, []string{"error", first}, wrapped.seen)
			require.Equal(t, row.want, wrapped.reads[len(wrapped.reads)-1].header.Get("Authorization"))
			require.Empty(t, wrapped.alerts)
		})
	}
}

type addingToken struct{ next http.RoundTripper }

func (t addingToken) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Bearer program")
	return t.next.RoundTrip(req)
}

// The log doesn't show that such a request needs a token, and the desk tells strangers "not found".
func TestRunDoesNotLookUpAsAStranger(t *testing.T) {
	w := run(t, intentlog.Target{Contract: withLookup(receipt.Contract{SettlesWithin: time.Second})}, true, func(w *world) {
		w.client.Transport = w.worker.Wrap(addingToken{w.transport})
		w.next(loseResponse)
		w.deliver("Authorization", "")
		require.ErrorIs(w, w.worker.Cancel(w.Context(), job, "call", intentlog.Cancellation{Stop: true}), intentlog.ErrTooLate)
		time.Sleep(time.Hour)
		require.Empty(w, w.reads)
		w.deliver("Authorization", "")
	})
	require.Equal(t, []string{"error", first}, w.seen)
}

func TestRunKeepsTheReviewOfACall(t *testing.T) {
	w := run(t, intentlog.Target{Contract: withLookup(receipt.Contract{})}, true, func(w *world) {
		w.next(loseRequest)
		w.deliver()
		time.Sleep(time.Minute)
		w.requireHeld(receipt.ReasonAwaitingCall)

		w.deliver()
		events := w.events()
		time.Sleep(5 * time.Hour)
		w.requireHeld(receipt.ReasonUnsafeRetry)
		require.Equal(w, events, w.events())
	})
	require.Len(t, w.writes, 1)
	require.Equal(t, []receipt.Reason{receipt.ReasonUnsafeRetry}, w.alerted())
}

func TestLiveClaimOfAnotherProcess(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(func(resp http.ResponseWriter, r request, file func() string) {
			time.Sleep(20 * time.Second)
			succeed(resp, r, file)
		})
		go w.deliver()
		synctest.Wait()

		if w.worker != nil {
			w.client = &http.Client{Transport: w.open(worker.Options{WorkerID: "other", Targets: w.opts.Targets}).Wrap(w.transport)}
		}
		begun := time.Now()
		w.deliver()
		require.Zero(w, time.Since(begun))
		time.Sleep(time.Minute)
	})
	require.Len(t, plain.tickets, 2)
	require.Len(t, wrapped.tickets, 1)
	require.Equal(t, receipt.ReasonInFlight, heldFor(wrapped.lastErr()))
}

func TestCallerLeavesBeforeTheConnection(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		transport := w.transport.(*http.Transport)
		dial := transport.DialContext
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			time.Sleep(5 * time.Second)
			return dial(ctx, network, address)
		}

		w.client.Timeout = time.Second
		w.deliver()
		time.Sleep(time.Minute)
		w.requireHeld(receipt.ReasonAwaitingCall)
	})
	require.Empty(t, plain.writes)
	require.Empty(t, wrapped.writes)
	require.ErrorIs(t, wrapped.lastErr(), context.DeadlineExceeded)
}

func TestCallerLeavesBeforeTheResponse(t *testing.T) {
	for delay, requests := range map[time.Duration]int{20 * time.Second: 1, 5 * time.Minute: 2} {
		plain, wrapped := compare(t, intentlog.Target{Contract: withKeys}, func(w *world) {
			w.next(func(resp http.ResponseWriter, r request, file func() string) {
				filed := file()
				time.Sleep(delay)
				respond(200, filed)(resp, r, file)
			})
			w.client.Timeout = time.Second
			w.deliver()
			time.Sleep(31 * time.Second)
			w.deliver()
			time.Sleep(delay)
		})
		require.Equal(t, []string{"error", second}, plain.seen)
		require.Equal(t, []string{"error", first}, wrapped.seen)
		require.Len(t, wrapped.writes, requests)
	}
}

func TestFirstKeyIsKept(t *testing.T) {
	contract := withKeys
	contract.HTTP.Key = receipt.UUIDKey(nil)
	plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
		w.next(loseResponse)
		w.deliver("Idempotency-Key", "random-1", "Authorization", "Bearer old")
		w.deliver("Idempotency-Key", "random-2", "Authorization", "Bearer new")
	})
	require.Len(t, plain.tickets, 2)
	require.Len(t, wrapped.tickets, 1)
	require.Equal(t, []string{"random-1", "random-1"}, wrapped.sent("Idempotency-Key"))
	require.Equal(t, plain.sent("Authorization"), wrapped.sent("Authorization"))
}

func TestReplayOfOwnKey(t *testing.T) {
	const customer = `{"id":"cus_1","object":"customer"}`
	plain, wrapped := compare(t, intentlog.Target{Contract: provider.Stripe()}, func(w *world) {
		replay := respond(200, customer, "Request-Id", "req_1", "Idempotent-Replayed", "true")
		w.next(replay, replay)
		w.post(w.id(), deskURL+"/v1/customers", "name=ada", "Idempotency-Key", "customer-1")
		w.post(worker.WithID(w.Context(), "order-2"), deskURL+"/v1/customers", "name=ada")
	})
	require.Equal(t, plain.seen[0], wrapped.seen[0])
	require.Equal(t, receipt.ReasonConflict, heldFor(wrapped.lastErr()), "the library's own key can't have been sent before")
}

// Two accounts make the same write under one ID, in every order and with every fault.
func TestTwoAccounts(t *testing.T) {
	faults := []reaction{succeed, respond(429, ""), loseResponse, loseRequest}
	contracts := []receipt.Contract{withKeys, withLookup(receipt.Contract{SettlesWithin: time.Second})}
	for n := range 2 * 2 * 4 * 4 * 4 {
		pick := func(choices int) int {
			i := n % choices
			n /= choices
			return i
		}
		contract := contracts[pick(2)]
		signature := []string{"", "abc"}[pick(2)]
		script := []reaction{faults[pick(4)], faults[pick(4)]}
		accounts := []string{"a", []string{"a", "b"}[pick(2)], []string{"a", "b"}[pick(2)], "b"}

		for _, header := range []string{"X-Account", "X-Db"} {
			w := run(t, intentlog.Target{Contract: contract}, true, func(w *world) {
				w.next(script...)
				for _, account := range accounts {
					w.deliver(header, account, "X-Signature", signature)
					time.Sleep(2 * time.Second)
				}
			})

			var filed []string
			for _, r := range w.tickets {
				filed = append(filed, r.account())
			}
			slices.Sort(filed)
			require.Len(t, slices.Compact(slices.Clone(filed)), len(filed), "an account has two tickets: %v, %v", accounts, w.seen)
			if header == "X-Account" {
				require.NotContains(t, w.sent(header), "b")
				require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch)
			}
		}
	}
}

// The first account's program has given up. Its recorded header must not steer the second one's retry.
func TestRetryStaysWithItsAccount(t *testing.T) {
	for requests, contract := range map[int]receipt.Contract{3: withKeys, 2: withLookup(withKeys)} {
		plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
			w.next(respond(429, ""), loseResponse)
			for _, account := range []string{"a", "b", "b"} {
				w.deliver("X-Db", account)
			}
		})
		require.Equal(t, plain.sent("X-Db")[:requests], wrapped.sent("X-Db"))
		require.Len(t, wrapped.tickets, 1)
	}
}

func TestDroppedMessage(t *testing.T) {
	for name, target := range map[string]intentlog.Target{
		"without a lookup": {Contract: withKeys},
		"with a lookup":    {Contract: withLookup(withKeys), Auth: intentlog.Bearer("worker")},
		"without Auth":     {Contract: withLookup(withKeys)},
		"with a bad token": {Contract: withLookup(withKeys), Auth: intentlog.Bearer("expired")},
	} {
		t.Run(name, func(t *testing.T) {
			plain, wrapped := compare(t, target, func(w *world) {
				w.next(respond(503, ""))
				w.deliver()
				w.requireHeld(receipt.ReasonAwaitingCall)

				time.Sleep(59 * time.Minute)
				require.Empty(w, w.alerted())
				time.Sleep(3 * time.Hour)
			})
			require.Len(t, wrapped.writes, len(plain.writes))
			require.Len(t, wrapped.events(), 3)
			require.Equal(t, []receipt.Reason{receipt.ReasonAwaitingCall}, wrapped.alerted())
		})
	}
}

func TestOperatorsRetry(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{Auth: intentlog.Bearer("worker")}, func(w *world) {
		w.next(loseRequest)
		w.deliver()
		time.Sleep(5 * time.Second)
		if w.worker != nil {
			require.Equal(w, []receipt.Reason{receipt.ReasonTransport}, w.alerted(), "a review is reported at once")
		}

		w.resolve(intentlog.Resend, nil)
		w.requireHeld(receipt.ReasonAwaitingCall)
		events := w.events()
		time.Sleep(10 * time.Minute)
		require.Equal(w, events, w.events())
		require.Len(w, w.writes, 1)
		w.deliver()
	})
	require.Equal(t, plain.seen, wrapped.seen)
	require.Len(t, wrapped.tickets, 1)
}

func TestCancel(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(429, ""))
		w.deliver()
		require.ErrorContains(w, w.hold(), "make the same call again, or cancel")
		require.NoError(w, w.worker.Cancel(w.Context(), job, "call", intentlog.Cancellation{By: "ada", Why: "withdrawn"}))
		w.deliver()
	})
	require.ErrorIs(t, w.lastErr(), intentlog.ErrNoEffect)
	require.Empty(t, w.tickets)
}

func TestQueueWithoutBackoff(t *testing.T) {
	const deliveries = 3600
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		for i := range deliveries {
			w.next(respond(429, strconv.Itoa(i+1)))
		}
		for range deliveries {
			require.Equal(w, w.deliver(), "429 "+strconv.Itoa(len(w.writes)))
			time.Sleep(2 * time.Second)
		}
	})
	require.Len(t, plain.writes, deliveries)
	require.InDelta(t, 120, len(wrapped.writes), 2, "the waits of 20, 21, 22... seconds add up to two hours")
	require.Len(t, wrapped.events(), 3*len(wrapped.writes))
	require.Equal(t, []string{"429 20", "429 20"}, wrapped.seen[19:21])
}

func TestRetryAfter(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		slowDown := respond(429, "", "Retry-After", "60")
		w.next(slowDown, slowDown, slowDown)
		w.deliver()
		w.post(worker.WithID(w.Context(), "order-2"), deskURL+"/tickets", ticket)
		w.deliver()
	})
	require.Equal(t, plain.seen, wrapped.seen)
	require.Len(t, wrapped.writes, 2)
	require.NotContains(t, strings.Join(wrapped.seen, ""), "error")
}
