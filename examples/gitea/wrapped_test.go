//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A worker with an ordinary typed client files tickets through Worker.Wrap. It is killed five times
// and Gitea once, and the result is judged by what Gitea has stored.
func TestWrappedWorker(t *testing.T) {
	testenv.Sweep(t)
	testenv.Long(t)
	needGitea(t)
	s := startServer(t, "db")

	t.Run("added-field", func(t *testing.T) { testAddedField(t, s) })
	t.Run("corrected-422", func(t *testing.T) { testCorrectedRefusal(t, s) })
	t.Run("sqlite", func(t *testing.T) { testWrapped(t, s, "sqlite:"+filepath.Join(t.TempDir(), "intents.db")) })
	t.Run("postgres", func(t *testing.T) {
		url := pgtest.Run(t, nil).URL("postgres")
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		testWrapped(t, s, "postgres:"+url)
	})
	t.Run("fluss", func(t *testing.T) {
		bootstrap := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true}).Bootstrap()
		log, err := flussstore.Open(t.Context(), bootstrap, &flussstore.Options{Create: true, Replicas: 1, Require: oneServer})
		require.NoError(t, err)
		require.NoError(t, log.Close())
		testWrapped(t, s, "fluss:"+bootstrap)
	})
}

func testWrapped(t *testing.T, s *server, address string) {
	log, err := openLog(t.Context(), address)
	require.NoError(t, err)
	defer log.Close()

	tr := newTrial(t, s, faults{jobs: 21, seed: 1, spoiled: 0.3, maxDelay: 2 * time.Second})
	tr.file = address
	tr.runUnderFaults("wrapped", func(error) bool {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		return len(tr.posts) == tr.jobs
	})

	// The faults are over. The target has no Auth, so only further deliveries can look tickets up.
	var reviews []intentlog.Hold
	tr.redeliverUntil(func(error) (ok bool) {
		reviews, ok = settledCalls(t.Context(), log, tr.names)
		return ok
	})
	t.Logf("%d of %d tickets need manual review", len(reviews), tr.jobs)
	require.GreaterOrEqual(t, len(reviews), 2, "two requests were lost when the program was killed")

	// An operator finds that the held tickets don't exist, and asks for a retry.
	tickets := s.tickets(t, tr.repo)
	require.Len(t, tickets, tr.jobs-len(reviews), "every other job is confirmed, so it must have a ticket")
	for _, hold := range reviews {
		require.Empty(t, tickets[strings.TrimSuffix(hold.Job, "/ticket")], "the lookup missed the ticket of %s", hold.Job)
		resolution := intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "it doesn't exist"}
		require.NoError(t, recovery.Resolve(t.Context(), log, hold.ID, resolution))
	}
	output := tr.redeliverUntil(func(exit error) bool { return exit == nil })

	tickets = s.tickets(t, tr.repo)
	require.Len(t, tickets, tr.jobs)
	for _, job := range tr.names {
		require.Len(t, tickets[job], 1, job)
		require.Contains(t, output, job+" has issue "+tickets[job][0]+"\n")
	}
}

// The first release leaves one ticket filed, one filed without a response, and one turned away. The
// next release also assigns its tickets.
func testAddedField(t *testing.T, s *server) {
	r := newReleases(t, s)
	r.faults = map[string]int{"lost": http.StatusBadGateway, "throttled": http.StatusTooManyRequests}
	first := r.start()
	require.NoError(t, first("filed", ticketOf("filed")))
	require.Error(t, first("throttled", ticketOf("throttled")))
	r.isLookupDown = true
	require.Error(t, first("lost", ticketOf("lost")))
	r.isLookupDown = false

	assigned := func(job string) issue {
		ticket := ticketOf(job)
		ticket.Assignee = "bot"
		return ticket
	}
	require.ErrorIs(t, first("filed", assigned("filed")), intentlog.ErrMismatch)
	require.ErrorIs(t, first("lost", assigned("lost")), intentlog.ErrMismatch)

	r.target.Equivalent = intentlog.Ignoring("assignee")
	jobs := []string{"filed", "lost", "throttled", "new"}
	r.finish(jobs, assigned)

	var issues []struct{ Title string }
	s.call(t, s.token, "GET", "/repos/"+r.repo+"/issues?assigned_by=bot", nil, &issues)
	require.ElementsMatch(t, []struct{ Title string }{{"Follow up on throttled"}, {"Follow up on new"}}, issues)
}

