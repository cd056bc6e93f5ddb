package main

import (
	"context"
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
	"strings"
	"sync"
	"testing"
	"time"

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
	"github.com/intentlog/intentlog/worker"
)

// TestStopBadRelease takes the commands from docs/stopping.md, and follows it with real processes.
func TestStopBadRelease(t *testing.T) {
	testenv.Long(t)
	t.Run("sqlite", func(t *testing.T) { followRunbook(t, filled(t, 0).path) })
	t.Run("postgres", func(t *testing.T) {
		url := pgtest.Run(t, nil).URL("postgres")
		runAt(t, url, exitOK, "migrate")
		followRunbook(t, url)
	})
	t.Run("fluss", func(t *testing.T) {
		address := "fluss://" + flusstest.NewCluster(t, flusstest.ClusterOptions{}).Bootstrap()
		runAt(t, address, exitOK, "create", "--replicas", "1")
		followRunbook(t, address)
	})
}

func followRunbook(t *testing.T, address string) {
	const orders = 60
	r := startIncident(t, address)

	// The release is bad only for invoices, and only for a while.
	r.enqueue("early", "invoice", "mail/ok")
	time.Sleep(2500 * time.Millisecond)
	since := time.Now().Add(-1200 * time.Millisecond)
	for i := range orders {
		r.enqueue(fmt.Sprint("order-", i), "invoice", "bank/wrong")
		r.enqueue(fmt.Sprint("order-", i), "paid", "mail/wrong")
		r.enqueue(fmt.Sprint("return-", i), "refund", "bank/ok")
	}
	r.await(func() bool { return r.service.count("/wrong") >= 20 })
	until := time.Now().Add(time.Second)
	pause, invoices, mails, list, find, resume := runbookCommands(t, since, until)

	runAt(t, address, exitOK, pause...)
	sentBefore := r.service.count("")
	require.NoError(t, r.workers[0].Kill())
	r.startWorker("restarted")
	require.Equal(t, "paused", r.postToProxy("late/invoice"))

	require.Regexp(t, `(?s)By action: invoice \(\d+\)\..*may have reached the service.*will still be sent.*By action: paid`, runAt(t, address, exitOK, invoices...))
	for _, command := range [][]string{mails, invoices} {
		flags := regexp.MustCompile(`--count \d+ --until \S+`).FindString(runAt(t, address, exitOK, command...))
		t.Log(runAt(t, address, exitOK, slices.Concat(command, strings.Fields(flags+byAda))...))
	}

	for _, row := range r.export(append(list, "--csv")) {
		verdict := map[bool]string{true: "confirm", false: "reject"}[r.service.effects()[row["job"]+"/invoice"] > 0]
		_ = run(t.Context(), strings.Fields(verdict+" "+row["job"]+byAda+" --log "+address), io.Discard, io.Discard) // A lookup may be faster.
	}

	want := map[string]int{"early/invoice": 1, "late/invoice": 1}
	rows := r.export(find)
	require.Len(t, rows, orders)
	for _, row := range rows {
		wentOut := r.service.effects()[row["job"]+"/invoice"] > 0
		require.Contains(t, map[bool][]string{true: {"Done"}, false: {"Canceled", "Rejected"}}[wentOut], row["state"], row["job"])
		if !wentOut {
			r.enqueue(row["job"], "invoice-2", "bank/ok")
			want[row["job"]+"/invoice-2"] = 1
		}
	}
	for i := range orders {
		want[fmt.Sprint("return-", i, "/refund")] = 1
	}
	require.Equal(t, sentBefore, r.service.count(""), "a request was sent during the pause")

	wrongBefore := r.service.count("/wrong")
	runAt(t, address, exitOK, resume...)
	r.await(func() bool { return r.service.count("/ok") >= len(want) })
	r.await(func() bool {
		open, err := r.log.List(t.Context(), store.Filter{})
		return err == nil && len(open) == 0
	})
	require.Equal(t, wrongBefore, r.service.count("/wrong"))
	require.Equal(t, want, r.service.requestsTo("/ok"))
}

// runbookCommands returns the commands of the runbook, for a span of time.
func runbookCommands(t *testing.T, since, until time.Time) (pause, invoices, mails, list, find, resume []string) {
	page, err := os.ReadFile("../../docs/stopping.md")
	require.NoError(t, err)
	text := strings.NewReplacer("2026-12-28 14:05", since.Format(time.RFC3339Nano), "2026-12-28 14:40", until.Format(time.RFC3339Nano), "'*'", "*").Replace(string(page))

	var all [][]string
	for _, line := range regexp.MustCompile(`(?m)^   intentctl (.*)`).FindAllStringSubmatch(text, -1) {
		all = append(all, shellWords(line[1]))
	}
	require.Len(t, all, 6)
	return all[0], all[1], all[2], all[3], all[4], all[5]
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
