package wrapped_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// This file follows the advice of each mismatch to its end.

// requireMismatch checks the last error for what it must say, and for what it must not.
func (w *world) requireMismatch(says []string, omits ...string) {
	w.Helper()
	require.ErrorIs(w, w.lastErr(), intentlog.ErrMismatch)
	require.NotErrorIs(w, w.lastErr(), intentlog.ErrNoEffect)
	for _, text := range says {
		require.ErrorContains(w, w.lastErr(), text)
	}
	for _, text := range omits {
		require.NotContains(w, w.lastErr().Error(), text)
	}
}

func TestMismatchAfterAnEffect(t *testing.T) {
	const before, after = `{"items":[{"sku":"a","at":1}]}`, `{"items":[{"sku":"a","at":2}],"labels":["new"]}`
	for state, fault := range map[string]reaction{"took effect": succeed, "may have taken effect": loseResponse} {
		w := run(t, intentlog.Target{Contract: withKeys}, true, func(w *world) {
			w.next(fault)
			w.post(w.id(), deskURL+"/tickets", before)
			w.post(w.id(), deskURL+"/tickets?at=2", after)
			w.requireMismatch([]string{"write " + state, "needs its own ID; only if this is the same write", `"at", "items.at", "labels"`}, "Ignoring(")

			w.release(intentlog.Target{Contract: withKeys, Equivalent: intentlog.Ignoring("at", "items.at", "labels")})
			require.Equal(w, first, w.post(w.id(), deskURL+"/tickets?at=2", after))
		})
		require.Equal(t, []string{before}, bodies(w.tickets))
		require.Equal(t, w.writes[0], w.writes[len(w.writes)-1])
	}
}

func TestReleaseThatAddsFields(t *testing.T) {
	var target intentlog.Target
	target.Equivalent = intentlog.Ignoring("labels", "meta.sent_at")

	const added = `{"labels":["new"],"meta":{"sent_at":2}}`
	w := run(t, target, true, func(w *world) {
		w.next(succeed, respond(429, ""))
		for _, body := range []string{"{}", added} {
			w.post(w.order(1), deskURL+"/tickets", body)
			w.post(w.order(2), deskURL+"/tickets", body)
		}
	})
	require.Equal(t, []string{first, "429", first, second}, w.seen)
	require.Equal(t, []string{"{}", added}, bodies(w.tickets))
}

func TestMismatchNamesEightFields(t *testing.T) {
	run(t, intentlog.Target{}, true, func(w *world) {
		w.post(w.id(), deskURL+"/tickets", "{}")
		w.post(w.id(), deskURL+"/tickets", `{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1,"i":1,"j":1}`)
		w.requireMismatch([]string{`"g", "h" and 2 more`})
		w.post(w.id(), deskURL+"/tickets", "not JSON")
		w.requireMismatch([]string{"Target.Equivalent"}, "Ignoring")
	})
}

func TestMismatchAfterARefusal(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(422, ""))
		w.deliver()
		w.deliverCorrected()
		w.requireMismatch([]string{"check that it had no effect", "intentctl retry " + w.hold().ID}, "Ignoring", "Equivalent", "reject")

		w.resolve(intentlog.Resend, nil)
		require.Equal(w, first, w.deliverCorrected())
	})
	require.Equal(t, []string{corrected}, bodies(w.tickets))
}

func TestMismatchAfterARefusalUnderAKey(t *testing.T) {
	w := run(t, intentlog.Target{Contract: receipt.Contract{KeyTTL: time.Hour}}, true, func(w *world) {
		w.next(respond(422, ""))
		w.deliver()
		w.resolve(intentlog.Resend, nil) // This is too early, and lapses.
		w.deliverCorrected()
		w.requireMismatch([]string{"while its idempotency key is valid", "intentctl reject"}, "Ignoring")

		until, err := time.Parse(time.RFC3339, regexp.MustCompile(`wait until (\S+),`).FindStringSubmatch(w.lastErr().Error())[1])
		require.NoError(w, err)
		time.Sleep(time.Until(until))
		w.deliverCorrected()
		w.requireMismatch([]string{"intentctl retry " + w.hold().ID})
		w.resolve(intentlog.Resend, nil)
		require.Equal(w, first, w.deliverCorrected())
	})
	require.Equal(t, []string{corrected}, bodies(w.tickets))
}

