package main

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsoleShowsPauses(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("bank", "/lose", "held")
		b.queue("cards", "/", "queued")
		page := b.console.get("/")
		above, _, hasHolds := strings.Cut(page, `<article class="group">`)
		require.True(t, hasHolds)
		require.Contains(t, above, "Pause a target")
		require.Contains(t, above, "at most 256 bytes")

		pause := url.Values{"target": {"pay/cards"}, "why": {"wrong prices"}}
		require.Equal(t, http.StatusSeeOther, b.console.ask("POST", "/pause", pause).Code)
		const paused, doubt = "pay/cards is paused by ada", "Is the name right?"
		for path, isCovered := range map[string]bool{
			"/": true, "/list": true, "/list?target=pay": true, "/list?state=active&target=pay/cards": true, "/list?target=pay/bank": false,
		} {
			page = b.console.get(path)
			require.Equal(t, isCovered, strings.Contains(page, paused), path)
			require.NotContains(t, page, doubt, path)
		}

		result := b.console.save(fill(b.console.get("/list?state=active&target=pay/cards"), "cancel", "all"))
		require.Contains(t, result, "1 request canceled")
		require.Contains(t, result, paused)
		result = b.decideList(b.console.get("/list?target=pay/bank"), "confirm", "all", "1")
		require.Contains(t, result, "1 decision saved")
		require.NotContains(t, result, paused)

		b.work("queued")
		require.Contains(t, b.console.get("/"), doubt)
		b.queue("cards", "/", "later")
		require.NotContains(t, b.console.get("/"), doubt)

		b.run(exitOK, "resume", "pay/cards", "--by", "bob")
		b.run(exitOK, "pause", "*", "--by", "bob", "--why", "<release>")
		require.Contains(t, b.console.get("/list?target=pay/bank"), "All targets are paused by bob")

		rows, changes, hasChanges := strings.Cut(b.console.get("/find?decided=1h"), "Pauses and resumes")
		require.True(t, hasChanges)
		require.NotContains(t, rows, "wrong prices")
		require.Regexp(t, `(?s)Paused all targets by bob: &lt;release&gt;.*Resumed pay/cards by bob.*Paused pay/cards by ada: wrong prices`, changes)
		require.NotContains(t, b.console.get("/find?decided=1h&until=2020-01-01"), "wrong prices")
		require.ElementsMatch(t, []string{"queued cancel", "held confirm"}, b.export("job decision", "find", "--decided", "1h"))
		exported := b.console.get("/find?as=csv&decided=1h")
		require.Contains(t, exported, "queued")
		require.NotContains(t, exported, "wrong prices")
	})
}
