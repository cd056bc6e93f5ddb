package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

func TestOpenNilStore(t *testing.T) {
	_, err := worker.Open(t.Context(), nil, nil)
	require.ErrorContains(t, err, "the log is nil")
}

// Open refuses a contract whose keys would not reach the service or are not unique.
func TestOpenInvalidKeys(t *testing.T) {
	for name, target := range map[string]intentlog.Target{
		"key_not_sent": {Base: "https://a.example", Contract: receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{KeyHeader: "-"}}},
		"any_replay":   {Base: "https://a.example", Contract: receipt.Contract{KeyTTL: time.Hour, Replays: true}}, // no FromService
		"constant_key": {Base: "https://a.example", Contract: receipt.Contract{HTTP: receipt.HTTP{Key: func(string) string { return "key" }}}},
		"truncated_key": {Base: "https://a.example", Contract: receipt.Contract{HTTP: receipt.HTTP{Key: func(action string) string {
			return action[:min(len(action), 255)]
		}}}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"a": target}})
			require.Error(t, err)
		})
	}
}

func TestOpenInvalidHeaderNames(t *testing.T) {
	for field, contracts := range map[string][]receipt.HTTP{
		"HTTP.KeyHeader":          {{KeyHeader: "Idempotency Key"}, {KeyHeader: "Idempotency-Key:"}, {KeyHeader: "host"}, {KeyHeader: "Authorization"}},
		"HTTP.SignificantHeaders": {{SignificantHeaders: []string{"Account "}}},
		"HTTP.KeepHeaders":        {{KeepHeaders: []string{""}}},
	} {
		for _, h := range contracts {
			target := intentlog.Target{Base: "https://a.example", Contract: receipt.Contract{HTTP: h}}
			_, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"a": target}})
			require.ErrorContains(t, err, field)
		}
	}
}

func TestOpenWithBookmark(t *testing.T) {
	// A worker has performed the jobs "first" and "last". Its log is then replaced.
	for name, row := range map[string]struct {
		events  int  // of the job "last" in the new log, out of 3
		deleted bool // the job is deleted there
		again   bool // and performed again
		want    error
	}{
		"complete":               {events: 3},
		"event_lost":             {events: 2, want: store.ErrLogRegressed},
		"job_lost":               {want: store.ErrLogRegressed},
		"job_lost_and_redone":    {again: true, want: store.ErrLogRegressed},
		"job_deleted":            {events: 3, deleted: true},
		"job_deleted_and_redone": {events: 3, deleted: true, again: true},
	} {
		runBubble(t, name, func(t *testing.T) {
			target := (&fakeService{}).target(receipt.Contract{})
			log := memstore.New(nil)
			replaced := memstore.New(nil)
			w := open(t, log, "w", target)
			for job, n := range map[string]int{"first": 3, "last": row.events} {
				_, err := w.Do(t.Context(), job, "charge", pay(1))
				require.NoError(t, err)
				events := eventsOf(t, w, job)
				_, err = replaced.Append(t.Context(), job, store.Head{}, events[:n], store.Index{State: store.Ended})
				require.NoError(t, err)
			}
			time.Sleep(time.Minute)
			if row.deleted {
				require.NoError(t, replaced.Delete(t.Context(), "last"))
			}
			if row.again {
				_, err := open(t, replaced, "other", target).Do(t.Context(), "last", "charge", pay(1))
				require.NoError(t, err)
			}
			next, err := worker.Open(t.Context(), replaced, &worker.Options{Bookmark: w.Bookmark()})
			if err == nil {
				defer next.Close()
				require.Contains(t, next.Bookmark(), "@first/", "an idle worker keeps the bookmark")
			}
			require.ErrorIs(t, err, row.want)
		})
	}
}

// Retention has deleted every job of an idle worker's bookmark.
func TestOpenBookmarkAllDeleted(t *testing.T) {
	log := memstore.New(nil)
	w := open(t, log, "w", (&fakeService{}).target(receipt.Contract{}))
	_, err := w.Do(t.Context(), "order", "charge", pay(1))
	require.NoError(t, err)
	deleteJobs(t, log, "order")
	next, err := worker.Open(t.Context(), log, &worker.Options{Bookmark: w.Bookmark()})
	require.NoError(t, err)
	defer next.Close()
	_, err = worker.Open(t.Context(), memstore.New(nil), &worker.Options{Bookmark: next.Bookmark()})
	require.ErrorIs(t, err, store.ErrLogRegressed, "the bookmark still refuses a copy from before the job")
}

