// Package browser tests the console in a real Chromium. It is a module of
// its own, so that users of intentlog don't depend on a browser driver:
//
//	cd worker/console/browser && go test -artifacts -outputdir /tmp .
//
// keeps a picture of each page under _artifacts in that folder. With -update, the test
// writes docs/console.png.
package browser

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/console"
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

// brokenNames lists the names of ordinary length that take more than one line.
const brokenNames = `[...document.querySelectorAll(".id, .service > *")].filter(e => {
  const text = document.createRange();
  text.selectNodeContents(e);
  const parts = [...text.getClientRects()];
  return e.textContent.length < 24 && parts.some(part => part.top >= parts[0].bottom - 2);
}).map(e => e.textContent)`

// serve serves the console for a log, and returns its URL.
func serve(t *testing.T, log store.WorkerStore, opts *worker.Options) (*worker.Worker, string) {
	w, err := worker.Open(t.Context(), log, opts)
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
				require.Empty(t, eval[[]string](t, ctx, brokenNames), "%s breaks names at %d", name, width)
				picture(t, ctx, fmt.Sprintf("%s-%s-%d", name, colors, width))
			}
		}
		require.NotEqual(t, "owned", eval[string](t, ctx, `document.title`))
		require.Empty(t, said.take(), name)
	}
	for _, n := range []int{0, 3, 300, 100_000} {
		log := memstore.New(nil)
		require.NoError(t, holds.Fill(t.Context(), log, n))
		_, page := serve(t, log, nil)
		look(fmt.Sprintf("overview-%d", n), page)
		if n >= 300 {
			look(fmt.Sprintf("list-%d", n), page+"list?target=bank&reason=unsafe_retry&auto=false")
		}
		if n == 300 {
			look("job", page+"job?id=invoice-5")
			look("job-key", page+"job?id=parcel-3")
			look("found", page+"find?text=ferrand")
			look("largest", page+"list?order=amount")
			look("filtered", page+"list?target=mail&job=notice-2")
		}
	}

	emails := memstore.New(nil)
	require.NoError(t, outage.Emails(t.Context(), emails, 31))
	_, page := serve(t, emails, nil)
	for name, path := range map[string]string{"overview": "", "list": "list", "broken": "list?failure=disconnected", "none": "list?failure=502"} {
		look("emails-"+name, page+path)
	}

	tenants := memstore.New(nil)
	require.NoError(t, errors.Join(holds.Outage(t.Context(), tenants, 3000), holds.Pending(t.Context(), tenants, 5000), holds.Fill(t.Context(), tenants, 2)))
	require.NoError(t, errors.Join(holds.Contradicted(t.Context(), tenants, "disputed"), holds.Duplicate(t.Context(), tenants, "twice")))
	w, page := serve(t, tenants, &worker.Options{Targets: intentlog.Targets{"clearinghouse/tenant-0017": {Send: lose}}})
	in := intent.POST("clearinghouse/tenant-0017", "/v2/payouts", map[string]string{"amount": "92.50", "beneficiary": "Atelier Ferrand"})
	for job, left := range map[string]time.Duration{"late": -time.Hour, "lost": time.Hour} {
		in.Expires = time.Now().Add(left)
		require.NoError(t, w.Enqueue(t.Context(), job, "payout", in))
	}
	_, err := w.RunOnce(t.Context(), "late", "lost")
	require.NoError(t, err)
	require.NoError(t, w.Enqueue(t.Context(), "queued", "payout", in))
	for name, path := range map[string]string{
		"overview": "", "list": "list?target=bank/tenant-001*", "pending-list": "list?state=pending&target=bank/tenant-0017", "expired-list": "find?where=expired",
		"unsent": "job?id=payout-17", "pending": "job?id=transfer-17", "expired": "job?id=late", "lost": "job?id=lost", "queued": "job?id=queued",
		"disputed": "job?id=disputed", "twice": "job?id=twice", "twice-list": "list?reason=duplicate_effect",
	} {
		look("tenants-"+name, page+path)
	}

	// Nothing in a body can run as a script or stay invisible.
	w, page = serve(t, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"mail": {Send: lose}}})
	_, err = w.Do(t.Context(), "text", "mail", intent.POST("mail", "/messages", map[string]string{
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

func lose(context.Context, receipt.Request) (*receipt.Receipt, error) {
	return nil, errors.New("connection reset by peer")
}

var update = flag.Bool("update", false, "write docs/console.png")

// The picture in the tutorial shows a held payout with all its decisions.
func TestScreenshot(t *testing.T) {
	ctx := open(t)
	w, page := serve(t, memstore.New(nil), &worker.Options{WorkerID: "billing-0", Targets: intentlog.Targets{"bank": {Send: lose}}})
	_, err := w.Do(t.Context(), "invoice-20817", "payout", intent.POST("bank", "/v2/payouts", map[string]string{
		"amount": "92.50", "currency": "EUR", "beneficiary": "Atelier Ferrand", "reference": "INV-20817",
	}))
	require.Error(t, err)
	theme(t, ctx, "light")
	do(t, ctx, chromedp.EmulateViewport(1152, 1160), chromedp.Navigate(page+"job?id=invoice-20817"))
	require.Equal(t, 4, eval[int](t, ctx, `document.querySelectorAll(".choice").length`))
	require.True(t, eval[bool](t, ctx, `document.querySelector(".decide").getBoundingClientRect().bottom < innerHeight`))
	if *update {
		screenshot, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
		require.NoError(t, err)
		require.NoError(t, os.WriteFile("../../../docs/console.png", withFewColors(t, screenshot), 0o644))
	}
}

// withFewColors shrinks a PNG file by keeping only its most frequent colors.
func withFewColors(t *testing.T, file []byte) []byte {
	full, err := png.Decode(bytes.NewReader(file))
	require.NoError(t, err)
	pixels := map[color.Color]int{}
	for y := range full.Bounds().Dy() {
		for x := range full.Bounds().Dx() {
			pixels[full.At(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(pixels), func(a, b color.Color) int { return pixels[b] - pixels[a] })
	small := image.NewPaletted(full.Bounds(), colors[:min(len(colors), 256)])
	draw.Draw(small, small.Rect, full, image.Point{}, draw.Src)
	var out bytes.Buffer
	require.NoError(t, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small))
	return out.Bytes()
}
