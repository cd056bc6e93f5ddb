package webui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

//go:embed html static
var files embed.FS

// policy is the Content-Security-Policy. It allows only this package's static files, so that
// nothing in a payload can load a resource or run a script.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// pageRows is the number of rows on each page of a list.
const pageRows = 100

// server serves the console. It doesn't know where it is mounted, so all of its links are relative.
type server struct {
	Options
	log    store.WorkerStore
	worker *worker.Worker // nil if the worker runs in another process
	writer rulings.Writer

	version   string        // hash of the static files
	longReads chan struct{} // limits concurrent searches and exports
}

func (srv *server) handler() http.Handler {
	mux := http.NewServeMux()
	sum := sha256.New()
	for _, name := range []string{"console.css", "console.js", "icon.svg"} {
		text, _ := files.ReadFile("static/" + name) // An embedded file can't fail to load.
		sum.Write(text)
		mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "max-age=86400") // links include the version
			http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
		})
	}
	srv.version = hex.EncodeToString(sum.Sum(nil))[:12]

	mux.Handle("GET /{$}", srv.showingErrors(srv.overview))
	mux.Handle("GET /list", srv.showingErrors(func(w http.ResponseWriter, r *http.Request) error { return srv.list(w, r, form{}) }))
	mux.Handle("GET /job", srv.showingErrors(func(w http.ResponseWriter, r *http.Request) error { return srv.job(w, r, r.FormValue("id"), form{}) }))
	mux.Handle("GET /export", srv.showingErrors(srv.export))
	mux.Handle("GET /find", srv.showingErrors(srv.find))
	mux.Handle("POST /check", srv.forOperators(srv.check))
	mux.Handle("POST /decide", srv.forOperators(srv.decide))
	mux.Handle("POST /pause", srv.forOperators(srv.pause))
	mux.Handle("POST /resume", srv.forOperators(srv.resume))
	mux.Handle("/", srv.showingErrors(func(http.ResponseWriter, *http.Request) error {
		return &problem{http.StatusNotFound, "Page not found", "Check that the address is complete."}
	}))

	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(srv.showingErrors(func(http.ResponseWriter, *http.Request) error {
		return nothingDone(http.StatusForbidden, "The form was submitted from another site. Open the console directly and try again.")
	}))
	guarded := guard.Handler(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		guarded.ServeHTTP(w, r)
	})
}

// showingErrors adapts serve to an http.Handler that renders any error as a page.
func (srv *server) showingErrors(serve func(http.ResponseWriter, *http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := serve(w, r)
		shown, isProblem := errors.AsType[*problem](err)
		switch typo, status := typoIn(err); {
		case err == nil:
			return
		case isProblem:
		case errors.Is(err, jobs.ErrNoJob):
			shown = &problem{http.StatusNotFound, "Job not found", "This page needs the complete job ID. Use “Find” to search for part of one. A job that ended long ago may have been deleted."}
		case typo != "":
			shown = &problem{status, "This address is invalid", typo}
		default:
			srv.Logger.WarnContext(r.Context(), "log unavailable", "error", err)
			shown = unreadableLog(r, err)
		}
		srv.show(w, r, shown.status, "problem", problemView{srv.frame(r, "", shown.title), shown.text})
	})
}

// forOperators adapts the handler of a form. It rejects users who aren't allowed to make decisions.
func (srv *server) forOperators(serve func(http.ResponseWriter, *http.Request, form) error) http.Handler {
	return srv.showingErrors(func(w http.ResponseWriter, r *http.Request) error {
		user := srv.user(r)
		if user == "" {
			return nothingDone(http.StatusForbidden, "You have read-only access. To make decisions, sign in as an operator or use intentctl.")
		}
		if err := history.CheckOperator(display.Trim(user)); err != nil {
			return nothingDone(http.StatusForbidden, "The log cannot record your name: "+err.Error()+". Sign in under another name, or use intentctl.")
		}

		r.Body = http.MaxBytesReader(w, r.Body, 1<<20)
		err := r.ParseForm()
		if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
			return nothingDone(http.StatusRequestEntityTooLarge, "The form is larger than the limit of 1 MiB. Go back, and shorten the reason.")
		}
		if err != nil {
			return nothingDone(http.StatusBadRequest, "The form could not be read. Reload the page and try again.")
		}

		// A check or a retry can take longer than the server's WriteTimeout. The connection would
		// then be closed without an answer, and Chromium would submit the form again.
		liftDeadline(w)
		return serve(w, r, formOf(r, user))
	})
}

// user returns the signed-in user's name, or an empty string for read-only access.
func (srv *server) user(r *http.Request) string {
	if srv.User == nil {
		return ""
	}
	return srv.User(r)
}

// problem is an error with a title and an explanation to show to the user.
type problem struct {
	status      int
	title, text string
}

func (p *problem) Error() string { return p.text }

func nothingDone(status int, text string) error { return &problem{status, "Nothing was done", text} }

// unreadableLog reports that the log has failed. That may have happened just after it saved a
// decision, so the answer to one must not leave the impression that nothing was done.
func unreadableLog(r *http.Request, err error) *problem {
	text := display.Line(err.Error(), 300)
	if r.URL.Path == "/decide" || r.URL.Query().Has("decision") {
		text = "Your decision may have been saved. Reload this page to find out, which is safe. The error was: " + text
	}
	return &problem{http.StatusServiceUnavailable, "The log cannot be read now", text}
}
