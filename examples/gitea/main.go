// Command gitea files one issue for each job on a real Gitea server, and is safe to kill and run
// again. The file to copy is tickets.go.
//
// Gitea has no idempotency keys, so each issue's text ends with a marker, such as <!--
// ticket-1042/follow-up -->. If a response is lost, recovery finds the issue by its marker. If it
// finds none, the request may still be on its way, so the command holds the ticket for manual
// review, and prints how to resolve the hold.
//
// # Starting a Gitea
//
// Skip this if you have a server, a repository, and a token with the scopes write:issue,
// read:repository and read:user. Otherwise install Gitea, which is a single binary that needs Git,
// for example with:
//
//	micromamba create -y -p /tmp/gitea-bin -c conda-forge gitea
//	export PATH=$PATH:/tmp/gitea-bin/bin
//
// Gitea refuses to run as root, so if you are root, first switch with "su -p nobody". Then start it
// in a terminal of its own:
//
//	export GITEA_WORK_DIR=$(mktemp -d)
//	export HOME=$GITEA_WORK_DIR  # Gitea would otherwise write to your ~/.ssh.
//	mkdir -p $GITEA_WORK_DIR/custom/conf
//	cat >$GITEA_WORK_DIR/custom/conf/app.ini <<END
//	[server]
//	HTTP_ADDR = 127.0.0.1
//	HTTP_PORT = 3000
//	OFFLINE_MODE = true
//	DISABLE_SSH = true
//	[database]
//	DB_TYPE = sqlite3
//	[security]
//	INSTALL_LOCK = true
//	[cron.update_checker]
//	ENABLED = false
//	END
//	gitea migrate
//	gitea admin user create --username bot --email bot@example.com --random-password \
//		--must-change-password=false --access-token
//	gitea web
//
// The second gitea command prints a token. Once the server is listening, use that token in another
// terminal to create a repository:
//
//	export GITEA_URL=http://127.0.0.1:3000 GITEA_REPO=bot/tickets GITEA_TOKEN=the-token
//	curl -H "Authorization: Bearer $GITEA_TOKEN" -d name=tickets $GITEA_URL/api/v1/user/repos
//
// # Filing tickets
//
// Set those three variables, or the flags -url, -repo and -token. Give the log an absolute path, and
// name the jobs:
//
//	export INTENTLOG_LOG=$HOME/gitea-intents.db
//	go run ./examples/gitea ticket-1042 ticket-1043
//
// It prints a link to each issue. Run it again, and it prints the same links and files nothing,
// because the log has recorded both. Keep it and the files beside it, and run only one command at a
// time on it. The exit status is 0 only if every job has its ticket.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gitea:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("gitea", flag.ExitOnError)
	url := flags.String("url", "", "`URL` of the Gitea server (default $GITEA_URL)")
	repo := flags.String("repo", "", "repository, as `OWNER/NAME` (default $GITEA_REPO)")
	token := flags.String("token", "", "access `token` (default $GITEA_TOKEN)")
	file := flags.String("log", os.Getenv("INTENTLOG_LOG"), "absolute path of the SQLite `file` for the log")
	_ = flags.Parse(args) // It exits on an error.
	jobs := flags.Args()

	t := &tracker{
		url:   strings.TrimSuffix(cmp.Or(*url, os.Getenv("GITEA_URL")), "/"),
		repo:  cmp.Or(*repo, os.Getenv("GITEA_REPO")),
		token: cmp.Or(*token, os.Getenv("GITEA_TOKEN")),
	}
	switch {
	case !strings.HasPrefix(t.url, "http"):
		return errors.New("set GITEA_URL or -url to the server's URL, such as http://127.0.0.1:3000")
	case strings.Count(t.repo, "/") != 1:
		return errors.New("set GITEA_REPO or -repo to the repository's owner and name, such as bot/tickets")
	case t.token == "":
		return errors.New("set GITEA_TOKEN or -token to an access token")
	case len(jobs) == 0:
		return errors.New("name at least one job, such as ticket-1042")
	}
	for _, job := range jobs {
		if strings.HasPrefix(job, "-") {
			return fmt.Errorf("put %s before the jobs", job)
		}
	}
	if err := t.connect(ctx); err != nil {
		return err
	}

	log, err := sqlitestore.Open(ctx, *file, nil)
	if err != nil {
		return fmt.Errorf("INTENTLOG_LOG or -log: %w", err)
	}
	defer log.Close()
	t.log = log

	var reviews []intentlog.Hold
	for batch := range slices.Chunk(jobs, recoverEvery) {
		if err := t.fileTickets(ctx, out, batch); err != nil {
			return err
		}
		reviews, err = t.recoverTickets(ctx) // These include the reviews of earlier batches.
		if err != nil {
			return err
		}
	}

	err = t.printOutcomes(ctx, out, jobs)
	for _, hold := range reviews {
		fmt.Fprintf(out, reviewHelp, hold.Job, t.url+"/"+t.repo, hold.ID, *file)
	}
	return err
}

