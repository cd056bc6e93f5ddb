package main

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/cmd/intentctl/internal/proxy"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/webui"
	"github.com/intentlog/intentlog/store"
)

func serveCommand(t *tool) *cobra.Command {
	var listen, by string
	cmd := &cobra.Command{
		Use:     "serve",
		Args:    cobra.NoArgs,
		Short:   "Serve the web console for this log",
		Long:    "Serve the web console for this log.\nOpen the URL that the command prints. It contains an access key, so keep it private.",
		Example: "  intentctl serve\n  intentctl serve --listen 127.0.0.1:8080 --by ada",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if err := history.CheckOperator(by); by != "" && err != nil {
				return usageError{err}
			}
			return t.withLog(ctx, writeIf(by != ""), func(log store.WorkerStore) error { return serve(ctx, t, log, listen, by) })
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "the address to listen on")
	cmd.Flags().StringVar(&by, "by", "", "your name, to record with decisions; without it, the console is read-only")
	return cmd
}

// serve serves the console until it is interrupted. Access requires the key in the
// printed URL, because other local users can connect to the port, and other sites
// can make a browser do so.
func serve(ctx context.Context, t *tool, log store.WorkerStore, listen, by string) error {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}

	key := rand.Text()
	page := webui.Handler(log, nil, webui.Options{User: func(*http.Request) string { return by }, HidePayloads: t.hide, Name: t.log.displayName()})
	s := consoleServer(page, key)

	drained := make(chan struct{})
	go func() {
		defer close(drained)
		<-ctx.Done()
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
		_ = s.Shutdown(grace) // after the grace period, the process ends anyway
	}()

	fmt.Fprintf(t.stdout, "http://%s/?key=%s\n", l.Addr(), key)
	if by == "" {
		fmt.Fprintln(t.stderr, "The console is read-only. To make decisions, restart it with --by and your name.")
	}
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	// Keep the log open until any decision that is being saved has finished.
	<-drained
	return nil
}

// consoleServer returns a server whose connections nobody can keep open without the key.
func consoleServer(page http.Handler, key string) *http.Server {
	return &http.Server{
		Handler:           requireKey(page, key),
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second, // It doesn't limit the time until the response.
		IdleTimeout:       2 * time.Minute,

		DisableGeneralOptionsHandler: true, // It would answer without asking for the key.
	}
}

// requireKey admits only browsers that have presented the key in a URL.
func requireKey(next http.Handler, key string) http.Handler {
	cookie := "intentctl-" + rand.Text()[:6] // a browser shares cookies among all ports of a host
	isKey := func(s string) bool { return subtle.ConstantTimeCompare([]byte(s), []byte(key)) == 1 }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isKey(r.URL.Query().Get("key")) {
			// A proxy may have added a path prefix, so the redirect is relative. The cookie has no
			// Path, which makes the browser limit it to that prefix.
			http.SetCookie(w, &http.Cookie{Name: cookie, Value: key, HttpOnly: true, SameSite: http.SameSiteStrictMode})
			w.Header().Set("Referrer-Policy", "no-referrer")
			w.Header().Set("Location", "./")
			w.WriteHeader(http.StatusSeeOther)
			return
		}

		if sent, err := r.Cookie(cookie); err != nil || !isKey(sent.Value) {
			w.Header().Set("Connection", "close")
			text := "Access denied. Open the full URL that intentctl serve printed, including its key."
			if r.Method == http.MethodPost { // A restart changes the key while a form is open.
				text = "Nothing was saved. " + text + " If the console has restarted, it has printed a new one. Then fill in the form again."
			}
			http.Error(w, text, http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func proxyCommand(t *tool) *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "proxy CONFIG",
		Args:  cobra.ExactArgs(1),
		Short: "Run an HTTP proxy for programs that aren't written in Go",
		Long: `Run an HTTP proxy that records and sends requests for programs that aren't written in Go. It also
sends actions that were enqueued with SQL, and recovers interrupted ones.
See docs/proxy.md for its API and the format of CONFIG.`,
		Example: "  intentctl --log /var/lib/shop/intents.db proxy proxy.json",
		RunE: t.run(func(ctx context.Context, args []string) error {
			ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM) // sent when a pod is terminated
			defer stop()

			t.log.logger = slog.New(slog.NewTextHandler(t.stderr, nil))
			return t.withLog(ctx, runWorker, func(log store.WorkerStore) error {
				return proxy.Serve(ctx, log, args[0], listen, t.log.logger)
			})
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:7777", "the address to listen on")
	cmd.Flags().BoolVar(&t.log.unsafeLocation, "unsafe-location", false, "accept a SQLite log in a place where it can be lost, such as a container's own file system, or one that was copied without its -acked file")
	return cmd
}
