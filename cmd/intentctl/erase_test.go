package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// personal is in every piece of data that erase must remove.
const personal = "Ferrand"

// erasable is a log in a SQL store, with a worker and the service that it calls.
type erasable struct {
	t       *testing.T
	address string
	log     store.WorkerStore
	worker  *worker.Worker
	sent    atomic.Int32

	db      *sql.DB
	prefix  string // of the log's tables
	enqueue func(job, name string, in intent.Intent) (string, []any, error)
}

func eachErasable(t *testing.T, test func(*testing.T, *erasable)) {
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "intents.db")
		log, err := sqlitestore.Open(t.Context(), path, nil)
		require.NoError(t, err)
		e := &erasable{t: t, address: path, log: log, prefix: "intentlog_", enqueue: sqlitestore.Enqueue}
		test(t, e.start("sqlite", path+"?_pragma=busy_timeout(10000)"))
	})

	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		test(t, erasableOnPostgres(t))
	})
}

func erasableOnPostgres(t *testing.T) *erasable {
	url := pgtest.Run(t, nil).URL("postgres")
	runAt(t, url, exitOK, "migrate")
	log, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	e := &erasable{t: t, address: url, log: log, prefix: "intentlog."}
	e.enqueue = func(job, name string, in intent.Intent) (string, []any, error) {
		return pgstore.Enqueue("", job, name, in)
	}
	return e.start("pgx", url)
}

func (e *erasable) start(driver, source string) *erasable {
	var err error
	e.db, err = sql.Open(driver, source)
	require.NoError(e.t, err)
	e.worker, err = worker.Open(e.t.Context(), e.log, &worker.Options{Targets: intentlog.Targets{"erp": e.target()}})
	require.NoError(e.t, err)
	e.t.Cleanup(e.close)
	return e
}

func (e *erasable) close() { _ = errors.Join(e.worker.Close(), e.log.Close(), e.db.Close()) }

func (e *erasable) isSQLite() bool { return e.prefix == "intentlog_" }

func (e *erasable) target() intentlog.Target {
	return intentlog.Target{
		Base: "https://erp.example", Transport: e, MaxSends: 1,
		Equivalent: func(_, _ intent.Intent) bool { return true },
		Contract: receipt.Contract{
			Reference: "id", ParseObject: receipt.ByField("status", map[string]error{"booked": nil}),
			HTTP: receipt.HTTP{FinalStatuses: []int{http.StatusUnprocessableEntity}},
		},
	}
}

