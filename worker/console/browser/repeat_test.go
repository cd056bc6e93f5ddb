package browser

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
)

// These tests go back and click twice. The bank has no keys and loses every response, so a retry is
// held again.

// payouts returns a worker and the URL of its console. pay is called for each request.
func payouts(t *testing.T, pay func()) (*worker.Worker, string) {
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
		BreakerThreshold: -1,
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			pay()
			return nil, io.ErrUnexpectedEOF
		},
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })

	// Each request renews a session cookie. That makes Back load a page again, as waiting would.
	var session atomic.Int64
	handler := console.Handler(w, &console.Options{User: func(*http.Request) string { return "ada" }})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "session", Value: strconv.FormatInt(session.Add(1), 10), HttpOnly: true})
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return w, server.URL + "/"
}

func hold(t *testing.T, w *worker.Worker, job, name string) {
	_, err := w.Do(t.Context(), job, name, intent.POST("bank", "/", nil))
	require.ErrorAs(t, err, new(*intentlog.HeldError))
}

func choose(t *testing.T, ctx context.Context, decision string) {
	do(t, ctx, chromedp.Click(chromedp.CSS("[value="+decision+"]")), chromedp.SendKeys(chromedp.CSS("textarea"), "asked the bank"))
}

// goBack returns to an earlier page of the tab's history, and waits until it has loaded.
func goBack(t *testing.T, ctx context.Context, pages int64) {
	t.Helper()
	history, err := chromedp.Run(ctx, chromedp.NavigationEntries())
	require.NoError(t, err)

	// Chromium restores a form in a task of its own, which may follow the load.
	do(t, ctx, chromedp.NavigateToHistoryEntry(history.Entries[history.CurrentIndex-pages].ID), chromedp.Sleep(200*time.Millisecond))
}

const chosen = `[...document.querySelectorAll("[name=hold]:checked, [name=decision]:checked")].map(e => e.ariaLabel ?? e.value)`

func TestBackToList(t *testing.T) {
	ctx := open(t)
	w, page := payouts(t, func() {})
	for i := range 120 {
		hold(t, w, fmt.Sprintf("p%03d", i), "pay")
	}

	ticked := []string{"Select p001/pay", "Select p002/pay", "Select p004/pay"}
	do(t, ctx, chromedp.Navigate(page+"list"), chromedp.SendKeys(chromedp.CSS("textarea"), "on the statement"))
	for _, label := range ticked {
		do(t, ctx, chromedp.Click(chromedp.CSS(`[aria-label="`+label+`"]`)))
	}
	isKept := func() {
		t.Helper()
		require.Equal(t, ticked, eval[[]string](t, ctx, chosen))
		require.Equal(t, "on the statement", eval[string](t, ctx, `document.querySelector("textarea").value`))
	}

	submit(t, ctx, `.next a`)
	require.Empty(t, eval[[]string](t, ctx, chosen))
	goBack(t, ctx, 1)
	isKept()

	// The first row leaves the list, so the others move up.
	submit(t, ctx, `[href^="job?id=p000"]`)
	choose(t, ctx, "confirm")
	submit(t, ctx, "[data-save]")
	goBack(t, ctx, 2)
	require.Equal(t, "Bank: 119 requests on hold", eval[string](t, ctx, `document.querySelector("h1").innerText`))
	isKept()
}

func TestBackToJob(t *testing.T) {
	ctx := open(t)
	w, page := payouts(t, func() {})
	hold(t, w, "p1", "pay")

	do(t, ctx, chromedp.Navigate(page+"job?id=p1"))
	choose(t, ctx, "confirm")
	require.Equal(t, "Mark as done", eval[string](t, ctx, `document.querySelector("[data-save]").innerText`))
	submit(t, ctx, "[data-save]")
	hold(t, w, "p1", "fee")

	goBack(t, ctx, 1)
	require.Contains(t, eval[string](t, ctx, `document.querySelector("main").innerText`), "ada decided that it happened")
	require.Empty(t, eval[[]string](t, ctx, chosen))
	require.Empty(t, eval[string](t, ctx, `document.querySelector("textarea").value`))
	require.Equal(t, "Save the decision", eval[string](t, ctx, `document.querySelector("[data-save]").innerText`))
}

func TestDoubleClick(t *testing.T) {
	ctx := open(t)
	var payments atomic.Int64
	retrying := make(chan struct{})
	answer, release := context.WithCancel(t.Context())
	defer release()
	w, page := payouts(t, func() {
		if payments.Add(1) == 2 {
			close(retrying)
			<-answer.Done()
		}
	})
	hold(t, w, "p1", "pay")

	do(t, ctx, chromedp.EmulateViewport(1280, 1400), chromedp.Navigate(page+"job?id=p1"))
	choose(t, ctx, "retry")
	at := eval[[]float64](t, ctx, `(r => [r.x + 20, r.y + 10])(document.querySelector("[data-save]").getBoundingClientRect())`)

	// The second click comes while the first is waiting for the bank.
	do(t, ctx, chromedp.MouseClickXY(at[0], at[1]))
	select {
	case <-retrying:
	case <-time.After(patience):
		t.Fatal("the first click sent nothing")
	}
	do(t, ctx, chromedp.MouseClickXY(at[0], at[1]))

	// The browser abandons the first answer, and a script can fail until it shows the second.
	const notice = `document.querySelector("[role=status], [role=alert]").innerText`
	require.Eventually(t, func() bool {
		loaded, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`location.pathname == "/decide" && document.readyState == "complete"`))
		return err == nil && loaded
	}, patience, 20*time.Millisecond)
	require.Contains(t, eval[string](t, ctx, notice), "This decision was already saved.")

	// A reload submits the form a third time, when the request is on hold again.
	release()
	_, err := w.RunOnce(t.Context(), "p1")
	require.NoError(t, err)
	do(t, ctx, chromedp.Reload())
	require.Contains(t, eval[string](t, ctx, notice), "This decision was already saved.")
	require.Equal(t, "Save the decision", eval[string](t, ctx, `document.querySelector("[data-save]").innerText`))
	require.Empty(t, eval[[]string](t, ctx, chosen))
	picture(t, ctx, "already-saved")
	require.EqualValues(t, 2, payments.Load())
}
