package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// Ticket is the body of a request to the help desk.
type Ticket struct {
	Label string `json:"label"`
}

// followUp is a job with a computation and two requests. After a crash, call Job again to rerun it
// from the start. Steps that are done return their recorded results.
func followUp(ctx context.Context, j *worker.Job) error {
	label, err := worker.Compute(ctx, j, "classify", func(context.Context) (string, error) {
		fmt.Println("classify")
		return "urgent", nil
	})
	if err != nil {
		return err
	}
	if _, err := j.Do(ctx, "ticket", intent.POST("desk", "/tickets", Ticket{Label: label})); err != nil {
		return err
	}
	_, err = j.Do(ctx, "mail", intent.POST("desk", "/emails", Ticket{Label: "we are looking into it"}))
	return err
}

// The first process stops while it creates the ticket. The next one continues with the email.
func ExampleWorker_Job() {
	ctx := context.Background()
	log := memstore.New(nil)
	first, stop := context.WithCancel(ctx)
	desk := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Println(r.URL.Path, string(body))
		stop()
	}))
	defer desk.Close()
	opts := &worker.Options{WorkerID: "desk", Targets: intentlog.Targets{"desk": {Base: desk.URL}}}

	w, err := worker.Open(ctx, log, opts)
	if err != nil {
		panic(err)
	}
	err = w.Job(first, "case-1042", followUp)
	fmt.Println("stopped:", errors.Is(err, context.Canceled))
	w.Close()

	w, err = worker.Open(ctx, log, opts)
	if err != nil {
		panic(err)
	}
	defer w.Close()

	// A long-running program starts Run, and repeats this at intervals: see examples/ticket.
	jobs, err := w.Unfinished(ctx)
	if err != nil {
		panic(err)
	}
	for _, job := range jobs {
		if strings.HasPrefix(job, "case-") { // The log may have jobs of other kinds, or of other programs.
			fmt.Println(job, w.Job(ctx, job, followUp))
		}
	}
	// Output:
	// classify
	// /tickets {"label":"urgent"}
	// stopped: true
	// /emails {"label":"we are looking into it"}
	// case-1042 <nil>
}
