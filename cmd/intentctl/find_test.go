package main

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"mime/multipart"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// office is a program that pays invoices, with the operators of its log. Its services do what the
// path of a request says.
type office struct {
	t       *testing.T
	address string
	*worker.Worker
}

func newOffice(t *testing.T, log store.WorkerStore, address string) office {
	target := intentlog.Target{MaxSends: 1, BreakerThreshold: -1, Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		switch r.Intent.Path {
		case "/refuse":
			return nil, receipt.ErrRejected
		case "/lose":
			return nil, io.ErrUnexpectedEOF
		case "/echo":
			return &receipt.Receipt{Reference: r.Name, StatusCode: 200, Body: r.Intent.Payload}, nil
		case "/accept":
			return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
		}
		return &receipt.Receipt{Reference: "TR-8F3K-22917"}, nil
	}}
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": target, "mail": target, "archive": target}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return office{t, address, w}
}

func officeOnSQLite(t *testing.T) office {
	f := filled(t, 0)
	return newOffice(t, f.Store, f.path)
}

func (o office) do(job, name, target, path, to string) {
	_, _ = o.Do(o.t.Context(), job, name, intent.POST(target, path, map[string]string{"recipient": to, "amount": "92.50"}))
}

func (o office) enqueue(job, name, target, to string) {
	require.NoError(o.t, o.Enqueue(o.t.Context(), job, name, intent.POST(target, "/", map[string]string{"recipient": to})))
}

func (o office) run(want exitStatus, args ...string) string {
	o.t.Helper()
	return runAt(o.t, o.address, want, args...)
}

// export returns some columns of each row, separated by spaces.
func (o office) export(columns string, args ...string) (rows []string) {
	o.t.Helper()
	var out bytes.Buffer
	run(o.t.Context(), append(slices.Clone(args), "--log", o.address, "--json"), &out, io.Discard)
	var objects []map[string]string
	require.NoError(o.t, json.Unmarshal(out.Bytes(), &objects), args)

	for _, object := range objects {
		var cells []string
		for column := range strings.FieldsSeq(columns) {
			cells = append(cells, object[column])
		}
		rows = append(rows, strings.TrimSpace(strings.Join(cells, " ")))
	}
	return rows
}

func TestRequestsOnEveryStore(t *testing.T) {
	t.Parallel()
	eachOffice(t, testRequests)
}

// eachOffice runs a test on each store, in parallel, so it returns before they have run.
func eachOffice(t *testing.T, test func(*testing.T, office)) {
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		test(t, officeOnSQLite(t))
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		url := pgtest.Shared(t).Database(t, "UTF8")
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		log, err := pgstore.Open(t.Context(), url, nil)
		require.NoError(t, err)
		t.Cleanup(func() { log.Close() })
		test(t, newOffice(t, log, url))
	})
	t.Run("Fluss", func(t *testing.T) {
		t.Parallel()
		fake, address := newFakeFluss(t)
		log, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true})
		require.NoError(t, err)
		t.Cleanup(func() { log.Close() })
		test(t, newOffice(t, log, address))
	})
}

