package main

import (
	"context"
	"database/sql"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// TestStopBadRelease takes the commands from docs/stopping.md, and follows it with real processes.
func TestStopBadRelease(t *testing.T) {
	testenv.Long(t)
	postgres := func(t *testing.T) string {
		url := pgtest.Run(t, nil).URL("postgres")
		runAt(t, url, exitOK, "migrate")
		return url
	}

	t.Run("outcome/sqlite", func(t *testing.T) { stopEmailsFromOutcomes(t, filled(t, 0).path) })
	t.Run("outcome/postgres", func(t *testing.T) { stopEmailsFromOutcomes(t, postgres(t)) })
	t.Run("together/sqlite", func(t *testing.T) { stopStepsEnqueuedTogether(t, filled(t, 0).path) })
	t.Run("together/postgres", func(t *testing.T) { stopStepsEnqueuedTogether(t, postgres(t)) })
	t.Run("together/fluss", func(t *testing.T) { // Fluss has no OnOutcome.
		address := "fluss://" + flusstest.NewCluster(t, flusstest.ClusterOptions{}).Bootstrap()
		runAt(t, address, exitOK, "create", "--replicas", "1")
		stopStepsEnqueuedTogether(t, address)
	})
}

const badOrders = 60

func stopEmailsFromOutcomes(t *testing.T, address string) {
	r := startIncident(t, address)
	outcomes := r.emailFromOutcomes()
	book := r.releaseAndPause(func(job string) { r.enqueue(job, "invoice", "bank/wrong") })

	dryRun := runAt(t, address, exitOK, book.invoices...)
	require.Contains(t, dryRun, "may have reached the service")
	require.NotContains(t, dryRun, "will still be sent")
	r.cancel(book.invoices)
	wentOut := r.decideAndFind(book)

	// The callback learns of every invoice, but only those that went out get an email.
	r.await(func() bool {
		for job := range wentOut {
			if _, isDelivered := outcomes.Load(job); !isDelivered {
				return false
			}
		}
		return true
	})
	var emailed []string
	for job, arrived := range wentOut {
		want := store.OutcomeRejected
		if arrived {
			want = store.OutcomeConfirmed
			emailed = append(emailed, job)
		}
		state, _ := outcomes.Load(job)
		require.Equal(t, want, state, job)
	}
	var emails []string
	r.await(func() bool { // The callback's transaction commits after it has returned.
		emails = nil
		for _, row := range r.export(strings.Fields("find --action email --csv")) {
			emails = append(emails, row["job"])
		}
		return len(emails) >= len(emailed)
	})
	require.ElementsMatch(t, emailed, emails)

	r.correctAndResume(book, wentOut)
}

func stopStepsEnqueuedTogether(t *testing.T, address string) {
	r := startIncident(t, address)
	handle := func(job string) {
		r.enqueue(job, "invoice", "bank/wrong")
		r.enqueue(job, "email", "mail/wrong")
	}
	crashed := fmt.Sprint("order-", badOrders-1)
	book := r.releaseAndPause(func(job string) {
		if job == crashed { // Its handler dies between the two steps.
			r.enqueue(job, "invoice", "bank/wrong")
			return
		}
		handle(job)
	})

	require.Regexp(t, `(?s)By action: invoice \(\d+\)\..*may have reached the service.*will still be sent.*By action: email`, runAt(t, address, exitOK, book.invoices...))
	r.cancel(book.emails)
	r.cancel(book.invoices)
	wentOut := r.decideAndFind(book)

	// The queue redelivers the message. Its email is too new for the span of the bad release.
	r.requireNoMatch(book.lateEmails)
	handle(crashed)
	r.requireNoMatch(book.emails)

	r.correctAndResume(book, wentOut)
}

// releaseAndPause runs the bad release, which calls handle for each order, and then takes step 1.
func (r *incident) releaseAndPause(handle func(job string)) runbook {
	// The release is bad only for invoices, and only for a while.
	r.enqueue("early", "invoice", "mail/ok")
	time.Sleep(2500 * time.Millisecond)
	since := time.Now().Add(-1200 * time.Millisecond)
	for i := range badOrders {
		handle(fmt.Sprint("order-", i))
		r.enqueue(fmt.Sprint("return-", i), "refund", "bank/ok")
	}
	r.await(func() bool { return r.service.count("/wrong") >= 20 })
	book := readRunbook(r.t, since, time.Now().Add(time.Second))

	runAt(r.t, r.address, exitOK, book.pause...)
	r.sentBeforePause = r.service.count("")
	require.NoError(r.t, r.workers[0].Kill())
	r.startWorker("restarted")
	require.Equal(r.t, "paused", r.postToProxy("late/invoice"))
	return book
}

// cancel does a dry run, which must find something, and repeats it with the flags that it prints.
func (r *incident) cancel(command []string) {
	flags := regexp.MustCompile(`--count \d+ --until \S+`).FindString(runAt(r.t, r.address, exitOK, command...))
	var out strings.Builder
	status := run(r.t.Context(), slices.Concat(command, strings.Fields(flags+byAda+" --log "+r.address)), &out, &out)
	r.t.Log(&out)
	if status == exitOK {
		return
	}

	// Lookups go on during a pause, so one can confirm a request after the dry run. That is the only
	// reason for which the command may fail here.
	require.Equal(r.t, exitFailure, status)
	skipped := regexp.MustCompile(`(?s)(\d+) skipped\.\n.*since you looked\. Affected: ([^.]+)\.`).FindStringSubmatch(out.String())
	require.NotNil(r.t, skipped)
	actions := strings.Split(skipped[2], ", ")
	require.Equal(r.t, skipped[1], strconv.Itoa(len(actions)))
	require.Subset(r.t, slices.Collect(maps.Keys(r.service.effects())), actions)
}

func (r *incident) requireNoMatch(dryRun []string) {
	r.t.Helper()
	require.Contains(r.t, runAt(r.t, r.address, exitFailure, dryRun...), "no matching request")
}

// decideAndFind takes steps 3 and 4, and reports for each bad job whether its invoice went out.
func (r *incident) decideAndFind(book runbook) map[string]bool {
	for _, row := range r.export(append(book.list, "--csv")) {
		verdict := map[bool]string{true: "confirm", false: "reject"}[r.service.effects()[row["job"]+"/invoice"] > 0]
		_ = run(r.t.Context(), strings.Fields(verdict+" "+row["job"]+byAda+" --log "+r.address), io.Discard, io.Discard) // A lookup may be faster.
	}

	wentOut := map[string]bool{}
	for _, row := range r.export(book.find) {
		job := row["job"]
		wentOut[job] = r.service.effects()[job+"/invoice"] > 0
		require.Contains(r.t, map[bool][]string{true: {"Done"}, false: {"Canceled", "Rejected"}}[wentOut[job]], row["state"], job)
	}
	require.Len(r.t, wentOut, badOrders)
	return wentOut
}

// correctAndResume follows the runbook from step 5 to its end. No wrong request may go out.
func (r *incident) correctAndResume(book runbook, wentOut map[string]bool) {
	t := r.t
	want := map[string]int{"early/invoice": 1, "late/invoice": 1}
	for i := range badOrders {
		want[fmt.Sprint("return-", i, "/refund")] = 1
	}
	for job, arrived := range wentOut {
		if !arrived {
			r.enqueue(job, "invoice-2", "bank/ok")
			want[job+"/invoice-2"] = 1
		}
	}

	r.cancel(book.lateEmails)
	r.requireNoMatch(book.lateEmails)
	r.requireNoMatch(book.invoices)
	require.Equal(t, r.sentBeforePause, r.service.count(""), "a request was sent during the pause")

	wrongBefore := r.service.count("/wrong")
	released := runAt(t, r.address, exitOK, book.resume...)
	require.Regexp(t, `By action: .*invoice-2 \(\d+\)`, released)
	require.NotContains(t, released, "email")

	r.await(func() bool { return r.service.count("/ok") >= len(want) })
	r.await(func() bool {
		open, err := r.log.List(t.Context(), store.Filter{})
		return err == nil && len(open) == 0
	})
	require.Equal(t, wrongBefore, r.service.count("/wrong"))
	require.Equal(t, want, r.service.requestsTo("/ok"))
}

// emailFromOutcomes opens the log with a callback like mailInvoice in docs/outcomes.md, for the bad
// jobs. It returns the states that the callback receives for their invoices, by job.
func (r *incident) emailFromOutcomes() *sync.Map {
	var states sync.Map
	needsEmail := func(o store.Outcome) bool {
		if o.Name != "invoice" || !strings.HasPrefix(o.Job, "order-") {
			return false
		}
		states.Store(o.Job, o.State)
		return o.State == store.OutcomeConfirmed
	}
	email := intent.POST("mail", "/wrong", map[string]int{"amount": 1})

	onSQLite := func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
		if !needsEmail(o) {
			return nil
		}
		query, args, err := sqlitestore.Enqueue(o.Job, "email", email)
		if err == nil {
			_, err = tx.ExecContext(ctx, query, args...)
		}
		return err
	}
	onPostgres := func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
		if !needsEmail(o) {
			return nil
		}
		query, args, err := pgstore.Enqueue("", o.Job, "email", email)
		if err == nil {
			_, err = tx.Exec(ctx, query, args...)
		}
		return err
	}

	var log io.Closer
	var err error
	if (&logFlags{flag: r.address}).isPostgres() {
		log, err = pgstore.Open(r.t.Context(), r.address, &pgstore.Options{OnOutcome: onPostgres})
	} else {
		log, err = sqlitestore.Open(r.t.Context(), r.address, &sqlitestore.Options{OnOutcome: onSQLite})
	}
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = log.Close() })
	return &states
}

