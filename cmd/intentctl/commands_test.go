package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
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
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// file is a SQLite log on which tests run intentctl.
type file struct {
	t    *testing.T
	path string
	*sqlitestore.Store
}

func filled(t *testing.T, n int) file {
	path := filepath.Join(t.TempDir(), "intents.db")
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	require.NoError(t, holds.Fill(t.Context(), st, n))
	return file{t, path, st}
}

// run runs a command that must end with the given status, and returns its output.
func (f file) run(ctx context.Context, want exitStatus, command string) string {
	f.t.Helper()
	var out bytes.Buffer
	status := run(ctx, append(strings.Fields(command), "--log", f.path), &out, &out)
	require.Equal(f.t, want, status, "%s: %s", command, &out)
	return out.String()
}

// backdate makes all events of a SQLite log two minutes older, so that its jobs can be deleted.
func backdate(path string) error {
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(10000)")
	if err != nil {
		return err
	}
	defer db.Close()

	_, err = db.Exec("UPDATE intentlog_job_events SET commit_ms = commit_ms - 120000, checksum = checksum - 120000")
	return err
}

// interrupting is a log that interrupts intentctl when it appends.
type interrupting struct {
	store.WorkerStore
	interrupt func()
}

func (l interrupting) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	l.interrupt()
	return l.WorkerStore.Append(ctx, job, after, events, x)
}

func TestConfirmInterrupted(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	log := interrupting{filled(t, 1001).Store, interrupt}
	var out bytes.Buffer
	r := &resolver{
		tool: &tool{stdout: &out}, older: "1s", count: 601, until: instant{time.Now()},
		ruling: rulings.Ruling{Verdict: history.Confirm, By: "ada", Why: "seen"},
	}
	require.Equal(t, exitFailure, r.resolve(ctx, log, nil))
	left, err := log.List(t.Context(), store.Filter{States: []store.State{store.Held}, Limit: 2000})
	require.NoError(t, err)
	require.NotEmpty(t, left)
	require.Contains(t, out.String(), fmt.Sprintf("Interrupted: %d decisions saved, %d skipped.\n", 1001-len(left), len(left)))
}

// testInterventions cancels, reports and deletes a damaged job, in a log without a running worker.
func testInterventions(t *testing.T, log store.WorkerStore, ctl func(want exitStatus, args ...string) string) {
	t.Helper()
	say := func(want exitStatus, command string) string { t.Helper(); return ctl(want, strings.Fields(command)...) }
	require.NoError(t, holds.Pending(t.Context(), log, 2))
	require.NoError(t, holds.Outage(t.Context(), log, 1))
	require.Regexp(t, `transfer-1 +payout +Pending.*bank/tenant-0001.*\n +Reference: po_1; Pending since: .*; Next check: .*; Overdue: `, say(exitOK, "list --state pending --job transfer"))
	require.Contains(t, say(exitOK, "trace transfer-1"), "Next check")
	require.Contains(t, say(exitFailure, "cancel transfer-0 --by ada --why unwanted"), "a request may have arrived")
	require.Contains(t, say(exitFailure, "report succeeded transfer-0 --by ada --reference po_9"), `has the reference "po_0"`)
	require.Equal(t, "transfer-0/payout: Done\n", say(exitOK, "report succeeded transfer-0 --by ada"))
	require.Contains(t, say(exitFailure, "report failed transfer-0 --by ada"), "report contradicts the log")
	require.Equal(t, "transfer-1/payout: Refused\n", say(exitOK, "report failed transfer-1 payout --by ada --message closed"))
	require.Equal(t, "payout-0/payout: Canceled\n", say(exitOK, "cancel payout-0 --by ada --why unwanted"))

	damaged := store.Event{JobID: "broken", Attempt: 1, Step: 1, Type: store.Started, Detail: "{"}
	damaged.EventID = ids.Event("broken", 1, "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01", 1)
	_, err := log.Append(t.Context(), "broken", store.Head{}, []store.Event{damaged}, store.Index{})
	require.NoError(t, err)
	say(exitFailure, "verify")
	say(exitOK, "delete broken --damaged --yes")
	require.Contains(t, say(exitOK, "verify"), "1 canceled")
}