// Only finished jobs are deleted (guarantee 10).
func TestDeleteJobs(t *testing.T) {
	t.Parallel()
	runBubble(t, "other_jobs_stay", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		for i := range 4 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.NoError(t, err)
		}
		for _, id := range []string{jobID(3), jobID(1), "unknown"} { // including the newest job
			require.NoError(t, deleteSoon(t, w, id))
			require.NoError(t, other.DeleteJobs(t.Context(), id))
		}
		for i, left := range []bool{true, false, true, false} {
			require.Equal(t, left, len(eventsOf(t, w, jobID(i))) > 0)
			require.Equal(t, left, len(eventsOf(t, other, jobID(i))) > 0)
		}
		for _, w := range []*worker.Worker{w, other} {
			_, err := w.Do(t.Context(), jobID(0), "charge", pay(1))
			require.NoError(t, err)
		}
		require.Equal(t, 4, svc.sent())
	})
	runBubble(t, "job_held", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st, "w", svc.next(loseResponse).target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held)
		require.ErrorIs(t, w.DeleteJobs(t.Context(), "order", "unknown"), store.ErrJobOpen)
		require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
		require.NoError(t, deleteSoon(t, w, "order"))
		require.Empty(t, eventsOf(t, w, "order"))
	})
	runBubble(t, "job_running", func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			require.ErrorIs(t, w.DeleteJobs(ctx, "order"), store.ErrJobOpen)
			_, err := j.Do(ctx, "charge", pay(1))
			return err
		}))
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "in_doubt_append", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		log := newHookStore(st)
		a := open(t, log, "a", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		log.onAppend(func([]store.Event, func() error) error { return errReset })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := a.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		_, err = other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.NoError(t, deleteSoon(t, other, "order"))
		log.onAppend(nil)
		_, err = a.Receipt(t.Context(), "order", "charge")
		require.ErrorIs(t, err, intentlog.ErrNotRecorded)
		_, err = a.RunOnce(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "late_receipt_of_other_job", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		a := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do() // meanwhile an operator rejects the action, and another job is deleted
			_, err := other.RunOnce(ctx)
			require.NoError(t, err)
			holds, err := other.Holds(ctx)
			require.NoError(t, err)
			require.NoError(t, other.Resolve(ctx, holds[0].ID, byAda(intentlog.Reject)))
			_, err = other.Do(ctx, "another", "charge", pay(1))
			require.NoError(t, err)
			_, err = a.Do(ctx, "a-third", "charge", pay(1))
			require.NoError(t, err)
			deleteJobs(t, st, "another")
			_, err = a.Do(ctx, "a-fourth", "charge", pay(1))
			require.NoError(t, err)
			return &receipt.Receipt{Reference: "tx"}, nil
		})
		_, err := a.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonContradicted, heldFor(err))
		all, err := other.RunOnce(t.Context())
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, receipt.ReasonContradicted, mustHolds(t, other)[0].Reason)
	})
	runBubble(t, "with_retention", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w, err := worker.Open(t.Context(), st, &worker.Options{Retention: time.Hour, Targets: intentlog.Targets{"bank": svc.target(receipt.Contract{})}})
		require.NoError(t, err)
		defer w.Close()
		go w.Run(t.Context())
		for i := range 8 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.NoError(t, err)
			time.Sleep(20 * time.Minute)
			require.NoError(t, w.DeleteJobs(t.Context(), jobID(i))) // the newest job
			_, err = w.Do(t.Context(), jobID(i)+"-old", "charge", pay(1))
			require.NoError(t, err)
		}
		require.Empty(t, eventsOf(t, w, "job-a-old"), "older than Retention")
		require.NotEmpty(t, eventsOf(t, w, "job-h-old"))
	})
}

