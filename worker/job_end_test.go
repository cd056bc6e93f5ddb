package worker_test

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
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
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// errInterrupted stands for anything that ends a run early, such as a crash.
var errInterrupted = errors.New("interrupted")

var adaGivesUp = intentlog.Cancellation{By: "ada", Why: "it loops"}

// jobWorld returns a service, a log, and a worker for both.
func jobWorld(t *testing.T) (*fakeService, *memstore.Store, *worker.Worker) {
	svc := &fakeService{}
	st := memstore.New(nil)
	return svc, st, open(t, st, "w", svc.target(receipt.Contract{}))
}

// doThen returns a job's function that performs an action, and then returns last.
func doThen(name string, in intent.Intent, last error) func(context.Context, *worker.Job) error {
	return func(ctx context.Context, j *worker.Job) error {
		if _, err := j.Do(ctx, name, in); err != nil {
			return err
		}
		return last
	}
}

func mustNotRun(t *testing.T) func(context.Context, *worker.Job) error {
	return func(context.Context, *worker.Job) error {
		t.Error("the function of a finished job ran")
		return nil
	}
}

func returning[T any](result T) func(context.Context, *worker.Job) (T, error) {
	return func(context.Context, *worker.Job) (T, error) { return result, nil }
}

func failWith(err error) fault {
	return func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { return nil, err }
}

func requireGivenUp(t *testing.T, err error, text string) {
	t.Helper()
	require.ErrorIs(t, err, intentlog.ErrGivenUp)
	require.ErrorContains(t, err, text)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	require.True(t, intentlog.IsPermanent(err))
}

func requireUnfinished(t *testing.T, w *worker.Worker, want ...string) {
	t.Helper()
	jobs, err := w.Unfinished(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, want, jobs)
}

// ring contains a cycle once it is decoded.
type ring struct{ Next *ring }

func (r *ring) UnmarshalJSON([]byte) error {
	r.Next = r
	return nil
}

func TestJobResult(t *testing.T) {
	t.Parallel()
	type answer struct{ Text string }

	runBubble(t, "redelivered", func(t *testing.T) {
		svc, st, w := jobWorld(t)
		runs := 0
		agent := func(ctx context.Context, j *worker.Job) (answer, error) {
			runs++
			_, err := j.Do(ctx, "refund", pay(1))
			return answer{fmt.Sprint("refunded in run ", runs)}, err
		}

		for _, w := range []*worker.Worker{w, open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))} {
			got, err := worker.JobResult(t.Context(), w, "run", agent)
			require.NoError(t, err)
			require.Equal(t, answer{"refunded in run 1"}, got)
		}
		require.Equal(t, 1, runs)
		require.NoError(t, w.Job(t.Context(), "run", mustNotRun(t)))
	})

	runBubble(t, "values", func(t *testing.T) {
		_, _, w := jobWorld(t)
		quotes := strings.Repeat(`"`, intent.MaxPayload/2-1) // too long for an event once it is escaped again
		for i, want := range []*string{nil, new(""), new("\x00<é>"), &quotes} {
			for _, returned := range []*string{want, new("second run")} {
				got, err := worker.JobResult(t.Context(), w, jobID(i), returning(returned))
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
		}
	})

	runBubble(t, "unrecordable", func(t *testing.T) {
		_, _, w := jobWorld(t)
		_, err := worker.JobResult(t.Context(), w, "run", returning(strings.Repeat("x", intent.MaxPayload)))
		require.ErrorIs(t, err, intent.ErrInvalid)
		_, err = worker.JobResult(t.Context(), w, "run", returning(errInterrupted)) // encodes, but can't be decoded
		require.ErrorIs(t, err, intent.ErrInvalid)

		got, err := worker.JobResult(t.Context(), w, "run", returning("fixed"))
		require.NoError(t, err)
		require.Equal(t, "fixed", got)
	})

	runBubble(t, "long_numbers", func(t *testing.T) {
		const id = int64(1790123456789012000) // The nearest float64 is printed with the same digits.
		_, _, w := jobWorld(t)
		_, err := worker.JobResult(t.Context(), w, "run", func(ctx context.Context, j *worker.Job) (map[string]any, error) {
			_, err := worker.Compute(ctx, j, "id", func(context.Context) (any, error) { return id, nil })
			require.ErrorIs(t, err, intent.ErrInvalid)
			return map[string]any{"id": id}, nil
		})
		require.ErrorIs(t, err, intent.ErrInvalid)

		type ticket struct {
			ID     int64
			Fields map[string]any
		}
		_, err = worker.JobResult(t.Context(), w, "run", returning(ticket{id, map[string]any{"id": id}}))
		require.ErrorIs(t, err, intent.ErrInvalid)

		got, err := worker.JobResult(t.Context(), w, "run", returning(ticket{id, map[string]any{"score": 1.0 / 3, "micros": int64(1798761600000001), "tax": json.Number("1.2500000000000000")}}))
		require.NoError(t, err)
		require.Equal(t, ticket{id, map[string]any{"score": 1.0 / 3, "micros": 1798761600000001.0, "tax": 1.25}}, got)
	})

	runBubble(t, "nothing_is_rounded", func(t *testing.T) {
		_, _, w := jobWorld(t)
		nanos := map[string]any{"at": 1798761600123456789.0}
		got, err := worker.JobResult(t.Context(), w, "float", returning(nanos))
		require.NoError(t, err)
		require.Equal(t, nanos, got)

		_, err = worker.JobResult(t.Context(), w, "cycle", returning(&ring{}))
		require.NoError(t, err)
	})

	runBubble(t, "finished_without_result", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "run", doThen("refund", pay(1), nil)))
		_, err := worker.JobResult(t.Context(), w, "run", returning("late"))
		require.ErrorIs(t, err, intentlog.ErrJobDone)
	})

	runBubble(t, "finished_elsewhere_meanwhile", func(t *testing.T) {
		svc, st, w := jobWorld(t)
		got, err := worker.JobResult(t.Context(), w, "run", func(context.Context, *worker.Job) (string, error) {
			successor := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})) // It takes the job over.
			_, err := worker.JobResult(t.Context(), successor, "run", returning("first"))
			return "second", err
		})
		require.NoError(t, err)
		require.Equal(t, "first", got)
	})

	runBubble(t, "action_open", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(failWith(errInterrupted))
		got, err := worker.JobResult(t.Context(), w, "run", func(ctx context.Context, j *worker.Job) (string, error) {
			_, _ = j.Do(ctx, "refund", pay(1))
			return "refunded", nil
		})
		require.True(t, isHeld(err), err)
		require.Empty(t, got)
	})
}

