// Package sqltest contains the tests that both SQL stores must pass.
//
// The tests of pgstore import it, so it must not import sqlitestore. Otherwise go mod tidy would
// download SQLite for every user of pgstore. Tests that need SQLite belong in package sqlitetest.
package sqltest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Log is an empty log in a database that also contains an application table.
type Log struct {
	// Open opens the log as another process would. onOutcome may be nil. Its insert adds a
	// row to the program's table, in the transaction that it got.
	Open func(onOutcome OnOutcome, logger *slog.Logger) Store
	// Rows returns the committed rows of that table, in order. A row that begins with "dangling"
	// violates a foreign key, which is checked only by the commit.
	Rows func() []string
	// Transactions counts the transactions that onOutcome was called in.
	Transactions *Transactions
	// Enqueue executes the statement of the store's Enqueue.
	Enqueue func(job, action string, in intent.Intent) error
}

// OnOutcome is the option of that name, for any store.
type OnOutcome func(ctx context.Context, insert func(row string) error, o store.Outcome) error

// Store is a SQL store.
type Store interface {
	store.WorkerStore
	store.Purger
	store.UndeliveredLister
}

// Run tests Enqueue and OnOutcome.
func Run(t *testing.T, newLog func(*testing.T) Log) {
	for name, test := range map[string]func(*testing.T, Log){
		"every_outcome": everyOutcome, "callback_fails": callbackFails, "callback_hangs": callbackHangs,
		"shared_transactions": sharedTransactions, "failures_in_batch": failuresInBatch,
		"retry_while_behind": retryWhileBehind, "commit_fails": commitFails, "callback_never_returns": callbackNeverReturns,
		"other_process": otherProcess, "several_dispatchers": severalDispatchers, "no_callback": noCallback,
		"enqueue_existing_job": enqueueExistingJob, "enqueue_other_request": enqueueOtherRequest,
		"enqueue_time": enqueueTime,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newLog(t))
		})
	}
}

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 10*time.Millisecond)
}

// openWorker returns a worker whose service responds as the path of a request says.
func openWorker(t *testing.T, log store.WorkerStore) *worker.Worker {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch strings.TrimPrefix(r.URL.Path, "/mail") {
		case "/declined":
			w.WriteHeader(http.StatusPaymentRequired)
			fmt.Fprint(w, `{"message": "card expired"}`)
		case "/lost":
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, `{"message": "out of order"}`)
		case "/processing":
			fmt.Fprint(w, `{"id": "ch_1", "status": "processing"}`)
		default:
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, `{"id": "ch_1", "status": "paid"}`)
		}
	}))
	t.Cleanup(service.Close)
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{
		"pay":  {Base: service.URL, Contract: contract},
		"mail": {Base: service.URL + "/mail", InDoubt: intentlog.AtMostOnce},
	}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

var contract = receipt.Contract{
	HTTP:        receipt.HTTP{FinalStatuses: []int{402}},
	Reference:   "id",
	ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "processing": receipt.ErrPending, "failed": receipt.ErrRejected}),
}

var charge = intent.POST("pay", "/charges?a=%20", map[string]int{"amount": 1799}).WithHeader("Stripe-Version", "2026")

func pay(t *testing.T, w *worker.Worker, job, action string) {
	t.Helper()
	_, err := w.Do(t.Context(), job, action, charge)
	require.NoError(t, err)
}

// insertAction is an OnOutcome that adds a row with the action's ID.
func insertAction(_ context.Context, insert func(string) error, o store.Outcome) error {
	return insert(o.Job + "/" + o.Name)
}

func undelivered(t *testing.T, log Store) []store.UndeliveredOutcome {
	all, err := log.Undelivered(t.Context(), 1000)
	require.NoError(t, err)
	return all
}

