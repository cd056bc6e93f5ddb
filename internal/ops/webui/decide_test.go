package webui_test

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// formOf fills in the form of a page, with the given names and values.
func formOf(page string, more ...string) url.Values {
	form := url.Values{"why": {"asked the service"}}
	for _, input := range regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`).FindAllStringSubmatch(page, -1) {
		if input[1] != "warned" {
			form.Del(input[1])
		}
		form.Add(input[1], html.UnescapeString(input[2]))
	}
	form.Set("count", form.Get("shown"))
	for pair := range slices.Chunk(more, 2) {
		form.Set(pair[0], pair[1])
	}
	return form
}

// marksOf returns the values of a list's checkboxes.
func marksOf(page string) (marks []string) {
	for _, box := range regexp.MustCompile(`type="checkbox" name="hold" value="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		marks = append(marks, box[1])
	}
	return marks
}

// losing returns a worker whose services lose every response, and a function that makes a hold.
func losing(t *testing.T) (*worker.Worker, func(target, job, name string)) {
	lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF }
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
		"bank": {Send: lose}, "cards": {Send: lose, MaxSends: 1, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}},
	}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w, func(target, job, name string) {
		_, err := w.Do(t.Context(), job, name, intent.POST(target, "/", nil))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}
}

func TestDecideReference(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/job?id=j", nil)
	for decision, reference := range map[string]string{"retry": "tx_7", "confirm": strings.Repeat("x", 300)} {
		status, again := ask(t, w, "/decide", formOf(page, "decision", decision, "reference", reference))
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, again, `value="`+reference+`"`)
	}
	ask(t, w, "/decide", formOf(page, "decision", "confirm", "reference", " tx_7 "))
	r, err := w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
	require.NoError(t, err)
	require.Equal(t, "tx_7", r.Reference)
	require.Equal(t, "ada", r.By)
	_, page = ask(t, w, "/job?id=j", nil)
	require.Contains(t, page, "If it turns out not to have happened")
	_, page = ask(t, w, "/find?decided=72h&as=csv", nil)
	require.Contains(t, page, "tx_7,,confirm,ada")
}

// A late decision about one request is not offered for the job's next request.
func TestDecideJobMovedOn(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/job?id=j", nil)
	ask(t, w, "/decide", formOf(page, "decision", "confirm"))
	hold("bank", "j", "fee")
	status, page := ask(t, w, "/decide", formOf(page, "decision", "reject"))
	require.Equal(t, http.StatusConflict, status)
	require.NotContains(t, page, " checked>")
	require.Contains(t, page, "asked the service")
}

func TestDecideRiskOnLaterPage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, hold := losing(t)
		for i := range 100 {
			hold("cards", fmt.Sprint("j", i), "pay")
		}
		hold("bank", "last", "pay")
		_, page := ask(t, w, "/list", nil)
		status, page := ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "retry", "count", "90"))
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, page, "Bank is not known to detect duplicates")
		_, page = ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "retry", "count", "90"))
		require.Contains(t, page, "90 decisions saved, 11 skipped</h1>", "the breaker has kept most from being sent")
	})
}

func TestDecideSecondPage(t *testing.T) {
	t.Parallel()
	d := filled(t, 110)
	_, page := ask(t, d, "/list", nil)
	_, page = ask(t, d, "/"+regexp.MustCompile(`list\?after=[^"]+`).FindString(page), nil)
	_, page = ask(t, d, "/decide", formOf(page, "scope", "selected", "hold", firstHold(page)))
	require.Contains(t, page, `"Select invoice-100/payout" checked`, "an error keeps the page and its selection")
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm", "count", "66"))
	require.Contains(t, page, "The requests failed in different ways.")
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm", "count", "66"))
	require.Contains(t, page, "66 decisions saved, 44 skipped</h1>")
}

// unreliable is a log that fails for two jobs.
type unreliable struct{ store.WorkerStore }

func (u unreliable) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if job == "invoice-5" || job == "invoice-10" {
		return time.Time{}, store.ErrReadOnly
	}
	return u.WorkerStore.Append(ctx, job, after, events, x)
}

func TestDecideManyFails(t *testing.T) {
	t.Parallel()
	d := filled(t, 100)
	d.log = unreliable{d.log}
	_, body := ask(t, d, "/decide", all(url.Values{"decision": {"confirm"}, "why": {"on the statement"}}))
	require.Contains(t, body, "18 decisions saved, 2 failed", "the title tells of the part that failed")
	require.Contains(t, body, "may have been saved anyway")
}

