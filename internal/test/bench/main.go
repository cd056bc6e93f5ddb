// Command bench measures intentlog and compares it with DBOS on the same machine. See
// docs/benchmarks.md for the method and the results.
//
//	go run ./internal/test/bench calls      # latency and throughput on each store, next to DBOS
//	go run ./internal/test/bench costs      # CPU, memory and writes of each feature and interface, at two sizes
//	go run ./internal/test/bench recovery   # Send and Recover on each store; Fluss needs Java
//	go run ./internal/test/bench backlog    # how much of a target's limit a large backlog uses; Fluss needs Java
//	go run ./internal/test/bench replicas   # CPU per call with 1, 4 and 16 processes on one PostgreSQL
//	go run ./internal/test/bench start      # startup on a log with a long history
//	go run ./internal/test/bench operator   # intentctl and the console with 100,000 holds
//
// The commands fluss-appends, fluss-calls and fluss-start measure a log on Fluss, and need Java.
//
// With -json, each figure is printed as a JSON object on its own line. DBOS is built from a
// separate module, so that users of the library don't depend on it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync/atomic"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

var commands = map[string]func(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error{
	"calls": calls, "costs": costs, "recovery": recoveryCommand, "backlog": backlog, "replicas": replicas, "start": start, "operator": operator,
	"fluss-appends": flussAppends, "fluss-calls": flussCalls, "fluss-start": flussStart,
	// Child processes of the commands above.
	"call-one": callOne, "start-one": startOne, "fluss-start-one": flussStartOne,
	"operator-one": operatorOne, "costs-one": costsOne,
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 || commands[args[0]] == nil {
		return errors.New("usage: bench calls|costs|recovery|backlog|replicas|start|operator|fluss-appends|fluss-calls|fluss-start [-json] [flags]")
	}
	fs := flag.NewFlagSet(args[0], flag.ContinueOnError)
	r := &report{out: out}
	fs.BoolVar(&r.json, "json", false, "print one JSON object a line")
	return commands[args[0]](ctx, fs, args[1:], r)
}

// report prints figures as they come.
type report struct {
	out  io.Writer
	json bool
}

// print prints a result as JSON or as text.
func (r *report) print(object any, format string, args ...any) {
	if r.json {
		_ = json.NewEncoder(r.out).Encode(object)
		return
	}
	fmt.Fprintf(r.out, format+"\n", args...)
}

// child runs this program again, and reads the object that it prints.
func child(ctx context.Context, into any, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return json.Unmarshal(out, into)
}

// median returns the middle of a list.
func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	if len(v) == 0 {
		return 0
	}
	return v[len(v)/2]
}

// rate calls f n times from k goroutines and returns the calls per second.
func rate(n, k int, f func(i int) error) (float64, error) {
	var next atomic.Int64
	errs := make(chan error, k)
	begun := time.Now()
	for range k {
		go func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					errs <- err
					return
				}
			}
			errs <- nil
		}()
	}

	var err error
	for range k {
		err = errors.Join(err, <-errs)
	}
	return float64(n) / time.Since(begun).Seconds(), err
}