func testRequests(t *testing.T, o office) {
	for job, paths := range map[string][2]string{"refused-first": {"/refuse", "/"}, "refused-last": {"/", "/refuse"}} {
		o.do(job, "payout", "bank", paths[0], "Fairbanks")
		o.do(job, "email", "mail", paths[1], "Fairbanks")
		require.Regexp(t, "^"+job+": Partly done\n", o.run(exitOK, "trace", job))
	}
	require.Equal(t, []string{"payout Refused", "email Done"}, o.export("action state", "find", "--job", "refused-first"))
	require.Contains(t, o.run(exitOK, "verify"), "2 partly done")
	require.Contains(t, o.run(exitOK, "find", "--state", "Partly Done"), "4 requests found. The search covered the whole log.\n2 done, 2 refused.\n")
	require.ElementsMatch(t, []string{"refused-first Refused", "refused-last Done"}, o.export("job state", "find", "--target", "Bank", "--since", "7d"))

	// One payment is held, and two wait behind it.
	o.do("payroll", "ada", "bank", "/lose", "Ada")
	o.enqueue("payroll", "bob", "bank", "Bob")
	o.enqueue("payroll", "slips", "mail", "Eve")
	require.Equal(t, []string{"ada Ada On hold", "bob Bob In progress", "slips Eve In progress"}, o.export("action name state", "find", "payroll"))
	require.Equal(t, []string{"bob"}, o.export("action", "find", "bob"))
	require.Equal(t, []string{"ada"}, o.export("action", "list"))
	require.Equal(t, []string{"bob", "slips"}, o.export("action", "list", "--state", "active"))
	require.Regexp(t, `^ +payroll +slips +In progress.*\n$`, o.run(exitOK, "list", "--state", "In Progress", "--target", "mail"))
	rows, err := csv.NewReader(strings.NewReader(o.run(exitAttention, "list", "--csv"))).ReadAll()
	require.NoError(t, err)
	require.Equal(t, []string{"target", "needs"}, []string{rows[0][0], rows[0][len(rows[0])-1]})

	// Every kind of manual decision is listed.
	o.do("late", "payout", "bank", "/accept", "Lin")
	require.Error(t, o.Job(t.Context(), "loop", func(context.Context, *worker.Job) error { return errors.New("no luck") }))
	o.run(exitOK, "cancel", "payroll", "bob", "--by", "ada", "--why", "has left")
	o.run(exitOK, "give-up", "loop", "--by", "bob", "--why", "it loops")
	o.run(exitOK, "report", "failed", "late", "--by", "eve", "--message", "account closed")

	approved := strings.Fields("reject --target bank" + goAhead(o.run(exitOK, "reject", "--target", "bank")))
	time.Sleep(5 * time.Millisecond)
	require.Contains(t, o.run(exitOK, approved...), "1 decision saved.")
	require.Contains(t, o.run(exitOK, approved...), "already saved for 1 request.")
	require.Contains(t, o.run(exitFailure, append([]string{"retry"}, approved[1:]...)...), "Another decision was saved first for 1 request. Rejected by ada")

	require.ElementsMatch(t, []string{"payroll cancel ada has left", "loop give-up bob it loops", "late report failed eve account closed", "payroll reject ada mistake"},
		o.export("job decision decided_by why", "find", "--decided", "7d"))
	decided := o.run(exitOK, "find", "--decided", "7d")
	require.Contains(t, decided, "4 decisions found")
	require.Regexp(t, "Reported as failed by eve, .*“account closed”", decided)
	require.NotContains(t, o.run(exitOK, "find", "--decided", "7d", "--hide"), "account closed")
	require.Equal(t, []string{"late"}, o.export("job", "find", "--decided", "7d", "--state", "refused", "--target", "bank"))
}

func TestFindByTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := filled(t, 0)
		o := office{t: t, address: f.path}
		for _, day := range []string{"first", "second", "third"} { // of January 2000
			time.Sleep(12 * time.Hour)
			payer := newOffice(t, f.Store, f.path)
			payer.do("job", day, "bank", "/", "Ada")
			require.NoError(t, payer.Close()) // An open Worker would write heartbeats all day.
			time.Sleep(12 * time.Hour)
		}

		require.Equal(t, []string{"second"}, o.export("action", "find", "--since", "2000-01-02", "--until", "2000-01-02"))
		require.Equal(t, []string{"second", "third"}, o.export("action", "find", "--since", "2d"))
		require.Equal(t, []string{"first"}, o.export("action", "find", "--until", "2d"))
		for _, wrong := range [][]string{{"--since", "01/02/2000"}, {"--since", "1d", "--until", "2d"}, {"--state", "paid"}, {"--target", "bnak"}, {"--job", " "}} {
			o.run(exitUsage, append([]string{"find"}, wrong...)...)
		}
	})
}