// fileTickets files a ticket for each job that is new.
func (t *tracker) fileTickets(ctx context.Context, out io.Writer, jobs []string) error {
	for _, job := range jobs {
		err := t.fileTicket(ctx, job, "Follow up on "+job, "Please check that the customer is happy.")

		// Continue after a hold, unless the other tickets would be held too. That happens if the
		// token may not write, if Gitea is down, or if the repository has moved.
		switch held, isHeld := errors.AsType[*intentlog.HeldError](err); {
		case errors.As(err, new(*recovery.RecordedError)): // An earlier run has tried it, and printOutcomes reports the result.
		case isHeld && held.Reason == receipt.ReasonAuth:
			return fmt.Errorf("can't file tickets; check that the token has the scope write:issue: %w", err)
		case isHeld:
			fmt.Fprintf(out, "%s: no outcome yet (%s), so recovery will check\n", job, cmp.Or(held.Message, string(held.Reason)))
			if err := t.connect(ctx); err != nil {
				return fmt.Errorf("stopped at %s, and it is safe to run this command again: %w", job, err)
			}
		case errors.Is(err, intentlog.ErrMismatch):
			return fmt.Errorf("the log has a ticket for %s under another repository name; if that was renamed, leave out the jobs of earlier runs; "+
				"another -log would file every job that you name again, even if its ticket exists", job)
		case err != nil:
			return err
		}
	}
	return nil
}

const reviewHelp = `
%[1]s needs manual review. Look for its ticket at %[2]s/issues?state=all
and allow for a request that is still on its way. Record what you find with one of these, with your NAME and the
issue's NUMBER (without a #), and then run this command again:
  go run ./cmd/intentctl confirm %[3]s --log %[4]q --by NAME --why "it exists" --reference NUMBER
  go run ./cmd/intentctl retry %[3]s --log %[4]q --by NAME --why "it doesn't exist"
`

// printOutcomes prints what the log says about each job, and returns an error unless all have a
// ticket.
func (t *tracker) printOutcomes(ctx context.Context, out io.Writer, jobs []string) error {
	missing := 0
	for _, job := range jobs {
		ticket, err := recovery.Receipt(ctx, t.log, job, "follow-up")
		if err != nil {
			missing++
			fmt.Fprintf(out, "%s: %v\n", job, err)
			continue
		}
		fmt.Fprintf(out, "%s: %s/%s/issues/%s\n", job, t.url, t.repo, ticket.Reference)
	}

	if missing > 0 {
		return fmt.Errorf("%d of %d tickets aren't confirmed; it is safe to run this command again", missing, len(jobs))
	}
	return nil
}

// connect sets t.bot, and checks the settings, so that a typo doesn't leave a ticket on hold.
func (t *tracker) connect(ctx context.Context) error {
	var user struct{ Login string }
	if err := t.get(ctx, "/user", &user); err != nil {
		return fmt.Errorf("can't log in; check the URL and the token, and that Gitea is running: %w", err)
	}
	t.bot = user.Login

	var repo struct {
		HasIssues bool `json:"has_issues"`
		Archived  bool
	}
	if err := t.get(ctx, "/repos/"+t.repo, &repo); err != nil {
		return fmt.Errorf("can't read the repository %s; check that it exists, and that %s has access: %w", t.repo, t.bot, err)
	}
	if !repo.HasIssues || repo.Archived {
		return fmt.Errorf("the repository %s is archived, or its issues are turned off", t.repo)
	}
	return nil
}

// get decodes the response to a GET request into v.
func (t *tracker) get(ctx context.Context, path string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, t.target().Base+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+t.token)

	// A ticket's request follows no redirect, so this check must not follow one either.
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 == 3 {
		return fmt.Errorf("it redirects to %s; set -url and -repo to the current address", resp.Header.Get("Location"))
	}
	if resp.StatusCode != http.StatusOK {
		var refusal struct{ Message string }
		_ = json.NewDecoder(resp.Body).Decode(&refusal) // A gateway's page has no message.
		return fmt.Errorf("status %d: %s", resp.StatusCode, cmp.Or(refusal.Message, http.StatusText(resp.StatusCode)))
	}
	return json.NewDecoder(resp.Body).Decode(v)
}