func TestJobActionRenamed(t *testing.T) {
	// interrupted leaves a job whose first run has refunded under a tool call's ID.
	interrupted := func(t *testing.T, faults ...fault) (*fakeService, *worker.Worker) {
		svc, _, w := jobWorld(t)
		svc.next(faults...)
		require.ErrorContains(t, w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "call_a1", pay(1))
			return errInterrupted
		}), "interrupted")
		return svc, w
	}

	runBubble(t, "refused", func(t *testing.T) {
		svc, w := interrupted(t)
		err := w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "unrelated", pay(2))
			require.NoError(t, err)
			_, err = j.Do(ctx, "call_b2", pay(1))
			require.ErrorIs(t, err, intentlog.ErrActionRenamed)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			_, err = j.Do(ctx, "call_c3", pay(1)) // the model tries again
			return err
		})
		require.ErrorIs(t, err, intentlog.ErrActionRenamed)
		require.Regexp(t, `"run/call_c3".*"run/call_a1".*Compute`, err.Error())
		require.True(t, intentlog.IsPermanent(err))
		require.Equal(t, 2, svc.sent())

		_, err = w.Receipt(t.Context(), "run", "call_b2")
		require.ErrorIs(t, err, intentlog.ErrNotRecorded)
	})

	runBubble(t, "asked_for_first", func(t *testing.T) {
		svc, w := interrupted(t)
		require.NoError(t, w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
			for _, name := range []string{"call_a1", "again", "and-again"} {
				if _, err := j.Do(ctx, name, pay(1)); err != nil {
					return err
				}
			}
			return nil
		}))
		require.Equal(t, 3, svc.sent())
	})

	// inParallel makes the recorded request and an equal one, and asks for the recorded one after a
	// delay.
	inParallel := func(delay time.Duration) func(context.Context, *worker.Job) error {
		return func(ctx context.Context, j *worker.Job) error {
			second := make(chan error, 1)
			go func() { second <- doThen("second", pay(1), nil)(ctx, j) }()
			time.Sleep(delay)
			return errors.Join(doThen("call_a1", pay(1), nil)(ctx, j), <-second)
		}
	}

	runBubble(t, "parallel", func(t *testing.T) {
		svc, w := interrupted(t)
		require.NoError(t, w.Job(t.Context(), "run", inParallel(time.Second)))
		require.Equal(t, map[string]int{"run/call_a1": 1, "run/second": 1}, svc.effectCounts())
	})

	runBubble(t, "parallel_and_slow", func(t *testing.T) {
		svc, w := interrupted(t)
		err := w.Job(t.Context(), "run", inParallel(time.Minute))
		require.ErrorContains(t, err, "run the job again")
		require.False(t, intentlog.IsPermanent(err))

		require.NoError(t, w.Job(t.Context(), "run", inParallel(0)))
		require.Equal(t, map[string]int{"run/call_a1": 1, "run/second": 1}, svc.effectCounts())
	})

	runBubble(t, "parallel_and_shutdown", func(t *testing.T) {
		_, w := interrupted(t)
		time.AfterFunc(time.Second, func() { _ = w.Close() })
		err := w.Job(t.Context(), "run", doThen("second", pay(1), nil))
		require.ErrorIs(t, err, intentlog.ErrClosed)
		require.False(t, intentlog.IsPermanent(err))
	})

	runBubble(t, "earlier_one_enqueued", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
			require.NoError(t, w.Enqueue(ctx, "run", "first", pay(1)))
			return doThen("second", pay(1), nil)(ctx, j)
		}))
		require.Equal(t, 2, svc.sent())
	})

	runBubble(t, "earlier_one_rejected", func(t *testing.T) {
		svc, w := interrupted(t, failWith(receipt.ErrRejected))
		require.NoError(t, w.Job(t.Context(), "run", doThen("call_b2", pay(1), nil)))
		require.Equal(t, 1, svc.effectCount("run/call_b2"))
	})

	runBubble(t, "earlier_one_held", func(t *testing.T) {
		svc, w := interrupted(t, failWith(errInterrupted))
		err := w.Job(t.Context(), "run", doThen("call_b2", pay(1), nil))
		require.True(t, isHeld(err), err)
		require.False(t, intentlog.IsPermanent(err), "an operator may yet reject the first one")

		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Confirm)))
		require.ErrorIs(t, w.Job(t.Context(), "run", doThen("call_b2", pay(1), nil)), intentlog.ErrActionRenamed)
		require.Equal(t, 1, svc.sent())
	})

	runBubble(t, "outside_a_run", func(t *testing.T) {
		_, w := interrupted(t)
		_, err := w.Do(t.Context(), "run", "call_b2", pay(1))
		require.NoError(t, err)
	})

	runBubble(t, "with_an_SDK", func(t *testing.T) {
		web := answering(reply(http.StatusOK, "{}"), reply(http.StatusOK, "{}"))
		target := web.target(receipt.Contract{})
		w := open(t, memstore.New(nil), "w", target)
		run := func(name string) error {
			return w.Job(t.Context(), "order-1", func(ctx context.Context, _ *worker.Job) error {
				return errors.Join(callSDK(ctx, w, name, target.Base+"/refunds", `{"amount":1}`).err, errInterrupted)
			})
		}

		require.NotErrorIs(t, run("call_a1"), intentlog.ErrActionRenamed)
		require.ErrorIs(t, run("call_b2"), intentlog.ErrActionRenamed)
		require.Len(t, web.received(), 1)
	})
}

func TestComputeNameReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, w := jobWorld(t)
		for range 2 { // the second run gets the recorded result
			err := w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
				_, err := worker.Compute(ctx, j, "other", func(context.Context) (int, error) { return 0, errInterrupted })
				require.ErrorIs(t, err, errInterrupted)
				_, err = worker.Compute(ctx, j, "other", func(context.Context) (int, error) { return 0, errInterrupted })
				require.ErrorIs(t, err, errInterrupted, "a computation that has failed can be tried again")

				_, err = j.Do(ctx, "model", pay(1))
				require.NoError(t, err)
				model := func(context.Context) (string, error) { return "call a tool", nil }
				_, err = worker.Compute(ctx, j, "model", model)
				require.NoError(t, err, "actions have their own names")

				_, err = worker.Compute(ctx, j, "model", model)
				return err
			})
			require.ErrorIs(t, err, intentlog.ErrActionReused)
		}
	})
}

// discounted runs a job that pays a computed price, and stops before the payment if pays is nil.
func discounted[T any](t *testing.T, w *worker.Worker, price T, pays func(T) int) error {
	return w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		price, err := worker.Compute(ctx, j, "price", func(context.Context) (T, error) { return price, nil })
		if err != nil || pays == nil {
			return cmp.Or(err, errInterrupted)
		}
		_, err = j.Do(ctx, "pay", pay(pays(price)))
		return err
	})
}

