package browser

import (
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
)

// The operator cancels a bad release's span of time, and then what is still open of it.
func TestStillOpenSparesCorrectedRelease(t *testing.T) {
	d := newDesk(t)
	d.isDown.Store(true)
	record := func(release string) (end string) {
		for _, job := range []string{release + "-queued", release + "-held"} {
			require.NoError(t, d.worker.Enqueue(t.Context(), job, "invoice", intent.POST("bank", "/", nil)))
		}
		_, err := d.worker.RunOnce(t.Context(), release+"-held")
		require.NoError(t, err)

		time.Sleep(10 * time.Millisecond)
		defer time.Sleep(1100 * time.Millisecond) // A recorded time can be a second early.
		return time.Now().UTC().Format("2006-01-02 15:04:05.999")
	}
	since := record("earlier")
	older := record("bad")
	record("corrected")

	cancelAll := func() {
		count := eval[string](t, d.ctx, `document.querySelector("[name=shown]").value`)
		do(t, d.ctx, chromedp.Click(chromedp.CSS("[value=all]")), chromedp.SendKeys(chromedp.CSS("[name=count]"), count))
		choose(t, d.ctx, "cancel")
		require.EqualValues(t, http.StatusOK, d.save())
	}
	do(t, d.ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(d.page+"list?state=active"),
		chromedp.SendKeys(chromedp.CSS("[name=since]"), since), chromedp.SendKeys(chromedp.CSS("[name=older]"), older))
	submit(t, d.ctx, ".filter button")
	cancelAll()
	result := d.text()

	submit(t, d.ctx, `.result a[href^="list?"]`)
	picture(t, d.ctx, "still-open")
	shown := eval[[]string](t, d.ctx, `[...document.querySelectorAll(".filter [name]")].filter(e => e.checkVisibility() && e.value).map(e => e.value)`)
	submit(t, d.ctx, ".filter button") // What the form shows is the whole filter.
	cancelAll()

	d.isDown.Store(false)
	for release, want := range map[string]int{"earlier": 2, "bad": 0, "corrected": 2} {
		d.sends.Store(0)
		for _, job := range []string{release + "-queued", release + "-held"} {
			_, err := d.worker.RunOnce(t.Context(), job)
			require.NoError(t, err)
		}
		require.EqualValues(t, want, d.sends.Load(), release)
	}
	require.Contains(t, result, "Still open with this filter: 1 request on hold.")
	require.Equal(t, []string{"held", since, older}, shown)
}
