package wrapped_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// This file tests when a changed write replaces the recorded one.

const corrected = `{"subject":"very late","tags":["a","b"]}`

// deliverCorrected handles the order's message in a release that has changed its request.
func (w *world) deliverCorrected(header ...string) string {
	return w.post(w.id(), deskURL+"/tickets", corrected, header...)
}

// bodies returns the bodies of some writes.
func bodies(writes []request) (all []string) {
	for _, r := range writes {
		all = append(all, r.body)
	}
	return all
}

// replacements counts those of the order's action.
func (w *world) replacements() int {
	h, err := w.log.Load(context.Background(), job)
	require.NoError(w, err)
	state, err := history.Read(&h)
	require.NoError(w, err)
	require.Len(w, state.Actions, 1)
	return state.Actions[0].Replacements
}

func (w *world) pause() {
	require.NoError(w, recovery.Pause(w.Context(), w.log, "desk", intentlog.Cancellation{}, time.Time{}))
}

func (w *world) resume() {
	require.NoError(w, recovery.Resume(w.Context(), w.log, "desk", intentlog.Cancellation{}))
	time.Sleep(2 * time.Second)
}

func TestUnprocessedWriteIsReplaced(t *testing.T) {
	target := intentlog.Target{Contract: withKeys, Equivalent: intentlog.Ignoring("subject", "v")}
	w := run(t, target, true, func(w *world) {
		w.pause()
		w.deliver("Idempotency-Key", "first")
		w.deliverCorrected()
		require.Equal(w, receipt.ReasonPaused, heldFor(w.lastErr()))
		require.Zero(w, w.replacements())

		w.resume()
		w.next(respond(401, ""), loseResponse)
		w.deliverCorrected("Idempotency-Key", "second")
		w.post(w.id(), deskURL+"/tickets?v=3", corrected)
		w.deliver() // An old replica repeats what may have arrived.
		require.Equal(w, 2, w.replacements())

		got, err := w.worker.Receipt(w.Context(), job, "call")
		require.NoError(w, err)
		require.JSONEq(w, `{"id":"t1"}`, string(got.Body))
	})
	require.Equal(t, []string{"error", "error", "401", "error", first}, w.seen)
	require.Equal(t, []string{corrected, corrected, corrected}, bodies(w.writes))
	require.Equal(t, []string{"first", "first", "first"}, w.sent("Idempotency-Key"))
	require.Equal(t, "desk.example/tickets?v=3", w.writes[2].uri)
	require.Len(t, w.tickets, 1)
}

func TestMultipartWriteIsReplaced(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(429, ""))
		for _, boundary := range []string{"one", "two"} {
			body := fmt.Sprintf("--%s\r\nContent-Disposition: form-data; name=\"at\"\r\n\r\n%[1]s\r\n--%[1]s--\r\n", boundary)
			w.post(w.id(), deskURL+"/tickets", body, "Content-Type", "multipart/form-data; boundary="+boundary)
		}
	})
	require.Equal(t, []string{"429", first}, w.seen)
	require.Contains(t, w.tickets[0].header.Get("Content-Type"), "two")
}

func TestReplacementAfterAnOperatorsRetry(t *testing.T) {
	gateway := receipt.Contract{HTTP: receipt.HTTP{FromService: func(r receipt.Response) bool { return len(r.Body) > 0 }}}
	for name, row := range map[string]struct {
		contract   receipt.Contract
		script     []reaction // An operator retries after each.
		wait       time.Duration
		isReplaced bool
	}{
		"422":                  {script: []reaction{respond(422, "")}, isReplaced: true},
		"400 and 403":          {script: []reaction{respond(400, ""), respond(403, "")}, isReplaced: true},
		"422, and then 429":    {script: []reaction{respond(422, ""), respond(429, "")}, isReplaced: true},
		"under an expired key": {withKeys, []reaction{respond(422, "")}, 24 * time.Hour, true},
		"under a key":          {contract: withKeys, script: []reaction{respond(422, "")}},
		"408":                  {script: []reaction{respond(408, "")}},
		"499":                  {script: []reaction{respond(499, "")}},
		"500":                  {script: []reaction{respond(500, "")}},
		"500, and then 422":    {script: []reaction{respond(500, ""), respond(422, "")}},
		"no response":          {script: []reaction{loseRequest}},
		"a gateway's 400":      {contract: gateway, script: []reaction{respond(400, "")}},
	} {
		t.Run(name, func(t *testing.T) {
			w := run(t, intentlog.Target{Contract: row.contract}, true, func(w *world) {
				w.next(row.script...)
				for range row.script {
					w.deliver()
					if w.hold().Reason != receipt.ReasonAwaitingCall {
						w.deliverCorrected()
						require.ErrorIs(w, w.lastErr(), intentlog.ErrMismatch, "nobody has checked yet")
						time.Sleep(row.wait)
						w.resolve(intentlog.Resend, nil)
					}
				}
				w.deliverCorrected()
			})

			if row.isReplaced {
				require.Equal(t, []string{corrected}, bodies(w.tickets))
				require.Equal(t, first, w.seen[len(w.seen)-1])
			} else {
				require.Len(t, w.writes, len(row.script))
				require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch)
			}
		})
	}
}

