package webui_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/recovery"
)

func TestPauseAndResume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := losing(t)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", intent.POST("bank", "/", nil)))
		pause := func(target, why, end string) (int, string) {
			return ask(t, w, "/pause", url.Values{"target": {target}, "why": {why}, "end": {end}})
		}

		status, page := pause("bank", "<b>wrong</b> prices", "soon")
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, page, `value="&lt;b&gt;wrong&lt;/b&gt; prices"`)
		status, _ = pause(" bank ", "<b>wrong</b> prices", "")
		require.Equal(t, http.StatusSeeOther, status)

		_, first := ask(t, w, "/", nil)
		require.Contains(t, first, "<h1>Sending is paused</h1>")
		require.Contains(t, first, "bank is paused by ada since 00:00 UTC: &lt;b&gt;wrong&lt;/b&gt; prices. 1 job waits for it.")
		require.NotContains(t, first, "warning")
		require.NotContains(t, first, "Is the name right?")
		_, page = askWith(t, w, webui.Options{User: func(*http.Request) string { return "" }}, "/", nil)
		require.Contains(t, page, "bank is paused by ada")
		require.NotContains(t, page, "<button")

		time.Sleep(2 * time.Hour)
		_, page = ask(t, w, "/", nil)
		require.Contains(t, page, "bank has been paused for 2 h")
		require.NotContains(t, page, "behind")

		// A page that is out of date must not end somebody else's pause.
		pause("bank", "another bug", "2000-01-02 14:05")
		status, page = ask(t, w, "/resume", formOf(first))
		require.Equal(t, http.StatusConflict, status)
		require.NoError(t, recovery.Pause(t.Context(), w.Log(), "bank", intentlog.Cancellation{By: "bob", Why: "<i>"}, time.Now().Add(time.Minute)))
		status, page = ask(t, w, "/resume", formOf(page))
		require.Equal(t, http.StatusConflict, status)
		require.Contains(t, page, "14:05 UTC: another bug; also by bob: &lt;i&gt;.")
		status, next := ask(t, w, "/resume", formOf(page))
		require.Equal(t, http.StatusSeeOther, status)
		_, page = ask(t, w, strings.TrimPrefix(next, "."), nil)
		require.Contains(t, page, "The pause was set by ada: another bug; also by bob: &lt;i&gt;. This releases 1 request. By action: charge (1).")
		require.NotContains(t, page, "is paused")

		pause("bnak", "wrong prices", "4h")
		time.Sleep(time.Hour)
		_, page = ask(t, w, "/", nil)
		require.Contains(t, page, "No open job is at this target. Is the name right?")
	})
}
