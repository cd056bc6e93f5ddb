package browser

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// world is a program whose services lose every response.
type world struct {
	worker *worker.Worker
	page   string // its URL
	ctx    context.Context

	mu    sync.Mutex
	keys  map[string]string // the key that a service has seen, by the reference in the body
	knows map[string]bool   // what the lookup of the bank finds, by job
}

func (w *world) set(jobs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, job := range jobs {
		w.knows[job] = true
	}
}

func newWorld(t *testing.T, log store.WorkerStore) *world {
	w := &world{ctx: open(t), keys: map[string]string{}, knows: map[string]bool{}}
	services := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.mu.Lock()
		w.keys[string(body)] = r.Header.Get("Bank-Reference")
		w.mu.Unlock()
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(services.Close)
	bank := receipt.Contract{
		Lookup: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.knows[r.Job] {
				return &receipt.Receipt{Reference: "entry-" + r.Job}, nil
			}
			return nil, receipt.ErrAbsent
		},
		HTTP: receipt.HTTP{KeyHeader: "Bank-Reference", Key: func(action string) string { return "shop:" + action }},
	}
	down := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, errors.New("GET https://mail.example/sent?user=shop&password=swordfish returned 503")
	}
	targets := intentlog.Targets{
		"bank": {Base: services.URL + "/bank", MaxSends: 1, Contract: bank},
		"cash": {Base: services.URL + "/cash", MaxSends: 1, Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}, Where: func(r receipt.Request) string {
			return "The cash book of " + r.Job
		}}},
		"mail": {Base: services.URL + "/mail", MaxSends: 1}, // before a release, it could not be asked
	}
	do := func(target string, jobs ...string) {
		for _, job := range jobs {
			_, err := w.worker.Do(t.Context(), job, "pay", intent.POST(target, "/pay", map[string]string{"amount": "92.50", "customer": "Atelier Ferrand", "reference": "INV-" + job}))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
		}
	}
	w.worker, w.page = serve(t, log, &worker.Options{Targets: targets})
	do("bank", "b1", "b2", "b3", "b4")
	do("cash", "c1")
	do("mail", "old1", "old2")
	require.NoError(t, w.worker.Close())
	mail := targets["mail"]
	mail.Contract.Lookup = down
	targets["mail"] = mail
	w.worker, w.page = serve(t, log, &worker.Options{Targets: targets})
	do("mail", "new1", "new2")
	return w
}

func (w *world) text(t *testing.T) string {
	t.Helper()
	return eval[string](t, w.ctx, `document.querySelector("main").innerText`)
}

func (w *world) held(t *testing.T) (jobs []string) {
	all, err := w.worker.Holds(t.Context())
	require.NoError(t, err)
	for _, h := range all {
		jobs = append(jobs, h.Job)
	}
	return jobs
}

// group shows the page of the group whose text has both parts.
func (w *world) group(t *testing.T, service, title string) {
	t.Helper()
	do(t, w.ctx, chromedp.Navigate(w.page))
	link := eval[string](t, w.ctx, fmt.Sprintf(`[...document.querySelectorAll(".head")].find(a => a.innerText.includes(%q) && a.innerText.includes(%q)).href`, service, title))
	do(t, w.ctx, chromedp.Navigate(link))
}

// eachStore runs a test on SQLite and on PostgreSQL.
func eachStore(t *testing.T, test func(*testing.T, store.WorkerStore)) {
	for name, open := range map[string]func(*testing.T) (store.WorkerStore, error){
		"sqlite": func(t *testing.T) (store.WorkerStore, error) {
			return sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "intents.db"), nil)
		},
		"postgres": func(t *testing.T) (store.WorkerStore, error) {
			url := pgtest.Run(t, nil).URL("postgres")
			require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
			return pgstore.Open(t.Context(), url, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			log, err := open(t)
			require.NoError(t, err)
			t.Cleanup(func() { log.Close() })
			test(t, log)
		})
	}
}

// TestNight walks through situations in which an operator could cause a duplicate payment.
func TestNight(t *testing.T) {
	eachStore(t, func(t *testing.T, log store.WorkerStore) {
		w := newWorld(t, log)
		for _, c := range []struct {
			name string
			run  func(*world, *testing.T)
		}{
			{"clues", (*world).testClues},
			{"hold_changed", (*world).testNews},
			{"two_tabs", (*world).testTabs},
			{"check", (*world).testCheck},
			{"similar_groups", (*world).testGroups},
			{"list_changed", (*world).testStale},
			{"find", (*world).testFind},
			{"cancel", (*world).testCancel},
			{"keyboard", (*world).testKeyboard},
			{"password", (*world).testPassword},
			{"no_all_clear", (*world).testAllClear},
		} {
			t.Run(c.name, func(t *testing.T) { c.run(w, t) })
		}
	})
}

