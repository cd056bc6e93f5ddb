package webui_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/worker"
)

// leaveUnfinished runs a job whose code fails after its first step.
func leaveUnfinished(t *testing.T, w *worker.Worker, job string) error {
	return w.Job(t.Context(), job, func(ctx context.Context, j *worker.Job) error {
		_, err := worker.Compute(ctx, j, "model", func(context.Context) (int, error) { return 1, nil })
		return errors.Join(err, errors.New("too many steps"))
	})
}

func TestGiveUp(t *testing.T) {
	t.Parallel()
	w, _ := losing(t)
	for job, source := range map[string]host{"with-worker": w, "without": &bareLog{log: w.Log()}} {
		require.Error(t, leaveUnfinished(t, w, job))
		_, page := ask(t, source, "/", nil)
		require.Contains(t, page, `href="list?state=waiting"`)
		_, page = ask(t, source, "/list?state=waiting", nil)
		require.Contains(t, page, `href="job?id=`+job)
		_, page = ask(t, source, "/job?id="+job, nil)
		require.Contains(t, page, `value="give-up"`)

		status, _ := ask(t, source, "/decide", formOf(page, "decision", "give-up", "why", ""))
		require.Equal(t, http.StatusUnprocessableEntity, status)
		status, _ = ask(t, source, "/decide", formOf(page, "decision", "give-up", "why", "it\nloops"))
		require.Equal(t, http.StatusSeeOther, status)

		_, page = ask(t, source, "/job?id="+job, nil)
		require.Contains(t, page, "ada gave up the job: “it loops”")
		require.NotContains(t, page, `value="give-up"`)
		require.ErrorIs(t, leaveUnfinished(t, w, job), intentlog.ErrGivenUp)
	}
}

func TestGiveUpAfterJobContinued(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	require.Error(t, leaveUnfinished(t, w, "run"))
	_, page := ask(t, w, "/job?id=run", nil)
	hold("bank", "run", "refund")

	status, page := ask(t, w, "/decide", formOf(page, "decision", "give-up"))
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, page, "Nothing was done. The request has changed since you saw it: the job is now on hold")
}

func TestHidePayloadsHidesResult(t *testing.T) {
	t.Parallel()
	const secret = "DE89370400440532013000"
	w, _ := losing(t)
	_, err := worker.JobResult(t.Context(), w, "answered", func(context.Context, *worker.Job) (string, error) { return secret, nil })
	require.NoError(t, err)
	err = w.Job(t.Context(), "failed", func(context.Context, *worker.Job) error { return worker.GiveUp(errors.New(secret)) })
	require.ErrorIs(t, err, intentlog.ErrGivenUp)

	for _, path := range []string{"/job?id=answered", "/job?id=failed"} {
		_, page := ask(t, w, path, nil)
		require.Contains(t, page, secret)

		hidden := httptest.NewRecorder()
		webui.Handler(w.Log(), w, webui.Options{HidePayloads: true}).ServeHTTP(hidden, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		require.Equal(t, http.StatusOK, hidden.Code)
		require.NotContains(t, hidden.Body.String(), secret)
	}
}