func TestInterventions(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	testInterventions(t, f.Store, func(want exitStatus, args ...string) string { return f.run(t.Context(), want, strings.Join(args, " ")) })
}

func TestCancelJob(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	w, err := worker.Open(t.Context(), f.Store, &worker.Options{Targets: intentlog.Targets{"bank": {Base: "https://bank.example"}}})
	require.NoError(t, err)
	defer w.Close()
	for _, action := range [][2]string{{"j", "pay"}, {"j", "mail"}, {"invoice-0", "mail"}} {
		require.NoError(t, w.Enqueue(t.Context(), action[0], action[1], intent.POST("bank", "/", 1)))
	}
	const by = " --by ada --why unwanted"
	require.Contains(t, f.run(t.Context(), exitFailure, "report succeeded j --by ada"), "name one of them: j/pay, j/mail", "a repeated report would confirm the next one")
	require.Contains(t, f.run(t.Context(), exitFailure, "cancel j refund"+by), `action not found: "j/refund"`)
	require.Equal(t, "j/mail: Canceled\nj/pay: Canceled\n", f.run(t.Context(), exitOK, "cancel j"+by))
	require.Contains(t, f.run(t.Context(), exitFailure, "cancel invoice-0"+by), `"invoice-0/payout": a request may have arrived`)
	require.Contains(t, f.run(t.Context(), exitOK, "cancel invoice-0/mail"+by), "This decision was already saved.")
}

func TestOperatorNames(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	for _, command := range []string{"confirm invoice-0 --why seen", "cancel invoice-0 --why unwanted", "report failed invoice-0", "serve"} {
		for _, name := range []string{"\u200b", "ada\x1b[2J", "setting"} {
			require.Contains(t, f.run(t.Context(), exitUsage, command+" --by "+name), "operator's name")
		}
	}
}

// Whoever can write to the log or its index can't move the operator's cursor, nor forge a line.
func TestEscaping(t *testing.T) {
	t.Parallel()
	const hostile = "\x1b[2J\u202e\nforged"
	f := filled(t, 0)
	damaged := store.Event{JobID: "j" + hostile, EventID: hostile, Attempt: 1, Step: 1, Type: store.Started, Detail: hostile}
	_, err := f.Append(t.Context(), damaged.JobID, store.Head{}, []store.Event{damaged}, store.Index{State: store.Held, Target: "bank/" + hostile, Reason: hostile})
	require.NoError(t, err)
	for _, args := range [][]string{
		{"list"}, {"list", "--json"}, {"list", "--csv"}, {"find", "j"}, {"verify"}, {"trace", damaged.JobID}, {"trace", "--json", damaged.JobID}, {"delete", "--damaged", "--yes", damaged.JobID},
	} {
		var out bytes.Buffer
		run(t.Context(), append(args, "--log", f.path), &out, &out)
		require.Contains(t, out.String(), "forged", args)
		require.NotRegexp(t, "\x1b|\u202e|\nforged", out.String(), args)
	}
	f.run(t.Context(), exitOK, "verify")
}

func TestListTenants(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	require.NoError(t, holds.Pending(t.Context(), f.Store, 1000))
	require.Equal(t, "0 jobs need a decision, 0 may resolve automatically. 0 jobs are in progress, 1,000 are pending.\n", f.run(t.Context(), exitOK, "list"))
	require.NoError(t, holds.Outage(t.Context(), f.Store, 1000))
	out := f.run(t.Context(), exitAttention, "list --target bank")
	require.Contains(t, out, "Bank, 1,000 targets (unreachable): 1,000 jobs")
	require.Equal(t, 1, strings.Count(out, "(unreachable)"))
	out = f.run(t.Context(), exitAttention, "list --target bank/tenant-001*")
	require.Equal(t, 10, strings.Count(out, " bank/tenant-001"))
	require.Equal(t, 10, strings.Count(out, "On hold"))
	f.run(t.Context(), exitUsage, "reject --target bank/tenant-001")
}

