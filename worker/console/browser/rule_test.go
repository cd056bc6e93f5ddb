package browser

import (
	"context"
	"io"
	"net/http"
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
)

// In these tests, something happens between the moment when a page is shown and its decision.

// desk is ada's browser, with the console of a program whose bank has no keys.
type desk struct {
	t      *testing.T
	ctx    context.Context
	worker *worker.Worker
	page   string

	isDown atomic.Bool // otherwise the bank loses every response
	sends  atomic.Int64
}

func newDesk(t *testing.T) *desk {
	d := &desk{t: t, ctx: open(t)}
	d.worker, d.page = serve(t, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
		MaxSends: 1, BreakerThreshold: -1,
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			d.sends.Add(1)
			if d.isDown.Load() {
				return nil, receipt.ErrUnprocessed
			}
			return nil, io.ErrUnexpectedEOF
		},
	}}})
	return d
}

// enqueue records the same actions in each of n jobs, named p0, p1 and so on.
func (d *desk) enqueue(n int, names ...string) {
	for i := range n {
		for _, name := range names {
			require.NoError(d.t, d.worker.Enqueue(d.t.Context(), "p"+strconv.Itoa(i), name, intent.POST("bank", "/", nil)))
		}
	}
}

// work sends what is due in the first n jobs.
func (d *desk) work(n int) {
	for i := range n {
		_, err := d.worker.RunOnce(d.t.Context(), "p"+strconv.Itoa(i))
		require.NoError(d.t, err)
	}
}

