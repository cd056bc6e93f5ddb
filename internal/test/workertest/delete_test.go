package workertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// Only finished jobs are deleted (guarantee 10).
func TestDeleteJobs(t *testing.T) {
	runBubble(t, "other_jobs_stay", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w, other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})), open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		for i := range 4 {
			_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
			require.NoError(t, err)
		}
		for _, id := range []string{jobID(3), jobID(1), "unknown"} { // including the newest job
			require.NoError(t, w.DeleteJobs(t.Context(), id))
			require.NoError(t, other.DeleteJobs(t.Context(), id))
		}
		for i, left := range []bool{true, false, true, false} {
			require.Equal(t, left, countJobEvents(t, w, jobID(i)) > 0)
			require.Equal(t, left, countJobEvents(t, other, jobID(i)) > 0)
		}
		for _, w := range []*intentlog.Worker{w, other} {
			_, err := w.Do(t.Context(), jobID(0), "charge", pay(1))
			require.NoError(t, err)
		}
		require.Equal(t, 4, svc.sent())
	})
	runBubble(t, "job_held", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st, "w", svc.next(loseResponse).target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held)
		require.ErrorIs(t, w.DeleteJobs(t.Context(), "order", "unknown"), intentlog.ErrJobActive)
		require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Confirm, "ada", "on the statement"))
		require.NoError(t, w.DeleteJobs(t.Context(), "order"))
		require.Zero(t, countJobEvents(t, w, "order"))
	})
	runBubble(t, "job_running", func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			require.ErrorIs(t, w.DeleteJobs(ctx, "order"), intentlog.ErrJobActive)
			_, err := j.Do(ctx, "charge", pay(1))
			return err
		}))
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "in_doubt_append", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		log := newHookStore(st)
		a, other := open(t, log, "a", svc.target(receipt.Contract{})), open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		log.onAppend(func([]store.Event, func() error) error { return errReset })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := a.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
		_, err = other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.NoError(t, other.DeleteJobs(t.Context(), "order"))
		log.onAppend(nil)
		_, err = a.Receipt(t.Context(), "order", "charge")
		require.ErrorIs(t, err, receipt.ErrAbsent)
		_, err = a.Recover(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "late_receipt_of_other_job", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		a, other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{})), open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(func(ctx context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			do() // meanwhile an operator rejects the action, and another job is deleted
			_, err := other.Recover(ctx)
			require.NoError(t, err)
			holds, err := other.Holds(ctx)
			require.NoError(t, err)
			require.NoError(t, other.Resolve(ctx, holds[0].ID, intentlog.Reject, "ada", "not on the statement"))
			_, err = other.Do(ctx, "another", "charge", pay(1))
			require.NoError(t, err)
			_, err = a.Do(ctx, "a-third", "charge", pay(1))
			require.NoError(t, err)
			require.NoError(t, other.DeleteJobs(ctx, "another"))
			_, err = a.Do(ctx, "a-fourth", "charge", pay(1))
			require.NoError(t, err)
			return &receipt.Receipt{Reference: "tx"}, nil
		})
		_, err := a.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		all, err := other.Recover(t.Context())
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, receipt.ReasonDuplicateEffect, all[0].Reason)
	})
	runBubble(t, "with_retention", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w, err := intentlog.Open(t.Context(), st, &intentlog.Options{Retention: time.Hour, Targets: intentlog.Targets{"bank": svc.target(receipt.Contract{})}})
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
		require.Zero(t, countJobEvents(t, w, "job-a-old"), "older than Retention")
		require.NotZero(t, countJobEvents(t, w, "job-h-old"))
	})
}

// Two workers run jobs, and each deletes the other's jobs as soon as they finish.
func TestDeleteJobsConcurrent(t *testing.T) {
	svc, st := &fakeService{}, memstore.New()
	workers := []*intentlog.Worker{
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
				wg.Go(func() {
					if err := workers[1-i].DeleteJobs(t.Context(), id); err != nil {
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
			require.Zero(t, countJobEvents(t, w, fmt.Sprint(jobID(i), n)))
		}
	}
}

// A deleted job leaves no trace in the log's files.
func TestDeleteJobsErasesData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "intents.db")
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	w := open(t, st, "w", (&fakeService{}).target(receipt.Contract{}))
	for _, id := range []string{"order-of-ada", "order-of-bob"} {
		_, err := w.Do(t.Context(), id, "charge", pay(1))
		require.NoError(t, err)
	}
	require.NoError(t, w.DeleteJobs(t.Context(), "order-of-ada"))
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
