package main

import (
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The operator cancels a batch in progress, and sees only the answer to their second click.
func TestEmptyListSaysWhatIsStillOpen(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("bank", "/down", "bad-0", "bad-1", "good")
		b.queue("bank", "/", "bad-2")
		const active = "/list?state=active&job=bad"
		form := fill(b.console.get(active), "cancel", "all")
		require.Contains(t, b.console.save(form), "1 request canceled")

		const held = `Still open with this filter: <a href="list?job=bad&state=held">2 requests on hold</a>.`
		for _, page := range []string{b.console.save(form), b.console.get(active), b.console.get(active + "&order=amount"), b.console.get("/list?state=pending&job=bad")} {
			require.Contains(t, page, "No request matches")
			require.Contains(t, html.UnescapeString(page), held)
		}
		require.Contains(t, b.say(exitOK, "list --state active --job bad"), "Still open with this filter: 2 requests on hold (--state held).")

		b.cancelList("/list?job=bad&state=held")
		require.Contains(t, b.console.get(active), "Still open with this filter: nothing.")
		require.Contains(t, b.say(exitOK, "list --job bad"), "Still open with this filter: nothing.")
		require.Equal(t, []string{"good"}, b.work(b.jobs...))

		b.queue("bank", "/", "bad-3")
		require.Contains(t, b.say(exitOK, "list --job bad"), "Still open with this filter: 1 request in progress (--state active).")
	})
}

// A stopped request stays in the list of holds, so that list isn't empty.
func TestRepeatedCancelSaysWhatIsStillOpen(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("bank", "/lose", "bad-0")
		b.queue("bank", "/", "bad-1")
		form := fill(b.console.get("/list?job=bad"), "cancel", "all")
		b.console.save(form)
		require.Regexp(t, "(?s)already saved.*Still open with this filter: .*1 request in progress", b.console.save(form))
	})
}

func TestTickedRowsLeaveResolvingHolds(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		list := b.console.get("/list")
		require.Contains(t, list, `name="anyway" value="yes">`)

		refused := b.decideList(list, "retry", "selected", "4")
		require.Contains(t, refused, "This decision applies to 3 requests. It leaves 1 that may resolve automatically.")
		require.Regexp(t, `(?s)3 decisions saved, 1 skipped</h1>.*Affected: arrived/invoice\.`, b.decideList(refused, "retry", "selected", "3"))
		require.ElementsMatch(t, []string{"manual-0", "manual-1", "unsent"}, b.work(b.jobs...))
	})
}

// The overview links to a list that has only such holds, but following a link is no consent.
func TestOnlyTheFormTakesResolvingHolds(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		for _, scope := range []string{"all", "selected"} {
			held := numbered(scope, 2)
			b.hold("cards", "/lose", held...)
			form := fill(b.console.get("/list?auto=true"), "retry", scope)
			require.Contains(t, b.console.save(form), "All of these requests may resolve automatically")
			require.Empty(t, b.work(b.jobs...))

			form.Set("anyway", "yes")
			form.Set("count", "3")
			require.Contains(t, b.console.save(form), `name="anyway" value="yes" checked`, "a typo keeps the consent")
			form.Set("count", "2")
			require.Contains(t, b.console.save(form), "2 decisions saved</h1>")
			require.Contains(t, b.console.save(form), "already saved for 2 requests")
			require.Equal(t, held, b.work(b.jobs...))
		}
	})
}

func TestSeveralNamesLeaveResolvingHolds(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.outage()
		out := b.say(exitFailure, "retry manual-0 arrived unsent"+asAda)
		require.Regexp(t, `(?s)2 decisions saved, 1 skipped.* --auto.* Affected: arrived/invoice\.`, out)
		require.Equal(t, []string{"manual-0", "unsent"}, b.work(b.jobs...))

		b.say(exitOK, "retry manual-1 arrived --auto"+asAda)
		require.Equal(t, []string{"manual-1", "arrived"}, b.work(b.jobs...))

		b.hold("cards", "/lose", "alone")
		b.say(exitOK, "retry alone"+asAda)
		require.Equal(t, []string{"alone"}, b.work(b.jobs...))
	})
}

func TestResultCountsWaitingJobsAfterDecision(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.queue("bank", "/", "bad-0", "bad-1", "good")
		b.say(exitOK, "pause pay/bank"+asAda)
		list := b.console.get("/list?state=active&job=bad")
		require.Contains(t, list, "3 jobs wait for it.")
		require.Contains(t, b.console.save(fill(list, "cancel", "all")), "1 job waits for it.")
	})
}

func TestFormAfterRestartSaysNothingWasSaved(t *testing.T) {
	t.Parallel()
	eachBiller(t, func(t *testing.T, b *biller) {
		b.hold("bank", "/lose", "held")
		form := fill(b.console.get("/job?id=held"), "retry", "")
		restarted := tab{t, requireKey(b.console, "new")}

		w := restarted.ask("POST", "/decide", form)
		require.Equal(t, http.StatusForbidden, w.Code)
		require.True(t, strings.HasPrefix(w.Body.String(), "Nothing was saved."), w.Body.String())
		require.Empty(t, b.work(b.jobs...))
		require.NotContains(t, restarted.ask("GET", "/", url.Values{}).Body.String(), "saved")
	})
}
