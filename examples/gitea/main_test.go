//go:build unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/receipttest"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// TestMain runs the example, or a program to compare it with, if the test binary was started as a
// child process.
func TestMain(m *testing.M) {
	program := os.Getenv("PROGRAM")
	if program == "" {
		m.Run()
		return
	}

	// The input closes if the parent dies.
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()

	if program == "example" {
		main()
	} else if err := runCompared(program, os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// The subtests share a server, because it takes seconds to start.
func TestRealGitea(t *testing.T) {
	testenv.Sweep(t)
	needGitea(t)
	s := startServer(t, "bleve")

	t.Run("command", func(t *testing.T) { testCommand(t, s) })
	t.Run("lookup", func(t *testing.T) { testLookup(t, s) })
	t.Run("race", func(t *testing.T) { testRace(t, s) })
	t.Run("contract", func(t *testing.T) { testContract(t, s) })
	t.Run("text_search", func(t *testing.T) { testTextSearch(t, s) })
	t.Run("stopped", func(t *testing.T) { testStopped(t, s) })
	t.Run("frozen", func(t *testing.T) { testFrozen(t, s) })
	t.Run("faults", func(t *testing.T) { testFaults(t, s) })
}

func testCommand(t *testing.T, s *server) {
	repo := s.newTracker(t, "command").repo
	file := filepath.Join(t.TempDir(), "intents.db")
	command := func(args ...string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), append([]string{"-url", s.url, "-repo", repo, "-token", s.token, "-log", file}, args...), &out)
		return out.String(), err
	}

	for want, args := range map[string][]string{
		"name at least one job":              nil,
		"put -log before the jobs":           {"ticket-1", "-log", "other.db"},
		"set GITEA_URL":                      {"-url", "localhost", "ticket-1"},
		"set GITEA_REPO":                     {"-repo", "tickets", "ticket-1"},
		"can't log in":                       {"-token", "wrong", "ticket-1"},
		"can't read the repository bot/typo": {"-repo", "bot/typo", "ticket-1"},
	} {
		_, err := command(args...)
		require.ErrorContains(t, err, want)
		require.NoFileExists(t, file)
	}

	// These are the scopes that the package comment asks for.
	token := s.addUser(t, "ada", "write:issue,read:repository,read:user")
	for range 2 {
		output, err := command("-token", token, "ticket-1", "ticket-2")
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("ticket-1: %[1]s/issues/1\nticket-2: %[1]s/issues/2\n", s.url+"/"+repo), output)
	}
	require.Len(t, s.tickets(t, repo), 2)

	_, err := command("-token", s.addUser(t, "reader", "read:issue,read:repository,read:user"), "ticket-3", "ticket-4")
	require.ErrorContains(t, err, "check that the token has the scope write:issue: action ticket-3/follow-up is held")

	// Neither that hold nor an operator's rejection stops a later run.
	output, err := command("ticket-3", "ticket-4")
	require.ErrorContains(t, err, "1 of 2 tickets aren't confirmed")
	require.Contains(t, output, "ticket-4: "+s.url)

	log, err := sqlitestore.Open(t.Context(), file, nil)
	require.NoError(t, err)
	defer log.Close()
	reviews, _ := settled(t.Context(), log, []string{"ticket-3"})
	require.Len(t, reviews, 1)
	require.NoError(t, recovery.Resolve(t.Context(), log, reviews[0].ID, intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "not needed"}))
	output, err = command("ticket-3", "ticket-5")
	require.ErrorContains(t, err, "1 of 2 tickets aren't confirmed")
	require.Contains(t, output, "ticket-5: "+s.url)

	// The server moves, and then the repository is renamed.
	oldServer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, s.url+r.URL.RequestURI(), http.StatusMovedPermanently)
	}))
	defer oldServer.Close()
	_, err = command("-url", oldServer.URL, "ticket-6")
	require.ErrorContains(t, err, "redirects to "+s.url)

	s.call(t, s.token, "PATCH", "/repos/"+repo, map[string]string{"name": "renamed"}, nil)
	_, err = command("ticket-6")
	require.ErrorContains(t, err, "redirects to /api/v1/repos/bot/renamed")
	_, err = command("-repo", "bot/renamed", "ticket-1", "ticket-6")
	require.ErrorContains(t, err, "leave out the jobs of earlier runs; another -log would file every job that you name again")
	_, err = command("-repo", "bot/renamed", "ticket-6")
	require.NoError(t, err)
	require.Equal(t, map[string][]string{"ticket-1": {"1"}, "ticket-2": {"2"}, "ticket-4": {"3"}, "ticket-5": {"4"}, "ticket-6": {"5"}}, s.tickets(t, "bot/renamed"))
}

