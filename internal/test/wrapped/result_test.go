package wrapped_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// This file tests what the program gets.

// The second delivery sends nothing, and comes after Run has replaced the hold.
func TestServicesResponse(t *testing.T) {
	contract := withLookup(receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})
	for _, fault := range []reaction{
		respond(200, `{"ok":false,"error":"already_in_channel"}`), respond(207, "{}"), respond(200, "<html>", "Content-Type", "text/html"),
		respond(400, `{"error":"bad"}`), respond(402, `{"error":"declined"}`), respond(403, "{}"), respond(404, ""), respond(500, "oops"),
	} {
		plain, wrapped := compare(t, intentlog.Target{Contract: contract, Auth: intentlog.Bearer("worker")}, func(w *world) {
			w.next(fault, fault)
			w.deliver()
			time.Sleep(10 * time.Minute)
			w.deliver()
		})
		require.Equal(t, plain.seen, wrapped.seen)
		require.Len(t, wrapped.writes, 1)
	}
}

func TestSeeOther(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(func(resp http.ResponseWriter, r request, file func() string) {
			file()
			respond(303, "", "Location", "/search")(resp, r, file)
		})
		w.deliver()
		w.deliver()
	})
	require.Len(t, plain.tickets, 2)
	require.Len(t, wrapped.tickets, 1)
	require.Equal(t, []string{first, first}, wrapped.seen)
}

func TestTokenIsRefreshed(t *testing.T) {
	checkToken := func(resp http.ResponseWriter, r request, file func() string) {
		if r.header.Get("Authorization") == "Bearer expired" {
			respond(401, "")(resp, r, file)
		} else {
			succeed(resp, r, file)
		}
	}
	for _, contract := range []receipt.Contract{withKeys, withLookup(withKeys)} {
		plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
			w.next(loseRequest, checkToken, checkToken)
			w.deliver()
			if ctx := w.id(); w.post(ctx, deskURL+"/tickets", ticket, "Authorization", "Bearer expired") == "401" {
				w.post(ctx, deskURL+"/tickets", ticket, "Authorization", "Bearer renewed")
			}
		})
		require.Equal(t, plain.seen, wrapped.seen)
		require.Len(t, wrapped.tickets, 1)
	}
}

func TestRejectedByOperator(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{}}}
	for status, want := range map[int]string{400: "400 no", 403: "403 no", 422: "422 no", 401: "error", 408: "error", 429: "error", 500: "error"} {
		plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
			w.next(respond(status, "no"))
			w.deliver()
			w.resolve(intentlog.Reject, nil)
			w.deliver()
		})
		require.Len(t, plain.tickets, 1)
		require.Empty(t, wrapped.tickets)
		require.Equal(t, want, wrapped.seen[1])
		if want == "error" {
			require.ErrorIs(t, wrapped.lastErr(), intentlog.ErrNoEffect)
		}
	}
}

func TestRefusalOfARetry(t *testing.T) {
	contract := withKeys
	contract.HTTP.FinalStatuses = []int{402}
	for _, refusal := range []reaction{respond(400, ""), respond(402, ""), respond(409, ""), respond(429, "", "Retry-After", "9"), respond(200, `{"ok":false}`)} {
		plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
			w.next(loseResponse, refusal, refusal)
			for range 3 {
				w.deliver()
			}
		})
		require.Len(t, plain.errs, 1, "the program would try another card")
		require.Len(t, wrapped.errs, 3)
		require.ErrorAs(t, wrapped.lastErr(), new(*intentlog.HeldError))
	}
}

func TestRedirectThatIsNotFollowed(t *testing.T) {
	for _, status := range []int{307, 308} {
		plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
			w.next(func(resp http.ResponseWriter, r request, file func() string) {
				file()
				respond(status, "", "Location", "http://other.example/tickets")(resp, r, file)
			})
			w.deliver()
			w.deliver()
			w.resolve(intentlog.Confirm, nil)
			w.deliver()
		})
		require.Len(t, plain.tickets, 4)
		require.Len(t, wrapped.writes, 1)
		require.Equal(t, []string{"error", "error", "error"}, wrapped.seen)
	}
}

func TestTransportsErrorIsKept(t *testing.T) {
	for _, failure := range []error{syscall.ECONNREFUSED, context.DeadlineExceeded} {
		plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
			w.next(respond(429, ""))
			w.deliver()
			w.client.CloseIdleConnections()
			w.transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Err: failure}
			}
			w.deliver()
		})
		require.Equal(t, plain.seen, wrapped.seen)
		require.ErrorIs(t, wrapped.lastErr(), failure)
		require.Equal(t, receipt.ReasonAwaitingCall, heldFor(wrapped.lastErr()))

		isTimeout := func(err error) bool {
			netErr, ok := errors.AsType[net.Error](err)
			return ok && netErr.Timeout()
		}
		require.Equal(t, isTimeout(plain.lastErr()), isTimeout(wrapped.lastErr()))
	}
}