func (w *world) testClues(t *testing.T) {
	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=b1"))
	w.mu.Lock()
	seen := w.keys[`{"amount":"92.50","customer":"Atelier Ferrand","reference":"INV-b1"}`]
	w.mu.Unlock()
	require.Equal(t, "shop:b1/pay", seen)
	require.Equal(t, seen, eval[string](t, w.ctx, `document.querySelector("#key").textContent`))
	require.Contains(t, w.text(t), "INV-b1")

	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=c1"))
	require.NotContains(t, w.text(t), "c1/pay", "Cash has never seen it")
	require.Contains(t, w.text(t), "The cash book of c1")
	require.Contains(t, w.text(t), "It may have arrived.")
	require.Contains(t, w.text(t), "This may create a duplicate. Cash is not known to detect duplicates")
	require.Contains(t, w.text(t), "If it happens twice, undo one of the two at Cash.")
}

// testNews decides while the hold changes. What was typed stays, and the error is in
// sight.
func (w *world) testNews(t *testing.T) {
	do(t, w.ctx, chromedp.EmulateViewport(360, 700), chromedp.Navigate(w.page+"job?id=b1"),
		chromedp.Click(chromedp.CSS("[value=confirm]")), chromedp.SendKeys(chromedp.CSS("textarea"), "seen in the statement"),
		chromedp.SendKeys(chromedp.CSS("[name=reference]"), "tx_7"))
	all, err := w.worker.Holds(t.Context())
	require.NoError(t, err)
	require.NoError(t, w.worker.Resolve(t.Context(), all[0].ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "bob", Why: "not there"}))
	_, err = w.worker.RunOnce(t.Context(), "b1") // it is lost again
	require.NoError(t, err)
	require.EqualValues(t, http.StatusConflict, submit(t, w.ctx, "[data-save]"))
	require.Equal(t, "seen in the statement", eval[string](t, w.ctx, `document.querySelector("textarea").value`))
	require.Contains(t, w.text(t), "bob decided that it did not happen, and allowed one more request")
	// The browser scrolls to the error with its next frame.
	const inSight = `(r => r.top >= 0 && r.top < innerHeight)(document.querySelector("[role=alert]").getBoundingClientRect())`
	require.Eventually(t, func() bool { return eval[bool](t, w.ctx, inSight) }, patience, 20*time.Millisecond)
	picture(t, w.ctx, "error")
	require.Empty(t, eval[[]string](t, w.ctx, chosen), "the decision was for another hold")
	do(t, w.ctx, chromedp.Click(chromedp.CSS("[value=confirm]")))
	require.EqualValues(t, http.StatusOK, submit(t, w.ctx, "[data-save]"))
	require.Contains(t, w.text(t), "ada decided that it happened: “seen in the statement”")
	r, err := w.worker.Receipt(t.Context(), "b1", "pay")
	require.NoError(t, err)
	require.Equal(t, "tx_7", r.Reference)
	picture(t, w.ctx, "saved")
}

func (w *world) testTabs(t *testing.T) {
	two := tab(t, w.ctx)
	for _, ctx := range []context.Context{w.ctx, two} {
		do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(w.page+"job?id=c1"), chromedp.Click(chromedp.CSS("[value=reject]")), chromedp.SendKeys(chromedp.CSS("textarea"), "not in the book"))
	}
	require.EqualValues(t, http.StatusOK, submit(t, w.ctx, "[data-save]"))
	do(t, two, chromedp.Click(chromedp.CSS("[value=retry]")))
	require.EqualValues(t, http.StatusConflict, submit(t, two, "[data-save]"))
	require.Regexp(t, "Nothing was done. Another decision was saved first.*Rejected by ada", eval[string](t, two, `document.querySelector("main").innerText`))
}

func (w *world) testCheck(t *testing.T) {
	w.set("b2")
	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=b2"))
	require.EqualValues(t, http.StatusOK, submit(t, w.ctx, ".check button"))
	require.Contains(t, w.text(t), "Bank has a record of it.")
	require.NotContains(t, w.held(t), "b2")
	w.set("b3")

	do(t, w.ctx, chromedp.Navigate(w.page+"list?target=mail"), chromedp.Click(chromedp.CSS("[data-all]")))
	submit(t, w.ctx, "[formaction=check]")
	require.Contains(t, w.text(t), "2 checks requested, 2 skipped")
	picture(t, w.ctx, "checked")
}

func (w *world) testCancel(t *testing.T) {
	require.NoError(t, w.worker.Enqueue(t.Context(), "q1", "pay", intent.POST("bank", "/pay", 1)))
	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=q1"), chromedp.Click(chromedp.CSS(`[value="cancel/pay"]`)), chromedp.SendKeys(chromedp.CSS("textarea"), "withdrawn"))
	require.EqualValues(t, http.StatusOK, submit(t, w.ctx, "[data-save]"))
	require.Contains(t, w.text(t), "ada canceled it: “withdrawn”")
	_, err := w.worker.Receipt(t.Context(), "q1", "pay")
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
}

