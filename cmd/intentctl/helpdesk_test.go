package main

import (
	"bytes"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// A helpDesk is a program with a wrapped client, its SQLite log, and a service for tickets. The
// first request of a job meets the fault that the job's ID begins with.
type helpDesk struct {
	file
	worker *worker.Worker
	url    string

	mu      sync.Mutex
	tried   map[string]bool
	tickets map[string]int // by job
}

func newHelpDesk(t *testing.T, contract receipt.Contract) *helpDesk {
	d := &helpDesk{file: filled(t, 0), tried: map[string]bool{}, tickets: map[string]int{}}
	service := httptest.NewServer(d)
	t.Cleanup(service.Close)
	d.url = service.URL

	var err error
	d.worker, err = worker.Open(t.Context(), d.Store, &worker.Options{Targets: intentlog.Targets{"desk": {Base: d.url, BreakerThreshold: -1, Contract: contract}}})
	require.NoError(t, err)
	t.Cleanup(func() { d.worker.Close() })
	return d
}

func (d *helpDesk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	job := strings.TrimPrefix(r.URL.Path, "/tickets/")
	d.mu.Lock()
	defer d.mu.Unlock()
	fault, _, _ := strings.Cut(job, "-")
	if d.tried[job] {
		fault = ""
	}
	d.tried[job] = true

	switch fault {
	case "busy":
		w.WriteHeader(http.StatusTooManyRequests)
	case "denied":
		w.WriteHeader(http.StatusUnauthorized)
	case "invalid":
		w.WriteHeader(http.StatusUnprocessableEntity)
	case "dropped":
		panic(http.ErrAbortHandler)
	case "lost":
		d.tickets[job]++
		panic(http.ErrAbortHandler)
	case "odd":
		d.tickets[job]++
		fmt.Fprint(w, `{"ok":false,"error":"odd"}`)
	default:
		d.tickets[job]++
		fmt.Fprint(w, `{"id":"own"}`)
	}
}

// call delivers a job's message to the program, and returns the response or the error that it gets.
func (d *helpDesk) call(job string) string {
	req, err := http.NewRequestWithContext(worker.WithID(d.t.Context(), job), http.MethodPost, d.url+"/tickets/"+job, strings.NewReader(`{"title":"help"}`))
	require.NoError(d.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Transport: d.worker.Wrap(nil)}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(d.t, err)
	return fmt.Sprintf("%d %s", resp.StatusCode, body)
}

func (d *helpDesk) filed(job string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tickets[job]
}

// ctl runs a command that must end with the given status. more has arguments that may be blank.
func (d *helpDesk) ctl(want exitStatus, command string, more ...string) string {
	d.t.Helper()
	var out bytes.Buffer
	args := append(append(strings.Fields(command), more...), "--log", d.path)
	status := run(context.WithoutCancel(d.t.Context()), args, &out, &out)
	require.Equal(d.t, want, status, "%s: %s", command, &out)
	d.t.Logf("$ %s %q\n%s", command, more, &out)
	return out.String()
}

// hold returns the ID of a job's hold.
func (d *helpDesk) hold(job string) string {
	return fill(d.console(false).get("/job?id="+job), "", "").Get("hold")
}

// console returns the worker's own console.
func (d *helpDesk) console(hide bool) tab {
	return tab{d.t, webui.Handler(d.worker.Log(), d.worker, webui.Options{HidePayloads: hide, User: func(*http.Request) string { return "ada" }})}
}

func (d *helpDesk) page(path string) string { return html.UnescapeString(d.console(false).get(path)) }