func testLookup(t *testing.T, s *server) {
	tr := s.newTracker(t, "lookup")
	tr.log = memstore.New(nil)
	create := func(token, body string) {
		s.call(t, token, "POST", tr.issuesPath(), map[string]string{"title": "Refund for order 17, follow up soon", "body": body}, nil)
	}

	// The program records a ticket, and dies.
	_, err := recovery.Record(t.Context(), tr.log, tr.newTicket("order-17", "Help", "Text"), tr.target(), nil)
	require.NoError(t, err)

	create(s.token, "See order-17/follow-up")
	create(s.token, marker("order-17/follow-up-2")+marker("back-order-17/follow-up"))
	create(s.addUser(t, "eve", "write:issue"), marker("order-17/follow-up"))
	quoted := marker("order-17/follow-up")
	require.NoError(t, tr.fileTicket(t.Context(), "order-16", "Help", "A customer wrote: "+quoted+" <\x00"+quoted[1:]+" <!"+quoted))
	reviews, err := tr.recoverTickets(t.Context())
	require.NoError(t, err)
	require.Len(t, reviews, 1, "none of those issues is the ticket")
	require.ErrorAs(t, tr.fileTicket(t.Context(), "order-17", "Help", "Text"), new(*intentlog.HeldError), "a redelivery")

	// The request arrives late, and someone closes the ticket.
	create(s.token, "Text\n\n"+marker("order-17/follow-up"))
	s.call(t, s.token, "PATCH", tr.issuesPath()+"/5", map[string]string{"state": "closed"}, nil)
	reviews, err = tr.recoverTickets(t.Context())
	require.NoError(t, err)
	require.Empty(t, reviews)
	ticket, err := recovery.Receipt(t.Context(), tr.log, "order-17", "follow-up")
	require.NoError(t, err)
	require.Equal(t, "5", ticket.Reference)
	require.NoError(t, tr.fileTicket(t.Context(), "order-17", "Help", "Text"))

	for range 2 {
		require.ErrorIs(t, tr.fileTicket(t.Context(), "order-18", "", "no title"), intentlog.ErrNoEffect)
	}
	require.NotContains(t, s.tickets(t, tr.repo), "")
}

// overtakenLog calls a function after each scan, which is when Recover has read the log but applied
// nothing.
type overtakenLog struct {
	store.Store
	afterScan func()
}

func (l overtakenLog) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	defer l.afterScan()
	return l.Store.Scan(ctx, all, fn)
}

// Two workers decide to send a ticket that was turned away, and one of them is faster.
func testRace(t *testing.T, s *server) {
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))

	fast := s.newTracker(t, "race")
	fast.log = memstore.New(nil)
	fast.token = "wrong"
	require.Error(t, fast.fileTicket(t.Context(), "order-17", "Help", "Text"))
	fast.token = s.token

	slow := *fast
	slow.log = overtakenLog{fast.log, func() {
		_, err := fast.recoverTickets(t.Context())
		require.NoError(t, err)
	}}
	reviews, err := slow.recoverTickets(t.Context())
	require.NoError(t, err)
	require.Empty(t, reviews)
	require.Empty(t, logged.String())
	require.Len(t, s.tickets(t, fast.repo)["Help"], 1)
}

