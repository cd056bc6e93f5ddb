package main

import (
	"context"
	"crypto/rand"
	"errors"
	"html/template"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/worker/console"
)

// currentUser is a placeholder. In production, require authentication on every route except the
// webhook, and return the signed-in user's name here.
func currentUser(*http.Request) string { return "ada" }

func (s *service) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.showPayouts)
	mux.HandleFunc("POST /payouts", s.postPayout)
	mux.HandleFunc("POST /cancel", s.postCancel)
	mux.HandleFunc("POST /webhooks/{tenant}", s.webhook)
	// The console, where an operator resolves payouts that are on hold.
	mux.Handle("/holds/", http.StripPrefix("/holds", console.Handler(s.worker, &console.Options{Name: "Payouts", User: currentUser})))
	return http.NewCrossOriginProtection().Handler(mux)
}

// readPayout reads the form. Its errors are meant for the person who filled it in.
func readPayout(r *http.Request) (payout, error) {
	// Pasted text can have invisible characters around it, such as a zero-width space.
	isBlank := func(c rune) bool { return unicode.IsSpace(c) || unicode.Is(unicode.Cf, c) }
	field := func(name string) string { return strings.TrimFunc(r.FormValue(name), isBlank) }
	p := payout{Tenant: field("tenant"), ID: field("id"), IBAN: field("iban")}

	var err error
	p.Cents, err = strconv.ParseInt(field("cents"), 10, 64)
	if err != nil {
		return p, errors.New("enter the amount as a whole number of cents, such as 9250 for 92.50")
	}

	// The default counts from now, because the form may have been open for a long time.
	p.CutOff = time.Now().Add(time.Minute)
	if field("cutoff") != "" {
		p.CutOff, err = time.Parse(time.RFC3339, field("cutoff"))
	}
	if err != nil {
		return p, errors.New("enter the cut-off as a time such as 2030-01-31T17:00:00Z, or leave it empty")
	}
	return p, nil
}

func (s *service) postPayout(w http.ResponseWriter, r *http.Request) {
	p, err := readPayout(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	err = s.create(r.Context(), p)
	switch {
	case errors.Is(err, intent.ErrInvalid): // Its text is meant for a programmer.
		http.Error(w, "enter a short ID of ASCII letters, digits and . _ : -, such as invoice-20817", http.StatusBadRequest)
	case errors.Is(err, errNoTenant), errors.Is(err, errIncomplete):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case errors.Is(err, errIDTaken), errors.Is(err, errNotPaid):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		fail(w, r, err)
	default:
		redirectToList(w)
	}
}

func (s *service) postCancel(w http.ResponseWriter, r *http.Request) {
	err := s.worker.Cancel(r.Context(), r.FormValue("job"), action, intentlog.Cancellation{By: currentUser(r), Why: "the cancel button"})
	switch {
	case errors.Is(err, intentlog.ErrTooLate):
		http.Error(w, "Too late: the bank may already have received this payout.", http.StatusConflict)
	case errors.Is(err, intentlog.ErrNotRecorded), errors.Is(err, intent.ErrInvalid):
		http.NotFound(w, r)
	case err != nil:
		fail(w, r, err)
	default: // The payout will never be sent.
		redirectToList(w)
	}
}

func (s *service) showPayouts(w http.ResponseWriter, r *http.Request) {
	rows, err := s.db.QueryContext(r.Context(), "SELECT job, iban, cents, status, note FROM payouts ORDER BY rowid DESC LIMIT 50")
	if err != nil {
		fail(w, r, err)
		return
	}
	defer rows.Close()

	type row struct{ Job, IBAN, Cents, Status, Note string }
	var payouts []row
	for rows.Next() {
		var p row
		if err := rows.Scan(&p.Job, &p.IBAN, &p.Cents, &p.Status, &p.Note); err != nil {
			fail(w, r, err)
			return
		}
		if p.Status == "open" {
			p.Status, p.Note = s.statusInLog(r.Context(), p.Job)
		}
		payouts = append(payouts, p)
	}
	if err := rows.Err(); err != nil {
		fail(w, r, err)
		return
	}

	// Each form gets its own ID, so that a double click pays once, and two forms pay twice. A cached
	// form would bring back an ID that is already used.
	w.Header().Set("Cache-Control", "no-store")
	_ = page.Execute(w, map[string]any{"Payouts": payouts, "ID": rand.Text()})
}

// statusInLog returns what to show for a payout whose row says that it is open. The bank may have
// accepted it. It may even have ended, because [setStatus] runs only after the outcome is recorded.
func (s *service) statusInLog(ctx context.Context, job string) (status, note string) {
	paid, err := s.worker.Receipt(ctx, job, action)
	if err == nil {
		return "paid", paid.Reference
	}
	if pending, ok := errors.AsType[*intentlog.PendingError](err); ok {
		return "at the bank", pending.Receipt.Reference
	}
	if _, ok := errors.AsType[*intentlog.RejectedError](err); ok {
		return "not paid", "" // Its row will soon say why.
	}
	return "open", ""
}

// redirectToList sends the browser back to the list of payouts. http.Redirect would make the URL
// absolute, and so lose any path prefix that a proxy has added.
func redirectToList(w http.ResponseWriter) {
	w.Header().Set("Location", "./")
	w.WriteHeader(http.StatusSeeOther)
}

// fail responds with status 500, which tells the client to try again. The client may be a tenant or
// the bank, so the details go only to the logs.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	slog.ErrorContext(r.Context(), "request failed", "path", r.URL.Path, "error", err)
	http.Error(w, "please try again", http.StatusInternalServerError)
}

var page = template.Must(template.New("").Parse(`<!doctype html>
<title>Payouts</title>
<style>body { font-family: sans-serif } td, th { padding: .2em 1em .2em 0; text-align: left }</style>
<h1>Payouts</h1>
<p>Enter CLOSED as the IBAN to make a payout fail. Enter BUSY to make the fake bank answer 429, so that you can
cancel the payout or let it expire. Reload this page to see progress, or open the <a href="holds/">console</a>.
<form method="post" action="payouts">
  <label>Tenant <select name="tenant"><option>acme<option>globex</select></label>
  <label>ID <input name="id" value="{{.ID}}" required></label>
  <label>IBAN <input name="iban" value="DE02120300000000202051" required></label>
  <label>Cents <input name="cents" value="9250" size="6"></label>
  <label>Cut-off <input name="cutoff" placeholder="a minute after you pay"></label>
  <button>Pay</button>
</form>
<table>
<tr><th>Payout<th>IBAN<th>Cents<th>Status<th>
{{range .Payouts}}<tr><td>{{.Job}}<td>{{.IBAN}}<td>{{.Cents}}<td>{{.Status}}<td>{{.Note}}
{{if eq .Status "open"}}<form method="post" action="cancel"><button name="job" value="{{.Job}}">Cancel</button></form>{{end}}
{{end}}</table>
`))