// OnOutcome gets each kind of outcome that intentctl records.
func TestOnOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 6)
		outcomes := make(chan string, 10)
		log, err := sqlitestore.Open(t.Context(), f.path, &sqlitestore.Options{OnOutcome: func(_ context.Context, _ *sql.Tx, o store.Outcome) error {
			outcomes <- fmt.Sprint(o.Job, " ", o.State, " ", o.By, " ", string(o.Reason))
			return nil
		}})
		require.NoError(t, err)
		defer log.Close()
		for command, want := range map[string]string{
			"confirm invoice-0 --why seen":   "invoice-0 confirmed ada",
			"reject notice-1 --why absent":   "notice-1 rejected ada",
			"report succeeded order-2":       "order-2 confirmed ada",
			"cancel parcel-3 --why unwanted": "parcel-3 rejected ada canceled",
			"report failed entry-4":          "entry-4 rejected ada rejected",
		} {
			f.run(t.Context(), exitOK, command+" --by ada")
			time.Sleep(time.Minute)
			require.Len(t, outcomes, 1, command)
			require.Contains(t, <-outcomes, want)
		}
	})
}

// intentctl shows when OnOutcome fails.
func TestListUndeliveredOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 1)
		var repaired atomic.Bool
		var got store.Outcome
		start := func() *sqlitestore.Store {
			st, err := sqlitestore.Open(t.Context(), f.path, &sqlitestore.Options{OnOutcome: func(_ context.Context, _ *sql.Tx, o store.Outcome) error {
				if !repaired.Load() {
					return errors.New("no such invoice")
				}
				got = o
				return nil
			}})
			require.NoError(t, err)
			return st
		}
		require.NoError(t, start().Close())
		f.run(t.Context(), exitOK, "confirm invoice-0 --by ada --why seen --reference tx_7")
		f.run(t.Context(), exitOK, "list")
		time.Sleep(time.Hour)
		require.Contains(t, f.run(t.Context(), exitAttention, "list"), "Is the program that handles outcomes running?")
		st := start()
		time.Sleep(time.Minute)
		require.Regexp(t, `The outcome of invoice-0/\w+ has not reached .* outcome handler failed \d times: no such invoice`, f.run(t.Context(), exitAttention, "list"))
		require.Contains(t, f.run(t.Context(), exitFailure, "delete invoice-0 --yes"), "not yet delivered")
		repaired.Store(true)
		time.Sleep(5 * time.Minute)
		f.run(t.Context(), exitOK, "list")
		require.NoError(t, st.Close())
		require.Equal(t, "ada tx_7", got.By+" "+got.Receipt.Reference)
	})
}

// In a backup, requests that were sent after it was made look unsent.
func TestRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		start := func(log store.WorkerStore) *worker.Worker {
			w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
				Contract: receipt.Contract{KeyTTL: 24 * time.Hour},
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					sent.Add(1)
					return &receipt.Receipt{}, nil
				},
			}}})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, w.Close()) })
			return w
		}
		f := filled(t, 0)
		payout := intent.POST("bank", "/", nil)
		w := start(f.Store)
		const many = store.MaxEvents + 1
		for i := range many {
			require.NoError(t, w.Enqueue(t.Context(), "batch", fmt.Sprint("pay-", i), payout))
		}
		require.NoError(t, w.Enqueue(t.Context(), "single", "pay", payout))
		copied := file{t: t, path: filepath.Join(t.TempDir(), "copy.db")}
		require.NoError(t, f.Backup(t.Context(), copied.path))
		_, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, many+1, sent.Swap(0))
		require.NoError(t, w.Close())
		time.Sleep(48 * time.Hour) // the bank has forgotten the keys

		require.Contains(t, copied.run(t.Context(), exitOK, "restored"), "66 requests would be put on hold")
		require.Contains(t, copied.run(t.Context(), exitOK, "restored --yes"), "66 requests were put on hold")
		require.Contains(t, copied.run(t.Context(), exitOK, "restored --yes"), "0 requests were put on hold")
		require.Contains(t, copied.run(t.Context(), exitAttention, "list --reason restored"), "2 jobs need a decision")
		log, err := sqlitestore.Open(t.Context(), copied.path, nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, log.Close()) })
		w = start(log)
		go w.Run(t.Context())
		time.Sleep(10 * time.Minute)
		_, err = w.Do(t.Context(), "single", "pay", payout)
		require.ErrorAs(t, err, new(*intentlog.HeldError), "as when a queue delivers the job again")
		copied.run(t.Context(), exitOK, "confirm batch/pay-0 --by ada --why seen")
		time.Sleep(10 * time.Minute)
		require.Zero(t, sent.Load())

		copied.run(t.Context(), exitOK, "retry batch/pay-1 --by ada --why absent")
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 1, sent.Load(), "only the request that the operator allowed")
		copied.run(t.Context(), exitOK, "verify")
	})
}