// Two workers run jobs, and each deletes the other's jobs as soon as it may.
func TestDeleteJobsConcurrent(t *testing.T) { synctest.Test(t, testDeleteJobsConcurrent) }

func testDeleteJobsConcurrent(t *testing.T) {
	svc := &fakeService{}
	st := memstore.New(nil)
	workers := []*worker.Worker{
		open(t, st.Reopen(), "a", svc.target(receipt.Contract{})), open(t, st.Reopen(), "b", svc.target(receipt.Contract{})),
	}
	const jobs = 200
	var wg sync.WaitGroup
	for i, w := range workers {
		wg.Go(func() {
			for n := range jobs {
				id := fmt.Sprint(jobID(i), n)
				if _, err := w.Do(t.Context(), id, "charge", pay(1)); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second) // Later calls coincide with the deletion of earlier jobs.
				wg.Go(func() {
					if err := deleteSoon(t, workers[1-i], id); err != nil {
						t.Error(err)
					}
				})
			}
		})
	}
	wg.Wait()
	require.Equal(t, jobs*len(workers), svc.sent())
	for i, w := range workers {
		for n := range jobs {
			require.Empty(t, eventsOf(t, w, fmt.Sprint(jobID(i), n)))
		}
	}
}

// A deleted job leaves no trace in the log's files.
func TestDeleteJobsErasesData(t *testing.T) { synctest.Test(t, testDeleteJobsErasesData) }

func testDeleteJobsErasesData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "intents.db")
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	w := open(t, st, "w", (&fakeService{}).target(receipt.Contract{}))
	for _, id := range []string{"order-of-ada", "order-of-bob"} {
		_, err := w.Do(t.Context(), id, "charge", pay(1))
		require.NoError(t, err)
	}
	require.NoError(t, deleteSoon(t, w, "order-of-ada"))
	require.NoError(t, errors.Join(w.Close(), st.Close()))
	files, err := filepath.Glob(path + "*")
	require.NoError(t, err)
	var all []byte
	for _, f := range files {
		text, err := os.ReadFile(f)
		require.NoError(t, err)
		all = append(all, text...)
	}
	require.Contains(t, string(all), "order-of-bob")
	require.NotContains(t, string(all), "order-of-ada")
}

func TestReceiptUnknownAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.ErrorIs(t, err, intentlog.ErrNotRecorded)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect, "another worker may be about to do it")
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		r, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
		require.Equal(t, "tx-order/charge", r.Reference)
	})
}

func TestReceiptAs(t *testing.T) {
	type effect struct{ ID string }
	pay := intenttest.NewService(t, receipt.Contract{})
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"pay": pay.Target()}})
	for range 2 {
		e, err := receipt.As[effect](w.Do(t.Context(), "order-1", "charge", intent.POST("pay", "/charges", 1)))
		require.NoError(t, err)
		require.Equal(t, "effect-1", e.ID)
	}
	pay.Next(intenttest.LoseResponse)
	_, err := receipt.As[effect](w.Do(t.Context(), "order-2", "charge", intent.POST("pay", "/charges", 1)))
	held, ok := errors.AsType[*intentlog.HeldError](err)
	require.True(t, ok, "%v", err)
	require.NoError(t, w.Resolve(t.Context(), held.ID, byAda(intentlog.Confirm)))
	_, err = receipt.As[effect](w.Receipt(t.Context(), "order-2", "charge"))
	require.ErrorIs(t, err, receipt.ErrNoBody)
	require.ErrorContains(t, err, "ada confirmed it")
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
}

