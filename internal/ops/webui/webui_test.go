package webui_test

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/internal/test/holds"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// TestMain runs many tests at once, because a list with fresh events waits for a second.
func TestMain(m *testing.M) { testenv.IOBound(m, 24) }

// The browser's tests are in a module of their own: see worker/console/browser.

// bareLog is a log without a worker, as in intentctl serve.
type bareLog struct{ log store.WorkerStore }

func (b *bareLog) Log() store.WorkerStore { return b.log }

// host is what a console is mounted for: a worker or a bareLog.
type host interface{ Log() store.WorkerStore }

// ask requests a page as the user ada. If there is a form, it sends a POST.
func ask(t *testing.T, h host, path string, form url.Values) (int, string) {
	t.Helper()
	return askWith(t, h, webui.Options{}, path, form)
}

// askWith is like ask, for a console with other options.
func askWith(t *testing.T, h host, opts webui.Options, path string, form url.Values) (int, string) {
	t.Helper()
	if opts.User == nil {
		opts.User = func(*http.Request) string { return "ada" }
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	if form != nil {
		r = httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	answer := httptest.NewRecorder()
	w, _ := h.(*worker.Worker)
	webui.Handler(h.Log(), w, opts).ServeHTTP(answer, r)
	return answer.Code, answer.Header().Get("Location") + answer.Body.String()
}

func filled(t *testing.T, n int) *bareLog {
	log := memstore.New(nil)
	require.NoError(t, holds.Fill(t.Context(), log, n))
	return &bareLog{log: log}
}

// all is a form about all 20 holds of the bank.
func all(more url.Values) url.Values {
	form := url.Values{"target": {"bank"}, "scope": {"all"}, "shown": {"20"}, "count": {"20"}, "until": {strconv.FormatInt(time.Now().Add(time.Minute).UnixMilli(), 10)}}
	maps.Copy(form, more)
	return form
}

func TestListWrongFilter(t *testing.T) {
	t.Parallel()
	d := filled(t, 5)
	for path, want := range map[string]string{
		"/list?target=bnak": `the services are [bank ledger`, "/export?target=bnak": `unknown target "bnak"`, "/list?state=expired": "unknown state",
		"/list?reason=unsafe_retri": "unsafe_retry", "/list?older=old": "such as 12h", "/find?decided=night": "such as 12h",
	} {
		status, page := ask(t, d, path, nil)
		require.GreaterOrEqual(t, status, http.StatusBadRequest, path)
		require.Contains(t, html.UnescapeString(page), want)
	}
}

func TestExport(t *testing.T) {
	t.Parallel()
	d := filled(t, 10)
	_, body := ask(t, d, "/export?target=bank&as=csv", nil)
	rows, err := csv.NewReader(strings.NewReader(body)).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 3)
	require.Equal(t, []string{"\ufefftarget", "state", "reason", "failure", "requested", "amount"}, rows[0][:6])
	require.Equal(t, "40.00", rows[1][5])
	_, body = ask(t, d, "/export?target=bank&as=json", nil)
	var objects []map[string]string
	require.NoError(t, json.Unmarshal([]byte(body), &objects))
	require.Len(t, objects, 2)
	require.Equal(t, "invoice-0", objects[0]["job"])
}

// Every page renders, whatever the log contains.
func TestDamagedLog(t *testing.T) {
	t.Parallel()
	log := memstore.New(nil)
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
	}}})
	require.NoError(t, err)
	defer w.Close()
	body := map[string]int{"amount": 5}
	digest := intent.Digest([]byte(`{"amount":5}`))
	add := func(job, typ, detail string) {
		h, err := log.Load(t.Context(), job)
		require.NoError(t, err)
		last := h.Records[h.Events-1]
		owner, _ := ids.Owner(last.EventID, job, last.Attempt, last.Step)
		e := last.Event
		e.Step = last.Step + 1
		e.Type = typ
		e.ActionID = job + "/pay"
		e.PayloadDigest = digest
		e.Detail = detail
		e.EventID = ids.Event(job, e.Attempt, owner, e.Step)
		h.Records = append(h.Records, store.Record{Event: e})
		index, _ := history.IndexOf(&h) // of the events that can be read
		index.State = store.Held
		_, err = log.Append(t.Context(), job, h.Head, []store.Event{e}, index)
		require.NoError(t, err)
	}
	var held *intentlog.HeldError
	for _, job := range []string{"damaged", "twice"} {
		_, err := w.Do(t.Context(), job, "pay", intent.POST("bank", "/", body))
		require.ErrorAs(t, err, &held)
	}
	for _, reference := range []string{"first", "second"} {
		add("twice", store.ActionConfirmed, history.EncodeReceipt("twice/pay", digest, &receipt.Receipt{Reference: reference}))
	}
	add("damaged", store.HoldUnknown, "{")

	status, page := ask(t, w, "/", nil)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, page, "2 jobs need a decision")
	for _, job := range []string{"twice", "damaged"} {
		status, page = ask(t, w, "/job?id="+job, nil)
		require.Equal(t, http.StatusOK, status, job)
		require.Contains(t, page, "A developer must investigate.")
		require.NotContains(t, page, "<form", "%s: no decision is possible", job)
	}
	for _, job := range []string{"none", "", "../x", "a%00b"} {
		status, _ = ask(t, w, "/job?id="+job, nil)
		require.Equal(t, http.StatusNotFound, status, "%q", job)
	}
	_, page = ask(t, w, "/decide", url.Values{"id": {held.Job}, "hold": {held.ID}, "decision": {"confirm"}, "why": {"on the statement"}})
	require.Contains(t, page, "Nothing was done")
	require.Contains(t, page, "on the statement")
	_, page = ask(t, w, "/list", nil)
	require.NotContains(t, page, "Decide in bulk")
	_, page = ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
	require.Contains(t, page, "0 decisions saved, 2 skipped</h1>")
}