// RoundTrip is the service. It doesn't deduplicate.
func (e *erasable) RoundTrip(r *http.Request) (*http.Response, error) {
	e.sent.Add(1)
	status := http.StatusCreated
	body := `{"id":"in_1","status":"booked","name":"` + personal + `"}`
	switch {
	case strings.HasPrefix(r.URL.Path, "/lost"):
		return nil, errors.New("no answer about " + personal)
	case strings.HasPrefix(r.URL.Path, "/refused"):
		status = http.StatusUnprocessableEntity
		body = `{"message":"who is ` + personal + `?"}`
	}
	header := http.Header{"Content-Type": {"application/json"}, "Location": {"/" + personal}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}

func invoiceAt(path string) intent.Intent {
	in := intent.POST("erp", path+"/"+personal, json.RawMessage(`{"name":"`+personal+`","cents":9250}`))
	in.Header.Set("Recipient", `Zoë \ `+personal)
	return in
}

func (e *erasable) book(job, path string) {
	_, _ = e.worker.Do(e.t.Context(), job, "book", invoiceAt(path)) // The tests check the outcome later.
}

func (e *erasable) exec(query string, args ...any) {
	e.t.Helper()
	_, err := e.db.Exec(query, args...)
	require.NoError(e.t, err)
}

// age makes all events two minutes older.
func (e *erasable) age() {
	if e.isSQLite() {
		require.NoError(e.t, backdate(e.address))
		return
	}
	e.exec("UPDATE intentlog.job_events SET commit_ms = commit_ms - 120000")
}

func (e *erasable) ctl(want exitStatus, args ...string) string {
	e.t.Helper()
	return runAt(e.t, e.address, want, args...)
}

func (e *erasable) records(job string) []store.Record {
	h, err := e.log.Load(e.t.Context(), job)
	require.NoError(e.t, err)
	return h.Records
}

func (e *erasable) hasData(job string) bool {
	for _, r := range e.records(job) {
		if strings.Contains(r.Detail, personal) {
			return true
		}
	}
	return false
}

func TestEraseThenRedeliver(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		ctx := t.Context()
		e.book("paid", "/invoices")
		e.book("refused", "/refused")
		e.book("decided", "/lost")
		e.ctl(exitOK, "confirm", "decided", "--by", "ada", "--why", personal+" has it", "--reference", "in_7")
		agent := func(ctx context.Context, j *worker.Job) (string, error) {
			_, err := j.Do(ctx, "book", invoiceAt("/invoices"))
			require.NoError(t, err)
			return worker.Compute(ctx, j, "name", func(context.Context) (string, error) { return personal, nil })
		}
		_, err := worker.JobResult(ctx, e.worker, "agent", agent)
		require.NoError(t, err)
		require.EqualValues(t, 4, e.sent.Load())

		e.age()
		before := e.records("decided")
		bookmark := e.worker.Bookmark()
		require.Contains(t, e.ctl(exitOK, "erase", "--older", "90s"), "4 jobs would be erased")
		require.Contains(t, e.ctl(exitOK, "erase", "paid"), dryRun)
		require.True(t, e.hasData("paid"))
		require.Contains(t, e.ctl(exitOK, "erase", "--older", "1h", "--yes"), "0 jobs were erased")
		require.Contains(t, e.ctl(exitOK, "erase", "paid", "--yes"), "paid  The job's data is erased.")
		require.Contains(t, e.ctl(exitOK, "erase", "paid", "--yes"), "no data to erase")
		require.Contains(t, e.ctl(exitOK, "erase", "--older", "90s", "--yes"), "3 jobs were erased")

		after := e.records("decided")
		require.Len(t, after, len(before)+1)
		for i := range before {
			before[i].Detail = after[i].Detail
			require.Equal(t, before[i], after[i])
		}

		restarted, err := worker.Open(ctx, e.log, &worker.Options{WorkerID: "restarted", Bookmark: bookmark})
		require.NoError(t, err)
		require.NoError(t, restarted.Close())

		for api, do := range map[string]func(string, intent.Intent) (*receipt.Receipt, error){
			"worker": func(job string, in intent.Intent) (*receipt.Receipt, error) { return e.worker.Do(ctx, job, "book", in) },
			"recovery": func(job string, in intent.Intent) (*receipt.Receipt, error) {
				return recovery.Send(ctx, e.log, in.WithAction(job, "book"), e.target(), nil)
			},
		} {
			respelled := invoiceAt("/invoices")
			respelled.Payload = []byte(`{ "cents": 9250, "name": "` + personal + `" }`)
			got, err := do("paid", respelled)
			require.NoError(t, err, api)
			require.Equal(t, "in_1", got.Reference)
			require.Equal(t, receipt.Response{StatusCode: http.StatusCreated, BodyOmitted: true}, got.Response)

			got, err = do("decided", invoiceAt("/lost"))
			require.NoError(t, err, api)
			require.Equal(t, []string{"in_7", "ada"}, []string{got.Reference, got.By})

			_, err = do("refused", invoiceAt("/refused"))
			require.ErrorAs(t, err, new(*intentlog.RejectedError), api)

			for _, other := range otherInvoices() {
				_, err = do("paid", other)
				require.ErrorIs(t, err, intentlog.ErrMismatch, api)
			}
		}

		_, err = worker.JobResult(ctx, e.worker, "agent", agent)
		require.ErrorIs(t, err, intentlog.ErrJobDone)
		require.NoError(t, e.worker.Job(ctx, "agent", func(context.Context, *worker.Job) error { return errors.New("it has run again") }))
		require.NoError(t, e.worker.Enqueue(ctx, "paid", "book", invoiceAt("/invoices")))
		requireEnqueueIgnoresRepeat(t, e)

		_, err = e.worker.RunOnce(ctx)
		require.NoError(t, err)
		require.EqualValues(t, 4, e.sent.Load())
		for _, job := range []string{"paid", "refused", "decided", "agent"} {
			require.False(t, e.hasData(job), job)
			require.NotContains(t, e.ctl(exitOK, "trace", job), personal)
		}
		require.Contains(t, e.ctl(exitOK, "verify"), " 0 damaged")
		require.Contains(t, e.ctl(exitOK, "find", "--decided", "1h"), "decided")
		e.ctl(exitOK, "reindex")
		e.ctl(exitOK, "list")

		if e.isSQLite() {
			e.close()
			file, err := os.ReadFile(e.address)
			require.NoError(t, err)
			require.False(t, strings.Contains(string(file), personal), "the file still has the data")
			return
		}
		var outcomes string
		require.NoError(t, e.db.QueryRow("SELECT string_agg(job_id || ' ' || outcome, ', ' ORDER BY job_id) FROM intentlog.actions").Scan(&outcomes))
		require.Equal(t, "agent confirmed, decided confirmed, paid confirmed, refused rejected", outcomes)
	})
}