func TestMismatchAfterADecision(t *testing.T) {
	for says, end := range map[string]func(*world){
		"canceled by ada, which is final": func(w *world) {
			require.NoError(w, w.worker.Cancel(w.Context(), job, "call", intentlog.Cancellation{By: "ada"}))
		},
		"canceled by the program, which is final": func(w *world) {
			require.NoError(w, w.worker.Cancel(w.Context(), job, "call", intentlog.Cancellation{}))
		},
		"rejected by ada, which is final": func(w *world) { w.resolve(intentlog.Reject, nil) },
	} {
		w := run(t, intentlog.Target{}, true, func(w *world) {
			w.next(respond(429, ""))
			w.deliver()
			end(w)
			w.post(worker.WithID(w.Context(), correctedID(w.Context(), w.worker, job)), deskURL+"/tickets", corrected)
			w.requireMismatch([]string{says}, "Ignoring", "Equivalent", "new ID")
		})
		require.Empty(t, w.tickets)
	}
}

// correctedID is quoted by the manual.
func correctedID(ctx context.Context, w *worker.Worker, id string) string {
	_, err := w.Receipt(ctx, intent.ID(id), "call")
	if r, ok := errors.AsType[*intentlog.RejectedError](err); ok && r.Reason == receipt.ReasonRejected && r.By == "" {
		return id + "-2" // The service has rejected it, and nobody has withdrawn it.
	}
	return id
}

// The service has rejected every other order's ticket, and the queue delivers all orders again.
func TestMismatchAfterARejection(t *testing.T) {
	target := intentlog.Target{Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{422}}}, Equivalent: intentlog.Ignoring("labels")}
	w := run(t, target, true, func(w *world) {
		for n := range 10 {
			w.next([]reaction{succeed, respond(422, "")}[n%2])
			w.post(w.order(n), deskURL+"/tickets", []string{corrected, ticket}[n%2])
		}
		w.post(w.order(1), deskURL+"/tickets", corrected)
		w.requireMismatch([]string{"a new ID for this message only", "clients.md#correct-a-rejected-write"}, "Ignoring", "Equivalent")

		for n := range 20 {
			id := correctedID(w.Context(), w.worker, fmt.Sprint("order-", n%10))
			require.Contains(w, w.post(worker.WithID(w.Context(), id), deskURL+"/tickets", corrected), "200")
		}
	})
	require.Len(t, w.tickets, 10)
}

func TestMismatchOfThePath(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(404, ""))
		w.post(w.id(), deskURL+"/issues/0/comments", ticket)
		w.post(w.id(), deskURL+"/issues/7/comments", ticket)
		w.requireMismatch([]string{"HTTP.NoEffect", "intentctl reject " + w.hold().ID, "intentctl delete " + job + " --yes"}, "Ignoring", "Equivalent")

		w.resolve(intentlog.Reject, nil)
		w.post(w.id(), deskURL+"/issues/7/comments", ticket)
		w.requireMismatch([]string{"intentctl delete"}, "intentctl reject")

		time.Sleep(2 * time.Minute)
		require.NoError(w, w.worker.DeleteJobs(w.Context(), job))
		require.Equal(w, first, w.post(w.id(), deskURL+"/issues/7/comments", ticket))
	})
	require.Len(t, w.tickets, 1)
}

func TestSignedRequestInDoubt(t *testing.T) {
	w := run(t, intentlog.Target{Contract: withKeys, Equivalent: intentlog.Ignoring("subject")}, true, func(w *world) {
		w.next(loseResponse)
		w.deliver("X-Signature", "of the first body")
		w.deliverCorrected("X-Signature", "of another body")
		require.ErrorContains(w, w.lastErr(), "confirm the action, or reject it and use a new ID")
		require.NotContains(w, w.lastErr().Error(), "cancel")

		time.Sleep(time.Hour)
		require.NotContains(w, w.hold().Error(), "cancel")
		w.resolve(intentlog.Confirm, &receipt.Response{Body: []byte(`{"id":"t1"}`)})
		require.Equal(w, first, w.deliverCorrected("X-Signature", "of another body"))
	})
	require.Len(t, w.writes, 1)
}
