package borrow

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Run makes each kind of call with lent arguments, and fails if any of them is kept.
func Run(t *testing.T, log store.WorkerStore) {
	for _, c := range calls {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, log, strings.ReplaceAll(c.name, " ", "-"))
			require.ErrorIs(t, c.call(t.Context(), w), c.want)
			w.requireNothingKept()
		})
	}
}

// requireNothingKept gives the call's goroutines a moment to end, and checks that the garbage
// collector can then free all lent values.
func (w *world) requireNothingKept() {
	kept := w.Kept()
	for wait := time.Millisecond; len(kept) > 0 && wait < time.Second; wait *= 4 {
		time.Sleep(wait)
		kept = w.Kept()
	}
	require.Empty(w.t, kept, "values that the library has kept")
}

func errorOf[T any](_ T, err error) error { return err }

var calls = []struct {
	name string
	call func(context.Context, *world) error
	want error
}{
	{name: "recovery.Send", call: func(ctx context.Context, w *world) error {
		return errorOf(recovery.Send(ctx, w, w.payout("bank"), w.bank, nil))
	}},
	{name: "recovery.Record", call: func(ctx context.Context, w *world) error {
		claim, err := recovery.Record(ctx, w, w.payout("bank"), w.bank, nil)
		w.keep(claim)
		return err
	}},
	{name: "Claim.Do", call: func(ctx context.Context, w *world) error {
		claim, err := recovery.Record(ctx, w, w.payout("bank"), w.bank, nil)
		require.NoError(w.t, err)
		w.keep(claim)
		req, err := w.newRequest(ctx)
		require.NoError(w.t, err)
		return errorOf(claim.Do(&http.Client{Transport: w}, req))
	}},
	{name: "Claim.Finish", call: func(ctx context.Context, w *world) error {
		claim, err := recovery.Record(ctx, w, w.payout("bank"), w.bank, nil)
		require.NoError(w.t, err) // The claim isn't kept, because it holds on to its receipt for another try.
		return claim.Finish(ctx, &receipt.Receipt{Reference: w.String("po_1"), Body: w.Bytes(paid)}, nil)
	}},
	{name: "recovery.Receipt", call: func(ctx context.Context, w *world) error {
		w.confirm()
		return errorOf(recovery.Receipt(ctx, w, w.String(w.job), w.String("pay")))
	}},
	{name: "recovery.Report", call: func(ctx context.Context, w *world) error {
		w.hold()
		return recovery.Report(ctx, w, w.String(w.job), w.String("pay"), w.bank.Contract, w.Bytes(paid))
	}},
	{name: "recovery.Cancel", call: func(ctx context.Context, w *world) error {
		w.enqueue()
		return recovery.Cancel(ctx, w, w.String(w.job), w.String("pay"), w.cancellation())
	}},
	{name: "recovery.Resolve", call: func(ctx context.Context, w *world) error {
		return recovery.Resolve(ctx, w, w.String(w.hold()), w.resolution())
	}},

	{name: "Do", call: do("bank")},
	{name: "Do with FindTarget", call: do("tenant")},
	{name: "Do in flight", call: inFlight(do("bank")), want: context.Canceled},
	{name: "Do twice", call: func(ctx context.Context, w *world) error {
		return errors.Join(do("bank")(ctx, w), do("bank")(ctx, w))
	}},
	{name: "Do that is held", call: func(ctx context.Context, w *world) error {
		w.status = http.StatusInternalServerError
		var held *intentlog.HeldError
		require.ErrorAs(w.t, do("tenant")(ctx, w), &held)
		w.keep(held)
		return nil
	}},

	{name: "Call", call: call("bank")},
	{name: "Call with FindTarget", call: call("tenant")},
	{name: "Call in flight", call: inFlight(call("bank")), want: context.Canceled},

	{name: "Enqueue", call: enqueue("bank")},
	{name: "Enqueue with FindTarget", call: enqueue("tenant")},

	{name: "Job", call: job},
	{name: "Job in flight", call: inFlight(job), want: context.Canceled},
	{name: "Job that fails", want: errors.ErrUnsupported, call: func(ctx context.Context, w *world) error {
		return w.worker.Job(ctx, w.String(w.job), func(context.Context, *worker.Job) error { return errors.ErrUnsupported })
	}},
	{name: "Job with an unanswered step", want: context.Canceled, call: func(ctx context.Context, w *world) error {
		return w.worker.Job(ctx, w.String(w.job), func(ctx context.Context, j *worker.Job) error {
			w.keep(j)
			ended, cancel := context.WithCancel(ctx)
			cancel()
			require.Error(w.t, enqueue("bank")(ended, w)) // The run remembers the step, by its name.
			return nil
		})
	}},
	{name: "Job with other steps", call: func(ctx context.Context, w *world) error {
		return errorOf(worker.JobResult(ctx, w.worker, w.String(w.job), func(ctx context.Context, j *worker.Job) (string, error) {
			w.keep(j)
			require.NoError(w.t, enqueue("bank")(ctx, w))
			require.NoError(w.t, w.worker.Cancel(ctx, w.String(w.job), w.String("refund"), w.cancellation()))
			return worker.Compute(ctx, j, w.String("price"), func(context.Context) (string, error) { return w.String("17.99"), nil })
		}))
	}},

	{name: "RunOnce", call: runOnce},
	{name: "RunOnce in flight", call: inFlight(runOnce), want: context.Canceled},

	{name: "Receipt", call: func(ctx context.Context, w *world) error {
		w.confirm()
		return errorOf(w.worker.Receipt(ctx, w.String(w.job), w.String("pay")))
	}},
	{name: "Actions", call: func(ctx context.Context, w *world) error {
		w.confirm()
		return errorOf(w.worker.Actions(ctx, w.String(w.job)))
	}},
	{name: "Report", call: func(ctx context.Context, w *world) error {
		w.hold()
		return w.worker.Report(ctx, w.String(w.job), w.String("pay"), w.Bytes(paid))
	}},
	{name: "Cancel", call: func(ctx context.Context, w *world) error {
		w.enqueue()
		return w.worker.Cancel(ctx, w.String(w.job), w.String("pay"), w.cancellation())
	}},
	{name: "Resolve", call: func(ctx context.Context, w *world) error {
		return w.worker.Resolve(ctx, w.String(w.hold()), w.resolution())
	}},
	{name: "GiveUp", call: func(ctx context.Context, w *world) error {
		w.confirm()
		return w.worker.GiveUp(ctx, w.String(w.job), w.cancellation())
	}},
	{name: "DeleteJobs", call: func(ctx context.Context, w *world) error {
		w.confirm()
		w.age = time.Hour
		return w.worker.DeleteJobs(ctx, w.String(w.job))
	}},
}

// inFlight makes a call return while its request is in flight.
func inFlight(call func(context.Context, *world) error) func(context.Context, *world) error {
	return func(_ context.Context, w *world) error { return call(w.untilInFlight(), w) }
}

func do(target string) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		return errorOf(w.worker.Do(ctx, w.String(w.job), w.String("pay"), w.payout(target)))
	}
}

func call(target string) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		pattern := intent.Match(w.String(target), w.String("POST /payouts X-Account:acct_1"))
		return w.worker.Call(ctx, w.String(w.job), w.String("pay"), pattern, w.payWithSDK)
	}
}

func enqueue(target string) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		return w.worker.Enqueue(ctx, w.String(w.job), w.String("pay"), w.payout(target))
	}
}

func job(ctx context.Context, w *world) error {
	return w.worker.Job(ctx, w.String(w.job), func(ctx context.Context, j *worker.Job) error {
		return errorOf(j.Do(ctx, w.String("pay"), w.payout("bank")))
	})
}

func runOnce(ctx context.Context, w *world) error {
	w.enqueue()
	return errorOf(w.worker.RunOnce(ctx, w.String(w.job)))
}