// fillList opens a list and fills in a decision for all its n requests.
func (d *desk) fillList(query, decision string, n int) {
	do(d.t, d.ctx, chromedp.Navigate(d.page+"list"+query), chromedp.Click(chromedp.CSS("[value=all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), strconv.Itoa(n)))
	choose(d.t, d.ctx, decision)
}

func (d *desk) save() int64 { return submit(d.t, d.ctx, "[data-save]") }

func (d *desk) text() string {
	return eval[string](d.t, d.ctx, `document.querySelector("main").innerText`)
}

func (d *desk) bobResolvesAll(verdict intentlog.Verdict) {
	all, err := d.worker.Holds(d.t.Context())
	require.NoError(d.t, err)
	for _, h := range all {
		require.NoError(d.t, d.worker.Resolve(d.t.Context(), h.ID, intentlog.Resolution{Verdict: verdict, By: "bob", Why: "not on the statement"}))
	}
}

func TestSecondConfirmationSparesNextPayment(t *testing.T) {
	d := newDesk(t)
	d.enqueue(1, "pay", "fee")
	d.work(1)
	do(t, d.ctx, chromedp.Navigate(d.page+"job?id=p0"))
	choose(t, d.ctx, "confirm")
	d.bobResolvesAll(intentlog.Confirm)
	d.work(1)

	require.EqualValues(t, http.StatusConflict, d.save())
	require.Regexp(t, "Nothing was done.*“pay”: Marked as done by bob", d.text())
	_, err := d.worker.Receipt(t.Context(), "p0", "fee")
	require.ErrorAs(t, err, new(*intentlog.HeldError))
}

func TestResendWhileListIsOpen(t *testing.T) {
	d := newDesk(t)
	d.isDown.Store(true)
	d.enqueue(2, "pay")
	d.work(2)
	d.fillList("?auto=true", "confirm", 2)
	do(t, d.ctx, chromedp.Click(chromedp.CSS("[name=anyway]")))
	d.isDown.Store(false)
	require.Eventually(t, func() bool { d.work(1); return d.sends.Load() == 3 }, patience, 50*time.Millisecond)

	require.EqualValues(t, http.StatusUnprocessableEntity, d.save())
	require.Contains(t, d.text(), "Nothing was done. You saw 2 requests, and 1 is unchanged.")
}

func TestColleagueRejectedList(t *testing.T) {
	d := newDesk(t)
	d.enqueue(3, "pay")
	d.work(3)
	d.fillList("", "retry", 3)
	d.bobResolvesAll(intentlog.Reject)

	d.save()
	require.Regexp(t, "Another decision was saved first for 3 requests. Rejected by bob, .*“not on the statement”", d.text())
	d.work(3)
	require.EqualValues(t, 3, d.sends.Load())
}

func TestListSubmittedTwice(t *testing.T) {
	d := newDesk(t)
	d.enqueue(120, "pay", "fee")
	d.work(120)
	d.fillList("", "confirm", 120)
	d.save()
	require.Contains(t, d.text(), "120 decisions saved")
	d.work(120)

	// A reload submits the form again, as a second click does.
	do(t, d.ctx, chromedp.Reload())
	require.Contains(t, d.text(), "This decision was already saved for 120 requests.")
	require.Contains(t, d.text(), "120 requests on hold")
	require.Empty(t, eval[[]string](t, d.ctx, chosen))
	require.Equal(t, []string{"selected", "", ""}, eval[[]string](t, d.ctx, `(f => [f.scope.value, f.why.value, f.count.value])(document.querySelector("[data-keep]").elements)`))
	picture(t, d.ctx, "list-already-saved")
}

func TestUnsentRetryChangesNothing(t *testing.T) {
	d := newDesk(t)
	d.isDown.Store(true)
	d.enqueue(1, "pay")
	d.work(1)
	do(t, d.ctx, chromedp.Navigate(d.page+"job?id=p0"))
	choose(t, d.ctx, "confirm")
	require.Eventually(t, func() bool { d.work(1); return d.sends.Load() > 1 }, patience, 50*time.Millisecond)

	require.EqualValues(t, http.StatusOK, d.save())
	require.Contains(t, d.text(), "Your decision was saved.")
}

func TestNextPaymentIsHeld(t *testing.T) {
	d := newDesk(t)
	d.enqueue(1, "pay", "fee")
	d.work(1)
	do(t, d.ctx, chromedp.Navigate(d.page+"job?id=p0&saved=1"))
	require.NotContains(t, d.text(), "decision was saved")
	choose(t, d.ctx, "confirm")
	d.save()

	d.work(1)
	do(t, d.ctx, chromedp.Reload())
	require.Regexp(t, "Your decision was saved. “pay”: Marked as done by ada.*Another request of this job, “fee”, is on hold now.", d.text())
	require.Regexp(t, "(?s)pay: ada decided that it happened.*\nfee: ", d.text())
	picture(t, d.ctx, "next-payment")
}

func TestListOfUnsentRequests(t *testing.T) {
	d := newDesk(t)
	d.isDown.Store(true)
	d.enqueue(2, "pay")
	d.work(2)
	const warning = `document.querySelector("[value=confirm]").closest("label").querySelector(".risk").innerText`
	do(t, d.ctx, chromedp.Navigate(d.page+"job?id=p0"))
	onJob := eval[string](t, d.ctx, warning)

	d.fillList("", "cancel", 2)
	require.Equal(t, []string{"confirm", "cancel"}, eval[[]string](t, d.ctx, `[...document.querySelectorAll("[name=decision]")].map(e => e.value)`))
	require.Equal(t, onJob, eval[string](t, d.ctx, warning))
	picture(t, d.ctx, "unsent")
	d.save()
	require.Contains(t, d.text(), "2 requests canceled")
}

func TestWithdrawBatch(t *testing.T) {
	const n = 2000
	d := newDesk(t)
	d.enqueue(n, "pay")
	d.fillList("?state=active&job=p", "cancel", n)
	d.work(3)

	d.save()
	require.Contains(t, d.text(), "1,997 requests canceled, 3 stopped")
	require.Contains(t, d.text(), "Still open with this filter: 3 requests on hold.")
	picture(t, d.ctx, "withdrawn")
	d.work(n)
	require.EqualValues(t, 3, d.sends.Load())
}

func TestCancelBadRelease(t *testing.T) {
	d := newDesk(t)
	d.enqueue(3, "payout", "paid")
	do(t, d.ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(d.page+"list?state=active"), chromedp.SendKeys(chromedp.CSS("[name=action]"), "payout"),
		chromedp.SendKeys(chromedp.CSS("[name=since]"), time.Now().UTC().Add(-time.Hour).Format("2006-01-02 15:04")))
	submit(t, d.ctx, ".filter button")
	require.Regexp(t, `By action: payout \(3\)\..* 3 later requests will still be sent.* By action: paid \(3\)`, d.text())

	do(t, d.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), "3"))
	choose(t, d.ctx, "cancel")
	picture(t, d.ctx, "bad-release")
	d.work(1)
	d.save()
	require.Contains(t, d.text(), "2 requests canceled, 1 stopped")

	do(t, d.ctx, chromedp.Navigate(d.page+"job?id=p0"))
	require.Contains(t, d.text(), "The request was stopped")
	picture(t, d.ctx, "stopped")
}
