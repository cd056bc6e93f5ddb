package webui_test

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/outage"
)

func emails(t *testing.T, n int) *bareLog {
	d := filled(t, 0)
	require.NoError(t, outage.Emails(t.Context(), d.log, n))
	return d
}

func TestRowsShowFailure(t *testing.T) {
	t.Parallel()
	d := emails(t, 31)
	for _, path := range []string{"/", "/list", "/list?order=amount", "/find?text=welcome"} {
		_, page := ask(t, d, path, nil)
		require.Contains(t, page, "<span>503</span> no relay for user0@example.com", path)
		require.Contains(t, page, "<span>disconnected</span> EOF", path)
	}
}

func TestDecideByFailure(t *testing.T) {
	t.Parallel()
	d := emails(t, 31)
	_, page := ask(t, d, "/list", nil)
	require.Contains(t, page, `<a href="list?failure=503">503</a> (26)`)
	require.Contains(t, page, `<a href="list?failure=disconnected">disconnected</a> (5)`)

	_, file := ask(t, d, "/export?failure=disconnected", nil)
	require.Equal(t, 5, strings.Count(file, "On hold"))
	require.Contains(t, file, `user30@example.com\nHello`)

	_, page = ask(t, d, "/list?failure=503", nil)
	require.Contains(t, page, "Mail: 26 requests on hold</h1>")
	require.Contains(t, page, "All 26 in this list")
	status, _ := ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "retry", "count", "31"))
	require.Equal(t, http.StatusUnprocessableEntity, status)
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "retry"))
	require.Contains(t, page, "26 decisions saved</h1>")

	_, page = ask(t, d, "/list", nil)
	require.Contains(t, page, "5 requests on hold</h1>")
	require.NotContains(t, page, "503</")
	status, _ = ask(t, d, "/list?failure=EOF", nil)
	require.Equal(t, http.StatusBadRequest, status)
}

// A decision about requests that failed in different ways is saved only once the operator has seen
// that.
func TestDecideMixedFailures(t *testing.T) {
	t.Parallel()
	// One page shows all of them.
	d := emails(t, 31)
	_, page := ask(t, d, "/list", nil)
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
	require.Contains(t, page, "31 decisions saved</h1>")

	// The delivered emails are on the second page.
	d = emails(t, 105)
	_, page = ask(t, d, "/list", nil)
	require.NotContains(t, page, "disconnected</a>")
	status, page := ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "retry"))
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, page, "503</a> (100)")
	require.Contains(t, page, "disconnected</a> (5)")
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "retry"))
	require.Contains(t, page, "105 decisions saved</h1>")
}

func TestFailureSecondPage(t *testing.T) {
	t.Parallel()
	d := emails(t, 108)
	_, page := ask(t, d, "/list?failure=503", nil)
	_, page = ask(t, d, "/"+html.UnescapeString(regexp.MustCompile(`list\?after=[^"]+`).FindString(page)), nil)
	require.Contains(t, page, "3 of 103")
	require.NotContains(t, page, "Next page")
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "retry"))
	require.Contains(t, page, "103 decisions saved</h1>")
}