func everyOutcome(t *testing.T, l Log) {
	outcomes := make(chan store.Outcome, 100)
	log := l.Open(func(_ context.Context, _ func(string) error, o store.Outcome) error {
		outcomes <- o
		return nil
	}, nil)
	w := openWorker(t, log)
	ctx := t.Context()
	const why = "by the statement"
	post := func(job, target, path string) { _, _ = w.Do(ctx, job, "charge", intent.POST(target, path, 1)) }
	resolve := func(verdict intentlog.Verdict) {
		holds, err := w.Holds(ctx)
		require.NoError(t, err)
		require.NoError(t, w.Resolve(ctx, holds[0].ID, intentlog.Resolution{Verdict: verdict, By: "ada", Why: why}))
	}

	expect := func(job, message string, want store.Outcome) {
		t.Helper()
		got := <-outcomes
		require.Equal(t, want.State == store.OutcomeConfirmed, got.Receipt != nil)
		require.Contains(t, got.Message, message)
		got.Receipt = nil
		got.Message = ""
		want.Job = job
		want.Name = "charge"
		require.Equal(t, want, got)
	}

	post("shop/paid", "pay", "/")
	expect("shop/paid", "", store.Outcome{State: store.OutcomeConfirmed, StatusCode: 201})
	post("declined", "pay", "/declined")
	expect("declined", "card expired", store.Outcome{State: store.OutcomeRejected, Reason: receipt.ReasonRejected, StatusCode: 402})
	post("given-up", "mail", "/lost")
	expect("given-up", "out of order", store.Outcome{State: store.OutcomeAbandoned, Reason: receipt.ReasonTransport, StatusCode: 500})

	post("found", "pay", "/lost")
	resolve(intentlog.Confirm)
	expect("found", "", store.Outcome{State: store.OutcomeConfirmed, By: "ada", Why: why})
	require.NoError(t, w.Report(ctx, "found", "charge", []byte(`{"id": "ch_1", "status": "paid"}`))) // no news
	post("not-found", "pay", "/lost")
	resolve(intentlog.Resend)
	post("not-found", "pay", "/lost")
	resolve(intentlog.Reject)
	expect("not-found", "out of order", store.Outcome{State: store.OutcomeRejected, Reason: receipt.ReasonRejected, StatusCode: 500, By: "ada", Why: why})

	late := charge
	late.Expires = time.Now().Add(-time.Hour)
	_, _ = w.Do(ctx, "late", "charge", late)
	expect("late", "expired at", store.Outcome{State: store.OutcomeRejected, Reason: receipt.ReasonExpired})
	require.NoError(t, l.Enqueue("withdrawn", "charge", charge))
	require.NoError(t, w.Cancel(ctx, "withdrawn", "charge", intentlog.Cancellation{By: "ada", Why: why}))
	expect("withdrawn", "", store.Outcome{State: store.OutcomeRejected, Reason: receipt.ReasonCanceled, By: "ada", Why: why})

	post("returned", "pay", "/processing") // pending is no outcome
	require.NoError(t, w.Report(ctx, "returned", "charge", []byte(`{"id": "ch_1", "status": "failed"}`)))
	expect("returned", "failed", store.Outcome{State: store.OutcomeRejected, Reason: receipt.ReasonRejected, StatusCode: 200})

	// A success after a rejection is a hold, and no outcome. Neither is letting the rejection
	// stand.
	require.NoError(t, w.Report(ctx, "returned", "charge", []byte(`{"id": "ch_1", "status": "paid"}`)))
	resolve(intentlog.Reject)
	require.NoError(t, w.Report(ctx, "not-found", "charge", []byte(`{"id": "ch_1", "status": "paid"}`)))
	resolve(intentlog.Confirm)
	expect("not-found", "", store.Outcome{State: store.OutcomeConfirmed, By: "ada", Why: why})

	// Closing the hold for a second effect doesn't repeat the confirmation.
	require.NoError(t, w.Report(ctx, "shop/paid", "charge", []byte(`{"id": "ch_2", "status": "paid"}`)))
	resolve(intentlog.Confirm)
	eventually(t, func() bool { return len(undelivered(t, log)) == 0 })
	require.Empty(t, outcomes)
}

// A callback that fails holds up only the later outcomes of its own job.
func callbackFails(t *testing.T, l Log) {
	var repaired atomic.Bool
	var logged LockedText
	log := l.Open(func(ctx context.Context, insert func(string) error, o store.Outcome) error {
		switch err := insertAction(ctx, insert, o); {
		case repaired.Load() || o.Name != "charge":
			return err
		case o.Job == "panics":
			panic("no such order")
		}
		return errors.New("no such order\x00\xff at https://erp.example/secret")
	}, slog.New(slog.NewTextHandler(&logged, nil)))
	w := openWorker(t, log)
	for _, job := range []string{"fails", "panics"} {
		pay(t, w, job, "charge")
		pay(t, w, job, "mail")
	}

	pay(t, w, "other", "mail")
	eventually(t, func() bool {
		all := undelivered(t, log)
		return len(all) < 2 || (len(all) == 2 && min(all[0].Failures, all[1].Failures) >= 3)
	})

	require.Len(t, undelivered(t, log), 2)
	require.Equal(t, []string{"other/mail"}, l.Rows())
	first := undelivered(t, log)[0]
	require.Equal(t, "fails/charge: no such order at https://erp.example/xxxxx", first.Job+"/"+first.Name+": "+first.LastError)
	require.Less(t, first.Failures, 10, "the store heeds the backoff")
	require.Regexp(t, `level=ERROR msg="OnOutcome failed" job=\w+ action=charge failures=3 error=".*no such order`, logged.String())
	require.Equal(t, "panic: no such order", undelivered(t, log)[1].LastError)

	require.ErrorIs(t, log.Delete(t.Context(), "fails"), store.ErrJobOpen)
	n, err := log.Expire(t.Context(), 0)
	require.NoError(t, err)
	require.Equal(t, 1, n, "only the other job")
	require.NoError(t, log.Purge(t.Context(), "panics"))

	repaired.Store(true)
	eventually(t, func() bool { return len(undelivered(t, log)) == 0 })
	require.Equal(t, []string{"other/mail", "fails/charge", "fails/mail"}, l.Rows())
	require.NoError(t, log.Delete(t.Context(), "fails"))
}