// otherInvoices differ from the paid one in the path, a header and the body.
func otherInvoices() []intent.Intent {
	all := []intent.Intent{invoiceAt("/credits"), invoiceAt("/invoices"), invoiceAt("/invoices")}
	all[1].Header.Set("Recipient", "somebody else")
	all[2].Payload = []byte(`{}`)
	return all
}

func requireEnqueueIgnoresRepeat(t *testing.T, e *erasable) {
	enqueue := func(in intent.Intent) error {
		query, args, err := e.enqueue("paid", "book", in)
		require.NoError(t, err)
		_, err = e.db.Exec(query, args...)
		return err
	}

	before := e.records("paid")
	in := invoiceAt("/invoices")
	require.NoError(t, enqueue(in))
	for _, other := range otherInvoices() {
		require.ErrorContains(t, enqueue(other), "already recorded with a different request")
	}

	if !e.isSQLite() {
		var isNew bool
		require.NoError(t, e.db.QueryRow(`SELECT intentlog.enqueue('paid', 'book', 'erp', 'POST', $1, $2::text, jsonb_build_object('recipient', $3::text))`,
			in.Path, string(in.Payload), in.Header.Get("Recipient")).Scan(&isNew))
		require.False(t, isNew)
	}
	require.Equal(t, before, e.records("paid"))
}

func TestEraseThenCallWithSDK(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		sdk := func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://erp.example/invoices/"+personal, strings.NewReader("{}"))
			require.NoError(t, err)
			resp, err := e.worker.Client().Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			_, err = io.ReadAll(resp.Body)
			return err
		}
		call := func(fn func(context.Context) error) error {
			return e.worker.Call(t.Context(), "paid", "book", intent.Match("erp", "POST /invoices/{name}"), fn)
		}
		require.NoError(t, call(sdk))
		e.age()
		e.ctl(exitOK, "erase", "paid", "--yes")

		err := call(sdk)
		require.ErrorIs(t, err, receipt.ErrNoBody)
		require.ErrorContains(t, err, "erased")
		require.NoError(t, call(func(context.Context) error { return nil }), "the program has skipped a request that it knows to be done")
		require.EqualValues(t, 1, e.sent.Load())
	})
}

func TestEraseThenLateEvidence(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		ctx := t.Context()
		for _, job := range []string{"confirmed", "rejected"} {
			e.book(job, "/lost")
			e.ctl(exitOK, strings.TrimSuffix(job, "ed"), job, "--by", "ada", "--why", "checked")
		}
		e.age()
		before := e.records("confirmed")
		e.ctl(exitOK, "erase", "confirmed", "rejected", "--yes")

		// This contract needs the request to judge an object.
		comparing := receipt.Contract{ParseObject: func(r receipt.Request, _ []byte) (string, error) {
			return "", fmt.Errorf("can't compare with a request of %d bytes", len(r.Intent.Payload))
		}}
		object := []byte(`{"id":"in_9","status":"booked","name":"` + personal + `"}`)
		require.NoError(t, recovery.Report(ctx, e.log, "confirmed", "book", comparing, object))
		require.Contains(t, e.ctl(exitOK, "trace", "confirmed"), "couldn't tell whether that object has succeeded")
		e.ctl(exitOK, "confirm", e.records("confirmed")[len(before)+2].EventID, "--by", "ada", "--why", "it is the same one")

		require.NoError(t, recovery.Report(ctx, e.log, "confirmed", "book", e.target().Contract, object))
		_ = e.worker.Report(ctx, "rejected", "book", object) // The hold shows the result.
		require.False(t, e.hasData("confirmed") || e.hasData("rejected"))
		require.Contains(t, e.ctl(exitAttention, "list"), "rejected")

		holds, err := e.worker.Holds(ctx)
		require.NoError(t, err)
		require.NoError(t, e.worker.Resolve(ctx, holds[0].ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "checked again"}))
		for _, job := range []string{"confirmed", "rejected"} {
			got, err := e.worker.Receipt(ctx, job, "book")
			require.NoError(t, err)
			require.Equal(t, "in_9", got.Reference)
		}

		// A new action is sent with its data, which the next run removes.
		_, err = e.worker.Do(ctx, "confirmed", "credit", invoiceAt("/credits"))
		require.NoError(t, err)
		require.True(t, e.hasData("confirmed"))
		e.age()
		e.ctl(exitOK, "erase", "confirmed", "--yes")
		require.False(t, e.hasData("confirmed"))
		require.EqualValues(t, 3, e.sent.Load())

		e.age()
		require.Contains(t, e.ctl(exitOK, "expire", "--older", "90s", "--yes"), "2 jobs were deleted")
	})
}