// Logs and alerts show the IDs of actions. The console accepts them in place of job IDs.
func TestActionIDs(t *testing.T) {
	t.Parallel()
	d := filled(t, 5)
	status, page := ask(t, d, "/job?id=order-2/charge", nil)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, page, "order-2/charge")
	status, _ = ask(t, d, "/job?id=order-2/refund", nil)
	require.Equal(t, http.StatusNotFound, status)
	_, page = ask(t, d, "/find?text=order-2/charge", nil)
	require.Contains(t, page, `The job with this ID: <a class="id" href="job?id=order-2">`)
}

func TestRejectedAfterDoubt(t *testing.T) {
	t.Parallel()
	statuses := []int{http.StatusServiceUnavailable, http.StatusUnprocessableEntity}
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(statuses[0])
		statuses = statuses[1:]
	}))
	defer bank.Close()
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": {
		Base: bank.URL, Contract: receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{FinalStatuses: statuses[1:]}},
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
	require.Error(t, err)
	for _, path := range []string{"/", "/list", "/job?id=j"} {
		_, page := ask(t, w, path, nil)
		require.Contains(t, page, "the first request may have arrived", path)
		require.NotContains(t, page, "Cancel it", path)
	}
}

// counting is a log that counts the jobs and the index entries that are read from it.
type counting struct {
	store.WorkerStore
	read atomic.Int64
}

func (c *counting) View(ctx context.Context, job string) (store.History, error) {
	c.read.Add(1)
	return c.WorkerStore.View(ctx, job)
}

func (c *counting) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	entries, err := c.WorkerStore.List(ctx, f)
	c.read.Add(int64(len(entries)))
	return entries, err
}

