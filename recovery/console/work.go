package console

import (
	"context"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
)

// task is an operation on many jobs. The browser shows its progress, and then the
// result.
type task struct {
	frame
	Of    int
	Each  func(from int) (to int) // processes one batch
	End   func() result
	flush func()
}

// result is the result of a task.
type result struct {
	Title, Text string
	Lines       []explain.Tally
	Found, Safe []string // the jobs that the button is for: see [explain.Checked]
	Button      string
}

// Steps does the work while the template writes the page.
func (t *task) Steps() iter.Seq[string] {
	return func(yield func(string) bool) {
		for at := 0; at < t.Of; {
			t.flush()
			at = t.Each(at)
			if !yield(explain.Number(at) + " of " + explain.Number(t.Of)) {
				return
			}
		}
	}
}

// Result is called after the steps.
func (t *task) Result() result { return t.End() }

// run shows a task. The task continues if the browser disconnects.
func (p *page) run(w http.ResponseWriter, r *http.Request, t *task) {
	t.flush = func() { flush(w) }
	p.stream(w, r, "work", t)
}

// progress is a report of a long read.
type progress struct {
	N    int   // jobs read so far
	Rows []row // results since the last report
}

// reporting returns an iterator that runs a long read, and sends each report to the browser.
func (p *page) reporting(w http.ResponseWriter, r *http.Request, read func(report func(progress))) iter.Seq[progress] {
	return func(yield func(progress) bool) {
		more := true
		report := func(at progress) {
			more = more && yield(at)
			flush(w)
		}
		report(progress{})
		defer p.acquire(r.Context())()
		read(report)
	}
}

// acquire waits until a long read may start, or ctx ends. The worker needs the same
// connections to the log, so searches and exports must not occupy them all.
func (p *page) acquire(ctx context.Context) (release func()) {
	select {
	case p.reading <- struct{}{}:
		return func() { <-p.reading }
	case <-ctx.Done():
		return func() {}
	}
}

// stream writes a page whose template does slow work.
func (p *page) stream(w http.ResponseWriter, r *http.Request, view string, data any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back the progress
	if err := p.views[view].Execute(ignoreErrors{w}, data); err != nil {
		p.Logger.ErrorContext(r.Context(), "page not shown", "view", view, "error", err)
	}
}

// flush sends what was written. If w doesn't support that, the page arrives all at once.
func flush(w http.ResponseWriter) {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(5 * time.Minute)) // the server's WriteTimeout would cut off the result
	_ = control.Flush()
}

// ignoreErrors keeps a template running after the browser has disconnected.
type ignoreErrors struct{ io.Writer }

func (w ignoreErrors) Write(b []byte) (int, error) {
	_, _ = w.Writer.Write(b)
	return len(b), nil
}
