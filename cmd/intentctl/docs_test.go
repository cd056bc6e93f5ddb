package main

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// shellWords splits a command line as a shell would, if it has no escapes.
func shellWords(line string) (words []string) {
	for _, word := range regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`).FindAllString(line, -1) {
		words = append(words, strings.Trim(word, `"'`))
	}
	return words
}

// disconnecting is a transport that loses every response.
type disconnecting struct{}

func (disconnecting) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, io.ErrUnexpectedEOF
}

// loseTicket makes a wrapped call whose response is lost.
func loseTicket(t *testing.T, log store.WorkerStore, id string) {
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"desk": {Base: "https://desk.example"}}})
	require.NoError(t, err)
	defer w.Close()

	req, err := http.NewRequestWithContext(worker.WithID(t.Context(), id), http.MethodPost, "https://desk.example/tickets", strings.NewReader("{}"))
	require.NoError(t, err)
	resp, err := w.Wrap(disconnecting{}).RoundTrip(req)
	if err == nil {
		resp.Body.Close()
	}
	require.Error(t, err)
}

// TestOperationsDoc runs the commands in the blocks of the operator's pages, and compares their
// output with the text. Where Ada decides, it submits the console's form.
func TestOperationsDoc(t *testing.T) {
	var text []byte
	for _, name := range []string{"finding", "deciding", "backups"} {
		page, err := os.ReadFile("../../docs/" + name + ".md")
		require.NoError(t, err)
		text = append(text, page...)
	}

	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("INTENTLOG_LOG", "payouts.db")
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		log, err := sqlitestore.Open(ctx, filepath.Join(dir, "payouts.db"), nil)
		require.NoError(t, err)
		defer log.Close()
		w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"bank/acme": {
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				require.Contains(t, []string{"invoice-20820", "invoice-20821"}, r.Job, "no other request may be sent")
				return &receipt.Receipt{Reference: strings.Replace(r.Job, "invoice-", "po_", 1)}, receipt.ErrPending
			},
		}}})
		require.NoError(t, err)
		defer w.Close()
		payout := intent.POST("bank/acme", "/payouts", map[string]string{"amount": "92.50"})
		crash := func(job string) { // a process records a request, and is never heard of again
			in := payout
			in.Action = job + "/payout"
			_, err := recovery.Record(ctx, log, in, intentlog.Target{}, &recovery.Options{Lease: time.Second})
			require.NoError(t, err)
			_, err = w.RunOnce(ctx, job)
			require.NoError(t, err)
		}
		crash("invoice-20817")

		var printed bytes.Buffer
		for part := range strings.SplitSeq(string(text), "\n```") {
			switch kind, block, _ := strings.Cut(part, "\n"); {
			case kind == "sh":
				printed.Reset()
				for line := range strings.Lines(strings.TrimPrefix(block, "export INTENTLOG_LOG=payouts.db\n")) {
					want := exitOK
					if line == "intentctl list" {
						want = exitAttention
					}
					require.Equal(t, want, run(ctx, shellWords(line)[1:], &printed, &printed), "%s\n%s", line, &printed)
				}
			case kind == "text":
				for line := range strings.Lines(block) {
					require.Contains(t, printed.String(), strings.TrimSpace(line))
				}
			case strings.Contains(block, "**Ada opens the console.**"):
				confirmOnPage(t, w)
			case strings.Contains(block, "## The tools"):
				crash("invoice-20818")
				for _, job := range []string{"invoice-20820", "invoice-20821"} {
					_, err := w.Do(ctx, job, "payout", payout)
					require.ErrorIs(t, err, receipt.ErrPending)
					_, err = w.RunOnce(ctx, job)
					require.NoError(t, err)
				}
				require.NoError(t, w.Enqueue(ctx, "invoice-20822", "payout", payout))
			case strings.Contains(block, "## Supply a lost response"):
				loseTicket(t, log, "order-17")
			case strings.Contains(block, "## Failures"):
				require.NoError(t, outage.Emails(ctx, log, 31))
			case strings.Contains(block, "## Erase a customer's data"):
				time.Sleep(2 * time.Minute)
			case strings.Contains(block, "## Damage"):
				damaged := store.Event{JobID: "invoice-20819", EventID: "invoice-20819/1", Attempt: 1, Step: 1, Type: store.Started}
				_, err := log.Append(ctx, damaged.JobID, store.Head{}, []store.Event{damaged}, store.Index{})
				require.NoError(t, err)
			}
		}
		require.Contains(t, printed.String(), "invoice-20819  The job is no longer in the log.")
	})
}

// confirmOnPage confirms the only hold.
func confirmOnPage(t *testing.T, w *worker.Worker) {
	holds, err := w.Holds(t.Context())
	require.NoError(t, err)
	form := url.Values{"id": {holds[0].Job}, "hold": {holds[0].ID}, "decision": {"confirm"}, "why": {"on the statement"}}
	res := httptest.NewRecorder()
	console.Handler(w, &console.Options{User: func(*http.Request) string { return "ada" }}).
		ServeHTTP(res, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/decide?"+form.Encode(), nil))
	require.Equal(t, http.StatusSeeOther, res.Code)
}

// intentctl has every command and flag that a document uses.
func TestDocsCommandLines(t *testing.T) {
	t.Parallel()
	commandLine := regexp.MustCompile("(?m)(?:^(?:\\S*/)?|`)intentctl ([^`\n>|&]+)")
	repo := os.DirFS("../..")
	checked := 0
	require.NoError(t, fs.WalkDir(repo, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || (!strings.HasSuffix(path, ".md") && path != "llms.txt") {
			return err
		}
		text, err := fs.ReadFile(repo, path)
		for _, m := range commandLine.FindAllStringSubmatch(string(text), -1) {
			root := (&tool{stdout: io.Discard, stderr: io.Discard}).root()
			root.InitDefaultHelpCmd()
			root.InitDefaultCompletionCmd()
			cmd, flags, err := root.Find(shellWords(m[1]))
			require.NoError(t, err, "%s: %s", path, m[0])
			require.NoError(t, cmd.ParseFlags(flags), "%s: %s", path, m[0])
			checked++
		}
		return err
	}))
	require.NotZero(t, checked)
}