func TestEraseRefused(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("held", "/lost")
		e.book("paid", "/invoices")
		e.exec("UPDATE " + e.prefix + "log SET on_outcome = true")
		e.book("undelivered", "/invoices")

		require.Contains(t, e.ctl(exitOK, "erase", "paid"), "It can't be erased yet")
		require.Contains(t, e.ctl(exitFailure, "erase", "paid", "--yes"), "try again in")
		e.age()
		require.Contains(t, e.ctl(exitFailure, "erase", "held", "--yes"), "intentctl confirm held")
		require.Contains(t, e.ctl(exitFailure, "erase", "undelivered", "--yes"), "not yet delivered")

		// The job has changed since it was read.
		h, err := e.log.Load(t.Context(), "paid")
		require.NoError(t, err)
		events, err := history.Erase(&h)
		require.NoError(t, err)
		stale := store.Head{Events: h.Events, Last: "another"}
		require.ErrorIs(t, storeadmin.Of(e.log).Erase(t.Context(), stale, events[:len(events)-1], events[len(events)-1]), store.ErrConflict)

		for _, command := range []string{"erase", "delete"} {
			for _, impossible := range []string{"pa id", "pa\u200bid", "paid,held", strings.Repeat("x", 201)} {
				require.Contains(t, e.ctl(exitUsage, command, "--yes", "paid", impossible), "can't be a job's ID")
			}
			require.Contains(t, e.ctl(exitUsage, command, "--yes", "paid/book"), `name its job, "paid"`)
		}
		require.Contains(t, e.ctl(exitUsage, "erase", "--older", "6m", "--yes"), "ambiguous")
		e.ctl(exitUsage, "erase", "--older", "30s", "--yes")
		e.ctl(exitUsage, "erase", "--older", "90d", "paid")
		e.ctl(exitUsage, "erase", "--yes")
		require.True(t, e.hasData("paid"))

		address := e.address
		if !e.isSQLite() {
			e.exec("CREATE ROLE shop LOGIN")
			e.ctl(exitOK, "migrate", "--role", "shop")
			address = strings.Replace(address, "postgres@", "shop@", 1)
			require.Contains(t, runAt(t, address, exitFailure, "erase", "paid", "--yes"), "intentctl migrate --delete")
			e.ctl(exitOK, "migrate", "--role", "shop", "--delete")
		}
		out := runAt(t, address, exitAttention, "erase", "--older", "90s", "--yes")
		require.Contains(t, out, "1 job was erased")
		require.Contains(t, out, "not yet delivered")
		require.Equal(t, []bool{false, true, true}, []bool{e.hasData("paid"), e.hasData("held"), e.hasData("undelivered")})

		var queued int
		require.NoError(t, e.db.QueryRow("SELECT count(*) FROM "+e.prefix+"undelivered_outcomes").Scan(&queued))
		require.Equal(t, 1, queued, "erasing delivers no outcome again")
	})
}

