package main

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A job charges, and then pays out, at a bank without idempotency keys. A copy of the log that has
// only the charge is restored, and an operator follows the runbook before any worker starts.
func TestRestoreRunbook(t *testing.T) {
	t.Parallel()
	for state, command := range map[string]string{
		"enqueued":  `confirm order/\S+`,
		"in_flight": `confirm order/\S+`,
		"released":  `confirm order/\S+`,
		"held":      `confirm order/\S+`,
		"pending":   "report succeeded order/charge",
		"confirmed": "",
	} {
		t.Run(state, func(t *testing.T) {
			ctx := t.Context()
			f := backupWithCharge(t, state)
			require.Contains(t, f.run(ctx, exitOK, "restored --yes"), "\n  order\n", "a job to check")

			// Each refusal names the command that works.
			const by = " --by ada --why statement"
			if command != "" {
				refused := []string{"give-up order" + by, "cancel order" + by, "delete order --yes"}
				flags := by
				if state == "pending" {
					refused = append(refused, "confirm order"+by, "reject order"+by)
					flags = " --by ada"
				}
				var advice []string
				for _, other := range refused {
					advice = regexp.MustCompile("intentctl (" + command + ")").FindStringSubmatch(strings.ReplaceAll(f.run(ctx, exitFailure, other), "|failed", ""))
					require.NotNil(t, advice, other)
				}
				f.run(ctx, exitOK, advice[1]+flags)
			}
			require.Contains(t, f.run(ctx, exitFailure, "confirm order"+by), "intentctl give-up order")
			f.run(ctx, exitOK, "give-up order"+by)

			restored, err := sqlitestore.Open(ctx, f.path, nil)
			require.NoError(t, err)
			t.Cleanup(func() { restored.Close() })
			w := workerSending(t, file{t, f.path, restored}, func(r receipt.Request) error {
				t.Error("sent again:", r.Name)
				return nil
			})
			_, err = w.RunOnce(ctx)
			require.NoError(t, err)
			unfinished, err := w.Unfinished(ctx)
			require.NoError(t, err)
			require.Empty(t, unfinished)
			require.ErrorIs(t, w.Job(ctx, "order", chargeAndPayOut), intentlog.ErrGivenUp, "a redelivery")
		})
	}
}

func TestBackupShowsItsMark(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := backupWithCharge(t, "confirmed")
	overview := func() string {
		page := httptest.NewRecorder()
		webui.Handler(f.Store, nil, webui.Options{}).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
		return page.Body.String()
	}

	const mark = "The log has lost events"
	require.Contains(t, f.run(ctx, exitAttention, "list"), mark)
	require.Contains(t, f.run(ctx, exitAttention, "list --job none"), mark)
	require.Contains(t, f.run(ctx, exitOK, "verify"), "this file is a backup")
	require.Contains(t, overview(), mark)

	f.run(ctx, exitOK, "restored")
	require.Contains(t, overview(), mark, "after a dry run")

	f.run(ctx, exitOK, "restored --yes")
	require.NotContains(t, f.run(ctx, exitOK, "list")+f.run(ctx, exitOK, "verify"), "lost")
	require.NotContains(t, overview(), mark)
}

// The program's OnOutcome enqueues the payout, which the restored log doesn't have yet.
func TestRestoreRunbookWithOnOutcome(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := filled(t, 0)
	payOut := func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
		query, args, err := sqlitestore.Enqueue(o.Job, "payout", intent.POST("bank", "/payouts", 1500))
		if err == nil {
			_, err = tx.ExecContext(ctx, query, args...)
		}
		return err
	}
	program, err := sqlitestore.Open(ctx, f.path, &sqlitestore.Options{OnOutcome: payOut})
	require.NoError(t, err)
	defer program.Close()
	_, err = recovery.Record(ctx, program, orderCharge.WithAction("order", "charge"), intentlog.Target{}, nil)
	require.NoError(t, err)

	for _, name := range []string{"charge", "payout"} {
		require.Eventually(t, func() bool {
			_, err := recovery.Receipt(ctx, program, "order", name)
			return errors.As(err, new(*intentlog.HeldError))
		}, time.Minute, 10*time.Millisecond)
		require.Contains(t, f.run(ctx, exitOK, "restored --yes"), "1 request was put on hold")
		f.run(ctx, exitOK, "confirm order/"+name+" --by ada --why statement")
	}

	continued, err := bankWorker(t, f).RunOnce(ctx)
	require.NoError(t, err)
	require.Empty(t, continued)
}