// LockedText collects what a logger writes. It is safe for concurrent use.
type LockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *LockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *LockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Receipts are recorded while a callback hangs, even if it ignores its context.
func callbackHangs(t *testing.T, l Log) {
	hanging := make(chan struct{})
	release := make(chan struct{})
	hang := sync.OnceFunc(func() {
		close(hanging)
		<-release
	})

	log := l.Open(func(ctx context.Context, insert func(string) error, o store.Outcome) error {
		err := insertAction(ctx, insert, o)
		hang()
		return err
	}, nil)
	w := openWorker(t, log)
	pay(t, w, "first", "charge")
	<-hanging
	want := []string{"first/charge"}
	for i := range 40 {
		pay(t, w, fmt.Sprint("job-", i), "charge")
		want = append(want, fmt.Sprint("job-", i, "/charge"))
	}
	close(release)
	eventually(t, func() bool { return len(undelivered(t, log)) == 0 })
	require.ElementsMatch(t, want, l.Rows())
}

// A process without the callback, such as intentctl, leaves its outcomes to those that have it.
func otherProcess(t *testing.T, l Log) {
	tool := l.Open(nil, nil)
	require.NoError(t, l.Open(insertAction, nil).Close())
	w := openWorker(t, tool)
	pay(t, w, "order-1", "charge")
	require.Len(t, undelivered(t, tool), 1)
	require.NoError(t, l.Open(insertAction, nil).Close())
	require.Equal(t, []string{"order-1/charge"}, l.Rows(), "Close delivers what is due")

	l.Open(insertAction, nil)
	pay(t, w, "order-2", "charge")
	eventually(t, func() bool { return len(l.Rows()) == 2 })
}

func severalDispatchers(t *testing.T, l Log) {
	logs := []Store{l.Open(insertAction, nil), l.Open(insertAction, nil)}
	workers := []*worker.Worker{openWorker(t, logs[0]), openWorker(t, logs[1])}
	var want []string
	for action := range 20 {
		for job := range 3 {
			pay(t, workers[(action+job)%2], fmt.Sprint("job-", job), fmt.Sprintf("%02d", action))
			want = append(want, fmt.Sprintf("job-%d/%02d", job, action))
		}
	}

	eventually(t, func() bool { return len(undelivered(t, logs[0])) == 0 })
	got := l.Rows()
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:len("job-0")], b[:len("job-0")]) })
	require.Equal(t, slices.Sorted(slices.Values(want)), got, "each once, and in order for each job")
}

func noCallback(t *testing.T, l Log) {
	log := l.Open(nil, nil)
	pay(t, openWorker(t, log), "order", "charge")
	require.Empty(t, undelivered(t, log))
}

// JobOf reads a job, and checks that its entry in the index is what its events say.
func JobOf(t *testing.T, log store.WorkerStore, id string) *history.Job {
	t.Helper()
	h, err := log.Load(t.Context(), id)
	require.NoError(t, err)
	j, err := history.Read(&h)
	require.NoError(t, err)
	entries, err := log.List(t.Context(), store.Filter{Contains: id})
	require.NoError(t, err)
	if len(entries) > 0 {
		want := j.Index()
		got := entries[0].Index
		require.Equal(t, []any{want.State, want.Worker, want.Target, want.Reason}, []any{got.State, got.Worker, got.Target, got.Reason})
		require.Equal(t, j.Events, entries[0].Events)
	} else {
		require.True(t, j.Events == 0 || j.Over())
	}
	return j
}

