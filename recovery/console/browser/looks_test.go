// Package browser tries the operator's page in a real Chromium. It is a module of
// its own, so that users of intentlog don't depend on a browser driver:
//
//	cd recovery/console/browser && go test -artifacts -outputdir /tmp .
//
// keeps a picture of each page under _artifacts in that folder.
package browser

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery/console"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// contrasts lists the texts that are too faint on what lies behind them.
const contrasts = `(() => {
  const canvas = document.createElement("canvas").getContext("2d", {willReadFrequently: true});
  const rgba = color => {
    canvas.clearRect(0, 0, 1, 1); canvas.fillStyle = color; canvas.fillRect(0, 0, 1, 1);
    return canvas.getImageData(0, 0, 1, 1).data;
  };
  const light = c => [0, 1, 2].map(i => c[i] / 255).map(v => v <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4)
    .reduce((sum, v, i) => sum + v * [.2126, .7152, .0722][i], 0);
  const behind = e => {
    for (; e; e = e.parentElement) { const c = rgba(getComputedStyle(e).backgroundColor); if (c[3] == 255) return c; }
    return [255, 255, 255, 255];
  };
  const faint = [], walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  let seen = 0;
  while (walk.nextNode()) {
    const e = walk.currentNode.parentElement;
    if (!walk.currentNode.data.trim() || !e.checkVisibility() || e.closest("script,option")) continue;
    seen++;
    const a = light(rgba(getComputedStyle(e).color)), b = light(behind(e));
    const ratio = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
    if (ratio < 4.5) faint.push(ratio.toFixed(2) + " " + walk.currentNode.data.trim().slice(0, 40));
  }
  return seen ? faint : ["no text at all"];
})()`

// serve shows the page of a log, and returns its URL.
func serve(t *testing.T, log store.Store, opts *intentlog.Options) (*intentlog.Worker, string) {
	w, err := intentlog.Open(t.Context(), log, opts)
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	mux := http.NewServeMux()
	mux.Handle("/holds/", http.StripPrefix("/holds", console.Handler(w, &console.Options{Name: "billing", User: func(*http.Request) string { return "ada" }})))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return w, server.URL + "/holds/"
}

// Every page fits every screen, whatever the log holds.
func TestLooks(t *testing.T) {
	ctx := open(t)
	said := listen(ctx)
	look := func(name, url string) {
		t.Helper()
		do(t, ctx, chromedp.Navigate(url))
		for _, colors := range []string{"light", "dark"} {
			theme(t, ctx, colors)
			for _, width := range []int64{360, 1280} {
				do(t, ctx, chromedp.EmulateViewport(width, 900))
				require.LessOrEqual(t, eval[int64](t, ctx, `document.documentElement.scrollWidth`), width, "%s scrolls sideways at %d", name, width)
				require.Empty(t, eval[[]string](t, ctx, contrasts), "%s is too faint in %s at %d", name, colors, width)
				picture(t, ctx, fmt.Sprintf("%s-%s-%d", name, colors, width))
			}
		}
		require.NotEqual(t, "owned", eval[string](t, ctx, `document.title`))
		require.Empty(t, said.take(), name)
	}
	for _, n := range []int{0, 3, 300, 100_000} {
		log := memstore.New()
		require.NoError(t, holds.Fill(t.Context(), log, n))
		_, page := serve(t, log, nil)
		look(fmt.Sprintf("overview-%d", n), page)
		if n >= 300 {
			look(fmt.Sprintf("list-%d", n), page+"list?target=bank&reason=unsafe_retry&auto=0")
		}
		if n == 300 {
			look("job", page+"job?id=invoice-5")
			look("job-key", page+"job?id=parcel-3")
			look("found", page+"find?text=ferrand")
			look("largest", page+"list?order=amount")
			look("filtered", page+"list?target=mail&job=notice-2")
		}
	}

	// Nothing that a body says can run, or hide.
	hostile := memstore.New()
	w, page := serve(t, hostile, &intentlog.Options{Targets: intentlog.Targets{"mail": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
	}}})
	_, err := w.Do(t.Context(), "text", "mail", intent.POST("mail", "/messages", map[string]string{
		"subject": `</pre><script>document.title="owned"</script><img src=x onerror="document.title='owned'">`, "to": "a\u202egro.elpmaxe@b", "zz": strings.Repeat("long", 200),
	}))
	require.Error(t, err)
	_, err = w.Do(t.Context(), "bytes", "mail", intent.POST("mail", "/messages", []byte("\x00\x01\xff\xfe<script>document.title='owned'</script>\u202e")))
	require.Error(t, err)
	look("hostile-text", page+"job?id=text")
	look("hostile-bytes", page+"job?id=bytes")
	require.Contains(t, eval[string](t, ctx, `document.querySelector(".body").textContent`), `\x00`)

	// The listener does report a page that breaks the policy.
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`document.body.insertAdjacentHTML("beforeend", "<p style='color:red'>x</p>")`))
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(said.take(), func(s string) bool { return strings.Contains(s, "Content Security Policy") })
	}, time.Minute, 50*time.Millisecond)
}
