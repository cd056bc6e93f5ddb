package explain_test

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/explain"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

type send = func(context.Context, receipt.Request) (*receipt.Receipt, error)

// failing returns a Send or a Lookup that returns the errors in turn, and then the last one again.
func failing(errs ...error) send {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		err := errs[0]
		if len(errs) > 1 {
			errs = errs[1:]
		}
		return nil, err
	}
}

var lose, absent = failing(io.ErrUnexpectedEOF), failing(receipt.ErrAbsent)

// open returns a worker with the target bank. Unless MaxSends is set, a call sends one request.
func open(t *testing.T, log store.WorkerStore, bank intentlog.Target) *worker.Worker {
	bank.MaxSends = max(bank.MaxSends, 1)
	w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "w", Targets: intentlog.Targets{"bank": bank}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// hold requests an action of job j, and returns the ID of its hold.
func hold(t *testing.T, w *worker.Worker, name string, body any) string {
	t.Helper()
	_, err := w.Do(t.Context(), "j", name, intent.POST("bank", "/", body))
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	return held.ID
}

// read returns the timeline of job j.
func read(t *testing.T, w *worker.Worker) *explain.Timeline {
	t.Helper()
	timeline, err := explain.Find(t.Context(), w.Log(), "j")
	require.NoError(t, err)
	return timeline
}

// recovered returns the timeline of job j after a check.
func recovered(t *testing.T, w *worker.Worker) *explain.Timeline {
	t.Helper()
	_, err := w.RunOnce(t.Context(), "j")
	require.NoError(t, err)
	return read(t, w)
}

func story(timeline *explain.Timeline) string {
	var lines []string
	for _, step := range explain.StepsOf(timeline, false) {
		lines = append(lines, step.Text)
	}
	return strings.Join(lines, "\n")
}

func offered(c *explain.Case) (decisions []string) {
	for _, choice := range c.Choices() {
		decisions = append(decisions, choice.Value)
	}
	return decisions
}

// caseOf describes the foremost hold of a job.
func caseOf(timeline *explain.Timeline) *explain.Case {
	return explain.CaseOf(timeline.Foremost(), false)
}

func scheduleOf(t *testing.T, w *worker.Worker, timeline *explain.Timeline) string {
	t.Helper()
	next, err := explain.ReadNextCheck(t.Context(), w.Log(), timeline)
	require.NoError(t, err)
	return explain.JoinFields(explain.Schedule(timeline.Foremost(), next))
}