// enqueueExistingJob adds to jobs in every state.
func enqueueExistingJob(t *testing.T, l Log) {
	log := l.Open(nil, nil)
	for name, types := range map[string][]string{
		"under-way": {store.ActionRequested},
		"over":      {store.ActionRequested, store.ActionConfirmed},
		"held":      {store.ActionRequested, store.HoldUnknown},
		"completed": {store.Completed},
		"program":   {store.ComputeStarted},
	} {
		h := store.History{Job: name}
		var events []store.Event
		for i, typ := range append([]string{store.Started}, types...) {
			step := int32(i + 1)
			e := store.Event{JobID: name, EventID: ids.Event(name, 1, "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01", step), Attempt: 1, Step: step, Type: typ}
			if typ == store.ActionRequested || typ == store.ActionConfirmed || typ == store.HoldUnknown {
				e.ActionID = name + "/charge"
				e.PayloadDigest = intent.Digest(charge.Payload)
			}
			switch typ {
			case store.Started:
				e.Detail = fmt.Sprintf(`{"worker":"w","program":%t}`, name == "program" || name == "completed")
			case store.ActionRequested:
				r := history.Request{Intent: charge, Terms: history.Terms{KeyTTL: time.Hour}}
				r.Action = e.ActionID
				if name == "held" {
					r.Also = http.Header{"Accept": {"*/*"}}
				}
				var err error
				e.Detail, err = r.Encode()
				require.NoError(t, err)
			case store.ActionConfirmed:
				e.Detail = fmt.Sprintf(`{"action_id":%q,"payload_digest":%q}`, e.ActionID, e.PayloadDigest)
			case store.HoldUnknown:
				e.Detail = `{"reason":"transport"}`
			case store.ComputeStarted:
				e.Detail = `{"name":"price"}`
			}
			events = append(events, e)
			h.Records = append(h.Records, store.Record{CommitMS: 1, Event: e})
		}

		index, err := history.IndexOf(&h)
		require.NoError(t, err)
		_, err = log.Append(t.Context(), name, store.Head{}, events, index)
		require.NoError(t, err)
		for _, action := range []string{"mail", "refund", "mail"} {
			require.NoError(t, l.Enqueue(name, action, charge), name)
		}
		if types[0] == store.ActionRequested { // as a worker has recorded it
			require.NoError(t, l.Enqueue(name, "charge", charge), name)
		}
		after := JobOf(t, log, name)
		require.EqualValues(t, len(events)+2, after.Events, name)
		require.NotNil(t, after.Open(), name)
	}
}

// enqueueTime checks the time of a request whose events the database has written by itself.
func enqueueTime(t *testing.T, l Log) {
	log := l.Open(nil, nil)
	begun := time.Now().Add(-time.Millisecond) // The log's times are rounded.
	require.NoError(t, l.Enqueue("order", "charge", charge))
	ended := time.Now().Add(time.Millisecond)

	decisions, err := recovery.Recover(t.Context(), log, nil, &recovery.Options{Targets: intentlog.Targets{"pay": {}}})
	require.NoError(t, err)
	require.Len(t, decisions, 1)
	require.WithinRange(t, decisions[0].Recorded, begun, ended)

	claim, err := decisions[0].Apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, decisions[0].Recorded, claim.Recorded)
}

func enqueueOtherRequest(t *testing.T, l Log) {
	log := l.Open(nil, nil)
	for _, action := range []string{"first", "second"} {
		require.NoError(t, l.Enqueue("order", action, charge))
		require.NoError(t, l.Enqueue("order", action, charge))
		body := charge
		path := charge
		method := charge
		target := charge
		bare := charge
		body.Payload = nil
		path.Path = "/charges"
		method.Method = "PUT"
		target.Target = "mail"
		bare.Header = nil
		for _, changed := range []intent.Intent{body, path, method, target, bare, charge.WithHeader("Z-Account", "2"), charge.WithHeader("Account", "2")} {
			require.Error(t, l.Enqueue("order", action, changed))
		}
	}

	binary := intent.POST("pay", "/", []byte{0, 0xff})
	require.NoError(t, l.Enqueue("order", "binary", binary))
	require.ErrorIs(t, l.Enqueue("order 1", "charge", charge), intent.ErrInvalid)
	require.ErrorIs(t, l.Enqueue("order", "third", charge.WithAction("order", "fourth")), intent.ErrInvalid)
	require.ErrorIs(t, l.Enqueue("order", "third", charge.WithHeader("Authorization", "x")), intent.ErrInvalid)
	require.Len(t, JobOf(t, log, "order").Actions, 3)
	_, err := openWorker(t, log).Do(t.Context(), "order", "binary", binary)
	require.NoError(t, err)
	require.True(t, JobOf(t, log, "order").Over())
}
