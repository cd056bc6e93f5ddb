// Package console is the web page on which an operator decides about held requests, whose
// outcome is unknown.
//
//	http.Handle("/holds/", http.StripPrefix("/holds", console.Handler(w, &console.Options{User: signedIn})))
//
// Mount it in the program that runs the worker, behind the program's own sign-in,
// since it shows payloads and its buttons cause effects. Its path must end with a
// slash. The worker keeps running, and sees each decision immediately.
//
// Every user can view the page. Users for whom [Options.User] returns a name can also run
// checks and make decisions. The log records the name with each decision.
//
// The page works without JavaScript, and rejects cross-site forms.
package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// Worker has the methods that the console calls. *intentlog.Worker implements it.
type Worker interface {
	Log() store.Store
	// Plan returns errors.ErrUnsupported if it cannot reach a worker. Recover then
	// leaves the jobs to any running worker, and returns no decisions.
	Plan(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
	Recover(ctx context.Context, jobs ...string) ([]recovery.Decision, error)
	ResolveAll(ctx context.Context, holds []string, r intentlog.Resolution, by, why string) []error
	Confirm(ctx context.Context, hold, reference, by, why string) error
}

// Options configures [Handler]. A nil or zero Options selects the defaults.
type Options struct {
	// User returns the name of the signed-in user, or an empty string for read-only access.
	// If nil, the page is read-only for all users.
	User func(*http.Request) string
	// HidePayloads keeps the bodies of requests and responses off the page.
	HidePayloads bool
	// Name is shown at the top of each page, such as "billing". Defaults to "Requests".
	Name   string
	Logger *slog.Logger // if nil, logging is disabled
}

//go:embed html static
var files embed.FS

// policy is the Content-Security-Policy. It allows only this package's files, so a
// payload can't load or run anything.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// page is the handler. All its links are relative: it does not know where it is
// mounted.
type page struct {
	Options
	worker  Worker
	log     store.Store
	views   map[string]*template.Template
	version string        // of the static files
	reading chan struct{} // semaphore for long reads
}

// Handler returns the page of a worker.
func Handler(w Worker, opts *Options) http.Handler {
	p := &page{worker: w, log: w.Log(), views: map[string]*template.Template{}, reading: make(chan struct{}, 2)}
	if opts != nil {
		p.Options = *opts
	}
	if p.Name == "" {
		p.Name = "Requests"
	}
	if p.Logger == nil {
		p.Logger = slog.New(slog.DiscardHandler)
	}
	mux := http.NewServeMux()
	p.serveStatic(mux)
	p.parse()
	mux.HandleFunc("GET /{$}", p.overview)
	mux.HandleFunc("GET /list", func(w http.ResponseWriter, r *http.Request) { p.list(w, r, http.StatusOK, form{}) })
	mux.HandleFunc("GET /export", p.export)
	mux.HandleFunc("GET /find", p.find)
	mux.HandleFunc("GET /job", func(w http.ResponseWriter, r *http.Request) { p.job(w, r, http.StatusOK, r.FormValue("id"), form{}) })
	mux.HandleFunc("POST /plan", p.signed(p.plan))
	mux.HandleFunc("POST /recover", p.signed(p.recover))
	mux.HandleFunc("POST /check", p.signed(p.checkOne))
	mux.HandleFunc("POST /decide", p.signed(p.decide))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p.sorry(w, r, http.StatusNotFound, "There is no such page", "The address may be cut off.")
	})
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.sorry(w, r, http.StatusForbidden, "Nothing was done", "The request came from another site.")
	}))
	safe := guard.Handler(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		safe.ServeHTTP(w, r)
	})
}

func (p *page) serveStatic(mux *http.ServeMux) {
	sum := sha256.New()
	for _, name := range []string{"console.css", "console.js", "icon.svg"} {
		text, err := fs.ReadFile(files, "static/"+name)
		if err != nil {
			panic(err) // the file is embedded
		}
		sum.Write(text)
		mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "max-age=86400") // links include the version
			http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
		})
	}
	p.version = hex.EncodeToString(sum.Sum(nil))[:12]
}

func (p *page) parse() {
	frame := template.Must(template.New("frame.html").Funcs(template.FuncMap{
		"number": explain.Number, "age": func(t time.Time) string { return explain.Age(time.Since(t)) }, "stateClass": stateClass,
		"words": func(s string) string { return strings.ReplaceAll(s, "_", " ") },
	}).ParseFS(files, "html/frame.html", "html/decide.html", "html/row.html"))
	for _, name := range []string{"overview", "list", "job", "find", "work", "sorry"} {
		p.views[name] = template.Must(template.Must(frame.Clone()).ParseFS(files, path.Join("html", name+".html")))
	}
}

// user returns the signed-in user's name, or an empty string for read-only access.
func (p *page) user(r *http.Request) string {
	if p.User == nil {
		return ""
	}
	return p.User(r)
}

// signed admits only users who may decide.
func (p *page) signed(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 16<<20)
		switch err := r.ParseForm(); {
		case p.user(r) == "":
			p.sorry(w, r, http.StatusForbidden, "Nothing was done", "You have read-only access.")
		case err != nil:
			p.sorry(w, r, http.StatusBadRequest, "Nothing was done", "The form could not be read.")
		default:
			next(w, r)
		}
	}
}