// The first release leaves the title out. Gitea refuses that with a 422, which this contract doesn't
// list as final.
func testCorrectedRefusal(t *testing.T, s *server) {
	r := newReleases(t, s)
	r.target.Contract.HTTP.FinalStatuses = nil
	jobs := []string{"ticket-1", "ticket-2", "ticket-3"}
	deliver := r.start()
	for _, job := range jobs {
		require.ErrorContains(t, deliver(job, issue{Body: ticketOf(job).Body}), "422")
	}

	for _, job := range jobs {
		require.ErrorContains(t, deliver(job, ticketOf(job)), "intentctl retry")
		_, err := recovery.Receipt(t.Context(), r.log, job+"/ticket", "call")
		held, isHeld := errors.AsType[*intentlog.HeldError](err)
		require.True(t, isHeld, err)
		resolution := intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "it doesn't exist"}
		require.NoError(t, recovery.Resolve(t.Context(), r.log, held.Hold.ID, resolution))
	}
	r.finish(jobs, ticketOf)
}

// releases runs one release of the wrapped worker after another, on the same log.
type releases struct {
	*tracker
	t      *testing.T
	gitea  *server
	log    store.WorkerStore
	target intentlog.Target // of the next release
	worker *worker.Worker

	faults       map[string]int // by job, the status with which a gateway answers its first request
	isLookupDown bool
}

func newReleases(t *testing.T, s *server) *releases {
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "intents.db"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })

	r := &releases{tracker: s.newTracker(t, path.Base(t.Name())), t: t, gitea: s, log: log}
	r.target = r.wrappedTarget()
	r.target.Contract.Lookup = func(ctx context.Context, req receipt.Request) (*receipt.Receipt, error) {
		if r.isLookupDown {
			return nil, receipt.ReasonUnreachable
		}
		return r.fetchTicket(ctx, req)
	}
	return r
}

// start replaces the running release, and returns a function that delivers a message to the new one.
func (r *releases) start() func(job string, ticket issue) error {
	if r.worker != nil {
		require.NoError(r.t, r.worker.Close())
	}
	w, err := worker.Open(r.t.Context(), r.log, &worker.Options{WorkerID: "filer", Targets: intentlog.Targets{"gitea": r.target}})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { w.Close() })
	r.worker = w

	return func(job string, ticket issue) error {
		transport := w.Wrap(gateway(r.faults[job]))
		delete(r.faults, job)
		client := &issueClient{url: r.target.Base + r.issuesPath(), token: r.token, http: &http.Client{Transport: transport}}
		_, err := client.create(worker.WithID(r.t.Context(), job+"/ticket"), ticket)
		return err
	}
}

// finish starts the next release, delivers each job twice, and checks that it has one ticket.
func (r *releases) finish(jobs []string, ticket func(job string) issue) {
	deliver := r.start()
	for _, job := range slices.Concat(jobs, jobs) {
		require.NoError(r.t, deliver(job, ticket(job)), job)
	}

	tickets := r.gitea.tickets(r.t, r.repo)
	require.Len(r.t, tickets, len(jobs))
	for _, job := range jobs {
		require.Len(r.t, tickets[job], 1, job)
	}
}

// A gateway answers with its status, unless that is zero. Only a 429 keeps the request from Gitea.
type gateway int

func (g gateway) RoundTrip(req *http.Request) (*http.Response, error) {
	if g != http.StatusTooManyRequests {
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil || g == 0 {
			return resp, err
		}
		resp.Body.Close()
	}
	return &http.Response{StatusCode: int(g), Header: http.Header{}, Body: http.NoBody, Request: req}, nil
}