// withNet encodes a field that it can't decode.
type withNet struct{ Total, Discount int }

func (p withNet) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]int{"Total": p.Total, "Discount": p.Discount, "Net": p.Total - p.Discount})
}

func TestComputeAfterFieldIsRenamed(t *testing.T) {
	type before struct{ Total, Discount int }
	type renamed struct{ Total, Rebate int }
	type mended struct {
		Total, Tax int
		Rebate     int `json:"Discount"`
	}

	synctest.Test(t, func(t *testing.T) {
		service, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, before{10000, 1500}, nil), errInterrupted)

		err := discounted(t, w, renamed{}, func(p renamed) int { return p.Total - p.Rebate })
		require.ErrorContains(t, err, `"Discount"`)
		require.False(t, intentlog.IsPermanent(err))
		require.Zero(t, service.sent())

		require.NoError(t, discounted(t, w, mended{}, func(p mended) int {
			require.Equal(t, mended{Total: 10000, Rebate: 1500}, p)
			return p.Total - p.Rebate
		}))
		require.Equal(t, 1, service.sent())
	})
}

func TestComputeWithDerivedField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, withNet{10000, 1500}, nil), errInterrupted)
		require.NoError(t, discounted(t, w, withNet{}, func(p withNet) int {
			require.Equal(t, withNet{10000, 1500}, p)
			return 1
		}))
	})
}

// wrapped decodes itself. It has renamed the field Discount.
type wrapped struct {
	Total, Rebate int
	Tax           int `json:",omitempty"`
}

func (p *wrapped) UnmarshalJSON(text []byte) error {
	type plain wrapped
	return json.Unmarshal(text, (*plain)(p))
}

// migrated is like wrapped, but also reads the old name.
type migrated struct{ Total, Rebate int }

func (p *migrated) UnmarshalJSON(text []byte) error {
	var all map[string]int
	err := json.Unmarshal(text, &all)
	*p = migrated{all["Total"], all["Rebate"] + all["Discount"]}
	return err
}

func TestComputeWithOwnDecoder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, []struct{ Total, Discount, Tax int }{{10000, 1500, 0}}, nil), errInterrupted)
		require.ErrorContains(t, discounted(t, w, []wrapped{}, func([]wrapped) int { return 1 }), `"Discount"`)
		require.NoError(t, discounted(t, w, []migrated{}, func(p []migrated) int {
			require.Equal(t, []migrated{{10000, 1500}}, p)
			return 1
		}))
	})
}

func TestComputeWithDerivedAndAddedField(t *testing.T) {
	type before struct {
		Price withNet
		Note  any
	}
	type after struct {
		before
		Added int
	}

	synctest.Test(t, func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, before{withNet{10000, 1500}, struct{ B, A int }{}}, nil), errInterrupted)
		require.NoError(t, discounted(t, w, after{}, func(p after) int { return p.Price.Total }))
	})
}

func TestComputeRefusesEmptyUnknownField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, struct{ Total, Share int }{10000, 0}, nil), errInterrupted)
		require.ErrorContains(t, discounted(t, w, struct{ Total int }{}, func(p struct{ Total int }) int { return p.Total }), `"Share"`)
		require.Zero(t, service.sent())
	})
}

// basket contains cycles once it is decoded.
type basket struct {
	Total int
	Note  any

	Self   *basket        `json:",omitzero"`
	Shared map[string]any `json:",omitzero"`
	List   []any          `json:",omitzero"`
}

func (b basket) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Total": b.Total, "Note": b.Note})
}

func (b *basket) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	b.Self = b
	b.Shared = map[string]any{}
	b.Shared["self"] = b.Shared
	b.List = []any{nil, json.Number("9007199254740993")}
	b.List[0] = b.List

	type plain basket
	return jsonv2.UnmarshalDecode(dec, (*plain)(b))
}

func TestComputeWithCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service, _, w := jobWorld(t)
		total := func(b *basket) int { return b.Self.Total }
		require.ErrorContains(t, discounted(t, w, &basket{Note: int64(1<<53 + 1)}, total), "rounded")
		require.NoError(t, discounted(t, w, &basket{Total: 10000}, total))
		require.Equal(t, 1, service.sent())
	})
}

// writeOnly encodes a field that it can neither decode nor derive.
type writeOnly struct{ discount int }

func (p writeOnly) MarshalJSON() ([]byte, error) {
	if p.discount == 0 {
		return []byte("{}"), nil
	}
	return json.Marshal(map[string]int{"Discount": p.discount})
}

func TestComputeWithFieldThatIsOnlyWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service, _, w := jobWorld(t)
		err := discounted(t, w, writeOnly{1500}, func(p writeOnly) int { return 10000 - p.discount })
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.ErrorContains(t, err, `writes the field "Discount"`)
		require.Zero(t, service.sent())
	})
}

func TestComputeErrorOmitsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorIs(t, discounted(t, w, map[string]string{"ann@example.com": "5"}, nil), errInterrupted)
		err := discounted(t, w, map[string]int{}, nil)
		require.ErrorContains(t, err, "cannot unmarshal string into int")
		require.NotContains(t, err.Error(), "ann@")
	})
}

func TestGiveUpByFunction(t *testing.T) {
	t.Parallel()
	tooManySteps := worker.GiveUp(errors.New("too many steps"))

	runBubble(t, "final", func(t *testing.T) {
		svc, st, w := jobWorld(t)
		first := w.Job(t.Context(), "run", doThen("refund", pay(1), fmt.Errorf("agent: %w", tooManySteps)))
		requireGivenUp(t, first, "agent: too many steps")

		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		later := other.Job(t.Context(), "run", mustNotRun(t))
		requireGivenUp(t, later, first.Error())
		_, err := worker.JobResult(t.Context(), other, "run", returning("answer"))
		requireGivenUp(t, err, "too many steps")
		_, err = other.Do(t.Context(), "run", "mail", pay(2))
		requireGivenUp(t, err, "too many steps")

		_, err = other.Receipt(t.Context(), "run", "refund")
		require.NoError(t, err)
		requireUnfinished(t, other)
		require.NoError(t, deleteSoon(t, other, "run"))
		require.Empty(t, eventsOf(t, other, "run"))
	})

	runBubble(t, "any_cause", func(t *testing.T) {
		_, _, w := jobWorld(t)
		for i, cause := range []error{nil, intentlog.ErrNoEffect, errors.New("\xff\n" + strings.Repeat("x", 2<<20))} {
			err := w.Job(t.Context(), jobID(i), func(context.Context, *worker.Job) error { return worker.GiveUp(cause) })
			requireGivenUp(t, err, "given up")
		}
	})

	runBubble(t, "action_open", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		svc.next(failWith(errInterrupted))
		agent := func(ctx context.Context, j *worker.Job) error {
			_, _ = j.Do(ctx, "refund", pay(1))
			return tooManySteps
		}

		err := w.Job(t.Context(), "run", agent)
		require.True(t, isHeld(err), err)
		require.False(t, intentlog.IsPermanent(err))

		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Reject)))
		requireGivenUp(t, w.Job(t.Context(), "run", agent), "too many steps")
	})

	runBubble(t, "inner_job_only", func(t *testing.T) {
		_, _, w := jobWorld(t)
		err := w.Job(t.Context(), "outer", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "refund", pay(1))
			require.NoError(t, err)
			return w.Job(ctx, "inner", doThen("mail", pay(2), tooManySteps))
		})
		require.Error(t, err)
		requireUnfinished(t, w, "outer")
	})
}