func TestPendingResponseOutlastsItsWebhook(t *testing.T) {
	contract := receipt.Contract{Reference: "id", ParseObject: receipt.ByField("state", map[string]error{"open": receipt.ErrPending, "done": nil})}
	const accepted = `{"id":"t1","state":"open"}`
	plain, wrapped := compare(t, intentlog.Target{Contract: contract}, func(w *world) {
		w.next(respond(202, accepted), respond(202, accepted), respond(202, accepted))
		w.deliver()
		w.deliver()
		if w.worker != nil {
			require.NoError(w, w.worker.Report(w.Context(), job, "call", []byte(`{"id":"t1","state":"done"}`)))
			require.ErrorContains(w, w.report("{}"), "never replaced")
		}
		w.deliver()
	})
	require.Equal(t, plain.seen, wrapped.seen)
	require.Len(t, wrapped.writes, 1)
}

func TestDoubtedResponseIsConfirmed(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(207, "[]"))
		w.deliver()
		w.resolve(intentlog.Confirm, nil)
		w.deliver()
	})
	require.Equal(t, []string{"207 []", "207 []"}, w.seen)
}

// report supplies a response as intentctl does.
func (w *world) report(body string) error {
	doc, err := history.Supply(receipt.Response{Body: []byte(body)})
	require.NoError(w, err)
	_, err = engine.New(w.log, engine.Options{}).ReportResponse(w.Context(), job, "call", doc, "", "ada")
	return err
}

func TestSuppliedResponse(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(loseResponse)
		w.deliver()
		w.resolve(intentlog.Confirm, &receipt.Response{StatusCode: 201, Body: []byte("\ufeff{\"id\":\"t1\"}\r\n")})
		if result := w.deliver(); result != "error" {
			w.post(worker.WithID(w.Context(), "order-1/note"), deskURL+"/notes", result)
		}
	})
	require.Len(t, plain.tickets, 3)
	require.Len(t, wrapped.tickets, 2)
	require.Equal(t, `201 {"id":"t1"}`, wrapped.tickets[1].body)
}

func TestResponseIsSuppliedLater(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(respond(500, ""))
		w.deliver()
		w.resolve(intentlog.Confirm, nil)
		w.deliver()
		require.ErrorIs(w, w.lastErr(), receipt.ErrNoBody)
		require.ErrorContains(w, w.lastErr(), "intentctl report succeeded order-1/ticket call --by NAME --response JSON")

		for _, body := range []string{`{"id":"typo"}`, `{"id":"t1"}`} {
			require.NoError(w, w.report(body))
			require.Equal(w, "200 "+body, w.deliver())
		}
		got, err := w.worker.Receipt(w.Context(), job, "call")
		require.NoError(w, err)
		require.JSONEq(w, `{"id":"t1"}`, string(got.Body))

		time.Sleep(2 * time.Minute)
		_, err = recovery.Erase(w.Context(), w.log, job)
		require.NoError(w, err)
		require.ErrorContains(w, w.report("{}"), "erased")
	})
	require.NotContains(t, strings.Join(w.events(), ""), `\"id\"`)
}

func TestOwnResponseIsNeverReplaced(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.next(func(resp http.ResponseWriter, r request, file func() string) {
			require.NoError(w, w.report(`{"id":"too early"}`))
			succeed(resp, r, file)
		})
		w.deliver()
		require.ErrorContains(w, w.report("{}"), "never replaced")
		w.deliver()
	})
	require.Equal(t, []string{first, first}, w.seen)
}

func TestInvalidResponseSavesNothing(t *testing.T) {
	run(t, intentlog.Target{}, true, func(w *world) {
		w.next(loseResponse)
		w.deliver()
		events := w.events()

		for problem, r := range map[string]intentlog.Resolution{
			"valid JSON":   {Verdict: intentlog.Confirm, Response: &receipt.Response{Body: []byte("{id: 1}")}},
			"200 to 299":   {Verdict: intentlog.Confirm, Response: &receipt.Response{StatusCode: 404}},
			"the limit is": {Verdict: intentlog.Confirm, Response: &receipt.Response{Body: []byte(`"` + strings.Repeat("x", 1<<20) + `"`)}},
			"takes a resp": {Verdict: intentlog.Reject, Response: &receipt.Response{}},
		} {
			r.By = "ada"
			r.Why = "checked"
			err := recovery.Resolve(w.Context(), w.log, w.hold().ID, r)
			require.ErrorIs(w, err, intent.ErrInvalid)
			require.ErrorContains(w, err, problem)
		}
		require.Equal(w, events, w.events())
	})
}

func TestSuppliedResponseForCall(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.client = w.worker.Client()
		call := func() error {
			return w.worker.Call(w.Context(), job, "call", intent.Match("desk", "POST /tickets"), func(ctx context.Context) error {
				w.post(ctx, deskURL+"/tickets", ticket)
				return nil
			})
		}

		w.next(loseResponse)
		require.Error(w, call())
		w.resolve(intentlog.Confirm, &receipt.Response{Body: []byte(`{"id":"t1"}`)})
		require.NoError(w, call())
	})
	require.Equal(t, []string{"error", first}, w.seen)
}