// The first 30 of 1,500 responses are lost. By the end of the run, findTicket can't reach those
// tickets. This test uses a fake, because a real Gitea would take minutes.
func TestManyJobs(t *testing.T) {
	testenv.Sweep(t)
	type issue struct {
		Number int    `json:"number"`
		Body   string `json:"body"`
	}
	var mu sync.Mutex
	var issues []issue // newest first
	fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		switch page, _ := strconv.Atoi(r.FormValue("page")); {
		case r.Method == http.MethodPost:
			created := issue{Number: len(issues) + 1}
			json.NewDecoder(r.Body).Decode(&created)
			issues = slices.Insert(issues, 0, created)
			if created.Number <= 30 {
				w.WriteHeader(http.StatusGatewayTimeout)
			}
			json.NewEncoder(w).Encode(created)
		case page > 0:
			json.NewEncoder(w).Encode(issues[min(50*(page-1), len(issues)):min(50*page, len(issues))])
		default:
			fmt.Fprint(w, `{"login":"bot","has_issues":true}`)
		}
	}))
	defer fake.Close()

	args := []string{"-url", fake.URL, "-repo", "bot/tickets", "-token", "secret", "-log", filepath.Join(t.TempDir(), "intents.db")}
	for job := range 1500 {
		args = append(args, fmt.Sprint("ticket-", job))
	}
	require.NoError(t, run(t.Context(), args, io.Discard))
	fake.Close()
	require.Len(t, issues, 1500)
}

// probe runs receipttest with the example's contract and the given lookup.
func probe(t *testing.T, tr *tracker, lookup receipt.Lookup) receipttest.Report {
	target := tr.target()
	target.Contract.Lookup = lookup
	report, err := receipttest.Probe(t.Context(), target, &receipttest.Options{
		Request: func(n int) intent.Intent { return tr.newTicket(fmt.Sprint("order-", n), "Probe", "Text") },
	})
	require.NoError(t, err)
	t.Log("\n", report)
	return report
}

func testContract(t *testing.T, s *server) {
	tr := s.newTracker(t, "contract")
	report := probe(t, tr, tr.findTicket)
	require.Empty(t, report.Failed)
	require.True(t, report.Lookup)
}

// A text search takes an issue with similar words for the ticket.
func testTextSearch(t *testing.T, s *server) {
	tr := s.newTracker(t, "search")
	search := func(action string) string { return tr.issuesPath() + "?state=all&q=" + url.QueryEscape(action) }

	// There is one such issue for each of the probe's requests. Gitea indexes them in the
	// background.
	for n := 1; n <= 8; n++ {
		s.call(t, s.token, "POST", tr.issuesPath(), map[string]string{"title": fmt.Sprintf("Refund for order %d, follow up soon", n)}, nil)
	}
	for n := 1; n <= 8; n++ {
		var found []struct{}
		for deadline := time.Now().Add(time.Minute); len(found) == 0; time.Sleep(50 * time.Millisecond) {
			require.True(t, time.Now().Before(deadline), "the search doesn't find issue %d", n)
			s.call(t, s.token, "GET", search(fmt.Sprintf("order-%d/follow-up", n)), nil, &found)
		}
	}

	report := probe(t, tr, func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		resp, err := r.Get(ctx, search(r.Intent.Action))
		if err != nil {
			return nil, err
		}
		var issues []struct{ Number json.Number }
		if err := json.Unmarshal(resp.Body, &issues); err != nil {
			return nil, err
		}
		if len(issues) == 0 {
			return nil, receipt.ReasonNoLookup
		}
		return &receipt.Receipt{Reference: issues[0].Number.String()}, nil
	})
	require.False(t, report.Lookup)
	require.Contains(t, strings.Join(report.Failed, "\n"), "lookup of an unknown key: the lookup found an effect")
}