func TestGiveUpByOperator(t *testing.T) {
	runBubble(t, "waiting", func(t *testing.T) {
		_, _, w := jobWorld(t)
		require.ErrorIs(t, w.Job(t.Context(), "run", doThen("refund", pay(1), errInterrupted)), errInterrupted)
		err := w.DeleteJobs(t.Context(), "run")
		require.ErrorIs(t, err, store.ErrJobOpen)
		require.ErrorContains(t, err, "Worker.GiveUp")

		require.NoError(t, w.GiveUp(t.Context(), "run", adaGivesUp))
		require.NoError(t, w.GiveUp(t.Context(), "run", intentlog.Cancellation{By: "bob"}))
		requireGivenUp(t, w.Job(t.Context(), "run", mustNotRun(t)), "by ada: it loops")
		requireUnfinished(t, w)
		require.NoError(t, deleteSoon(t, w, "run"))
	})

	runBubble(t, "refused", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		require.NoError(t, w.Job(t.Context(), "done", doThen("refund", pay(1), nil)))
		require.NoError(t, w.Enqueue(t.Context(), "enqueued", "refund", pay(1)))
		svc.next(failWith(errInterrupted))
		require.True(t, isHeld(w.Job(t.Context(), "held", doThen("refund", pay(1), nil))))

		for job, want := range map[string]struct {
			err  error
			text string
		}{
			"unknown":  {intentlog.ErrNotRecorded, "not in the log"},
			"done":     {intentlog.ErrJobDone, "nothing to give up"},
			"enqueued": {store.ErrJobOpen, "cancel it"},
			"held":     {store.ErrJobOpen, "confirm or reject it"},
		} {
			before := eventsOf(t, w, job)
			err := w.GiveUp(t.Context(), job, adaGivesUp)
			require.ErrorIs(t, err, want.err)
			require.ErrorContains(t, err, want.text)
			require.Equal(t, before, eventsOf(t, w, job))
		}
	})

	// Whatever a function that is still running does next, it has no effect and isn't a success.
	for name, next := range map[string]func(context.Context, *worker.Job) error{
		"action": doThen("mail", pay(2), nil),
		"return": func(context.Context, *worker.Job) error { return nil },
		"computation": func(ctx context.Context, j *worker.Job) error {
			_, err := worker.Compute(ctx, j, "model", func(context.Context) (int, error) { return 1, nil })
			return err
		},
	} {
		runBubble(t, "running_before_"+name, func(t *testing.T) {
			svc, st, w := jobWorld(t)
			operator := open(t, st.Reopen(), "operator", svc.target(receipt.Contract{}))

			err := w.Job(t.Context(), "run", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "refund", pay(1))
				require.NoError(t, err)
				require.NoError(t, operator.GiveUp(t.Context(), "run", adaGivesUp))
				return next(ctx, j)
			})
			requireGivenUp(t, err, "by ada")
			require.Equal(t, 1, svc.sent())
			require.NoError(t, deleteSoon(t, operator, "run"))
		})
	}
}

// Only the rejection of one of the job's own actions ends it. A job with the same ID in another log
// is another job.
func TestJobEndsOnlyWithRecordedRejection(t *testing.T) {
	for name, isSameLog := range map[string]bool{"same_log": true, "other_log": false} {
		runBubble(t, name, func(t *testing.T) {
			target := (&fakeService{}).next(refuse).target(receipt.Contract{})
			w := open(t, memstore.New(nil), "a", target)
			charger := w
			if !isSameLog {
				charger = open(t, memstore.New(nil), "b", target)
			}

			err := w.Job(t.Context(), "order", func(context.Context, *worker.Job) error {
				_, err := charger.Do(t.Context(), "order", "charge", pay(1))
				return err
			})
			require.ErrorAs(t, err, new(*intentlog.RejectedError))

			err = w.Job(t.Context(), "order", func(context.Context, *worker.Job) error { return nil })
			require.Equal(t, isSameLog, err != nil, "only a finished job keeps its rejection: %v", err)
		})
	}
}

// A name is recorded as JSON, which can't hold invalid UTF-8, so a later run would never find it.
func TestComputeRefusesNameThatIsNotUTF8(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "a", (&fakeService{}).target(receipt.Contract{}))
		for range 2 {
			err := w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				_, err := worker.Compute(ctx, j, "price of "+"é"[:1], func(context.Context) (int, error) { return 1, nil })
				return errors.Join(err, errors.New("crash"))
			})
			require.ErrorIs(t, err, intent.ErrInvalid)
		}
	})
}

func TestComputeNameLimit(t *testing.T) {
	w := open(t, memstore.New(nil), "a", (&fakeService{}).target(receipt.Contract{}))
	largest := func(context.Context) (string, error) { return strings.Repeat(`"`, intent.MaxPayload/2-1), nil }
	longest := strings.Repeat("\x01", 1024) // JSON needs six bytes for each of these.

	require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		_, err := worker.Compute(ctx, j, longest+"x", largest)
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.True(t, intentlog.IsPermanent(err))

		_, err = worker.Compute(ctx, j, longest, largest)
		return err
	}))
}
