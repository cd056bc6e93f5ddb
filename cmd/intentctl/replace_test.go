package main

import (
	"context"
	"database/sql"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/projection"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A forum is a program with a wrapped client, and its service. The title of a post chooses the
// answer: a status if it begins with one, and no response if it begins with "lost".
type forum struct {
	t       *testing.T
	address string
	worker  *worker.Worker
	header  http.Header // of each call

	mu    sync.Mutex
	posts map[string][]string // the paths and titles that took effect, by job
}

func newForum(t *testing.T, address string, log store.WorkerStore, target intentlog.Target) *forum {
	target.Base = "https://forum.example"
	w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "forum", Targets: intentlog.Targets{"forum": target}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return &forum{t: t, address: address, worker: w, header: http.Header{"Content-Type": {"application/json"}}, posts: map[string][]string{}}
}

func forumOnSQLite(t *testing.T, target intentlog.Target) *forum {
	f := filled(t, 0)
	return newForum(t, f.path, f.Store, target)
}

func (f *forum) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	title := strings.Split(string(body), `"`)[3]
	status := http.StatusCreated
	fmt.Sscanf(title, "%d", &status)
	switch {
	case strings.HasPrefix(title, "lost"):
		return nil, io.ErrUnexpectedEOF
	case strings.HasPrefix(r.URL.Path, "/issues/0/"):
		status = http.StatusNotFound
	case status == http.StatusCreated:
		f.mu.Lock()
		defer f.mu.Unlock()
		job := r.URL.Query().Get("job")
		f.posts[job] = append(f.posts[job], r.URL.Path+" "+title)
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader("{}")), Request: r}, nil
}

// post delivers a job's message, and returns the status or the error that the program gets.
func (f *forum) post(job, path, title string) string {
	url := "https://forum.example" + path + "?job=" + job
	req, err := http.NewRequestWithContext(worker.WithID(f.t.Context(), job), http.MethodPost, url, strings.NewReader(`{"title":"`+title+`"}`))
	require.NoError(f.t, err)
	req.Header = f.header.Clone()
	resp, err := f.worker.Wrap(f).RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	resp.Body.Close()
	return fmt.Sprint(resp.StatusCode)
}

func (f *forum) ctl(want exitStatus, command string) string {
	f.t.Helper()
	out := runAt(f.t, f.address, want, strings.Fields(command)...)
	f.t.Logf("$ %s\n%s", command, out)
	return out
}

func (f *forum) console() tab {
	return tab{f.t, webui.Handler(f.worker.Log(), f.worker, webui.Options{User: func(*http.Request) string { return "ada" }})}
}

func (f *forum) page(job string) string {
	return html.UnescapeString(f.console().get("/job?id=" + job))
}

// withOutcomes opens the log again, with an OnOutcome that passes the outcomes on.
func (e *erasable) withOutcomes(outcomes chan<- store.Outcome) (log store.WorkerStore) {
	var err error
	if e.isSQLite() {
		log, err = sqlitestore.Open(e.t.Context(), e.address, &sqlitestore.Options{OnOutcome: func(_ context.Context, _ *sql.Tx, o store.Outcome) error {
			outcomes <- o
			return nil
		}})
	} else {
		log, err = pgstore.Open(e.t.Context(), e.address, &pgstore.Options{OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
			outcomes <- o
			return nil
		}})
	}
	require.NoError(e.t, err)
	e.t.Cleanup(func() { log.Close() })
	return log
}

func TestReadersOfReplacedRequest(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		outcomes := make(chan store.Outcome, 10)
		f := newForum(t, e.address, e.withOutcomes(outcomes), intentlog.Target{BreakerThreshold: -1})
		for job, last := range map[string]string{"done": "Zimmer", "open": "lost Zimmer"} {
			require.Equal(t, "429", f.post(job, "/issues", "429 "+personal))
			require.Equal(t, "429", f.post(job, "/issues", "429 Okafor"))
			f.post(job, "/issues", last)
		}
		require.Equal(t, map[string][]string{"done": {"/issues Zimmer"}}, f.posts)

		for _, text := range []string{f.ctl(exitOK, "trace open"), f.page("open"), f.ctl(exitOK, "trace done"), f.page("done")} {
			for _, version := range []string{personal, "Okafor", "Zimmer"} {
				require.Contains(t, text, version)
			}
		}
		for _, text := range []string{f.ctl(exitOK, "trace open"), f.page("open")} {
			_, clues, _ := strings.Cut(text, "Look for this at")
			clues, _, _ = strings.Cut(clues, "What happened")
			require.Contains(t, clues, "Zimmer")
			require.NotRegexp(t, personal+"|Okafor", clues)
		}

		require.Equal(t, 2, strings.Count(f.ctl(exitOK, "find "+personal), "replaced.title"))
		require.NotContains(t, f.ctl(exitOK, "find forum"), "replaced")
		require.Equal(t, 1, strings.Count(f.ctl(exitOK, "find --csv --job done"), "\nforum,"))
		require.Equal(t, 1, strings.Count(f.ctl(exitAttention, "list --csv"), "\nforum,"))
		for _, command := range []string{"verify", "reindex", "restored --yes", "verify"} {
			f.ctl(exitOK, command)
		}
		_, err := projection.Import(t.Context(), e.log, nil)
		require.NoError(t, err)

		if !e.isSQLite() {
			var rows string
			require.NoError(t, e.db.QueryRow("SELECT string_agg(concat_ws(' ', job_id, step, outcome), ', ' ORDER BY job_id) FROM intentlog.actions").Scan(&rows))
			require.Equal(t, "done 2 confirmed, open 2 held", rows)
		}

		require.Eventually(t, func() bool {
			left, err := e.log.(store.UndeliveredLister).Undelivered(t.Context(), 1)
			return err == nil && len(left) == 0
		}, time.Minute, 10*time.Millisecond)
		require.Len(t, outcomes, 1)
		require.Equal(t, http.StatusCreated, (<-outcomes).StatusCode)

		e.age()
		f.ctl(exitOK, "erase done --yes")
		require.NotRegexp(t, personal+"|Okafor|Zimmer", f.ctl(exitOK, "trace done --json")+f.ctl(exitOK, "trace done")+f.page("done"))
		f.ctl(exitOK, "verify")
		require.Contains(t, f.post("done", "/issues", "429 "+personal), "took effect")
		f.post("done", "/issues", "Zimmer")
		require.Len(t, f.posts["done"], 1)
	})
}

