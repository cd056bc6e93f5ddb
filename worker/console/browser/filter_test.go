package browser

import (
	"errors"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/holds"
)

// cutOff lists the fields of a filter that are too narrow for an option, their value or their example.
const cutOff = `[...document.querySelectorAll(".filter select, .filter .time input")].filter(e => {
  const copy = e.cloneNode(true);
  copy.style.width = "auto";
  copy.style.maxWidth = "none";
  copy.style.position = "absolute";
  if (e.tagName == "INPUT") copy.style.fieldSizing = "content";
  e.after(copy);
  const needed = copy.offsetWidth;
  copy.remove();
  return needed > e.offsetWidth;
}).map(e => e.name)`

func TestFiltersAreNotCutOff(t *testing.T) {
	d := newDesk(t)
	d.enqueue(1, "pay")
	d.work(1)
	for name, path := range map[string]string{"list": "list", "find": "find", "decided": "find?decided=72h&since=2026-12-28T14:05:00.250Z", "since": "list?since=2026-12-28T14:05:00.250Z"} {
		do(t, d.ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(d.page+path))
		picture(t, d.ctx, name)
		require.Empty(t, eval[[]string](t, d.ctx, cutOff), path)
	}
}

func TestCorrectTypoInFilter(t *testing.T) {
	d := newDesk(t)
	d.enqueue(1, "pay")
	d.work(1)
	do(t, d.ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(d.page+"list"), chromedp.SendKeys(chromedp.CSS("[name=target]"), "ban"))
	require.EqualValues(t, http.StatusNotFound, submit(t, d.ctx, ".filter button"))
	require.Contains(t, d.text(), `unknown target "ban"`)
	picture(t, d.ctx, "typo")

	do(t, d.ctx, chromedp.Evaluate[chromedp.Void](`document.querySelector("[name=target]").value += "k"`))
	require.EqualValues(t, http.StatusOK, submit(t, d.ctx, ".filter button"))
	require.Contains(t, d.text(), "1 request on hold")
}

func TestListLeavesContradictions(t *testing.T) {
	d := newDesk(t)
	d.enqueue(2, "pay")
	d.work(2)
	require.NoError(t, errors.Join(holds.Duplicate(t.Context(), d.worker.Log(), "twice"), holds.Contradicted(t.Context(), d.worker.Log(), "disputed")))
	do(t, d.ctx, chromedp.EmulateViewport(1280, 900))
	d.fillList("", "confirm", 2)
	picture(t, d.ctx, "mixed")

	d.save()
	require.Regexp(t, `(?s)2 decisions saved, 2 skipped.*Affected: twice/payout`, d.text())
	picture(t, d.ctx, "skipped")
	require.EqualValues(t, http.StatusOK, submit(t, d.ctx, `.skipped a[href*=twice]`))
	require.Contains(t, d.text(), "Did Bank do this twice?")
}
