package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/store/memstore"
)

// Five emails were delivered and 26 were not. The operator sees that, and confirms only the five.
func TestDecideByFailure(t *testing.T) {
	ctx := open(t)
	log := memstore.New(nil)
	require.NoError(t, outage.Emails(t.Context(), log, 31))
	w, page := serve(t, log, nil)
	text := func(selector string) string {
		return eval[string](t, ctx, `document.querySelector("`+selector+`").innerText`)
	}
	confirm := func(count string) {
		do(t, ctx, chromedp.Evaluate[chromedp.Void](
			`var f = document.querySelector(".main-button").form; f.decision.value = "confirm"; f.why.value = "seen"; f.count.value = `+count))
		submit(t, ctx, ".main-button")
	}

	do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(page+"list"))
	require.Contains(t, text(".decide"), "503 (26), disconnected (5)")

	// A selection by hand that mixes the two is pointed out.
	for _, job := range []string{"welcome-025", "welcome-026"} {
		do(t, ctx, chromedp.Click(chromedp.CSS(`[aria-label^="Select `+job+`/"]`)))
	}
	confirm("2")
	require.Contains(t, text(".decide"), "503 (1), disconnected (1)")
	picture(t, ctx, "mixed")

	submit(t, ctx, `.decide a[href$="failure=disconnected"]`)
	require.Equal(t, "Mail: 5 requests on hold", eval[string](t, ctx, `document.title`))
	require.NotContains(t, text("main"), "Reading the requests")
	do(t, ctx, chromedp.Click(chromedp.CSS(`[name=scope][value=all]`)))
	confirm("5")
	require.Contains(t, text("main"), "5 decisions saved")

	left, err := w.Holds(t.Context())
	require.NoError(t, err)
	require.Len(t, left, 26)
	for _, hold := range left {
		require.Contains(t, hold.Message, "status 503")
	}
}