func TestRetryLetsReleaseCorrectRefusals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, retryRefusals) // A dry run waits for a second or two.
}

func retryRefusals(t *testing.T) {
	const messages = 300
	f := forumOnSQLite(t, intentlog.Target{})
	deliver := func(title, want string) {
		for i := range messages {
			require.Contains(t, f.post(fmt.Sprint("post-", i), "/issues", title), want)
		}
	}
	deliver("422", "422")
	deliver("corrected", "intentctl retry")

	const retry = "retry --target forum --failure 422"
	f.ctl(exitOK, retry+goAhead(f.ctl(exitOK, retry)))
	deliver("corrected", "201")
	deliver("corrected", "201")

	require.Len(t, f.posts, messages)
	for job, posts := range f.posts {
		require.Equal(t, []string{"/issues corrected"}, posts, job)
	}
	f.ctl(exitOK, "list")
}

// The program may repeat such a request without anybody's decision, but may not correct it.
func TestRetryOfRepeatableRefusal(t *testing.T) {
	t.Parallel()
	f := forumOnSQLite(t, intentlog.Target{Contract: receipt.Contract{Repeatable: true}})
	require.Equal(t, "403", f.post("post", "/issues", "403"))
	require.Contains(t, f.post("post", "/issues", "corrected"), "intentctl retry")
	require.Contains(t, f.ctl(exitOK, "trace post"), "it sends the new one instead")

	f.ctl(exitOK, "retry post"+byAda)
	require.NotContains(t, f.ctl(exitOK, "trace post"), "intentctl retry", "a second one would change nothing")
	require.Equal(t, "201", f.post("post", "/issues", "corrected"))
}

func TestRemoveWriteWithWrongPath(t *testing.T) {
	t.Parallel()
	f := forumOnSQLite(t, intentlog.Target{})
	require.Equal(t, "404", f.post("comment", "/issues/0/comments", "hello"))
	advice := f.post("comment", "/issues/7/comments", "hello")
	commands := regexp.MustCompile(`"intentctl (reject [^"]+)".*"intentctl (delete [^"]+)"`).FindStringSubmatch(advice)
	require.NotNil(t, commands, advice)

	f.ctl(exitOK, commands[1]+byAda)
	require.NoError(t, backdate(f.address)) // A job can be deleted a minute after its last event.
	f.ctl(exitOK, commands[2]+" --yes")
	for range 2 {
		require.Equal(t, "201", f.post("comment", "/issues/7/comments", "hello"))
	}
	require.Equal(t, []string{"/issues/7/comments hello"}, f.posts["comment"])
}

// Without the replacement, the confirmation would land, because two such requests have one effect.
func TestConfirmationOfReplacedRequest(t *testing.T) {
	t.Parallel()
	f := forumOnSQLite(t, intentlog.Target{Contract: receipt.Contract{Repeatable: true}})
	require.Equal(t, "422", f.post("post", "/issues", "422"))
	f.ctl(exitOK, "retry post"+byAda)

	console := f.console()
	form := fill(console.get("/job?id=post"), "confirm", "")
	require.Equal(t, "500", f.post("post", "/issues", "500"))
	require.Contains(t, console.save(form), "the program has replaced it")
}

func TestAdviceForSignedRequestInDoubt(t *testing.T) {
	t.Parallel()
	f := forumOnSQLite(t, intentlog.Target{Contract: receipt.Contract{KeyTTL: time.Hour}, Equivalent: intentlog.Ignoring("title")})
	f.header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=host, Signature=c")
	f.header.Set("Idempotency-Key", "own")
	for _, title := range []string{"lost", "changed"} {
		f.post("post", "/issues", title)
		for _, text := range []string{f.ctl(exitOK, "trace post"), f.page("post")} {
			require.Contains(t, text, "check the service's records, then decide")
			require.NotContains(t, text, "or cancel")
		}
	}
	require.Contains(t, f.ctl(exitOK, "trace post"), "exactly the recorded call")

	f.ctl(exitOK, "reject post"+byAda)
	f.ctl(exitOK, "list")
}
