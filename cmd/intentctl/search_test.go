package main

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker/console"
)

// post makes a request with a body in JSON. The reference of /echo is the action's name.
func (o office) post(job, name, path, body string) {
	_, _ = o.Do(o.t.Context(), job, name, intent.POST("bank", path, []byte(body)))
}

// page returns a page of the console.
func (o office) page(address string) string {
	answer := httptest.NewRecorder()
	console.Handler(o.Worker, nil).ServeHTTP(answer, httptest.NewRequestWithContext(o.t.Context(), http.MethodGet, address, nil))
	require.Equal(o.t, http.StatusOK, answer.Code)
	return answer.Body.String()
}

func TestSearchFindsOnlyValues(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		for _, n := range []int{1, 11, 110, 111, 211} {
			o.post(fmt.Sprint("transfer-", strings.Repeat("x", n%7), string(rune('a'+n%26))), fmt.Sprint("tr_", n), "/echo", `{"created":1799000000}`)
		}
		o.post("invoice-20817", "pay", "/", `{"amount":17.99,"to":"Okafor & Sons"}`)
		o.post("invoice-20818", "pay", "/refuse", `{}`)
		o.post("invoice-20818-retry", "pay", "/", `{}`)
		o.post("waiting", "pay", "/accept", `{}`)
		o.post("note", "send", "/lose", `{"text":"Okafor asks about it","case":"no. 20817"}`)

		var upload bytes.Buffer
		form := multipart.NewWriter(&upload)
		file, err := form.CreateFormFile("batch", "december.csv")
		require.NoError(t, err)
		fmt.Fprint(file, "name;iban\nFerrand;DE89 3704 0044 0532 0130 00\n")
		require.NoError(t, form.Close())
		in := intent.POST("bank", "/", upload.Bytes())
		in.Header = http.Header{"Content-Type": {form.FormDataContentType()}}
		_, err = o.Do(t.Context(), intent.ID("März #5"), "upload", in)
		require.NoError(t, err)

		for text, want := range map[string][]string{
			"tr_11":                  {"tr_11 exact"},
			"17.99":                  {"pay exact"},
			"604800000":              nil, // the pending action's limit_ms
			"ade":                    nil,
			"INV-20817":              {"pay similar"},
			"DE89370400440532013000": {"upload digits"},
			"März #5":                {"upload exact"},
		} {
			require.Equal(t, want, o.export("action match", "find", text), text)
		}
		require.ElementsMatch(t, []string{"invoice-20817 words", "note words"}, o.export("job match", "find", "Okafor 20817"))

		require.Regexp(t, `(?s)^ +note .*found in text: Okafor asks about it\n +invoice-20817 .*reference: TR-8F3K-22917; found in to: Okafor & Sons\n`,
			o.run(exitOK, "find", "okafor"))
		require.Regexp(t, `(?s)The job with this ID: .*>invoice-20818</a>.*Refused.*2 requests found.*invoice-20818-retry`, o.page("/find?text=invoice-20818"))
	})
}

func TestDecisionsInPeriod(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		now := func() string {
			time.Sleep(1100 * time.Millisecond) // A commit time can be a second early.
			defer time.Sleep(1100 * time.Millisecond)
			return time.Now().Format(time.RFC3339Nano)
		}
		confirm := func(job string) { o.run(exitOK, "confirm", job, "--by", "ada", "--why", job) }
		for _, job := range []string{"before", "during", "after"} {
			o.post(job, "pay", "/lose", `{}`)
		}
		confirm("before")
		since := now()
		confirm("during")
		until := now()
		confirm("after")

		period := []string{"find", "--decided", "1ms", "--since", since, "--until", until}
		require.Equal(t, []string{"during"}, o.export("job", period...))
		require.Regexp(t, `(?s)^ +during .*\nSince .* UTC, and before .* UTC: 1 decision found\.`, o.run(exitOK, period...))
		require.Contains(t, o.page("/find?decided=72h&since="+strings.ReplaceAll(since, "+", "%2B")), ": 2 decisions found")
		require.Contains(t, o.run(exitUsage, "find", "--decided", "1h", "--until", "2020-01-01"), "give a since too")
	})
}

func TestGuessedColumns(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("clear", "pay", "/lose", `{"amount_fee":15,"amount_net":9000,"debtor":{"name":"Us"},"creditor":{"name":"Nordwind"}}`)
		o.post("unclear", "pay", "/lose", `{"lines":[{"amount":1},{"amount":99000}],"payer":{"name":"Us"},"payee":{"name":"Them"}}`)

		require.Equal(t, []string{"clear 9000 Nordwind", "unclear"}, o.export("job amount name", "list"))
		require.Regexp(t, `(?s)^ +unclear .*\n +clear `, o.run(exitAttention, "list", "--largest"))
		require.Regexp(t, `>creditor\.name</small> <b>Nordwind</b>.*>amount_net</small> 9000<`, o.page("/list"))
	})
}

func TestSpreadsheetKeepsIDs(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	marked := []string{"12-3", "MAR-01", "1/2", "007", "1e5", "10:30", "2026-12-28", "1.50", "TRUE", "3-Okt"}
	for _, id := range append(marked, "INV-123", "market-1") {
		o.post(id, "pay", "/lose", `{"amount":-5}`)
		holds, err := o.Holds(t.Context())
		require.NoError(t, err)
		require.NoError(t, o.Resolve(t.Context(), holds[0].ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "there", Reference: id}))
	}

	rows, err := csv.NewReader(strings.NewReader(o.page("/find?target=bank&as=csv"))).ReadAll()
	require.NoError(t, err)
	var got []string
	for _, row := range rows[1:] {
		job := row[9]
		require.Equal(t, "-5", row[5], "the amount")
		require.Equal(t, job, row[13], "the reference")
		if id, isMarked := strings.CutPrefix(job, "'"); isMarked {
			got = append(got, id)
		}
	}
	require.ElementsMatch(t, marked, got)
}

func TestErasedRequestSaysSo(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("paid", "/invoices")
		e.age()
		e.ctl(exitOK, "erase", "paid", "--yes")
		require.Contains(t, e.ctl(exitOK, "find", "paid"), "· erased")
		require.Contains(t, e.ctl(exitOK, "find", "paid", "--json"), `"request":"(erased)"`)
	})
}

// slowScan takes an hour for each job.
type slowScan struct{ store.WorkerStore }

func (s slowScan) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return s.WorkerStore.Scan(ctx, all, func(h store.History) error {
		time.Sleep(time.Hour)
		return fn(h)
	})
}

func TestSearchOutOfTimeFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		require.NoError(t, holds.Fill(t.Context(), log, 5))

		var out bytes.Buffer
		f := &finder{tool: &tool{stdout: &out, stderr: &out}}
		require.ErrorContains(t, f.print(t.Context(), slowScan{log}, search.Search{Text: "nobody"}), "ran out of time")
		require.Contains(t, out.String(), "The search stopped after 1 job")
	})
}