func TestDecideMany(t *testing.T) {
	t.Parallel()
	decision := url.Values{"decision": {"confirm"}, "why": {"on the statement"}}
	d := filled(t, 100)
	for missing, want := range map[string]string{"decision": "Choose what happened.", "why": "Say what you saw", "count": "Type that number"} {
		form := all(decision)
		form.Del(missing)
		status, body := ask(t, d, "/decide", form)
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, body, want)
	}
	_, body := ask(t, d, "/decide", all(decision))
	require.Contains(t, body, "20 decisions saved</h1>")
	_, body = ask(t, d, "/", nil)
	require.Contains(t, body, "40 jobs need a decision")
}

// A bulk decision applies only to the holds that the list showed.
func TestListForm(t *testing.T) {
	t.Parallel()
	d := filled(t, 300)
	_, page := ask(t, d, "/list?target=bank&older=24h0m0s", nil)
	form := formOf(page, "scope", "all", "decision", "reject")
	require.Equal(t, "41", form.Get("count"), "those of two days")
	_, page = ask(t, d, "/decide", form)
	require.Contains(t, page, "41 decisions saved</h1>")
	_, page = ask(t, d, "/list?target=bank", nil)
	require.Contains(t, page, "Bank: 19 requests on hold")
	status, page := ask(t, d, "/check", url.Values{"scope": {"selected"}, "target": {"bank"}})
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, page, "Select at least one request")
}

// A check needs no count and no reason. It leaves out the holds that need a decision.
func TestCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := filled(t, 10)
		due := func() int {
			entries, err := d.log.Due(t.Context(), store.Retries, 100, time.Hour, nil)
			require.NoError(t, err)
			return len(entries)
		}
		_, page := ask(t, d, "/job?id=order-2", nil)
		_, page = ask(t, d, "/check", formOf(page))
		require.Regexp(t, `role="status">A running worker will check it[^<]*package recovery keeps to its schedule`, page)
		require.Contains(t, page, "A check that fails may leave no trace")
		require.Equal(t, 1, due())
		_, page = ask(t, d, "/list", nil)
		_, page = ask(t, d, "/check", formOf(page, "scope", "all", "count", "", "why", ""))
		require.Contains(t, page, "8 checks requested, 2 skipped</h1>")
		require.Contains(t, page, "A check that fails may leave no trace")
		require.Equal(t, 8, due())
	})
}

func TestCancel(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	for job, source := range map[string]host{"with-worker": w, "without": &bareLog{w.Log()}} {
		hold("bank", job, "sent")
		for _, name := range []string{"unwanted", "late"} {
			require.NoError(t, w.Enqueue(t.Context(), job, name, intent.POST("bank", "/", nil)))
		}
		_, page := ask(t, source, "/job?id="+job, nil)
		require.Contains(t, page, `value="cancel/unwanted"`)
		for _, c := range []struct {
			decision, why string
			want          int
		}{
			{"cancel/unknown", "forged", http.StatusConflict},
			{"cancel/unwanted", " ", http.StatusUnprocessableEntity},
			{"cancel/unwanted", strings.Repeat("x", 257), http.StatusUnprocessableEntity},
			{"cancel/unwanted", "the customer\r\nhas left", http.StatusSeeOther},
			{"confirm", "on the statement", http.StatusSeeOther},
		} {
			status, _ := ask(t, source, "/decide", formOf(page, "decision", c.decision, "why", c.why))
			require.Equal(t, c.want, status, c)
		}
		_, err := w.Receipt(t.Context(), job, "unwanted")
		require.ErrorIs(t, err, intentlog.ErrNoEffect)

		_, page = ask(t, source, "/job?id="+job, nil)
		require.Contains(t, page, "ada canceled it: “the customer has left”")
		require.Contains(t, page, `value="cancel/late"`)
		hold("bank", job, "late") // while the operator types
		ask(t, source, "/decide", formOf(page, "decision", "cancel/late"))
		_, page = ask(t, source, "/job?id="+job, nil)
		require.Contains(t, page, "ada stopped it")
	}
	_, page := ask(t, w, "/find?where=canceled", nil)
	require.Contains(t, page, "2 requests found")
}