// A damaged job can't end, so the operator deletes it.
func TestDeleteDamagedJob(t *testing.T) {
	t.Parallel()
	f := filled(t, 1)
	db, err := sql.Open("sqlite", f.path)
	require.NoError(t, err)
	defer db.Close()
	begin := func(job, claim, request string) {
		events := []store.Event{{Type: store.Started, Detail: claim}, {Type: store.ActionRequested, ActionID: job + "/pay", PayloadDigest: intent.Digest(nil), Detail: request}}
		for i := range events {
			e := &events[i]
			e.JobID = job
			e.Attempt = 1
			e.Step = int32(i + 1)
			e.EventID = ids.Event(job, 1, "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01", e.Step)
		}
		_, err := f.Append(t.Context(), job, store.Head{}, events, store.Index{Target: "bank"})
		require.NoError(t, err)
	}
	const request = "intentlog/1 POST bank /\n\n"
	begin("malformed", "{", request)
	begin("header", "{}", "intentlog/1 POST bank /\nNote: a\u00a0\n\n")
	begin("checksum", "{}", request)
	begin("eventless", "{}", request)
	begin("newer", "{}", "intentlog/2 POST bank /\n\n")
	_, err = db.Exec("UPDATE intentlog_job_events SET checksum = 0 WHERE job_id = 'checksum'; DELETE FROM intentlog_job_events WHERE job_id = 'eventless'")
	require.NoError(t, err)
	for _, job := range []string{"malformed", "header", "checksum", "eventless"} {
		require.Contains(t, f.run(t.Context(), exitFailure, "verify"), job)
		require.Contains(t, f.run(t.Context(), exitFailure, "delete --yes "+job), "add --damaged")
		require.Contains(t, f.run(t.Context(), exitOK, "delete --damaged "+job), "Nothing was done")
		require.Contains(t, f.run(t.Context(), exitOK, "delete --damaged --yes "+job), "no longer in the log")
	}
	require.NoError(t, backdate(f.path))
	for _, job := range []string{"invoice-0", "newer"} {
		require.Contains(t, f.run(t.Context(), exitFailure, "delete --damaged --yes "+job), "job is still open")
	}
	require.NoError(t, f.Purge(t.Context(), "newer"))
	f.run(t.Context(), exitOK, "verify")
}

func TestRecoverNeedsDecision(t *testing.T) {
	t.Parallel()
	f := filled(t, 2)
	require.NoError(t, f.Close())
	f.run(t.Context(), exitOK, "recover notice-1")
	require.Contains(t, f.run(t.Context(), exitAttention, "list"), "2 jobs need a decision")
}

func TestFindExport(t *testing.T) {
	t.Parallel()
	require.Equal(t, 1+120, strings.Count(filled(t, 300).run(t.Context(), exitOK, "find invoice --csv"), "\n"))
}