func TestSafeRetryReplacesNothing(t *testing.T) {
	for name, target := range map[string]intentlog.Target{
		"AtLeastOnce": {InDoubt: intentlog.AtLeastOnce, Auth: intentlog.Bearer("worker")},
		"a key":       {Contract: withKeys},
		"Repeatable":  {Contract: receipt.Contract{Repeatable: true}},
		"settled":     {Contract: withLookup(receipt.Contract{SettlesWithin: time.Second})},
	} {
		w := run(t, target, true, func(w *world) {
			w.next(respond(425, ""), respond(429, ""))
			for range 2 {
				w.deliver()
				time.Sleep(time.Minute)
			}
			w.deliverCorrected()
		})
		require.Equal(t, []string{ticket, ticket}, bodies(w.writes), name)
		require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch, name)
	}
}

func TestEarlierRequestsStillCount(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}
	w := run(t, intentlog.Target{Contract: contract}, true, func(w *world) {
		w.next(respond(422, ""), respond(429, ""), respond(402, ""))
		w.deliver()
		w.resolve(intentlog.Resend, nil)
		w.deliverCorrected()
		require.ErrorIs(w, w.worker.Cancel(w.Context(), job, "call", intentlog.Cancellation{}), intentlog.ErrTooLate)

		w.deliverCorrected()
		w.requireHeld(receipt.ReasonRetryRejected)
	})
	require.NotErrorIs(t, w.lastErr(), intentlog.ErrNoEffect)
	require.Len(t, w.writes, 3)
}

func TestOnlyTheBodyAndTheQueryMayDiffer(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(429, ""))
		w.deliver()
		w.post(w.id(), deskURL+"/notes", corrected)
		w.do(w.id(), http.MethodPut, deskURL+"/tickets", corrected)
		w.deliverCorrected("X-Account", "other")
		w.deliverCorrected("Content-Type", "text/plain")
		w.post(w.id(), deskURL+"/tickets", `{"password":"hunter2"}`)
	})
	require.Len(t, w.writes, 1)
	require.Len(t, w.errs, 5)
	for _, err := range w.errs {
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.ErrorContains(t, err, "wasn't processed")
		require.NotContains(t, err.Error(), "replaces")
	}
	require.NotContains(t, strings.Join(w.events(), ""), "hunter2")
}

// After each 429, a GraphQL client asks about its rate limit, waits, and tries again.
func TestQuestionDoesNotBecomeTheWrite(t *testing.T) {
	const question = `{"query":"{rateLimit{resetAt}}"}`
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(429, "", "Retry-After", "100"))
		for _, body := range []string{ticket, ticket, corrected} {
			ctx := w.id()
			require.Equal(w, "429", w.post(ctx, deskURL+"/graphql", body))
			time.Sleep(40 * time.Second)
			w.post(ctx, deskURL+"/graphql", question)
			require.ErrorContains(w, w.lastErr(), "HTTP.NoEffect")
			require.Len(w, w.writes, 1)

			if body == corrected {
				require.Equal(w, first, w.post(ctx, deskURL+"/graphql", body))
			}
		}
	})
	require.Equal(t, []string{ticket, corrected}, bodies(w.writes))
}

func TestOutageStoresNoBodies(t *testing.T) {
	for _, hasReady := range []bool{true, false} {
		var isDown func() bool
		var target intentlog.Target
		if hasReady {
			target.Ready = func(context.Context) error {
				if isDown() {
					return errors.New("down")
				}
				return nil
			}
		}

		w := run(t, target, true, func(w *world) {
			isDown = w.downFor(2*time.Minute, 100, respond(503, ""))
			for n := range 5 {
				w.post(w.order(n), deskURL+"/tickets", ticket)
			}

			// Without Ready, other messages take each probe of the breaker.
			var others sync.WaitGroup
			others.Go(func() {
				for n := 5; !hasReady && isDown(); n++ {
					w.post(w.order(n), deskURL+"/tickets", ticket)
				}
			})

			time.Sleep(time.Second / 3)
			for n := range 50 {
				ctx, cancel := context.WithTimeout(w.id(), 10*time.Millisecond)
				w.post(ctx, deskURL+"/tickets", fmt.Sprintf(`{"n":%d}`, n))
				cancel()
				time.Sleep(time.Second)
			}
			require.Zero(w, w.replacements())

			others.Wait()
			time.Sleep(2 * time.Minute)
			w.deliverCorrected()
			require.Equal(w, 1, w.replacements())
		})
		require.Equal(t, corrected, w.tickets[len(w.tickets)-1].body)
	}
}