func TestToolsShowErasedJob(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("decided", "/lost")
		e.ctl(exitOK, "confirm", "decided", "--by", "ada", "--why", personal+" has it", "--reference", "in_7")
		e.age()
		e.ctl(exitOK, "erase", "decided", "--yes")

		require.Regexp(t, `(?s)^decided: Done\n.*ada decided.*reference in_7.*The job's data was erased`, e.ctl(exitOK, "trace", "decided"))
		require.Regexp(t, `decided +book +Done .*erased`, e.ctl(exitOK, "find", "in_7"))
		require.Contains(t, e.ctl(exitOK, "find", "--decided", "1h"), "Marked as done by ada")
		require.Contains(t, e.ctl(exitOK, "find", personal), "0 requests found")

		page := httptest.NewRecorder()
		console.Handler(e.worker, nil).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/job?id=decided", nil))
		require.Contains(t, page.Body.String(), "The path, the headers and the body were erased.")
	})
}

// The arguments are those that xargs makes of a list that was saved on Windows.
func TestRemoveJobsOfList(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		jobs := []string{"a", "b", intent.ID("c@example.com")}
		for _, job := range jobs {
			e.book(job, "/invoices")
		}
		e.age()
		require.Contains(t, e.ctl(exitUsage, "delete", "--yes", "c@example.com"), "use that ID")

		e.ctl(exitOK, "delete", "--yes", "\ufeffa\r", "b\u00a0\r", "\r", jobs[2])
		for _, job := range jobs {
			require.Empty(t, e.records(job))
		}
	})
}

func TestRemoveDamagedJob(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		const job = "not an ID"
		_, err := e.log.Append(t.Context(), job, store.Head{}, []store.Event{{JobID: job, EventID: "x", Step: 1, Type: store.Started}}, store.Index{})
		require.NoError(t, err)
		e.book("paid", "/invoices")
		e.age()

		require.Contains(t, e.ctl(exitFailure, "erase", job, "--yes"), "--damaged")
		require.Contains(t, e.ctl(exitAttention, "erase", "--older", "90s", "--yes"), "--damaged")
		require.False(t, e.hasData("paid"))
		require.Contains(t, e.ctl(exitOK, "delete", job, "--damaged", "--yes"), "no longer in the log")
	})
}

func TestEraseThenVacuum(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		for i := range 25 {
			e.book(fmt.Sprint("invoice-", i), fmt.Sprint("/invoices/", i))
		}
		e.age()
		if e.isSQLite() {
			require.NotContains(t, e.ctl(exitOK, "erase", "--older", "90s", "--yes"), "VACUUM")
			return
		}

		hasSamples := func() (yes bool) {
			require.NoError(t, e.db.QueryRow(`SELECT EXISTS (SELECT FROM pg_stats WHERE schemaname = 'intentlog'
				AND strpos(concat(histogram_bounds, most_common_vals), encode($1, 'hex')) > 0)`, []byte(personal)).Scan(&yes))
			return yes
		}
		e.exec("ALTER TABLE intentlog.job_events SET (autovacuum_enabled = false); ANALYZE")

		const advice = `VACUUM FULL ANALYZE "intentlog"."job_events";`
		require.NotContains(t, e.ctl(exitOK, "erase", "invoice-0"), advice)
		require.Contains(t, e.ctl(exitOK, "erase", "invoice-0", "--yes"), advice)
		require.Contains(t, e.ctl(exitOK, "erase", "--older", "90s", "--yes"), advice)
		require.True(t, hasSamples())
		e.exec(advice)
		require.False(t, hasSamples())
	})
}

func TestEraseOnFluss(t *testing.T) {
	t.Parallel()
	require.Contains(t, runAt(t, "fluss://127.0.0.1:1", exitFailure, "erase", "paid", "--yes"), "Fluss can't be erased")
}

func TestDryRunsPointToErase(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("paid", "/invoices")
		for _, args := range [][]string{{"delete", "paid"}, {"expire", "--older", "90d"}} {
			out := e.ctl(exitOK, args...)
			require.Contains(t, out, "its requests will be sent again")
			require.Contains(t, out, "use intentctl erase")
		}

		cutoff, _, _ := strings.Cut(strings.Split(e.ctl(exitOK, "expire", "--older", "90d"), "The cutoff is ")[1], " UTC")
		at, err := time.Parse(time.DateTime, cutoff)
		require.NoError(t, err)
		require.WithinDuration(t, time.Now().Add(-90*24*time.Hour), at, time.Hour)
	})
}
