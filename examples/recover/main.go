// Command recover shows Intent, Store and recovery, for programs that make their own HTTP calls.
// The file to copy is tickets.go.
//
//	go run ./examples/recover
//	go run ./examples/recover -fluss 127.0.0.1:9123
//
// It creates three tickets at a fake help desk whose gateway fails in a different way each time.
// Recovery then makes three decisions: Reconcile, Retry and HoldUnknown. A second later, it
// resolves that hold too.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "recover:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("recover", flag.ContinueOnError)
	file := flags.String("log", "", "absolute path of the SQLite `file` for the log; defaults to a temporary file")
	fluss := flags.String("fluss", "", "`host:port` of a Fluss cluster, to keep the log in a new Fluss table instead")
	url := flags.String("desk", "", "`URL` of the help desk; defaults to a fake that runs in this process")
	interval := flags.Duration("interval", time.Second, "how often to recover; a real program would choose about a minute")
	if err := flags.Parse(args); err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "recover")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	var log store.Store
	if *fluss != "" {
		table := "recover_" + strings.ToLower(rand.Text()[:8])
		log, err = flussstore.Open(ctx, *fluss, &flussstore.Options{Table: table, Create: true, Replicas: 1}) // One replica is only for a trial.
	} else {
		log, err = sqlitestore.Open(ctx, cmp.Or(*file, filepath.Join(dir, "intents.db")), nil)
	}
	if err != nil {
		return err
	}
	defer log.Close()

	if *url == "" {
		server := httptest.NewServer(withFailingGateway(&helpDesk{}))
		defer server.Close()
		*url = server.URL
	}

	return demo(ctx, deskClient{url: *url, log: log, logger: newLogger(out)}, *interval)
}

var jobs = []string{"case-1", "case-2", "case-3"}

// demo creates three tickets, and recovers until all of them have an outcome.
func demo(ctx context.Context, client deskClient, interval time.Duration) error {
	// This is the only process that uses the log, and it hasn't sent anything yet.
	if err := client.recoverAtStartup(ctx); err != nil {
		return err
	}

	for _, job := range jobs {
		if err := client.createTicket(ctx, job, "The printer is on fire"); err != nil {
			client.logger.WarnContext(ctx, "not created yet", "error", err)
		}
	}

	// A server would start this loop before it takes requests. The demo waits, to keep its output
	// in order.
	ctx, stop := context.WithCancel(ctx)
	var loop sync.WaitGroup
	loop.Go(func() { client.keepRecovering(ctx, interval) })
	defer loop.Wait()
	defer stop()

	for _, job := range jobs {
		if err := awaitOutcome(ctx, client.log, job, interval); err != nil {
			return err
		}
	}
	return nil
}

// awaitOutcome polls the log until a job's ticket is no longer held.
func awaitOutcome(ctx context.Context, log store.Store, job string, interval time.Duration) error {
	for {
		_, err := recovery.Receipt(ctx, log, job, "ticket")
		if _, isHeld := errors.AsType[*intentlog.HeldError](err); !isHeld {
			return err
		}
		time.Sleep(interval)
	}
}

// newLogger returns a logger that omits the time.
func newLogger(out io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}