// A runbook holds the commands of docs/stopping.md.
type runbook struct {
	pause, invoices, list, find, emails, lateEmails, resume []string
}

// readRunbook returns the runbook for a span of time.
func readRunbook(t *testing.T, since, until time.Time) runbook {
	page, err := os.ReadFile("../../docs/stopping.md")
	require.NoError(t, err)
	text, _, _ := strings.Cut(string(page), "## Pause a target")
	text = strings.NewReplacer("2026-12-28 14:05", since.Format(time.RFC3339Nano), "2026-12-28 14:40", until.Format(time.RFC3339Nano)).Replace(text)

	var all [][]string
	for _, line := range regexp.MustCompile(`(?m)^ *intentctl (.*)`).FindAllStringSubmatch(text, -1) {
		all = append(all, shellWords(line[1]))
	}
	require.Len(t, all, 7)
	return runbook{pause: all[0], invoices: all[1], list: all[2], find: all[3], emails: all[4], lateEmails: all[5], resume: all[6]}
}

// An incident is a log with two workers and the proxy, and their service.
type incident struct {
	t       *testing.T
	address string
	log     store.WorkerStore
	program *worker.Worker // only enqueues
	service *ledger
	workers []*proctest.Child
	proxy   string

	sentBeforePause int // requests that the service had received when the pause held
}

