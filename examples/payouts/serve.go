package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/examples/alert"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery/console"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// serve runs the service until ctx ends.
func serve(ctx context.Context, file, address, others string) error {
	// The previous process may still be shutting down: wait for it.
	log, err := sqlitestore.Open(ctx, file, &sqlitestore.Options{Wait: true})
	if err != nil {
		return err
	}
	defer log.Close()
	page := "http://" + address + "/holds/"
	var w *intentlog.Worker
	w, err = intentlog.Open(ctx, log, &intentlog.Options{
		Targets: intentlog.Targets{
			"bank":  {Base: others + "/bank"}, // no keys and no lookup
			"mail":  {Base: others + "/mail", InDoubt: intentlog.AtLeastOnce},
			"slack": alert.Slack(others + "/chat"),
		},
		OnHold:    func(ctx context.Context, holds []intentlog.Hold) { alert.Post(ctx, w, page, holds) },
		Retention: 90 * 24 * time.Hour,
		Logger:    slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx)         // recovers the requests that the previous process left open
	go unfinished(ctx, w) // continues their jobs

	mux := http.NewServeMux()
	mux.HandleFunc("POST /invoices/{id}", func(rw http.ResponseWriter, r *http.Request) {
		// The payout continues if the client disconnects.
		err := w.Job(context.WithoutCancel(r.Context()), r.PathValue("id"), pay)
		switch {
		case err == nil:
			fmt.Fprintln(rw, "paid")
		case intentlog.Permanent(err):
			http.Error(rw, err.Error(), http.StatusUnprocessableEntity)
		default:
			rw.WriteHeader(http.StatusAccepted)
			fmt.Fprintln(rw, "not known yet:", err)
		}
	})
	holds := console.Handler(w, &console.Options{Name: "Payouts", User: signedIn})
	mux.Handle("/holds/", signIn(http.StripPrefix("/holds", holds)))
	return listen(ctx, address, mux)
}

// pay is the job of one invoice: the payout, and then the mail about it.
func pay(ctx context.Context, j *intentlog.Job) error {
	if _, err := j.Do(ctx, "payout", intent.POST("bank", "/payouts", map[string]string{"invoice": j.ID(), "amount": "92.50"})); err != nil {
		return err
	}
	_, err := j.Do(ctx, "mail", intent.POST("mail", "/messages", map[string]string{"subject": j.ID() + " is paid"}))
	return err
}

// unfinished continues the jobs that were interrupted by a restart or waited for an
// operator. A service with a queue can rely on redelivery instead.
func unfinished(ctx context.Context, w *intentlog.Worker) {
	for {
		jobs, err := w.Unfinished(ctx)
		if err != nil {
			slog.WarnContext(ctx, "jobs not listed", "error", err)
		}
		for _, job := range jobs {
			if err := w.Job(ctx, job, pay); err != nil {
				slog.WarnContext(ctx, "job not finished", "job", job, "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

// signedIn returns the user's name. Replace it with your own authentication.
func signedIn(r *http.Request) string {
	if name, password, _ := r.BasicAuth(); name == "ada" && password == "lovelace" {
		return name
	}
	return ""
}

// signIn asks for a name and a password, since the page shows payloads.
func signIn(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if signedIn(r) == "" {
			rw.Header().Set("WWW-Authenticate", `Basic realm="payouts"`)
			http.Error(rw, "sign in", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// listen serves until ctx ends, and then waits for requests in progress.
func listen(ctx context.Context, address string, h http.Handler) error {
	s := &http.Server{Addr: address, Handler: h, ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan error, 1)
	go func() {
		<-ctx.Done()
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		ended <- s.Shutdown(last)
	}()
	if err := s.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return <-ended
}
