package webui_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStopOnPageOfJob(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.enqueue("j", "cards", "pay")
		b.work("j")
		_, page := b.ask("/job?id=j", nil)
		require.Contains(t, page, "<b>Stop it</b>")

		form := formOf(page, "decision", "cancel/pay", "why", "wrong prices")
		status, _ := b.ask("/decide", form)
		require.Equal(t, http.StatusSeeOther, status)
		_, page = b.ask("/decide", form)
		require.Regexp(t, "This decision was already saved. “pay”: Stopped by ada", page)
		require.NotContains(t, page, `value="cancel/`)
		require.NotContains(t, page, "That is safe")
		b.work("j")
		require.Equal(t, 1, b.payments)

		_, page = b.ask("/job?id=j", nil)
		require.Contains(t, page, "This undoes a stop.")
		b.ask("/decide", formOf(page, "decision", "retry"))
		b.work("j")
		require.Greater(t, b.payments, 1)
	})
}

func TestRetryOfListKeepsStops(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"all", "selected"} {
		withBank(t, func(t *testing.T, b *bank) {
			retry := func(path string) string {
				_, page := b.ask(path, nil)
				form := formOf(page, "scope", scope, "decision", "retry")
				form["hold"] = marksOf(page)
				_, page = b.ask("/decide", form)
				b.work("wrong", "right")
				return page
			}
			b.hold("wrong", "right")
			_, page := b.ask("/list?job=wrong", nil)
			_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "cancel"))
			require.Contains(t, page, "0 requests canceled, 1 stopped</h1>")

			require.Regexp(t, "(?s)1 decision saved, 1 skipped</h1>.*1 stopped request is left out", retry("/list"))
			require.Equal(t, 3, b.payments)
			require.Contains(t, retry("/list?reason=canceled"), "1 decision saved</h1>")
			require.Equal(t, 4, b.payments)
		})
	}
}
