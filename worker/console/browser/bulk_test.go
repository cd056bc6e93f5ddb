package browser

import (
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func TestReloadedCancelLeadsToHolds(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.isDown.Store(true)
	d.enqueue(5, "pay")
	d.work(2)
	d.fillList("?state=active&since=1h", "cancel", 3)
	d.save()

	do(t, d.ctx, chromedp.Reload())
	require.Regexp(t, `No request matches\s+Still open with this filter: 2 requests on hold\.`, d.text())
	picture(t, d.ctx, "reloaded-cancel")

	submit(t, d.ctx, `.lead a[href^="list?"]`)
	do(t, d.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), "2"))
	choose(t, d.ctx, "cancel")
	d.save()
	d.sends.Store(0)
	d.work(5)
	require.Zero(t, d.sends.Load())
}

// newOutage returns a desk with four payments whose responses were lost. p0 and p1 need a decision,
// and p2 and p3 wait for a lookup that is failing.
func newOutage(t *testing.T) *desk {
	d := &desk{t: t, ctx: open(t)}
	bank := intentlog.Target{MaxSends: 1, BreakerThreshold: -1, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		d.sends.Add(1)
		return nil, io.ErrUnexpectedEOF
	}}
	cards := bank
	cards.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF }
	d.worker, d.page = serve(t, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": bank, "cards": cards}})

	for job, target := range map[string]string{"p0": "bank", "p1": "bank", "p2": "cards", "p3": "cards"} {
		require.NoError(t, d.worker.Enqueue(t.Context(), job, "pay", intent.POST(target, "/", nil)))
	}
	d.work(4)
	d.sends.Store(0)
	return d
}

func TestSelectPageLeavesResolvingHolds(t *testing.T) {
	t.Parallel()
	d := newOutage(t)
	do(t, d.ctx, chromedp.Navigate(d.page+"list"), chromedp.Click(chromedp.CSS("[data-all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), "4"))
	choose(t, d.ctx, "retry")
	require.EqualValues(t, http.StatusUnprocessableEntity, d.save())
	require.Contains(t, d.text(), "It leaves 2 that may resolve automatically. Type 2 to confirm.")
	picture(t, d.ctx, "select-page")

	do(t, d.ctx, chromedp.Evaluate[chromedp.Void](`void (document.querySelector("[name=count]").value = "2")`))
	d.save()
	require.Contains(t, d.text(), "2 decisions saved, 2 skipped")
	d.work(4)
	require.EqualValues(t, 2, d.sends.Load())
}

func TestOverviewLinkIsNoConsent(t *testing.T) {
	t.Parallel()
	d := newOutage(t)
	do(t, d.ctx, chromedp.Navigate(d.page))
	submit(t, d.ctx, `.head[href*="auto=true"]`)
	do(t, d.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), "2"))
	choose(t, d.ctx, "retry")
	require.EqualValues(t, http.StatusUnprocessableEntity, d.save())
	d.work(4)
	require.Zero(t, d.sends.Load())

	do(t, d.ctx, chromedp.Click(chromedp.CSS("[name=anyway]")))
	require.Equal(t, "all", eval[string](t, d.ctx, `document.querySelector("[name=scope]:checked").value`))
	d.save()
	require.Contains(t, d.text(), "2 decisions saved")
	d.work(4)
	require.EqualValues(t, 2, d.sends.Load())
}
