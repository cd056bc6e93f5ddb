// Package opstest sets up the job that the tests of the packages below internal/ops look at.
package opstest

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Send is the type of a Send or a Lookup.
type Send = func(context.Context, receipt.Request) (*receipt.Receipt, error)

// Failing returns a Send or a Lookup that returns the errors in turn, and then the last one again.
func Failing(errs ...error) Send {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		err := errs[0]
		if len(errs) > 1 {
			errs = errs[1:]
		}
		return nil, err
	}
}

// Functions for a target or a contract.
var (
	Lose   = Failing(io.ErrUnexpectedEOF)
	Absent = Failing(receipt.ErrAbsent)
)

// Open returns a worker with the target bank. Unless MaxSends is set, a call sends one request.
func Open(t *testing.T, log store.WorkerStore, bank intentlog.Target) *worker.Worker {
	bank.MaxSends = max(bank.MaxSends, 1)
	w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "w", Targets: intentlog.Targets{"bank": bank}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// Hold requests an action of job j, and returns the ID of its hold.
func Hold(t *testing.T, w *worker.Worker, name string, body any) string {
	t.Helper()
	_, err := w.Do(t.Context(), "j", name, intent.POST("bank", "/", body))
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	return held.ID
}

// Read returns the timeline of job j.
func Read(t *testing.T, w *worker.Worker) *jobs.Timeline {
	t.Helper()
	timeline, err := jobs.Find(t.Context(), w.Log(), "j")
	require.NoError(t, err)
	return timeline
}

// Recovered returns the timeline of job j after a check.
func Recovered(t *testing.T, w *worker.Worker) *jobs.Timeline {
	t.Helper()
	_, err := w.RunOnce(t.Context(), "j")
	require.NoError(t, err)
	return Read(t, w)
}

// Status returns the error for a response with the given status.
func Status(code int) error {
	_, err := receipt.Contract{}.Judge(receipt.Request{}, receipt.Response{StatusCode: code})
	return err
}
