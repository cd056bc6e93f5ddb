// Command wrap runs one queue worker twice under the same faults, first as it is and then with its
// HTTP client wrapped, and counts the duplicates at a fake help desk. It needs only Go:
//
//	go run ./examples/wrap
//
// The worker files a ticket for each order, and then comments on that ticket. The files to copy are
// wrap.go and shop.go. The second one stands for your own program.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"text/tabwriter"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "wrap:", err)
		os.Exit(1)
	}
}

// mishaps lists what goes wrong with each order, and at which step.
var mishaps = []struct {
	step  string
	fault fault
}{
	{},
	{"tickets", loseResponse},
	{"comments", loseResponse},
	{"comments", rateLimit},
	{"queue", loseAck},
	{"tickets", loseRequest},
}

func run(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	fmt.Fprintln(out, "Each order needs one ticket, and then one comment on it.")
	var orders []Order
	faults := map[step]fault{}
	for i, m := range mishaps {
		order := Order{ID: fmt.Sprint("order-", i+1), Customer: "Ada"}
		orders = append(orders, order)
		if m.fault != "" {
			faults[step{order.ID, m.step}] = m.fault
			fmt.Fprintf(out, "  %s (%s): %s\n", order.ID, m.step, m.fault)
		}
	}

	plain := &trial{service: newHelpDesk(faults), orders: orders}
	wrapped := &trial{service: newHelpDesk(faults), orders: orders, isWrapped: true}
	if err := errors.Join(plain.run(ctx), wrapped.run(ctx)); err != nil {
		return err
	}

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nworker\ttickets\tcomments\tduplicates\tmissing\tmanual reviews")
	fmt.Fprintln(table, "as it is\t"+plain.cells())
	fmt.Fprintln(table, "wrapped\t"+wrapped.cells())
	return table.Flush()
}

// A trial is one run of the worker, against a help desk of its own.
type trial struct {
	service   *helpDesk
	orders    []Order
	isWrapped bool
	reviews   int
}

// run plays the queue, which delivers each order until it is acknowledged.
func (t *trial) run(ctx context.Context) error {
	server := httptest.NewServer(t.service)
	defer server.Close()
	desk := &Client{URL: server.URL, Token: deskToken, HTTP: &http.Client{Timeout: 10 * time.Second}}

	var w *worker.Worker
	if t.isWrapped {
		log := memstore.New(nil) // A real program needs a durable log, such as sqlitestore's.
		defer log.Close()

		var err error
		w, err = wrap(ctx, log, desk)
		if err != nil {
			return err
		}
		defer w.Close()
	}

	for _, order := range t.orders {
		for delivery := 1; ; delivery++ {
			err := handle(ctx, desk, order)
			isAckLost := delivery == 1 && t.service.faults[step{order.ID, "queue"}] == loseAck
			if err == nil && !isAckLost {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("%s isn't done: %w", order.ID, err)
			}

			if t.isWrapped && delivery > 1 {
				if err := t.review(ctx, w, order); err != nil {
					return err
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	return nil
}

// review plays the operator. If the lookup finds no ticket, the request may still be on its way, so
// only a person can allow another.
func (t *trial) review(ctx context.Context, w *worker.Worker, order Order) error {
	_, err := w.Receipt(ctx, order.ID+"/ticket", "call")
	held, ok := errors.AsType[*intentlog.HeldError](err)
	if !ok || held.AutoResolves || t.service.count(step{order.ID, "tickets"}) > 0 {
		return nil
	}

	t.reviews++
	return w.Resolve(ctx, held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "operator", Why: "the desk has no such ticket"})
}

// cells counts what the help desk has stored.
func (t *trial) cells() string {
	var duplicates, missing int
	total := map[string]int{}
	for _, order := range t.orders {
		for _, name := range []string{"tickets", "comments"} {
			n := t.service.count(step{order.ID, name})
			total[name] += n
			duplicates += max(n-1, 0)
			missing += max(1-n, 0)
		}
	}
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%d", total["tickets"], total["comments"], duplicates, missing, t.reviews)
}
