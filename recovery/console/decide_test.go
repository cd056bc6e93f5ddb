package console_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// formOf fills in the form of a page, with the given names and values.
func formOf(page string, more ...string) url.Values {
	form := url.Values{"why": {"asked the service"}}
	for _, input := range regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`).FindAllStringSubmatch(page, -1) {
		form.Set(input[1], input[2])
	}
	form.Set("count", form.Get("shown"))
	for pair := range slices.Chunk(more, 2) {
		form.Set(pair[0], pair[1])
	}
	return form
}

// losing returns a worker whose services lose every response, and a function that makes a hold.
func losing(t *testing.T) (*intentlog.Worker, func(target, job, name string)) {
	lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF }
	w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{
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
	require.Contains(t, page, "If it did not happen after all")
	_, page = ask(t, w, "/find?decided=72h&as=csv", nil)
	require.Contains(t, page, "tx_7,,confirm,ada")
}

// A late decision about one request is not offered for the job's next request.
func TestDecideJobMovedOn(t *testing.T) {
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/job?id=j", nil)
	ask(t, w, "/decide", formOf(page, "decision", "confirm"))
	hold("bank", "j", "fee")
	status, page := ask(t, w, "/decide", formOf(page, "decision", "confirm"))
	require.Equal(t, http.StatusConflict, status)
	require.NotContains(t, page, " checked>")
	require.Contains(t, page, "asked the service")
}

func TestDecideRiskOnLaterPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, hold := losing(t)
		for i := range 100 {
			hold("cards", fmt.Sprint("j", i), "pay")
		}
		hold("bank", "last", "pay")
		_, page := ask(t, w, "/list", nil)
		status, page := ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "retry"))
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, page, "Bank does not detect duplicates")
		_, page = ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "retry"))
		require.Contains(t, page, "101 decisions saved</h1>")
	})
}

func TestDecideSecondPage(t *testing.T) {
	d := filled(t, 110)
	_, page := ask(t, d, "/list", nil)
	_, page = ask(t, d, "/"+regexp.MustCompile(`list\?after=[^"]+`).FindString(page), nil)
	_, page = ask(t, d, "/decide", formOf(page, "scope", "selected", "hold", firstHold(page)))
	require.Contains(t, page, `"Select invoice-100" checked`, "an error keeps the page and its selection")
	_, page = ask(t, d, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
	require.Contains(t, page, "110 decisions saved</h1>")
}

// A request that was to be marked as done is not sent instead.
func TestRecoverResultChanged(t *testing.T) {
	d, kind := filled(t, 1), recovery.Reconcile
	d.plan = func(jobs []string) ([]recovery.Decision, error) {
		return []recovery.Decision{{Request: receipt.Request{Job: jobs[0]}, Kind: kind}}, nil
	}
	_, page := ask(t, d, "/plan", all(nil))
	kind = recovery.Retry
	_, page = ask(t, d, "/recover", formOf(page))
	require.Contains(t, page, "0 of 1 request resolved")
	require.Empty(t, d.recovered)
}

func TestDecideMany(t *testing.T) {
	decision := url.Values{"decision": {"confirm"}, "why": {"on the statement"}}
	d := filled(t, 100)
	d.resolve = func(holds []string) []error {
		errs := make([]error, len(holds))
		errs[3], errs[4], errs[5] = engine.ErrNotHeld, io.ErrUnexpectedEOF, io.ErrUnexpectedEOF
		return errs
	}
	_, body := ask(t, d, "/decide", all(decision))
	require.Contains(t, body, "17 decisions saved, 1 not, 2 failed", "the title tells of the part that failed")
	require.Contains(t, body, "They may be on hold for another reason")
	require.Contains(t, body, "Some may be saved all the same")

	d.resolve = nil
	for missing, want := range map[string]string{"decision": "Choose what happened.", "why": "Say what you saw", "count": "Type that number"} {
		form := all(decision)
		form.Del(missing)
		status, body := ask(t, d, "/decide", form)
		require.Equal(t, http.StatusUnprocessableEntity, status)
		require.Contains(t, body, want)
	}
	_, body = ask(t, d, "/decide", all(decision))
	require.Contains(t, body, "20 decisions saved</h1>")
	_, body = ask(t, d, "/", nil)
	require.Contains(t, body, "60 requests need a decision")
	status, body := ask(t, d, "/decide", all(decision))
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, body, "You saw 20 requests, and 0 are unchanged.")
}

// The form of a list stands for what the list has shown.
func TestListForm(t *testing.T) {
	d := filled(t, 300)
	_, page := ask(t, d, "/list?target=bank&older=24h0m0s", nil)
	form := formOf(page, "scope", "all", "decision", "reject")
	require.Equal(t, "41", form.Get("count"), "those of two days")
	_, page = ask(t, d, "/decide", form)
	require.Contains(t, page, "41 decisions saved</h1>")
	_, page = ask(t, d, "/list?target=bank", nil)
	require.Contains(t, page, "Bank: 19 requests on hold")
	status, page := ask(t, d, "/plan", url.Values{"scope": {"selected"}, "target": {"bank"}})
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, page, "Select at least one request")
}

// A check that takes too long says what it has not asked.
func TestPlanInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := filled(t, 1000)
		d.plan = func(jobs []string) (all []recovery.Decision, err error) {
			time.Sleep(15 * time.Second)
			for i, job := range jobs {
				one := recovery.Decision{Kind: recovery.Kind(i % 3)}
				one.Job = job
				all = append(all, one)
			}
			return all, nil
		}
		_, body := ask(t, d, "/plan", all(nil))
		require.Contains(t, body, "128 requests checked")
		require.Contains(t, body, "<b>72</b><span>Not asked</span>")
		require.Contains(t, body, "Do this for 84 requests")
		require.Equal(t, 84, strings.Count(body, `name="found"`)+strings.Count(body, `name="safe"`), "the form names them")
	})
	d := filled(t, 100)
	d.plan = func([]string) ([]recovery.Decision, error) { return nil, errors.ErrUnsupported }
	_, body := ask(t, d, "/plan", all(nil))
	require.Contains(t, body, "Have 20 requests checked")
}

func TestDecideKeyExpiredMeanwhile(t *testing.T) {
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

// A service without a lookup is not asked, even if its request is selected.
func TestPlanNoLookup(t *testing.T) {
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/list", nil)
	_, page = ask(t, w, "/plan", formOf(page, "scope", "selected", "hold", firstHold(page)))
	require.Contains(t, page, "0 requests checked")
	require.Contains(t, page, "<b>1</b><span>Not asked</span>")
}

// A selected request is held again while the operator types.
func TestDecideSelectionChanged(t *testing.T) {
	w, hold := losing(t)
	hold("bank", "j", "pay")
	_, page := ask(t, w, "/list", nil)
	require.NoError(t, w.Resolve(t.Context(), firstHold(page), intentlog.Retry, "bob", "not there"))
	status, page := ask(t, w, "/decide", formOf(page, "scope", "selected", "hold", firstHold(page), "decision", "confirm"))
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Contains(t, page, "1 selected request has changed")
	require.Contains(t, page, "asked the service</textarea>")
}

func firstHold(page string) string {
	return regexp.MustCompile(`name="hold" value="([^"]+)"`).FindStringSubmatch(page)[1]
}