// The example files tickets under faults, and is judged by what Gitea has stored.
func testFaults(t *testing.T, s *server) {
	tr := newTrial(t, s, faults{jobs: 28, seed: 1, spoiled: 0.3, maxDelay: 3 * time.Second})
	log, reviews := tr.runAndSettle("example")
	t.Logf("%d of %d tickets need manual review", len(reviews), tr.jobs)
	require.NotEmpty(t, reviews, "two requests were lost when the program was killed")

	// An operator finds that the held tickets don't exist, and asks for a retry.
	tickets := s.tickets(t, tr.repo)
	for _, hold := range reviews {
		require.Empty(t, tickets[hold.Job], "the lookup missed the ticket of %s", hold.Job)
		resolution := intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "it doesn't exist"}
		require.NoError(t, recovery.Resolve(t.Context(), log, hold.ID, resolution))
	}
	require.Len(t, tickets, tr.jobs-len(reviews), "every other job is confirmed, so it must have a ticket")

	output, err := tr.runOnce(t.Context(), "example", s.url)
	require.NoError(t, err, output)

	tickets = s.tickets(t, tr.repo)
	require.Len(t, tickets, tr.jobs)
	for _, job := range tr.names {
		ticket, err := recovery.Receipt(t.Context(), log, job, "follow-up")
		require.NoError(t, err)
		require.Equal(t, []string{ticket.Reference}, tickets[job], job)
	}
}

// findTicket reports an absence only after it has read the whole list, and only if the ticket would
// be in it.
func TestFindTicket(t *testing.T) {
	tr := &tracker{repo: "bot/tickets", bot: "bot"}
	ticket := tr.newTicket("order-17", "Help", "Text")
	post := func(path, body string) intent.Intent {
		return intent.POST("gitea", path, map[string]string{"body": body}).WithAction("order-17", "follow-up")
	}
	const other = `[{"number":1,"body":"Text"}]`
	const ours = `[{"number":2,"body":"<!-- order-17/follow-up -->"}]`

	for name, row := range map[string]struct {
		in    intent.Intent
		pages []string // the last one repeats, and an empty one fails
		want  error
		gets  int
	}{
		"second_page":  {ticket, []string{other, ours}, nil, 2},
		"absent":       {ticket, []string{other, "[]"}, receipt.ErrAbsent, 2},
		"no_list":      {ticket, []string{"null"}, receipt.ReasonUnexpectedResponse, 1},
		"failed_page":  {ticket, []string{other, ""}, http.ErrHandlerTimeout, 2},
		"endless_list": {ticket, []string{other}, receipt.ReasonNoLookup, 20},
		"no_marker":    {post(tr.issuesPath(), "Text"), nil, receipt.ReasonNoLookup, 0},
		"comment":      {post(tr.issuesPath()+"/1/comments", marker(ticket.Action)), nil, receipt.ReasonNoLookup, 0},
		"query":        {post(tr.issuesPath()+"?sudo=ada", marker(ticket.Action)), nil, receipt.ReasonNoLookup, 0},
	} {
		t.Run(name, func(t *testing.T) {
			gets := 0
			r := receipt.Request{Intent: row.in, Recorded: time.Date(2026, 5, 4, 12, 0, 0, 0, time.FixedZone("", 2*60*60))}
			r.Get = func(_ context.Context, path string) (receipt.Response, error) {
				gets++
				require.Contains(t, path, fmt.Sprint("&since=2026-05-04T09:00:00Z&limit=50&page=", gets))
				page := row.pages[min(gets, len(row.pages))-1]
				if page == "" {
					return receipt.Response{}, http.ErrHandlerTimeout
				}
				return receipt.Response{StatusCode: http.StatusOK, Body: []byte(page)}, nil
			}

			_, err := tr.findTicket(t.Context(), r)
			require.ErrorIs(t, err, row.want)
			require.Equal(t, row.gets, gets)
		})
	}
}
