//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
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

	target := t.target()
	target.Auth = nil // Lookups use the credentials of the call.
	target.Contract.Lookup = t.fetchTicket
	target.Contract.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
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
		id := job + "/ticket"
		created, err := client.create(worker.WithID(ctx, id), issue{Title: "Follow up on " + job, Body: "Text\n\n" + marker(id+"/call")})
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", job, err))
			continue
		}
		fmt.Println(job, "has issue", created.Number)
	}
	return failures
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
