package webui_test

import (
	"context"
	"database/sql"
	"errors"
	"html"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// These tests are about pages that show requests, of which a job may have several.

// linkOf returns the path of the link with the given text.
func linkOf(t *testing.T, page, text string) string {
	t.Helper()
	link := regexp.MustCompile(`href="([^"]*)">` + text + `<`).FindStringSubmatch(page)
	require.NotNil(t, link, "no link says %q", text)
	return "/" + html.UnescapeString(link[1])
}

func TestPartlyDone(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		for name, result := range map[string]error{"payout": receipt.ErrRejected, "email": nil} {
			b.result = result
			b.enqueue("j", "bank", name)
			b.work("j")
		}

		_, page := b.ask("/job?id=j", nil)
		require.Regexp(t, `</h1> <span class="state[^"]*">Partly done`, page)
		_, page = b.ask("/find?target=Bank&job=j&since=7d", nil)
		require.Regexp(t, `>Refused</span>.*payout`, page)
		require.Regexp(t, `>Done</span>.*email`, page)
		require.Contains(t, page, "1 done, 1 refused.")

		_, page = b.ask("/find?state=REFUSED&as=csv", nil)
		require.Regexp(t, `,action,match,needs\r?\n.*,payout,,\r?\n$`, page)
	})
}

func TestNoFilterIsDropped(t *testing.T) {
	t.Parallel()
	d := filled(t, 5)
	for _, path := range []string{"/find?state=paid", "/find?target=bnak", "/find?since=monday", "/find?text=a&reason=unsafe_retry", "/list?until=7d", "/list?since=monday", "/list?action=pya", "/find?action=pya", "/export?text=a"} {
		status, _ := ask(t, d, path, nil)
		require.GreaterOrEqual(t, status, http.StatusBadRequest, path)
	}
}

func TestSpreadsheetCells(t *testing.T) {
	t.Parallel()
	w, _ := losing(t)
	_, err := w.Do(t.Context(), "-1e5", "pay", intent.POST("bank", "/", map[string]string{"recipient": "+4915112345678", "amount": "-92.50"}))
	require.Error(t, err)

	_, file := ask(t, w, "/export?as=csv", nil)
	require.Regexp(t, `^\x{feff}target,(?s).*,-92.50,,'\+4915112345678,.*,'-1e5,`, file)
	_, file = ask(t, w, "/export?as=json", nil)
	require.Regexp(t, `"name": ?"\+4915112345678"`, file)
}

func TestSecondPageByAmount(t *testing.T) {
	t.Parallel()
	d := filled(t, 130)
	rows := regexp.MustCompile(`aria-label="Select ([^"]+)"`)
	seen := map[string]int{}
	path := "/list?order=amount"
	for {
		_, page := ask(t, d, path, nil)
		for _, row := range rows.FindAllStringSubmatch(page, -1) {
			seen[row[1]]++
			require.Equal(t, 1, seen[row[1]], row[1])
		}
		if !strings.Contains(page, "Next page") {
			break
		}
		path = linkOf(t, page, "Next page")
	}
	require.Len(t, seen, 130)
	require.Contains(t, path, "after=")
}

func TestEmptySecondPage(t *testing.T) {
	t.Parallel()
	d := filled(t, 101)
	_, page := ask(t, d, "/list", nil)
	var last string
	for strings.Contains(page, "Next page") {
		last = linkOf(t, page, "Next page")
		_, page = ask(t, d, last, nil)
	}
	mark := regexp.MustCompile(`name="hold" value="([^"]+)"`).FindStringSubmatch(page)[1]
	_, page = ask(t, d, "/decide", formOf(page, "scope", "selected", "hold", mark, "count", "1", "decision", "reject"))
	require.Contains(t, page, "1 decision saved")

	_, page = ask(t, d, last, nil)
	_, page = ask(t, d, linkOf(t, page, "Go to the first page"), nil)
	require.Contains(t, page, "100 requests on hold")
}