func TestFindAsPeopleType(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	o.do("invoice-20817", "payout", "bank", "/", "Zoë Müller")
	o.do("note", "email", "mail", "/refuse", "about invoice 20817")
	o.do(intent.ID("ada+shop@example.com"), "email", "mail", "/refuse", "")

	_, _ = o.Do(t.Context(), "header", "email", intent.POST("mail", "/refuse", []byte("Hello")).WithHeader("X-Recipient", "okafor@example.com"))
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	require.NoError(t, errors.Join(form.WriteField("to", "lin@example.com"), form.Close()))
	_, _ = o.Do(t.Context(), "multipart", "email", intent.POST("mail", "/refuse", body.Bytes()).WithHeader("Content-Type", form.FormDataContentType()))

	for text, want := range map[string]string{
		"TR 8F3K 22917": "Zoë Müller", "Zoe\u0308 Mu\u0308ller": "Zoë Müller", "ZOE MULLER": "Zoë Müller", "Mül\u200bler": "Zoë Müller", "ＴＲ－８Ｆ３Ｋ": "Zoë Müller",
		"okafor@": "okafor@example.com", "lin@example": "lin@example.com",
	} {
		require.Equal(t, []string{want}, o.export("name", "find", text), text)
	}
	require.Len(t, o.export("job", "find", "#20817"), 2)
	require.Regexp(t, `(?s)^ +invoice-20817 .*\n +note `, o.run(exitOK, "find", "invoice", "20817"), "the whole value comes first")
	require.Regexp(t, `(?s)^ +invoice-20817 .*\n +note `, o.run(exitOK, "find", "invoice-20817"))
	require.Contains(t, o.run(exitOK, "trace", "ada+shop@example.com"), intent.ID("ada+shop@example.com")+": Refused")

	// What is shown without payloads can be found and exported, and nothing else.
	require.Equal(t, []string{"TR-8F3K-22917"}, o.export("reference name", "find", "--hide", "tr 8f3k"))
	require.Equal(t, []string{"header"}, o.export("job", "find", "--hide", "okafor"))
	require.Empty(t, o.export("job", "find", "--hide", "Müller"))
}

func TestTargetWithNothingOpen(t *testing.T) {
	t.Parallel()
	f := filled(t, 2500)
	o := newOffice(t, f.Store, f.path)
	o.enqueue("zzz", "copy", "archive", "")
	require.NoError(t, o.Cancel(t.Context(), "zzz", "copy", intentlog.Cancellation{}))

	require.Contains(t, o.run(exitOK, "list", "--target", "archive"), "0 jobs need a decision")
	require.Equal(t, o.export("job", "list", "--target", "ledger"), o.export("job", "list", "--target", "Ledger"))
	require.Contains(t, o.run(exitUsage, "list", "--target", "archiv"), "unknown target")
}

// A job has a contradiction at the bank, and a held email, of which the index knows nothing.
func TestListSecondHoldOfJob(t *testing.T) {
	t.Parallel()
	o := officeOnSQLite(t)
	o.do("order", "payout", "bank", "/refuse", "Ada")
	o.do("order", "email", "mail", "/lose", "Ada")
	o.run(exitOK, "report", "succeeded", "order", "payout", "--by", "ada")

	require.Equal(t, []string{"payout", "email"}, o.export("action", "list"))
	require.Regexp(t, `order +email +On hold`, o.run(exitAttention, "list", "--target", "mail"))
	require.Equal(t, 2, strings.Count(o.run(exitOK, "trace", "order"), ", hold order/"))
	require.Contains(t, o.run(exitOK, "confirm", "--target", "mail"), "1 request, such as order/email.")
}

func TestPastedInput(t *testing.T) {
	t.Parallel()
	const reason = "Asked the bank.\r\nIt\u00a0was paid."
	const name = "علی\u200cرضا\u3000Ada"
	o := officeOnSQLite(t)
	for _, job := range []string{"a", "b"} {
		o.do(job, "payout", "bank", "/lose", "+4915112345678")
	}
	o.enqueue("c", "payout", "bank", "-1e5")

	long := reason + strings.Repeat("é", 2500)
	o.run(exitOK, "confirm", "\ufeffa\r", "\r", "--by", name, "--why", long, "--reference", "\u00a0tx_7\r")
	o.run(exitOK, "cancel", "c\u00a0", "--by", name, "--why", "not\u00a0wanted\u3000here")
	require.Equal(t, []string{"tx_7 " + name + " " + strings.ReplaceAll(long, "\r", "")}, o.export("reference decided_by why", "find", "--decided", "1h", "--job", "a\r"))
	require.Equal(t, []string{"not\u00a0wanted\u3000here"}, o.export("why", "find", "--canceled"))

	trace := o.run(exitOK, "trace", "a")
	require.Regexp(t, name+" decided that it happened: “Asked the bank.\n +It\u00a0was paid", trace)
	require.NotContains(t, trace, `\r`)
	require.NotContains(t, o.run(exitOK, "trace", "--hide", "b"), "Look for this at")

	file := o.run(exitOK, "find", "--csv", "--target", "bank")
	require.Regexp(t, `^target,(?s).*,92.50,,'\+4915112345678,.*,'-1e5,`, file)
	require.Equal(t, []string{"+4915112345678"}, o.export("name", "list"))

	o.run(exitUsage, "reject", "--job", "\r")
	o.run(exitUsage, "trace", "\r")
}
