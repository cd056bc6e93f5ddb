package console_test

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/recovery/console"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// The browser's tests are in a module of their own: see the folder browser.

// fakeWorker is a log without a worker. Its functions may be replaced.
type fakeWorker struct {
	log       store.Store
	plan      func(jobs []string) ([]recovery.Decision, error)
	resolve   func(holds []string) []error
	recovered []string
}

func (d *fakeWorker) Log() store.Store { return d.log }

func (d *fakeWorker) Plan(_ context.Context, jobs ...string) ([]recovery.Decision, error) {
	return d.plan(jobs)
}

func (d *fakeWorker) Recover(_ context.Context, jobs ...string) ([]recovery.Decision, error) {
	d.recovered = append(d.recovered, jobs...)
	return nil, nil
}

func (d *fakeWorker) Confirm(context.Context, string, string, string, string) error {
	return errors.ErrUnsupported
}

func (d *fakeWorker) ResolveAll(ctx context.Context, holds []string, r intentlog.Resolution, by, why string) []error {
	if d.resolve != nil {
		return d.resolve(holds)
	}
	return engine.New(d.log, engine.Options{}).ResolveAll(ctx, holds, string(r), by, why)
}

// ask returns what the page answers to ada. With a form it is a POST.
func ask(t *testing.T, w console.Worker, path string, form url.Values) (int, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	if form != nil {
		r = httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	answer := httptest.NewRecorder()
	console.Handler(w, &console.Options{User: func(*http.Request) string { return "ada" }}).ServeHTTP(answer, r)
	return answer.Code, answer.Body.String()
}

func filled(t *testing.T, n int) *fakeWorker {
	log := memstore.New()
	require.NoError(t, holds.Fill(t.Context(), log, n))
	return &fakeWorker{log: log}
}

// all is a form about all 20 holds of the bank.
func all(more url.Values) url.Values {
	form := url.Values{"target": {"bank"}, "scope": {"all"}, "shown": {"20"}, "count": {"20"}, "until": {strconv.FormatInt(time.Now().Add(time.Minute).UnixMilli(), 10)}}
	for name, value := range more {
		form[name] = value
	}
	return form
}

func TestListWrongFilter(t *testing.T) {
	d := filled(t, 5)
	for path, want := range map[string]string{
		"/list?target=bnak": `did you mean "bank"`, "/export?target=bnak": `did you mean "bank"`,
		"/list?reason=unsafe_retri": `did you mean "unsafe_retry"`, "/list?older=old": "like 24h", "/find?decided=night": "like 12h",
	} {
		status, page := ask(t, d, path, nil)
		require.GreaterOrEqual(t, status, http.StatusBadRequest, path)
		require.Contains(t, html.UnescapeString(page), want)
	}
}

func TestExport(t *testing.T) {
	d := filled(t, 10)
	_, body := ask(t, d, "/export?target=bank&as=csv", nil)
	rows, err := csv.NewReader(strings.NewReader(body)).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 3)
	require.Equal(t, []string{"service", "state", "reason", "requested", "amount"}, rows[0][:5])
	require.Equal(t, "40.00", rows[1][4])
	_, body = ask(t, d, "/export?target=bank&as=json", nil)
	var objects []map[string]string
	require.NoError(t, json.Unmarshal([]byte(body), &objects))
	require.Len(t, objects, 2)
	require.Equal(t, "invoice-0", objects[0]["job"])
}