func TestPending(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &counting{WorkerStore: memstore.New(nil)}
		require.NoError(t, holds.Pending(t.Context(), log, 2000))
		time.Sleep(2 * time.Hour) // no worker polls them
		_, page := ask(t, &bareLog{log}, "/", nil)
		require.Contains(t, page, "<h1>Nothing needs a decision</h1>")
		require.Contains(t, page, "2,000 jobs pending")
		require.NotContains(t, page, "warning")
		require.EqualValues(t, 1, log.read.Load(), "the overview only counts them, and reads the pauses")
		for _, path := range []string{"/list?state=pending&target=bank/tenant-0017", "/job?id=transfer-17"} {
			_, page = ask(t, &bareLog{log}, path, nil)
			require.Regexp(t, `Reference.*po_17<.*Pending since.*00:00 UTC.*Next check.*01:00 UTC.*Overdue.*8 January`, page)
			require.NotContains(t, page, `name="decision"`)
		}
	})
}

func TestTenants(t *testing.T) {
	t.Parallel()
	d := filled(t, 0)
	require.NoError(t, holds.Outage(t.Context(), d.log, 2000))
	_, page := ask(t, d, "/", nil)
	require.Equal(t, 1, strings.Count(page, `class="group"`))
	require.Contains(t, page, "1,000 targets")
	for target, want := range map[string]string{"bank": "2,000", "bank/tenant-0017": "2", "bank/tenant-00*": "200"} {
		_, page = ask(t, d, "/list?target="+target, nil)
		require.Contains(t, page, "<h1>Bank: "+want+" requests on hold")
	}
}

func TestOtherSites(t *testing.T) {
	t.Parallel()
	d := filled(t, 5)
	page := webui.Handler(d.log, nil, webui.Options{User: func(r *http.Request) string { return r.Header.Get("X-User") }, HidePayloads: true})
	post := func(site, user string) int {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/decide", strings.NewReader(all(url.Values{"shown": {"1"}, "count": {"1"}, "decision": {"confirm"}, "why": {"x"}}).Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", site)
		r.Header.Set("X-User", user)
		answer := httptest.NewRecorder()
		page.ServeHTTP(answer, r)
		return answer.Code
	}
	require.Equal(t, http.StatusForbidden, post("cross-site", "ada"))
	for _, user := range []string{"", " ", "\u200b", "ada\x1b[2J", "lookup"} {
		require.Equal(t, http.StatusForbidden, post("same-origin", user), "%q", user)
	}
	for _, path := range []string{"/job?id=invoice-0", "/", "/list?target=bank", "/find?text=invoice", "/export"} {
		answer := httptest.NewRecorder()
		page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		require.Equal(t, http.StatusOK, answer.Code, path)
		require.Contains(t, answer.Body.String(), "invoice-0", path)
		require.NotContains(t, answer.Body.String(), "Nordwind", "%s: bodies are hidden", path)
	}
	answer := httptest.NewRecorder()
	page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/find?text=nordwind", nil))
	require.Contains(t, answer.Body.String(), "0 requests found", "and do not answer a search")
	require.Equal(t, http.StatusOK, post("same-origin", "ada"))
	s, err := jobs.Find(t.Context(), d.log, "invoice-0")
	require.NoError(t, err)
	require.Equal(t, jobs.Done, s.State())
}

func TestPasswordsInURLs(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "cannot POST "+html.EscapeString(r.URL.String()), http.StatusInternalServerError)
	}))
	defer service.Close()
	const link = "https://ada:swordfish@sms.example/?key=j-7&password=swordfish"
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"sms": {
		Base: service.URL + "?user=ada&password=swordfish", Contract: receipt.Contract{Where: func(receipt.Request) string { return link }},
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "j", "send", intent.POST("sms", "/send", map[string]string{"callback": link}))
	require.Error(t, err)
	for _, c := range [][2]string{
		{"/job?id=j", "cannot POST /send?"}, {"/job?id=j", "?key=j-7"}, {"/", "callback"}, {"/export", "callback"}, {"/find?text=swordf", "0 requests found"},
	} {
		_, page := ask(t, w, c[0], nil)
		require.Contains(t, page, c[1])
		require.NotContains(t, page, "swordfish", c[0])
	}
}
