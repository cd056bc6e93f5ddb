package sqltest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Transactions counts the different transactions that OnOutcome has been given.
type Transactions struct{ seen sync.Map }

// Add notes a transaction.
func (c *Transactions) Add(tx any) { c.seen.Store(tx, true) }

// Count returns the number of different transactions so far.
func (c *Transactions) Count() (n int) {
	for range c.seen.Range {
		n++
	}
	return n
}

// Confirm records a confirmed action "charge" as the only one of a new job.
func Confirm(t *testing.T, log store.WorkerStore, job string) {
	t.Helper()
	action := ids.Action(job, "charge")
	events := []store.Event{
		{JobID: job, EventID: job + "/1", Attempt: 1, Step: 1, Type: store.ActionRequested, ActionID: action, Detail: "{}"},
		{
			JobID: job, EventID: job + "/2", Attempt: 1, Step: 2, Type: store.ActionConfirmed, ActionID: action,
			Detail: history.EncodeReceipt(action, "", &receipt.Receipt{}),
		},
	}
	_, err := log.Append(t.Context(), job, store.Head{}, events, store.Index{State: store.Ended})
	require.NoError(t, err)
}

// backlog leaves 100 healthy outcomes undelivered, with those of the odd jobs spread among them.
// It returns the rows that insertAction adds for the healthy ones.
func backlog(t *testing.T, l Log, odd ...string) (rows []string) {
	require.NoError(t, l.Open(insertAction, nil).Close()) // the log now notes outcomes
	log := l.Open(nil, nil)
	for i := range 100 {
		job := fmt.Sprintf("job-%02d", i)
		Confirm(t, log, job)
		rows = append(rows, job+"/charge")

		if k := i/10 - 2; i%10 == 0 && k >= 0 && k < len(odd) {
			Confirm(t, log, odd[k])
		}
	}
	return rows
}

// awaitFailures waits until only n outcomes are undelivered, and each of them has failed. It
// returns their last errors by job.
func awaitFailures(t *testing.T, log Store, n int) map[string]string {
	t.Helper()
	eventually(t, func() bool {
		all := undelivered(t, log)
		return len(all) <= n && !slices.ContainsFunc(all, func(o store.UndeliveredOutcome) bool { return o.Failures == 0 })
	})

	causes := map[string]string{}
	for _, o := range undelivered(t, log) {
		causes[o.Job] = o.LastError
	}
	require.Len(t, causes, n)
	return causes
}

func sharedTransactions(t *testing.T, l Log) {
	want := backlog(t, l)
	awaitFailures(t, l.Open(insertAction, nil), 0)

	require.ElementsMatch(t, want, l.Rows())
	require.Less(t, l.Transactions.Count(), len(want)*3/4)
}

// A failed outcome is retried when its backoff ends, and its job's next outcome follows, although
// others have been waiting for longer.
func retryWhileBehind(t *testing.T, l Log) {
	const others = 200
	require.NoError(t, l.Open(insertAction, nil).Close()) // the log now notes outcomes
	log := l.Open(nil, nil)
	w := openWorker(t, log)
	pay(t, w, "flaky", "charge")
	pay(t, w, "flaky", "mail")
	for i := range others {
		Confirm(t, log, fmt.Sprint("job-", i))
	}

	var hasFailed, hasCaughtUp atomic.Bool
	awaitFailures(t, l.Open(func(ctx context.Context, insert func(string) error, o store.Outcome) error {
		switch {
		case o.Job == "flaky" && !hasFailed.Load():
			hasFailed.Store(true)
			return errors.New("deadlock detected")
		case o.Job == "flaky":
			hasCaughtUp.Store(o.Name == "mail")
		case !hasCaughtUp.Load():
			time.Sleep(100 * time.Millisecond) // so the backlog outlasts the backoff many times over
		}
		return insertAction(ctx, insert, o)
	}, nil), 0)

	rows := l.Rows()
	require.Len(t, rows, others+2)
	require.Less(t, slices.Index(rows, "flaky/mail"), others*3/4)
}

type orderError struct{ cause error }

func (e *orderError) Error() string { return e.cause.Error() }
func (e *orderError) Unwrap() error { return e.cause }

// However a call fails, only its own writes are undone, and the other calls aren't repeated.
func failuresInBatch(t *testing.T, l Log) {
	want := backlog(t, l, "error", "typed-nil", "panic", "goexit", "bad-error")
	var calls sync.Map
	log := l.Open(func(ctx context.Context, insert func(string) error, o store.Outcome) error {
		if err := insertAction(ctx, insert, o); err != nil {
			return err
		}

		switch o.Job {
		case "error":
			return errors.New("no such order")
		case "typed-nil":
			return (*orderError)(nil)
		case "panic":
			panic((*orderError)(nil))
		case "goexit":
			runtime.Goexit()
		case "bad-error":
			return &orderError{}
		}

		if _, again := calls.LoadOrStore(o.Job, true); again {
			t.Errorf("OnOutcome was called again for %s", o.Job)
		}
		return nil
	}, nil)

	causes := awaitFailures(t, log, 5)
	require.ElementsMatch(t, want, l.Rows())
	require.Equal(t, "no such order", causes["error"])
	require.Contains(t, causes["typed-nil"], "returned a nil *sqltest.orderError")
	require.Contains(t, causes["panic"], "panic")
	require.Contains(t, causes["goexit"], "runtime.Goexit")
	require.Contains(t, causes["bad-error"], "PANIC")
}

// A write that is refused only by the commit counts against its own outcome, and no other.
func commitFails(t *testing.T, l Log) {
	want := backlog(t, l, "dangling-1", "dangling-2")
	var logged LockedText
	log := l.Open(insertAction, slog.New(slog.NewTextHandler(&logged, nil)))

	causes := awaitFailures(t, log, 2)
	require.ElementsMatch(t, want, l.Rows())
	require.Contains(t, strings.ToLower(causes["dangling-1"]), "foreign key")
	require.Contains(t, strings.ToLower(causes["dangling-2"]), "foreign key")
	require.NotContains(t, logged.String(), "job=job-")
}

// A call that never returns, and ignores its context, has failed. It holds up neither the
// outcomes of other jobs nor Close, and what it writes later is never committed.
func callbackNeverReturns(t *testing.T, l Log) {
	want := backlog(t, l, "hangs")
	release := make(chan struct{})
	late := make(chan error, 100)
	var logged LockedText
	log := l.Open(func(ctx context.Context, insert func(string) error, o store.Outcome) error {
		err := insertAction(ctx, insert, o)
		if o.Job == "hangs" {
			<-release
			late <- insert("late")
		}
		return err
	}, slog.New(slog.NewTextHandler(&logged, nil)))
	releaseAll := sync.OnceFunc(func() { close(release) })
	defer releaseAll()

	causes := awaitFailures(t, log, 1)
	require.Contains(t, causes["hangs"], "OnOutcome did not return within")
	require.Contains(t, logged.String(), `msg="OnOutcome failed" job=hangs`)

	pay(t, openWorker(t, l.Open(nil, nil)), "afterward", "charge")
	awaitFailures(t, log, 1)
	require.NoError(t, log.Close())

	releaseAll()
	require.Error(t, <-late)
	require.ElementsMatch(t, append(want, "afterward/charge"), l.Rows())
}
