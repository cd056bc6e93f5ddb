package main

import (
	"bytes"
	"context"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/store"
)

// submit posts a form, and returns the text of the page that follows.
func (c tab) submit(path string, form url.Values) string {
	w := c.ask("POST", path, form)
	if w.Code == http.StatusSeeOther {
		return html.UnescapeString(c.get(strings.TrimPrefix(w.Header().Get("Location"), ".")))
	}
	return html.UnescapeString(w.Body.String())
}

// resumeForm returns what the overview's button for a pause submits.
func (c tab) resumeForm(target string) url.Values {
	form := regexp.MustCompile(`<input type="hidden" name="target" value="` + regexp.QuoteMeta(target) + `">.*</form>`).FindString(c.get("/"))
	require.NotEmpty(c.t, form)
	return fill(form, "", "")
}

// slowCount is a log in which something happens while a resume counts the waiting requests.
type slowCount struct {
	store.WorkerStore
	meanwhile func()
}

func (l slowCount) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	l.meanwhile()
	return l.WorkerStore.List(ctx, f)
}

func TestResumeLeavesPauseThatWasJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		joinedBy := func(name string) slowCount {
			return slowCount{o.Log(), sync.OnceFunc(func() { o.run(exitOK, "pause", "bank", "--by", name, "--why", "do not resume") })}
		}
		o.enqueue("queued", "payout", "bank", "Ann")
		o.run(exitOK, "pause", "bank", "--by", "ada", "--why", "prices")

		var out bytes.Buffer
		err := resume(t.Context(), &tool{stdout: &out, stderr: &out}, joinedBy("bob"), "bank", rulings.Ruling{By: "ada"})
		require.ErrorContains(t, err, "nothing was resumed")
		require.Contains(t, out.String(), "also by bob: do not resume")

		form := newTab(t, o.Log(), "ada").resumeForm("bank")
		page := newTab(t, joinedBy("eve"), "ada").submit("/resume", form)
		require.Contains(t, page, "Nothing was done. The pause has changed")
		require.Contains(t, page, "also by eve: do not resume")

		require.Contains(t, o.run(exitOK, "resume", "bank"), "This releases 1 request.")
	})
}

func TestRepeatedResumeShowsItsResult(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", "first", "second")
		b.run(exitOK, "pause", "pay", "--by", "ada", "--why", "prices")
		form := b.console.resumeForm("pay")

		const result = "pay is resumed. The pause was set by ada: prices. This releases 2 requests."
		var clicks sync.WaitGroup
		for range 2 {
			clicks.Go(func() { assert.Contains(t, b.console.submit("/resume", form), result) })
		}
		clicks.Wait()
		require.Len(t, b.work(b.jobs...), 2)
		require.Contains(t, b.console.submit("/resume", form), result)

		// The old form must not end a new pause, even if that reads the same.
		b.run(exitOK, "pause", "pay", "--by", "ada", "--why", "prices")
		require.Contains(t, b.console.submit("/resume", form), "The pause has changed")

		form = b.console.resumeForm("pay")
		b.run(exitOK, "resume", "pay")
		require.Contains(t, b.console.submit("/resume", form), "It had already been resumed")
	})
}

func TestJoiningPauseSaysWhoseEndApplies(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		join := func(end string) string {
			return newTab(t, o.Log(), "bob").submit("/pause", url.Values{"target": {"bank"}, "why": {"maintenance"}, "end": {end}})
		}
		const notApplied = "Your end doesn't apply, because you have joined somebody else's pause of bank. It lasts until 2 January 2100, 14:05 UTC."
		require.NotContains(t, o.run(exitOK, "pause", "bank", "--by", "ada", "--why", "prices", "--until", "4h"), "Your end")
		require.NotContains(t, join("2100-01-02 14:05"), "Your end")
		require.Contains(t, join("1h"), notApplied)
		require.Contains(t, o.run(exitOK, "pause", "bank", "--by", "eve", "--why", "audit", "--until", "1h"), notApplied)
	})
}

func TestResumeNamesRemainingPause(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		var pauses sync.WaitGroup
		for _, target := range []string{"*", "bank", "mail", "archive"} {
			pauses.Go(func() { o.run(exitOK, "pause", target, "--by", "ada", "--why", "prices") })
		}
		pauses.Wait()

		console := newTab(t, o.Log(), "bob")
		require.Contains(t, console.submit("/resume", console.resumeForm("bank")), "Nothing is sent to bank yet. All targets are still paused by ada: prices.</p>")
		require.Contains(t, o.run(exitFailure, "resume", "mail"), "Nothing is sent to mail yet. All targets are still paused by ada: prices.\n")
		require.Contains(t, o.run(exitOK, "resume", "*"), "\narchive is still paused by ada: prices.\n")
	})
}

func TestTryNowNamesPause(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("cards", "/down", "unsent")
		b.run(exitOK, "pause", "pay", "--by", "bob", "--why", "prices")

		consoles := []tab{{t, webui.Handler(b.Log(), b.Worker, webui.Options{User: func(*http.Request) string { return "ada" }})}}
		if !strings.HasPrefix(b.address, "fluss:") { // There, only a worker's own console can check.
			consoles = append(consoles, b.console)
		}
		for _, console := range consoles {
			page := console.get("/job?id=unsent")
			require.Contains(t, page, "Try now")
			require.Regexp(t, `role="alert">[^<]*Nothing is sent for this job while pay is paused by bob: prices\.</p>`, console.submit("/check", fill(page, "", "")))
		}
		require.Empty(t, b.received)
	})
}