// A request that no worker is sending needs attention, even though it isn't on hold.
func TestListNoWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 1)
		require.NoError(t, f.Close())
		f.run(t.Context(), exitOK, "retry invoice-0 --by ada --why absent")
		f.run(t.Context(), exitOK, "list")
		time.Sleep(time.Hour)
		require.Contains(t, f.run(t.Context(), exitAttention, "list"), "1 job for Bank: processing is 1 h behind. The target's limits may be pacing a large batch.")
	})
}

// A running worker keeps postponing a damaged job, so that it is never overdue.
func TestListDamagedJob(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	damaged := store.Event{JobID: "j", EventID: "j/1", Attempt: 1, Step: 1, Type: store.Started, Detail: "{"}
	_, err := f.Append(t.Context(), "j", store.Head{}, []store.Event{damaged}, store.Index{Target: "bank", Since: time.Now().Add(-time.Hour), Wait: time.Hour})
	require.NoError(t, err)
	for _, command := range []string{"list", "list --reason corrupt_history"} {
		require.Contains(t, f.run(t.Context(), exitAttention, command), "Job j cannot be read")
	}
}

// unscannable is a log that can't be read to its end.
type unscannable struct{ store.WorkerStore }

func (unscannable) Scan(context.Context, bool, func(store.History) error) error {
	return errors.New("connection lost")
}

// The counts of a partial scan must not be printed as if they were those of the whole log.
func TestVerifyStopped(t *testing.T) {
	t.Parallel()
	err := verify(t.Context(), &tool{}, unscannable{})
	require.EqualError(t, err, "stopped after 0 events: connection lost")
}

// Without their labels, the key would look like a field named "body", and the worker's ID like a
// stray word.
func TestTraceLabels(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	in := intent.POST("desk", "/tickets", []byte("Ref: order/ticket")).WithAction("order", "ticket")
	claim, err := recovery.Record(t.Context(), f.Store, in, intentlog.Target{}, nil)
	require.NoError(t, err)
	require.Error(t, claim.Finish(t.Context(), nil, io.ErrUnexpectedEOF))

	out := f.run(t.Context(), exitOK, "trace order")
	require.Contains(t, out, "  ID in the body: order/ticket\n")
	require.Contains(t, out, "A worker started the job. (worker: recovery)\n")
}

// A command that trace suggests applies only to the hold that it has shown.
func TestTraceHoldChanged(t *testing.T) {
	t.Parallel()
	f := filled(t, 0)
	w, err := worker.Open(t.Context(), f.Store, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "eu/shop/j", "pay", intent.POST("bank", "/", nil))
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	suggested := func() string {
		return regexp.MustCompile(`retry \S+ --by YOU`).FindString(f.run(t.Context(), exitOK, "trace eu/shop/j")) + " --why absent"
	}
	retry := suggested()
	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "bob", Why: "absent"}))
	_, err = w.RunOnce(t.Context()) // it is lost again
	require.NoError(t, err)
	require.NoError(t, errors.Join(w.Close(), f.Close()))
	require.Contains(t, f.run(t.Context(), exitFailure, retry), `Another decision was saved first`)
	require.Contains(t, f.run(t.Context(), exitUsage, "retry eu/shop/j"), "needs a name", "a job ID can look like that of a hold")
	require.Contains(t, f.run(t.Context(), exitOK, suggested()), "1 decision saved")
}

func TestDeleteRecentJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		log := filled(t, 0)
		claim, err := recovery.Record(ctx, log, intent.New("order", "charge", 1799), intentlog.Target{}, nil)
		require.NoError(t, err)
		require.NoError(t, claim.Finish(ctx, nil, nil))
		time.Sleep(time.Minute)

		require.Contains(t, log.run(ctx, exitOK, "delete order"), "try again in 1s")
		require.Contains(t, log.run(ctx, exitFailure, "delete order --yes"), "try again in 1s")
		require.Contains(t, log.run(ctx, exitUsage, "expire --older 30s --yes"), "at least 1m1s")

		time.Sleep(time.Second)
		require.Contains(t, log.run(ctx, exitOK, "delete order --yes"), "no longer in the log")
	})
}