// Whatever stands in a log, its pages can be looked at.
func TestDamagedLog(t *testing.T) {
	log := memstore.New()
	w, err := intentlog.Open(t.Context(), log, &intentlog.Options{Targets: intentlog.Targets{"bank": {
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
		e.Step, e.Type, e.ActionID, e.PayloadDigest, e.Detail = last.Step+1, typ, job+"/pay", digest, detail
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
		add("twice", store.ActionConfirmed, detail.EncodeReceipt("twice/pay", digest, &receipt.Receipt{Reference: reference}))
	}
	add("damaged", store.HoldUnknown, "{")

	status, page := ask(t, w, "/", nil)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, page, "2 requests need a decision")
	for job, want := range map[string]string{"twice": "second", "damaged": "A developer must investigate."} {
		status, page = ask(t, w, "/job?id="+job, nil)
		require.Equal(t, http.StatusOK, status, job)
		require.Contains(t, page, want)
		require.NotContains(t, page, "<form", "%s: no decision is possible", job)
	}
	for _, job := range []string{"none", "", "../x", "a%00b"} {
		status, _ = ask(t, w, "/job?id="+job, nil)
		require.Equal(t, http.StatusNotFound, status, "%q", job)
	}
	_, page = ask(t, w, "/decide", url.Values{"hold": {held.ID}, "decision": {"confirm"}, "why": {"on the statement"}})
	require.Contains(t, page, "Nothing was done")
	require.Contains(t, page, "on the statement")
	_, page = ask(t, w, "/list", nil)
	_, page = ask(t, w, "/decide", formOf(page, "scope", "all", "decision", "confirm"))
	require.Contains(t, page, "0 decisions saved, 2 not</h1>")
}

// Logs and alerts show the IDs of actions. The page takes them for those of jobs.
func TestActionIDs(t *testing.T) {
	d := filled(t, 5)
	status, page := ask(t, d, "/job?id=order-2/charge", nil)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, page, "order-2/charge")
	status, _ = ask(t, d, "/job?id=order-2/refund", nil)
	require.Equal(t, http.StatusNotFound, status)
	status, _ = ask(t, d, "/find?text=order-2/charge", nil)
	require.Equal(t, http.StatusSeeOther, status)
}

// Each reason has its words, and none promises what cannot be done.
func TestReasons(t *testing.T) {
	for _, reason := range append(explain.Reasons(), "of_a_later_version") {
		t.Run(reason, func(t *testing.T) {
			w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{"bank": {
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					return nil, fmt.Errorf("status 500: %w", receipt.Reason(reason))
				},
			}}})
			require.NoError(t, err)
			defer w.Close()
			_, err = w.Do(t.Context(), "job", "pay", intent.POST("bank", "/pay", nil))
			require.Error(t, err)
			_, body := ask(t, w, "/", nil)
			require.NotRegexp(t, `#[ .’]`, body, "a place for the name of the service")
			status, body := ask(t, w, "/job?id=job", nil)
			require.Equal(t, http.StatusOK, status)
			require.Contains(t, body, "What happened?")
			require.NotContains(t, body, "job/pay", "the bank has never seen this ID")
		})
	}
}

func TestOtherSites(t *testing.T) {
	d := filled(t, 5)
	page := console.Handler(d, &console.Options{User: func(r *http.Request) string { return r.Header.Get("X-User") }, HidePayloads: true})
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
	require.Equal(t, http.StatusForbidden, post("same-origin", ""))
	for _, path := range []string{"/job?id=invoice-0", "/", "/list?target=bank", "/find?text=invoice", "/export"} {
		answer := httptest.NewRecorder()
		page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		require.Equal(t, http.StatusOK, answer.Code, path)
		require.Contains(t, answer.Body.String(), "invoice-0", path)
		require.NotContains(t, answer.Body.String(), "Nordwind", "%s: bodies are hidden", path)
	}
	answer := httptest.NewRecorder()
	page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/find?text=nordwind", nil))
	require.Contains(t, answer.Body.String(), "0 jobs found", "and do not answer a search")
	require.Equal(t, http.StatusOK, post("same-origin", "ada"))
	s, err := explain.Read(t.Context(), d.log, "invoice-0")
	require.NoError(t, err)
	require.Equal(t, explain.Done, s.State())
}

func TestPasswordsInURLs(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "cannot POST "+html.EscapeString(r.URL.String()), http.StatusInternalServerError)
	}))
	defer service.Close()
	const link = "https://ada:swordfish@sms.example/?key=j-7&password=swordfish"
	w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: intentlog.Targets{"sms": {
		Base: service.URL + "?user=ada&password=swordfish", Contract: receipt.Contract{Where: func(receipt.Request) string { return link }},
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "j", "send", intent.POST("sms", "/send", map[string]string{"callback": link}))
	require.Error(t, err)
	for _, c := range [][2]string{
		{"/job?id=j", "cannot POST /send?"}, {"/job?id=j", "?key=j-7"}, {"/", "callback"}, {"/export", "callback"}, {"/find?text=swordf", "0 jobs found"},
	} {
		_, page := ask(t, w, c[0], nil)
		require.Contains(t, page, c[1])
		require.NotContains(t, page, "swordfish", c[0])
	}
}
