package webui

import (
	"bytes"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/ops/display"
)

func (srv *server) frame(r *http.Request, at, title string) frame {
	return frame{Name: srv.Name, Version: srv.version, At: at, Title: title, User: display.Plain(srv.user(r)), Now: time.Now().UTC()}
}

// show writes a complete page, or an error if rendering fails.
func (srv *server) show(w http.ResponseWriter, r *http.Request, status int, view string, data any) {
	var b bytes.Buffer
	if err := views()[view].Execute(&b, data); err != nil {
		srv.Logger.ErrorContext(r.Context(), "page could not be rendered", "view", view, "error", err)
		http.Error(w, "The page cannot be shown.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // The browser may have disconnected.
}

// stream writes a page while it is being rendered, for templates that do slow work. See
// [server.withProgress].
func (srv *server) stream(w http.ResponseWriter, r *http.Request, status int, view string, data any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would buffer the progress reports
	w.WriteHeader(status)
	if err := views()[view].Execute(ignoreErrors{w}, data); err != nil {
		srv.Logger.ErrorContext(r.Context(), "page could not be rendered", "view", view, "error", err)
	}
}

// withProgress returns an iterator that runs work when a template ranges over it. Each progress
// report is rendered and flushed to the browser right away, and the rest of the template then shows
// the result. This gives live progress without JavaScript.
func (srv *server) withProgress(w http.ResponseWriter, work func(report func(progress))) iter.Seq[progress] {
	return func(yield func(progress) bool) {
		more := true
		report := func(at progress) {
			more = more && yield(at)
			flush(w)
		}
		report(progress{})
		work(report)
	}
}

// flush sends buffered output to the browser. If w can't flush, the page arrives all at once.
func flush(w http.ResponseWriter) {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(5 * time.Minute)) // the server's WriteTimeout would cut off the result
	_ = control.Flush()
}

// liftDeadline keeps the server's WriteTimeout from cutting off a response that begins late, if w
// allows that. Call it before the slow work, because a deadline that has passed can't be extended.
func liftDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
}

// redirect sends the browser to a relative URL. It avoids http.Redirect, which would make the URL
// absolute and so lose any prefix that http.StripPrefix has removed.
func redirect(w http.ResponseWriter, link string) {
	w.Header().Set("Location", link)
	w.WriteHeader(http.StatusSeeOther)
}

// ignoreErrors keeps a template running after the browser has disconnected.
type ignoreErrors struct{ io.Writer }

func (w ignoreErrors) Write(b []byte) (int, error) {
	_, _ = w.Writer.Write(b)
	return len(b), nil
}