func startIncident(t *testing.T, address string) *incident {
	r := &incident{t: t, address: address, service: startLedger(t)}
	var err error
	r.log, err = (&logFlags{flag: address}).open(t.Context(), readWrite)
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.log.Close() })
	r.program, err = worker.Open(t.Context(), r.log, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.program.Close() })

	config := filepath.Join(t.TempDir(), "proxy.json")
	target := `{"base": "` + r.service.url + `", "per_second": 20, "contract": {"key_ttl": "24h", "reference": "id"}}`
	require.NoError(t, os.WriteFile(config, []byte(`{"token": "client-token", "targets": {"bank": `+target+`, "mail": `+target+`}}`), 0o600))
	proxy := r.start("intentctl", "proxy", config, "--listen", "127.0.0.1:0")
	r.await(func() bool {
		r.proxy = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(proxy.Stderr())
		return r.proxy != ""
	})

	r.startWorker("first")
	r.startWorker("second")
	return r
}

func (r *incident) start(program string, args ...string) *proctest.Child {
	child, err := proctest.Start([]string{"INTENTLOG_LOG=" + r.address}, program, args...)
	require.NoError(r.t, err)
	r.t.Cleanup(child.Close)
	return child
}

func (r *incident) startWorker(id string) {
	child := r.start("invoicing", id, r.service.url)
	r.await(func() bool { return strings.Contains(child.Stderr(), "running") })
	r.workers = append(r.workers, child)
}

