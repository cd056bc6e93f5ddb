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
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

func TestStopBadRelease(t *testing.T) {
	eachStore(t, func(t *testing.T, log store.WorkerStore) {
		var refunds atomic.Int64
		d := &desk{t: t, ctx: open(t)}
		complaints := listen(d.ctx)
		d.worker, d.page = serve(t, log, &worker.Options{Targets: intentlog.Targets{"bank": {
			MaxSends: 1, BreakerThreshold: -1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour},
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if r.Name == "refund" {
					refunds.Add(1)
					return nil, nil
				}
				d.sends.Add(1)
				return nil, io.ErrUnexpectedEOF
			},
		}}})
		d.enqueue(2, "invoice", "paid")
		d.work(2)

		do(t, d.ctx, chromedp.Navigate(d.page), chromedp.Click(chromedp.CSS(".pause summary")),
			chromedp.SendKeys(chromedp.CSS(".pause [name=target]"), "*"), chromedp.SendKeys(chromedp.CSS(".pause [name=why]"), "wrong prices"))
		picture(t, d.ctx, "pause-form")
		require.EqualValues(t, http.StatusOK, submit(t, d.ctx, ".pause button"))
		sent := d.sends.Load()
		d.enqueue(5, "invoice", "paid")
		require.NoError(t, d.worker.Enqueue(t.Context(), "return", "refund", intent.POST("bank", "/", nil)))

		do(t, d.ctx, chromedp.Navigate(d.page))
		require.Regexp(t, `All targets are paused by ada since .*: wrong prices\. 6 jobs wait for it\.`, d.text())
		picture(t, d.ctx, "paused")

		do(t, d.ctx, chromedp.Navigate(d.page+"list?state=active&action=invoice&since=1h"))
		require.Contains(t, d.text(), "By action: invoice (3). Their jobs continue, so 3 later requests will still be sent")
		picture(t, d.ctx, "selection")
		for _, list := range []struct {
			query string
			n     int
		}{{"state=active&action=paid", 5}, {"state=active&action=invoice", 3}, {"action=invoice", 2}} {
			d.fillList("?since=1h&"+list.query, "cancel", list.n)
			require.EqualValues(t, http.StatusOK, d.save())
		}
		require.Contains(t, d.text(), "2 stopped")

		do(t, d.ctx, chromedp.Navigate(d.page))
		require.Zero(t, refunds.Load())
		require.EqualValues(t, http.StatusOK, submit(t, d.ctx, ".paused button"))
		require.NotContains(t, d.text(), "are paused")
		require.Contains(t, d.text(), "All targets are resumed. The pause was set by ada: wrong prices. This releases 1 request. By action: refund (1).")

		_, err := d.worker.RunOnce(t.Context())
		require.NoError(t, err)
		require.Eventually(t, func() bool { return refunds.Load() == 1 }, patience, 50*time.Millisecond)
		require.Equal(t, sent, d.sends.Load())
		for i := range 2 {
			_, err := d.worker.Receipt(t.Context(), "p"+strconv.Itoa(i), "invoice")
			require.ErrorContains(t, err, "is held (canceled)")
		}
		require.Empty(t, complaints.take())
	})
}