// A request expires while the page is open.
func TestRetryAfterExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, hold := losing(t)
		in := intent.POST("bank", "/", nil)
		in.Expires = time.Now().Add(time.Minute)
		_, err := w.Do(t.Context(), "j", "pay", in)
		require.Error(t, err)
		_, page := ask(t, w, "/job?id=j", nil)
		require.Contains(t, page, `value="retry"`)
		time.Sleep(time.Hour)
		status, page := ask(t, w, "/decide", formOf(page, "decision", "retry"))
		require.Equal(t, http.StatusConflict, status)
		require.NotContains(t, page, `value="retry"`)
		_, page = ask(t, w, "/list", nil)
		require.NotContains(t, page, `value="retry"`)
		hold("bank", "other", "pay")
		_, page = ask(t, w, "/list", nil)
		_, page = ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "retry"))
		require.Contains(t, page, "1 decision saved, 1 skipped</h1>")
	})
}

func TestDecideKeyExpiredMeanwhile(t *testing.T) {
	t.Parallel()
	for path, scope := range map[string]string{"/job?id=j": "", "/list": "selected"} {
		synctest.Test(t, func(t *testing.T) {
			w, hold := losing(t)
			hold("cards", "j", "pay")
			hold("bank", "other", "pay") // its warning is not about cards
			_, page := ask(t, w, path, nil)
			id := firstHold(page)
			time.Sleep(25 * time.Hour)
			retry := []string{"decision", "retry", "scope", scope, "hold", id, "count", "1"}
			status, page := ask(t, w, "/decide", formOf(page, retry...))
			require.Equal(t, http.StatusUnprocessableEntity, status)
			require.Contains(t, page, "may have forgotten the first request")
			status, _ = ask(t, w, "/decide", formOf(page, retry...))
			require.Less(t, status, http.StatusBadRequest)
		})
	}
}

// A selected request is held again while the operator types.
func TestDecideSelectionChanged(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/list", nil)
	require.NoError(t, w.Resolve(t.Context(), firstHold(page), intentlog.Resolution{Verdict: intentlog.Resend, By: "bob", Why: "not there"}))
	hold("bank", "j", "pay")
	status, page := ask(t, w, "/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "confirm"))
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, page, "You saw 1 request, and 0 are unchanged.")
	require.Contains(t, page, "asked the service</textarea>")
}

func firstHold(page string) string {
	return regexp.MustCompile(`name="hold" value="([^"]+)"`).FindStringSubmatch(page)[1]
}

// flakyLog fails the next read of a user's job after it has been told to.
type flakyLog struct {
	store.WorkerStore
	failNext atomic.Bool
}

func (l *flakyLog) View(ctx context.Context, job string) (store.History, error) {
	if job != ids.Pauses && l.failNext.Swap(false) {
		return store.History{}, io.ErrClosedPipe
	}
	return l.WorkerStore.View(ctx, job)
}

// A read that fails says nothing about a hold: it has neither changed nor been dealt with.
func TestDecideWhileReadFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, row := range []struct{ page, post, scope string }{
			{"/job?id=j", "/decide", ""},
			{"/job?id=j", "/check", ""},
			{"/list", "/decide", "selected"},
			{"/list", "/check", "selected"},
		} {
			w, hold := losing(t)
			hold("cards", "j", "pay")
			log := &flakyLog{WorkerStore: w.Log()}
			console := &bareLog{log}
			_, page := ask(t, console, row.page, nil)
			form := formOf(page, "decision", "confirm", "scope", row.scope, "hold", firstHold(page), "count", "1")

			log.failNext.Store(true)
			status, page := ask(t, console, row.post, form)
			require.Equal(t, http.StatusServiceUnavailable, status, row)
			require.Contains(t, page, io.ErrClosedPipe.Error(), row)
			require.NotContains(t, page, "changed", row)
			if row.post == "/decide" {
				require.Contains(t, page, "asked the service</textarea>", "the operator's input is kept")
			}

			status, _ = ask(t, console, row.post, form)
			require.Less(t, status, http.StatusBadRequest, row)
		}
	})
}

func TestCheckSelectionChanged(t *testing.T) {
	t.Parallel()
	w, hold := losing(t)
	hold("cards", "j", "pay")
	_, page := ask(t, w, "/list", nil)
	require.NoError(t, w.Resolve(t.Context(), firstHold(page), intentlog.Resolution{Verdict: intentlog.Confirm, By: "bob", Why: "seen"}))
	_, page = ask(t, w, "/check", formOf(page, "scope", "selected", "hold", firstHold(page)))
	require.Contains(t, page, "0 checks requested, 1 skipped")
	require.Contains(t, page, "Another decision was saved first for 1 request. Marked as done by bob")
}
