// Command recover shows the low-level API, for programs that make their own HTTP calls and choose
// when to run recovery. tickets.go is the part to copy.
//
//	go run ./examples/recover
//	go run ./examples/recover -fluss 127.0.0.1:9123
//
// It creates three tickets at a fake help desk whose gateway fails in a different way each time.
// Recovery then makes one decision of each kind: Reconcile, Retry and HoldUnknown.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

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
	file := flags.String("log", "", "SQLite `file` for the log; defaults to a temporary file")
	fluss := flags.String("fluss", "", "`host:port` of a Fluss cluster, to keep the log in a new Fluss table instead")
	url := flags.String("desk", "", "`URL` of the help desk; defaults to a fake that runs in this process")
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
		log, err = flussstore.Open(ctx, *fluss, &flussstore.Options{Table: "recover_" + strings.ToLower(rand.Text()[:8]), Create: true})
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

	client := deskClient{url: *url}

	fmt.Fprintln(out, "Creating tickets:")
	for _, job := range []string{"case-1", "case-2", "case-3"} {
		err := client.createTicket(ctx, log, job, "The printer is on fire")
		fmt.Fprintf(out, "  %s -> %s\n", job, describe(err))
	}

	fmt.Fprintln(out, "Recovering:")
	return client.recoverTickets(ctx, log, out)
}
