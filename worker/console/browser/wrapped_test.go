package browser

import (
	"io"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestExportFinishesOrders(t *testing.T) {
	t.Parallel()
	d := &desk{t: t, ctx: open(t)}
	shop := outage.NewShop(t)
	log := memstore.New(nil)
	d.worker, d.page = serve(t, log, shop.Options())
	shop.Fail(d.worker)

	do(t, d.ctx, chromedp.Navigate(d.page+"list"))
	require.Contains(t, d.text(), "“Mark as done” applies to 30, “Reject it” applies to 30, “Send again” applies to 50")
	require.Contains(t, d.text(), "The exception is a request from a wrapped client")
	picture(t, d.ctx, "list")

	d.fillList("?job=dropped", "retry", 15)
	d.save()
	d.fillList("?job=lost", "confirm", 13)
	d.save()
	require.Regexp(t, "(?s)no response for 13 requests.*see the column needs", d.text())
	do(t, d.ctx, chromedp.Reload())
	require.Regexp(t, "(?s)already saved.*no response for 13 requests.*see the column needs", d.text())

	for _, job := range []string{"answered-0/ticket", "answered-1/ticket"} {
		do(t, d.ctx, chromedp.Navigate(d.page+"job?id="+job), chromedp.Click(chromedp.CSS("[value=confirm]")),
			chromedp.SendKeys(chromedp.CSS("[name=why]"), "it exists"), chromedp.SendKeys(chromedp.CSS("[name=response]"), outage.Ticket))
		d.save()
		require.Contains(t, d.text(), "Now queue its message again.")
	}
	picture(t, d.ctx, "job")

	do(t, d.ctx, chromedp.Navigate(d.page))
	picture(t, d.ctx, "overview")
	download, err := http.Get(eval[string](t, d.ctx, `document.querySelector(".messages a").href`))
	require.NoError(t, err)
	defer download.Body.Close()
	export, err := io.ReadAll(download.Body)
	require.NoError(t, err)

	// The console has no form for the response of a confirmed request, so do what intentctl report does.
	response, err := history.Supply(receipt.Response{Body: []byte(outage.Ticket)})
	require.NoError(t, err)
	shop.Finish(d.worker, string(export), func(job string) {
		_, err := engine.New(log, engine.Options{}).ReportResponse(t.Context(), job, "call", response, "", "ada")
		require.NoError(t, err)
	})
}