func TestWaitingJobs(t *testing.T) {
	t.Parallel()
	w, _ := losing(t)
	for _, job := range []string{"a", "b"} {
		require.Error(t, leaveUnfinished(t, w, job))
	}
	_, page := ask(t, w, "/list?state=waiting", nil)
	require.Contains(t, page, "<title>2 jobs waiting")
}

func TestHidePayloadsHidesOutcomeError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "intents.db"), &sqlitestore.Options{
			OnOutcome: func(context.Context, *sql.Tx, store.Outcome) error {
				return errors.New("the bank says: IBAN DE89 is closed")
			},
		})
		require.NoError(t, err)
		defer log.Close()
		refuse := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrRejected }
		w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {Send: refuse}}})
		require.NoError(t, err)
		defer w.Close()
		_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		time.Sleep(time.Hour)

		_, page := ask(t, w, "/", nil)
		require.Contains(t, page, "DE89")
		for _, path := range []string{"/", "/job?id=j", "/find?text=DE89&as=csv"} {
			_, page = askWith(t, w, webui.Options{HidePayloads: true}, path, nil)
			require.NotContains(t, page, "DE89", path)
		}
	})
}

func TestNoticeNamesRequest(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.hold("j")
		_, page := b.ask("/job?id=j", nil)
		hold := firstHold(page)
		for _, forged := range []string{"&saved=1", "&decision=" + url.QueryEscape(hold)} {
			_, other := b.ask("/job?id=j"+forged, nil)
			require.NotContains(t, other, `role="status"`)
		}

		b.ask("/decide", formOf(page, "decision", "confirm"))
		b.work("j")
		_, page = b.ask("/job?id=j", nil)
		require.Regexp(t, `>pay:</b> <span class="told">ada decided that it happened`, page)
		require.Contains(t, page, ">fee:</b>")
	})
}

func TestDecideJobDuringOutage(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		b.result = receipt.ErrUnprocessed
		b.hold("j")
		_, page := b.ask("/job?id=j", nil)
		time.Sleep(time.Minute)
		b.work("j")
		require.Equal(t, 2, b.payments)

		status, _ := b.ask("/decide", formOf(page, "decision", "cancel/pay"))
		require.Equal(t, http.StatusSeeOther, status)
		_, err := b.worker.Receipt(t.Context(), "j", "pay")
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
	})
}

func TestWithdrawBatch(t *testing.T) {
	t.Parallel()
	withBank(t, func(t *testing.T, b *bank) {
		for i := range 2000 {
			b.enqueue("batch-"+strconv.Itoa(i), "bank", "pay")
		}
		b.enqueue("other", "bank", "pay")
		_, page := b.ask("/list?state=active&job=batch-", nil)
		require.NotContains(t, page, "It happened")

		// One leaves while the form is open.
		b.work("batch-7")
		_, page = b.ask("/decide", formOf(page, "scope", "all", "decision", "cancel"))
		require.Contains(t, page, "1,999 requests canceled, 1 stopped")
		_, page = b.ask(linkOf(t, page, "1 request on hold"), nil)
		require.Contains(t, page, "batch-7")

		b.work("batch-8", "other")
		require.Equal(t, 2, b.payments)
	})
}

func TestInputOfDecision(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/job?id=j", nil)
	status, answer := ask(t, w, "/decide", formOf(page, "decision", "confirm", "why", strings.Repeat("x", 1<<20)))
	require.Equal(t, http.StatusRequestEntityTooLarge, status)
	require.Contains(t, answer, "limit of 1 MiB")

	const name = "علی\u200cرضا\u00a0Ada\u3000L"
	status, _ = askWith(t, w, webui.Options{User: func(*http.Request) string { return name }}, "/decide", formOf(page, "decision", "confirm", "why", "two\r\nlines"))
	require.Equal(t, http.StatusSeeOther, status)
	_, page = ask(t, w, "/job?id=j", nil)
	require.Contains(t, page, name+" decided that it happened: “two\nlines”")
}