func (r *incident) await(condition func() bool) {
	r.t.Helper()
	require.Eventually(r.t, condition, 2*time.Minute, 20*time.Millisecond)
}

// enqueue records a request for a route such as bank/ok.
func (r *incident) enqueue(job, name, route string) {
	target, path, _ := strings.Cut(route, "/")
	require.NoError(r.t, r.program.Enqueue(r.t.Context(), job, name, intent.POST(target, "/"+path, map[string]int{"amount": 1})))
}

// postToProxy returns the reason in the proxy's response.
func (r *incident) postToProxy(action string) string {
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, r.proxy+"/bank/ok", strings.NewReader("{}"))
	require.NoError(r.t, err)
	req.Header = http.Header{"Authorization": {"Bearer client-token"}, "Content-Type": {"application/json"}, "Intentlog-Action": {action}}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	return resp.Header.Get("Intentlog-Reason")
}

// export runs a command that prints CSV, and returns its rows by column.
func (r *incident) export(args []string) (rows []map[string]string) {
	var out strings.Builder
	require.NotEqual(r.t, exitFailure, run(r.t.Context(), append(args, "--log", r.address), &out, io.Discard))
	records, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
	require.NoError(r.t, err)
	for _, record := range records[1:] {
		row := map[string]string{}
		for i, column := range records[0] {
			row[column] = record[i]
		}
		rows = append(rows, row)
	}
	return rows
}

// invoicing is a worker process. Its arguments are its ID and the service's URL.
func invoicing() {
	ctx := context.Background()
	log, err := (&logFlags{}).open(ctx, runWorker)
	if err != nil {
		panic(err)
	}

	target := intentlog.Target{Base: os.Args[2], PerSecond: 20, BreakerThreshold: -1, Contract: receipt.Contract{
		KeyTTL: 24 * time.Hour, Reference: "id", SettlesWithin: 10 * time.Second, Lookup: lookuptest.Trusting("/lookup?key="),
	}}
	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: os.Args[1], TakeoverAfter: 10 * time.Second, Targets: intentlog.Targets{"bank": target, "mail": target}})
	if err != nil {
		panic(err)
	}
	fmt.Fprintln(os.Stderr, "running")
	panic(w.Run(ctx))
}

// ledger is the service. It leaves most wrong invoices in doubt, by their job's last digit.
type ledger struct {
	url string

	mu        sync.Mutex
	requests  map[string]map[string]int // by path and key
	performed map[string]int            // by key
}

func startLedger(t *testing.T) *ledger {
	l := &ledger{requests: map[string]map[string]int{"/ok": {}, "/wrong": {}}, performed: map[string]int{}}
	server := httptest.NewServer(l)
	t.Cleanup(server.Close)
	l.url = server.URL
	return l
}

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	if r.Method == http.MethodGet {
		if l.effects()[r.FormValue("key")] == 0 {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, `{"id":"1"}`)
		return
	}

	key := r.Header.Get("Idempotency-Key")
	endsIn := func(digits string) bool {
		return regexp.MustCompile(`^order-\d*[` + digits + `]/invoice$`).MatchString(key)
	}
	l.mu.Lock()
	l.requests[r.URL.Path][key]++
	if !endsIn("135") {
		l.performed[key] = 1
	}
	l.mu.Unlock()

	if endsIn("3456") { // These are still in flight when a worker is killed.
		select {
		case <-time.After(8 * time.Second):
		case <-r.Context().Done():
		}
	}
	if endsIn("123456") {
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	}
	fmt.Fprint(w, `{"id":"1"}`)
}

func (l *ledger) effects() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.performed)
}

func (l *ledger) requestsTo(path string) map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.requests[path])
}

// count returns the number of requests to a path, or to all if it is empty.
func (l *ledger) count(path string) (n int) {
	if path == "" {
		return l.count("/ok") + l.count("/wrong")
	}
	for _, requests := range l.requestsTo(path) {
		n += requests
	}
	return n
}