// testGroups decides on one of two groups of the same service and reason.
func (w *world) testGroups(t *testing.T) {
	w.group(t, "Mail", "no way to ask")
	require.Contains(t, w.text(t), "Mail: 2 requests on hold")
	do(t, w.ctx, chromedp.Click(chromedp.CSS("[data-all]")))
	require.Contains(t, w.text(t), "Only the selected ones (2)")
	do(t, w.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.Click(chromedp.CSS("[value=reject]")),
		chromedp.SendKeys(chromedp.CSS("textarea"), "the mail server was off"), chromedp.SendKeys(chromedp.CSS("[name=count]"), "3"))
	require.EqualValues(t, http.StatusUnprocessableEntity, submit(t, w.ctx, "[data-save]"), "a number that was not counted")
	require.Equal(t, "the mail server was off", eval[string](t, w.ctx, `document.querySelector("textarea").value`))
	do(t, w.ctx, chromedp.SendKeys(chromedp.CSS("[name=count]"), kb.End+kb.Backspace+"2"))
	require.EqualValues(t, http.StatusOK, submit(t, w.ctx, "[data-save]"))
	require.Contains(t, w.text(t), "2 decisions saved")
	require.Equal(t, "2 decisions saved", eval[string](t, w.ctx, `document.title`))
	require.NotContains(t, w.held(t), "old1")
	require.Contains(t, w.held(t), "new1", "this one was not on the page")
	require.Contains(t, w.held(t), "new2")
}

// testStale decides on all of a list that has changed since. It works without
// scripts.
func (w *world) testStale(t *testing.T) {
	_, err := chromedp.Call(w.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	require.NoError(t, err)
	defer func() {
		_, err := chromedp.Call(w.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{})
		require.NoError(t, err)
	}()
	do(t, w.ctx, chromedp.Navigate(w.page+"list?target=bank&reason=unsafe_retry"))
	do(t, w.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.Click(chromedp.CSS("[value=confirm]")),
		chromedp.SendKeys(chromedp.CSS("textarea"), "all on the statement"), chromedp.SendKeys(chromedp.CSS("[name=count]"), "2"))
	_, err = w.worker.RunOnce(t.Context(), "b3")
	require.NoError(t, err)
	require.EqualValues(t, http.StatusUnprocessableEntity, submit(t, w.ctx, "[data-save]"))
	out, err := chromedp.Run(w.ctx, chromedp.Text(chromedp.CSS("[role=alert]")))
	require.NoError(t, err)
	require.Contains(t, out, "You saw 2 requests, and 1 is unchanged.")
	require.Contains(t, w.held(t), "b4")
}

func (w *world) testFind(t *testing.T) {
	do(t, w.ctx, chromedp.Navigate(w.page+"find"), chromedp.SendKeys(chromedp.CSS("[name=text]"), "ferrand"))
	submit(t, w.ctx, ".filter button")
	require.Contains(t, w.text(t), "9 requests found. The search covered the whole log.")
	do(t, w.ctx, chromedp.Navigate(w.page+"find?decided=12h"))
	require.Contains(t, w.text(t), "ada")
	require.Contains(t, w.text(t), "“the mail server was off”")
	picture(t, w.ctx, "decisions")
}

func (w *world) testKeyboard(t *testing.T) {
	const focused = `(() => { const e = document.activeElement; return (e.innerText || e.name || e.id || e.tagName).trim().split("\n")[0]; })()`
	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=b4"))
	var order []string
	for range 11 {
		do(t, w.ctx, chromedp.KeyEvent(kb.Tab))
		order = append(order, eval[string](t, w.ctx, focused))
	}
	require.Equal(t, []string{"Skip to content", "billing", "On hold", "Decisions", "Find", "Check with Bank now", "Copy", "Exact request", "decision", "why", "Save the decision"}, order)
	do(t, w.ctx, chromedp.Navigate(w.page), chromedp.Focus(chromedp.CSS(".head")))
	first := eval[string](t, w.ctx, focused)
	do(t, w.ctx, chromedp.KeyEvent(kb.ArrowDown))
	require.NotEqual(t, first, eval[string](t, w.ctx, focused))
	do(t, w.ctx, chromedp.KeyEvent(kb.ArrowUp))
	require.Equal(t, first, eval[string](t, w.ctx, focused))
}

func (w *world) testPassword(t *testing.T) {
	do(t, w.ctx, chromedp.Navigate(w.page+"job?id=new1"))
	require.Contains(t, w.text(t), "Result of checking with Mail: GET https://mail.example/xxxxx returned 503")
	require.NotContains(t, eval[string](t, w.ctx, `document.documentElement.outerHTML`), "swordfish")
}

// testAllClear misspells a service, and looks for a request that no worker can send.
func (w *world) testAllClear(t *testing.T) {
	do(t, w.ctx, chromedp.Navigate(w.page+"list?target=bnak"))
	require.Contains(t, w.text(t), `unknown target "bnak"`)

	other, err := worker.Open(t.Context(), w.worker.Log(), &worker.Options{Targets: intentlog.Targets{"fax": {Base: "https://fax.example"}}})
	require.NoError(t, err)
	require.NoError(t, errors.Join(other.Enqueue(t.Context(), "f1", "send", intent.POST("fax", "/", 1)), other.Close()))
	_, err = w.worker.RunOnce(t.Context(), "f1")
	require.NoError(t, err)
	do(t, w.ctx, chromedp.Navigate(w.page))
	require.Contains(t, w.text(t), "2 jobs need a decision")
	require.Contains(t, w.text(t), "The program's target for Fax is missing")
}
