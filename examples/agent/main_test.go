package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// TestMain runs main if the test binary was started as an agent process.
func TestMain(m *testing.M) {
	if os.Getenv(logEnv) != "" {
		main()
		return
	}
	m.Run()
}

func TestKilledAndResumed(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	require.NoError(t, err)
	defer out.Close()

	require.NoError(t, runDemo(t.Context(), out))

	printed, err := os.ReadFile(out.Name())
	require.NoError(t, err)
	require.Equal(t, `first run
  model: call refund
  shop: processed /refunds
  killed
second run
  shop: deduplicated /refunds
  model: call email
  shop: processed /emails
  model: answer
  answer: Refunded: {"id":1}
redelivery
  answer: Refunded: {"id":1}
`, string(printed))
}

func TestEndlessModel(t *testing.T) {
	w := intenttest.Open(t, nil)
	asked := 0
	endless := func(context.Context, []message) (message, error) {
		asked++
		return message{Role: "model", Calls: []toolCall{{Tool: "imagined"}}}, nil
	}

	for range 2 {
		_, err := runAgent(t.Context(), w, "ticket-1", "Never stop.", endless)
		require.ErrorIs(t, err, intentlog.ErrGivenUp)
	}
	require.Equal(t, maxTurns, asked)
}

// scripted returns a model that makes the given calls, a list for each turn. It then answers with
// the results that it has received, as JSON.
func scripted(turns ...[]toolCall) model {
	return func(_ context.Context, conversation []message) (message, error) {
		turn := 0
		var results []string
		for _, m := range conversation {
			switch m.Role {
			case "model":
				turn++
			case "tool":
				results = append(results, m.CallID+": "+m.Text)
			}
		}

		if turn < len(turns) {
			return message{Role: "model", Calls: turns[turn]}, nil
		}
		answer, err := json.Marshal(results)
		return message{Role: "model", Text: string(answer)}, err
	}
}

// results runs the agent to its end, and returns the results that a scripted model has received.
func results(t *testing.T, w *worker.Worker, ask model) (all []string) {
	answer, err := runAgent(t.Context(), w, "ticket-1", "Help.", ask)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal([]byte(answer), &all))
	return all
}

func openShop(t *testing.T) (*intenttest.Service, *worker.Worker) {
	shop := intenttest.NewService(t, shopContract)
	shop.Body = func(int) string { return `{"ok":true}` }
	return shop, intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"shop": shop.Target()}})
}

func refund(id, arguments string) toolCall {
	return toolCall{ID: id, Tool: "refund", Arguments: arguments}
}

// Actions are named after their position, so a call that the model repeats is a new action.
func TestRepeatedCall(t *testing.T) {
	shop, w := openShop(t)
	turn := []toolCall{refund("a", `{"cents":500}`)}
	results(t, w, scripted(turn, turn))
	require.Len(t, shop.Effects(), 2)
}

// The model corrects its arguments twice, and uses the same call ID in every turn.
func TestBadArguments(t *testing.T) {
	shop, w := openShop(t)
	shop.Next(intenttest.Respond(400, `{"amount":["must be positive"]}`))

	require.Equal(t, []string{
		`call #0: The call failed, and had no effect: the arguments aren't valid JSON`,
		`call #0: The call failed, and had no effect: {"amount":["must be positive"]}`,
		`call #0: {"ok":true}`,
		`call #0: {"ok":true}`,
	}, results(t, w, scripted(
		[]toolCall{refund("call #0", `{"amount":`)},
		[]toolCall{refund("call #0", `{"amount":-5}`)},
		[]toolCall{refund("call #0", `{"amount":5}`)},
		[]toolCall{refund("call #0", `{"amount":6}`)},
	)))
	require.Len(t, shop.Effects(), 2)
}

func TestOperatorDecides(t *testing.T) {
	for want, decision := range map[string]intentlog.Resolution{
		"The call succeeded, but there is no response to show. Don't repeat it. Its reference is re_1.": {Verdict: intentlog.Confirm, Reference: "re_1"},
		`had no effect: action "ticket-1/turn-0" rejected by ada: checked at the shop`:                  {Verdict: intentlog.Reject},
	} {
		t.Run(string(decision.Verdict), func(t *testing.T) {
			shop, w := openShop(t)
			shop.Next(intenttest.Respond(418, "unclear"))
			ask := scripted([]toolCall{refund("a", "{}")})

			_, err := runAgent(t.Context(), w, "ticket-1", "Help.", ask)
			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)

			decision.By = "ada"
			decision.Why = "checked at the shop"
			require.NoError(t, w.Resolve(t.Context(), held.ID, decision))
			require.Contains(t, results(t, w, ask)[0], want)
		})
	}
}

// The shop answers neither call until it has received both.
func TestParallelCalls(t *testing.T) {
	var arrived sync.WaitGroup
	arrived.Add(2)
	both := make(chan struct{})
	go func() {
		arrived.Wait()
		close(both)
	}()

	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrived.Done()
		select {
		case <-both:
			_, _ = w.Write([]byte(r.Header.Get("Idempotency-Key")))
		case <-time.After(20 * time.Second):
			t.Error("the calls were made one at a time")
		}
	}))
	defer shop.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"shop": {Base: shop.URL, Contract: shopContract}}})

	require.Equal(t, []string{"a: ticket-1/turn-0.0/turn-0", "b: ticket-1/turn-0.1/turn-0"},
		results(t, w, scripted([]toolCall{refund("a", "{}"), refund("b", "{}")})))
}

// One of two parallel calls is held. The conversation waits for it, and the other isn't repeated.
func TestParallelCallHeld(t *testing.T) {
	shop, w := openShop(t)
	shop.Next(intenttest.Respond(418, "unclear"))
	ask := scripted([]toolCall{refund("a", `{"amount":1}`), refund("b", `{"amount":2}`)})

	_, err := runAgent(t.Context(), w, "ticket-1", "Help.", ask)
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	require.Len(t, shop.Effects(), 1)

	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "not at the shop"}))
	require.Equal(t, []string{`a: {"ok":true}`, `b: {"ok":true}`}, results(t, w, ask))
	require.Len(t, shop.Effects(), 2)
	require.Equal(t, 3, shop.Requests())
}

// A failed test run is an answer for the model, but a failed refund needs an operator.
func TestFailedTestRun(t *testing.T) {
	const failed = `{"id":7,"status":"failed"}`
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(failed)) }))
	defer shop.Close()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"shop": {Base: shop.URL, Contract: shopContract}}})

	result, err := callTool(t.Context(), w, "ticket-1", "turn-0", toolCall{Tool: "run_tests", Arguments: "{}"})
	require.NoError(t, err)
	require.Equal(t, failed, result)

	_, err = callTool(t.Context(), w, "ticket-2", "turn-0", toolCall{Tool: "refund", Arguments: "{}"})
	require.ErrorAs(t, err, new(*intentlog.HeldError))
}