// The restored log has only the charge of an order that has also been paid out, and no Worker.Job
// ran it.
func TestGiveUpAfterRestore(t *testing.T) {
	t.Parallel()
	for _, api := range []string{"Record", "Do"} {
		t.Run(api, func(t *testing.T) {
			ctx := t.Context()
			f := filled(t, 0)
			w := workerSending(t, f, func(receipt.Request) error { return nil })
			perform := func(name string) error {
				if api == "Do" {
					_, err := w.Do(ctx, "order", name, orderCharge)
					return err
				}

				claim, err := recovery.Record(ctx, f.Store, orderCharge.WithAction("order", name), intentlog.Target{}, nil)
				if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
					return before.Err
				}
				if err != nil {
					return err
				}
				return claim.Finish(ctx, nil, nil)
			}
			require.NoError(t, perform("charge"))

			f.run(ctx, exitOK, "restored --yes")
			f.run(ctx, exitOK, "give-up order --by ada --why statement")
			require.Contains(t, f.run(ctx, exitOK, "trace order"), "ada gave up the job")

			require.NoError(t, perform("charge"), "a recorded action keeps its outcome")
			err := perform("payout")
			require.ErrorIs(t, err, intentlog.ErrGivenUp)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			require.NotContains(t, err.Error(), "new job ID")

			require.NoError(t, w.Enqueue(ctx, "order", "refund", orderCharge))
			sent, err := w.RunOnce(ctx)
			require.NoError(t, err)
			require.Len(t, sent, 1, "giving up doesn't stop Enqueue")
			require.NoError(t, sent[0].Err)
			require.ErrorIs(t, perform("payout"), intentlog.ErrGivenUp)
		})
	}
}

var orderCharge = intent.POST("bank", "/charges", 1799)

func chargeAndPayOut(ctx context.Context, j *worker.Job) error {
	if _, err := j.Do(ctx, "charge", orderCharge); err != nil {
		return err
	}
	_, err := j.Do(ctx, "payout", intent.POST("bank", "/payouts", 1500))
	return err
}

// workerSending returns a worker on intentctl's log, whose bank answers with the result of send.
func workerSending(t *testing.T, f file, send func(receipt.Request) error) *worker.Worker {
	w, err := worker.Open(t.Context(), f.Store, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) { return nil, send(r) },
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// backupWithCharge returns a backup that was made while the job was running, with its charge in the
// given state.
func backupWithCharge(t *testing.T, state string) file {
	live := filled(t, 0)
	path := filepath.Join(t.TempDir(), "backup.db")
	backUp := sync.OnceValue(func() error { return live.Backup(t.Context(), path) })

	w := workerSending(t, live, func(receipt.Request) error {
		switch state {
		case "held":
			return io.ErrUnexpectedEOF
		case "pending":
			return receipt.ErrPending
		case "in_flight", "released":
			return backUp()
		}
		return nil
	})
	_ = w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
		if state == "enqueued" {
			require.NoError(t, w.Enqueue(ctx, "order", "charge", orderCharge))
		} else {
			_, _ = j.Do(ctx, "charge", orderCharge)
		}
		return backUp()
	})
	require.NoError(t, backUp())

	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	storeadmin.Of(st).IgnoreLoss()

	if state == "released" { // The log failed during the request, and the worker later gave its claim back.
		h, err := st.Load(t.Context(), "order")
		require.NoError(t, err)
		release := store.Event{JobID: "order", Attempt: h.Records[h.Events-1].Attempt + 1, Step: h.Events + 1, Type: store.Started, Detail: "{}"}
		release.EventID = ids.Event("order", release.Attempt, uuid.New().String(), release.Step)
		_, err = st.Append(t.Context(), "order", h.Head, []store.Event{release}, store.Index{Target: "bank"})
		require.NoError(t, err)
	}
	return file{t, path, st}
}
