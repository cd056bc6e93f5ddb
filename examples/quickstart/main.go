// Command quickstart is the tutorial's demo. It files three tickets at a fake help desk that has no
// idempotency keys. Each request fails in a different way, so recovery makes each of its three main
// decisions.
//
//	go run ./examples/quickstart
//
// The file to copy is tickets.go. For a service that does have keys, see examples/charge.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "quickstart:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer) error {
	// A real program keeps its log. This one starts with a new help desk each time, so it needs a
	// new log too.
	dir, err := os.MkdirTemp("", "quickstart")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	log, err := sqlitestore.Open(ctx, filepath.Join(dir, "intents.db"), nil)
	if err != nil {
		return err
	}
	defer log.Close()
	return demo(ctx, log, out)
}

var orders = []string{"order-1", "order-2", "order-3"}

func demo(ctx context.Context, log store.Store, out io.Writer) error {
	fake := &helpDesk{out: out}
	server := httptest.NewServer(fake)
	defer server.Close()
	desk.Base = server.URL
	slog.SetDefault(slog.New(narrator{out}))

	fmt.Fprintln(out, "Filing three tickets:")
	for _, order := range orders {
		_, err := fileTicket(ctx, log, order, "ada")
		if _, isHeld := errors.AsType[*intentlog.HeldError](err); err != nil && !isHeld {
			return err
		}
	}

	fmt.Fprintln(out, "Recovering:")
	if err := recovery.RunOnce(ctx, log, lookup, recoveryOptions()); err != nil {
		return err
	}

	fake.deliverStuckRequest()
	fmt.Fprintln(out, "The stuck request arrives. Recovering again:")
	if err := recovery.RunOnce(ctx, log, lookup, recoveryOptions()); err != nil {
		return err
	}

	// A queue would deliver the orders again. That sends nothing, and now succeeds.
	for _, order := range orders {
		if _, err := fileTicket(ctx, log, order, "ada"); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "The help desk has %d tickets.\n", fake.count())
	return nil
}

// narrator is a slog.Handler that prints only the decisions and the alerts that recovery logs.
type narrator struct{ out io.Writer }

func (n narrator) Handle(_ context.Context, r slog.Record) error {
	if r.Level == slog.LevelError {
		fmt.Fprintf(n.out, "    alert: %s\n", r.Message)
		return nil
	}
	for attr := range r.Attrs {
		if attr.Key == "decision" {
			fmt.Fprintf(n.out, "  %s\n", attr.Value.Resolve())
		}
	}
	return nil
}

func (n narrator) Enabled(context.Context, slog.Level) bool { return true }
func (n narrator) WithAttrs([]slog.Attr) slog.Handler       { return n }
func (n narrator) WithGroup(string) slog.Handler            { return n }