// A receipt that arrives after a decision is recorded, and a contradiction is
// reported (guarantee 7).
func TestReceiptLate(t *testing.T) {
	setup := func(t *testing.T) (svc *fakeService, st *memstore.Store, w, other *worker.Worker, errors *atomic.Int32) {
		svc = &fakeService{}
		st = memstore.New(nil)
		errors = new(atomic.Int32)
		withLogger := func(o *worker.Options) { o.Logger = slog.New(errorCounter{errors: errors}) }
		w = open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), withLogger)
		time.Sleep(time.Second)
		return svc, st, w, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), withLogger), errors
	}
	decide := func(t *testing.T, w *worker.Worker, v intentlog.Verdict) {
		t.Helper()
		_, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		holds, err := w.Holds(t.Context())
		require.NoError(t, err)
		require.Len(t, holds, 1)
		require.NoError(t, w.Resolve(t.Context(), holds[0].ID, byAda(v)))
		_, err = w.RunOnce(t.Context())
		require.NoError(t, err)
	}
	// reported checks that the logger and Recover report the contradiction.
	reported := func(t *testing.T, st *memstore.Store, w *worker.Worker, errors *atomic.Int32, reason receipt.Reason) {
		t.Helper()
		synctest.Wait()
		require.NotZero(t, errors.Load(), "an error is logged")
		all, err := recovery.Recover(t.Context(), st.Reopen(), nil, nil)
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, reason, all[0].Reason)
		require.Equal(t, reason, mustHolds(t, w)[0].Reason)
	}
	runBubble(t, "after_rejection", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() { decide(t, other, intentlog.Reject) }))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonContradicted, heldFor(err))
		require.ErrorContains(t, err, "tx-1")
		reported(t, st, w, errors, receipt.ReasonContradicted)
	})
	runBubble(t, "after_job_ended", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			decide(t, other, intentlog.Reject)
			require.Error(t, other.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
				_, err := j.Do(ctx, "charge", pay(1))
				return err
			}))
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, receipt.ReasonContradicted, heldFor(err))
		require.ErrorContains(t, err, "tx-1")
		reported(t, st, w, errors, receipt.ReasonContradicted)
	})
	runBubble(t, "different_reference", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			svc.next(respondLate("tx-2", func() {}))
			decide(t, other, intentlog.Resend)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 2, svc.effectCount("order/charge"))
		reported(t, st, w, errors, receipt.ReasonDuplicateEffect)
	})
	runBubble(t, "same_reference", func(t *testing.T) {
		svc, st, w, other, errors := setup(t)
		svc.next(respondLate("tx-1", func() {
			svc.next(respondLate("tx-1", func() {}))
			decide(t, other, intentlog.Resend)
		}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Zero(t, errors.Load())
		all, err := recovery.Recover(t.Context(), st.Reopen(), nil, nil)
		require.NoError(t, err)
		require.Empty(t, all)
		require.Equal(t, 1, countEvents(t, st, store.ActionConfirmed))
	})
}

func TestLoggerHoldReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		holds, herr := w.Holds(t.Context())
		require.NoError(t, herr)
		plan, perr := recovery.Recover(t.Context(), w.Log(), nil, nil)
		require.NoError(t, perr)
		for _, value := range []any{err, holds[0], plan[0]} {
			var text, json strings.Builder
			slog.New(slog.NewTextHandler(&text, nil)).Info("", "it", value)
			slog.New(slog.NewJSONHandler(&json, nil)).Info("", "it", []any{value})
			require.Contains(t, text.String(), "transport", "%T", value)
			require.Contains(t, json.String(), "transport", "%T", value)
		}
	})
}

// The log message has the outcome of a recovery, and no error if there was none.
func TestLoggerRecoveryOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		text := &strings.Builder{}
		down := true
		lookup := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if down {
				return nil, errReset
			}
			return svc.lookup(ctx, r)
		}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{Lookup: lookup}), func(o *worker.Options) {
			o.Logger = slog.New(slog.NewTextHandler(text, nil))
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
		down = false
		_, err = w.RunOnce(t.Context(), "order")
		require.NoError(t, err)
		require.NoError(t, w.Close()) // flushes the logger
		_, line, _ := strings.Cut(text.String(), "recovery attempt finished")
		require.Contains(t, line, "action=order/charge decision=Reconcile outcome=confirmed")
		require.NotContains(t, line, "error=")
	})
}

func TestFirstSendIsNotLoggedAsRecovery(t *testing.T) {
	var logged logLines
	w := open(t, memstore.New(nil), "w", (&fakeService{}).target(keysForDay), logged.option)
	require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
	_, err := w.RunOnce(t.Context())
	require.NoError(t, err)
	require.Len(t, logged.with(`"first attempt finished" action=order/charge outcome=confirmed`), 1)
	require.Empty(t, logged.with("recovery"))
}
