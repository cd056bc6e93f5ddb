package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/control"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// file is a log in a file, for the tool.
type file struct {
	t *testing.T
	*sqlitestore.Store
}

func filled(t *testing.T, n int) file {
	st, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "intents.db"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	require.NoError(t, holds.Fill(t.Context(), st, n))
	return file{t, st}
}

// run runs a command that must end with the given status, and returns its output.
func (f file) run(ctx context.Context, want int, command string) string {
	f.t.Helper()
	var out bytes.Buffer
	status := run(ctx, append(strings.Fields(command), "-log", f.Path()), nothing, &out, &out)
	require.Equal(f.t, want, status, "%s: %s", command, &out)
	return out.String()
}

// serve plays the running worker.
func (f file) serve(w control.Worker) {
	done := make(chan error)
	go func() { done <- control.Serve(f.t.Context(), f.Path(), w, slog.New(slog.DiscardHandler)) }()
	f.t.Cleanup(func() { require.NoError(f.t, <-done) })
	require.Eventually(f.t, func() bool { _, err := os.Stat(f.Path() + "-ctl"); return err == nil }, time.Minute, time.Millisecond)
}

func TestConfirmInterrupted(t *testing.T) {
	f := filled(t, 1001)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	f.serve(control.Worker{ResolveAll: func(_ context.Context, holds []string, _, _, _ string) []error {
		interrupt()
		return make([]error, len(holds))
	}})
	require.Equal(t, "Interrupted: 1,000 decisions saved, 1 not.\n", f.run(ctx, failed, "confirm -older 1s -count 1001 -by ada -why seen"))
}

func TestRecoverPlanChanged(t *testing.T) {
	f := filled(t, 1)
	var kind, recovered atomic.Int32
	f.serve(control.Worker{
		Plan: func(_ context.Context, jobs ...string) ([]recovery.Decision, error) {
			return []recovery.Decision{{Request: receipt.Request{Job: jobs[0]}, Kind: recovery.Kind(kind.Load())}}, nil
		},
		Recover: func(context.Context, ...string) ([]recovery.Decision, error) { recovered.Add(1); return nil, nil },
	})
	kind.Store(int32(recovery.Reconcile))
	_, plan, _ := strings.Cut(f.run(t.Context(), fine, "recover -target bank"), "add:")
	kind.Store(int32(recovery.Retry))
	_, plan, _ = strings.Cut(f.run(t.Context(), failed, "recover -target bank"+plan), "use:")
	require.Zero(t, recovered.Load())
	f.run(t.Context(), fine, "recover -target bank"+plan)
	require.EqualValues(t, 1, recovered.Load())
}

func TestRecoverNeedsDecision(t *testing.T) {
	f := filled(t, 2)
	require.NoError(t, f.Close())
	f.run(t.Context(), fine, "recover notice-1")
	require.Contains(t, f.run(t.Context(), openHold, "list"), "2 requests need a decision")
}

func TestFindExport(t *testing.T) {
	require.Equal(t, 1+120, strings.Count(filled(t, 300).run(t.Context(), fine, "find invoice -csv"), "\n"))
}

// A request that is not on hold, and that no worker sends, is no all-clear.
func TestListNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 1)
		require.NoError(t, f.Close())
		f.run(t.Context(), fine, "retry invoice-0 -by ada -why absent")
		f.run(t.Context(), fine, "list")
		time.Sleep(time.Hour)
		require.Contains(t, f.run(t.Context(), openHold, "list"), "1 request to Bank: a worker is 1 h late.")
	})
}

// A running worker keeps postponing a damaged job, so that it is never overdue.
func TestListDamagedJob(t *testing.T) {
	f := filled(t, 0)
	damaged := store.Event{JobID: "j", EventID: "j/1", Attempt: 1, Step: 1, Type: store.Started, Detail: "{"}
	_, err := f.Append(t.Context(), "j", store.Head{}, []store.Event{damaged}, store.Index{Target: "bank", Since: time.Now().Add(-time.Hour), Wait: time.Hour})
	require.NoError(t, err)
	for _, command := range []string{"list", "list -reason corrupt_history"} {
		require.Contains(t, f.run(t.Context(), openHold, command), "Job j cannot be read")
	}
}

func TestVerifyStopped(t *testing.T) {
	f := filled(t, 0)
	sealed := store.Event{JobID: "j", EventID: "j/1", Attempt: 1, Step: 1, Type: store.Started, Detail: "sealed/1"}
	_, err := f.Append(t.Context(), "j", store.Head{}, []store.Event{sealed}, store.Index{})
	require.NoError(t, err)
	require.Equal(t, "intentctl: stopped after 1 event: this log is sealed, and its keys are missing\n", f.run(t.Context(), failed, "verify"))
}

// A command that trace suggests applies only to the hold that it has shown.
func TestTraceHoldChanged(t *testing.T) {
	f := filled(t, 0)
	w, err := intentlog.Open(t.Context(), f.Store, &intentlog.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "eu/shop/j", "pay", intent.POST("bank", "/", nil))
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	suggested := func() string {
		return regexp.MustCompile(`retry \S+ -by YOU`).FindString(f.run(t.Context(), fine, "trace eu/shop/j")) + " -why absent"
	}
	retry := suggested()
	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Retry, "bob", "absent")) // it is lost again
	require.NoError(t, errors.Join(w.Close(), f.Close()))
	require.Contains(t, f.run(t.Context(), failed, retry), `the hold of "eu/shop/j" has changed`)
	require.Contains(t, f.run(t.Context(), misused, "retry eu/shop/j"), "needs a name", "a job ID can look like that of a hold")
	require.Contains(t, f.run(t.Context(), fine, suggested()), "1 decision saved")
}