// redeliverUntil runs the wrapped worker without faults until isDone accepts the result of a run,
// and returns the output of that run.
func (tr *trial) redeliverUntil(isDone func(exit error) bool) string {
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(250 * time.Millisecond) {
		output, err := tr.runOnce(tr.t.Context(), "wrapped", tr.gitea.url)
		if isDone(err) {
			return output
		}
		require.True(tr.t, time.Now().Before(deadline), "the last run wrote: %s", output)
	}
}

// settledCalls is like settled, for the actions of the wrapped worker.
func settledCalls(ctx context.Context, log store.Store, jobs []string) (reviews []intentlog.Hold, ok bool) {
	for _, job := range jobs {
		_, err := recovery.Receipt(ctx, log, job+"/ticket", "call")
		switch held, isHeld := errors.AsType[*intentlog.HeldError](err); {
		case isHeld && !held.AutoResolves:
			reviews = append(reviews, held.Hold)
		case err != nil:
			return nil, false
		}
	}
	return reviews, true
}

// oneServer is durable enough here, because Fluss isn't killed.
var oneServer = flussstore.Durability{Replicas: 1}

// openLog opens the log at sqlite:FILE, postgres:URL or fluss:HOST:PORT.
func openLog(ctx context.Context, address string) (store.WorkerStore, error) {
	switch kind, location, _ := strings.Cut(address, ":"); kind {
	case "postgres":
		return pgstore.Open(ctx, location, nil)
	case "fluss":
		return flussstore.Open(ctx, location, &flussstore.Options{Require: oneServer})
	default:
		return sqlitestore.Open(ctx, location, nil)
	}
}

// runWrapped is the wrapped worker. It keeps no progress of its own, so each run gets every job
// again, as from a queue that has lost all acknowledgments.
func runWrapped(ctx context.Context, t *tracker, address string, jobs []string) error {
	log, err := openLog(ctx, address)
	if err != nil {
		return err
	}
	defer log.Close()

	target := t.wrappedTarget()
	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: "filer", Targets: intentlog.Targets{"gitea": target}})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx)

	client := &issueClient{url: target.Base + t.issuesPath(), token: t.token, http: &http.Client{Timeout: time.Minute}}
	client.http.Transport = w.Wrap(client.http.Transport)

	var failures error
	for _, job := range jobs {
		created, err := client.create(worker.WithID(ctx, job+"/ticket"), ticketOf(job))
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", job, err))
			continue
		}
		fmt.Println(job, "has issue", created.Number)
	}
	return failures
}

func (t *tracker) wrappedTarget() intentlog.Target {
	target := t.target()
	target.Auth = nil // Lookups use the credentials of the call.
	target.Contract.Lookup = t.fetchTicket
	target.Contract.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
	return target
}

func ticketOf(job string) issue {
	return issue{Title: "Follow up on " + job, Body: "Text\n\n" + marker(job+"/ticket/call")}
}

// fetchTicket is findTicket with the issue itself, which stands in for the lost response.
func (t *tracker) fetchTicket(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	found, err := t.findTicket(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := r.Get(ctx, t.issuesPath()+"/"+found.Reference)
	if err != nil {
		return nil, err
	}
	found.Body = resp.Body
	return found, nil
}

type issue struct {
	Number int    `json:"number,omitzero"`
	Title  string `json:"title"`
	Body   string `json:"body"`

	Assignee any `json:"assignee,omitzero"` // a login in a request, and a user in a response
}

// issueClient knows nothing of intentlog.
type issueClient struct {
	url, token string
	http       *http.Client
}

func (c *issueClient) create(ctx context.Context, request issue) (created issue, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return issue{}, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return issue{}, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")

	resp, err := c.http.Do(req)
	if err != nil {
		return issue{}, err
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 != 2 {
		return issue{}, errors.New(resp.Status)
	}
	err = json.NewDecoder(resp.Body).Decode(&created)
	return created, err
}
