package main

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// bankWorker returns a worker on intentctl's log, with a bank that accepts every request.
func bankWorker(t *testing.T, f file) *worker.Worker {
	return workerSending(t, f, func(receipt.Request) error { return nil })
}

func TestGiveUp(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	ctx := t.Context()
	w := bankWorker(t, f)
	stuck := func(ctx context.Context, j *worker.Job) error {
		_, err := j.Do(ctx, "refund", intent.POST("bank", "/refunds", nil))
		return errors.Join(err, errors.New("too many steps"))
	}
	require.Error(t, w.Job(ctx, "run", stuck))

	const by = " --by ada --why loops"
	for _, command := range []string{"cancel run" + by, "reject run" + by, "delete run --yes"} {
		require.Contains(t, f.run(ctx, exitFailure, command), "intentctl give-up run")
	}
	require.Contains(t, f.run(ctx, exitOK, "trace run"), "intentctl give-up run")

	// A job with an open action has another way out.
	for _, command := range []string{"give-up invoice-0" + by, "delete invoice-0 --yes"} {
		require.Contains(t, f.run(ctx, exitFailure, command), "intentctl confirm invoice-0/")
	}
	require.Contains(t, f.run(ctx, exitFailure, "give-up nur"+by), "use intentctl find")

	require.Equal(t, "run: Given up\n", f.run(ctx, exitOK, "give-up run"+by))
	trace := f.run(ctx, exitOK, "trace run")
	require.Contains(t, trace, "ada gave up the job: “loops” [Given up]")
	require.NotContains(t, trace, "intentctl give-up")
	require.ErrorIs(t, w.Job(ctx, "run", stuck), intentlog.ErrGivenUp)
	require.NoError(t, backdate(f.path))
	require.Contains(t, f.run(ctx, exitOK, "delete run --yes"), "no longer in the log")
}

func TestTraceHidesWhatCodeReturned(t *testing.T) {
	t.Parallel()
	const secret = "DE89370400440532013000"
	f := filled(t, 0)
	ctx := t.Context()
	w := bankWorker(t, f)
	_, err := worker.JobResult(ctx, w, "answered", func(context.Context, *worker.Job) (string, error) { return secret, nil })
	require.NoError(t, err)
	err = w.Job(ctx, "failed", func(context.Context, *worker.Job) error { return worker.GiveUp(errors.New(secret)) })
	require.ErrorIs(t, err, intentlog.ErrGivenUp)

	for _, command := range []string{"trace answered", "trace failed", "trace answered --json", "trace failed --json"} {
		require.Contains(t, f.run(ctx, exitOK, command), secret)
		require.NotContains(t, f.run(ctx, exitOK, command+" --hide"), secret)
	}
}

// The job's payments are done, but a search for given-up jobs is not about those.
func TestGivenUpJobsAreCountedAsLabeled(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		err := o.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, first := j.Do(ctx, "pay", intent.POST("bank", "/", nil))
			_, second := j.Do(ctx, "fee", intent.POST("bank", "/", nil))
			require.NoError(t, errors.Join(first, second))
			return worker.GiveUp(errors.New("out of stock"))
		})
		require.ErrorIs(t, err, intentlog.ErrGivenUp)

		for _, text := range []string{o.say(exitOK, "find --state given-up"), newTab(t, o.Log(), "ada").get("/find?state=given+up")} {
			require.Regexp(t, `(?s)Given up.*1 given up\.`, text)
			require.Contains(t, text, "1 job found")
		}
		require.Equal(t, []string{"order Given up"}, o.export("job state action", "find", "--state", "given-up"))
		require.ElementsMatch(t, []string{"Done pay", "Done fee"}, o.export("state action", "find", "--job", "order"))
	})
}