func TestLookupComesBeforeTheReplacement(t *testing.T) {
	w := run(t, intentlog.Target{Contract: withLookup(receipt.Contract{})}, true, func(w *world) {
		w.next(func(resp http.ResponseWriter, r request, file func() string) {
			file()
			respond(422, "")(resp, r, file)
		})
		w.deliver()
		w.resolve(intentlog.Resend, nil) // The operator is wrong.
		w.deliverCorrected()
		require.Zero(w, w.replacements())
		require.Equal(w, first, w.deliver())
	})
	require.Equal(t, []string{ticket}, bodies(w.writes))
	require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch)
	require.ErrorContains(t, w.lastErr(), "took effect")
}

func TestCorrectedWriteDoesNotGetTheOldRefusal(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(422, "invalid", "Retry-After", "60"))
		w.deliver()
		w.resolve(intentlog.Resend, nil)
		w.pause()
		w.deliverCorrected()
		w.resume()
		w.deliverCorrected()
	})
	require.Equal(t, []string{"422 invalid", "error", first}, w.seen)
}

func TestReplacementsEndAtTheSizeLimit(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		for n := range 17 {
			w.next(respond(429, ""))
			w.post(w.id(), deskURL+"/tickets", fmt.Sprint(n, strings.Repeat(" ", 1<<20-10)))
		}
	})
	require.Len(t, w.writes, 15)
	require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch)
	require.ErrorContains(t, w.lastErr(), "16 MiB")
}

// One process waits in Ready, while another gets a request to the service.
func TestOvertakenCallStops(t *testing.T) {
	for name, row := range map[string]struct {
		slow, fast string
		fault      reaction // of the fast one's request
	}{
		"replaced and sent":        {ticket, corrected, succeed},
		"replaced and turned away": {ticket, corrected, respond(429, "")},
		"replaced and lost":        {ticket, corrected, loseResponse},
		"no longer replaceable":    {corrected, ticket, loseResponse},
	} {
		t.Run(name, func(t *testing.T) {
			w := run(t, intentlog.Target{Contract: withKeys}, true, func(w *world) {
				w.next(respond(429, ""), row.fault)
				w.deliver()

				slow := w.opts.Targets["desk"]
				slow.Ready = func(context.Context) error {
					time.Sleep(5 * time.Second)
					return nil
				}
				fast := w.client
				w.client = &http.Client{Transport: w.open(worker.Options{WorkerID: "slow", Targets: intentlog.Targets{"desk": slow}}).Wrap(w.transport)}
				go w.post(w.id(), deskURL+"/tickets", row.slow)
				synctest.Wait()

				w.client = fast
				w.post(w.id(), deskURL+"/tickets", row.fast)
				time.Sleep(time.Minute)
				synctest.Wait()
			})
			require.Equal(t, []string{ticket, row.fast}, bodies(w.writes))
			require.ErrorIs(t, w.lastErr(), intentlog.ErrMismatch)
		})
	}
}

func TestChangedWriteWaitsForOneInFlight(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(func(resp http.ResponseWriter, _ request, _ func() string) {
			time.Sleep(5 * time.Second)
			resp.WriteHeader(http.StatusTooManyRequests)
		})
		go w.deliver()
		synctest.Wait()

		w.client = &http.Client{Transport: w.open(worker.Options{WorkerID: "other", Targets: w.opts.Targets}).Wrap(w.transport)}
		w.deliverCorrected()
		require.Equal(w, receipt.ReasonInFlight, heldFor(w.lastErr()))
		time.Sleep(time.Minute)
		w.deliverCorrected()
	})
	require.Equal(t, []string{corrected}, bodies(w.tickets))
}

func TestErasureRemovesEveryVersion(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(429, ""))
		w.deliver()
		w.deliverCorrected()
		time.Sleep(2 * time.Minute)
		_, err := recovery.Erase(w.Context(), w.log, job)
		require.NoError(w, err)

		w.deliverCorrected()
		require.ErrorIs(w, w.lastErr(), receipt.ErrNoBody)
		w.deliver()
		require.ErrorIs(w, w.lastErr(), intentlog.ErrMismatch)
		require.NotErrorIs(w, w.lastErr(), intentlog.ErrNoEffect)
	})
	require.NotContains(t, strings.Join(w.events(), ""), "late")
	require.Len(t, w.tickets, 1)
}
