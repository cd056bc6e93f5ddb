// Command crash shows what intentlog does when a worker dies, freezes or loses a response at the
// worst possible moment. It needs nothing but Go:
//
//	go run github.com/intentlog/intentlog/examples/crash@latest
//
// Each case starts a real worker process and interrupts it. The worker either calls
// recovery.Recover itself (followup.go), or uses a Worker (package [ticket]). The command then
// compares the log with the service's own record of what it did, and exits with status 0 if all
// cases pass.
//
// To read the code, start with the list of cases in cases.go. The README describes the other files.
//
// [ticket]: https://pkg.go.dev/github.com/intentlog/intentlog/examples/ticket
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()

	switch {
	case errors.Is(err, flag.ErrHelp):
		os.Exit(2)
	case err != nil:
		fmt.Fprintln(os.Stderr, "crash:", err)
		os.Exit(1)
	}
}

// run runs the cases that args select. The program starts its workers by running itself again,
// with "worker" as the first argument.
func run(ctx context.Context, args []string, stdout io.Writer) error {
	if len(args) > 0 && args[0] == "worker" {
		return runWorker(ctx, args[1:])
	}

	flags := flag.NewFlagSet("crash", flag.ContinueOnError)
	only := flags.String("case", "", "run only the case with this `NAME`: "+caseNames())
	asJSON := flags.Bool("json", false, "print one JSON object per case instead of text")
	keepIn := flags.String("dir", "", "keep each case's service.db and intents.db in `DIR`/CASE; DIR must be absolute")
	kind := flags.String("store", "sqlite", "the `KIND` of log: "+storeKinds)
	server := flags.String("at", "", "use the PostgreSQL database (a URL) or Fluss cluster (HOST:PORT) at this `ADDRESS` instead of starting one")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; use -case NAME to run one case, or -h for help", flags.Arg(0))
	}
	selected, err := selectCases(*only)
	if err != nil {
		return err
	}

	logs, err := newLogFactory(ctx, *kind, *server)
	if err != nil {
		return err
	}
	defer logs.stopServer()

	dir := *keepIn
	if dir == "" {
		dir, err = os.MkdirTemp("", "intentlog-crash-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}

	text := stdout
	if *asJSON {
		text = io.Discard
	}
	printIntroduction(text, *kind)
	results, err := runCases(ctx, selected, logs, dir, text)
	if err != nil {
		return err
	}

	if *asJSON {
		err = printJSON(stdout, results)
	} else {
		err = printSummary(stdout, results)
	}
	if failed := countFailed(results); failed > 0 {
		return fmt.Errorf("%d of %d cases failed", failed, len(results))
	}
	return err
}

// caseTimeout limits each case. A case normally takes a few seconds at most.
const caseTimeout = 2 * time.Minute

// runCases runs the cases one after another, each in its own subdirectory of dir, and describes
// what happens to out.
func runCases(ctx context.Context, selected []testCase, logs *logFactory, dir string, out io.Writer) ([]Result, error) {
	executable, err := os.Executable()
	if err != nil {
		return nil, err
	}

	var results []Result
	var gap string // a blank line after each story
	for i, c := range selected {
		// Each story is told only once, unless the second run of it fails.
		var untold bytes.Buffer
		s := &supervisor{testCase: c, executable: executable, dir: filepath.Join(dir, c.name), logs: logs, out: &untold}
		if slices.ContainsFunc(results, func(r Result) bool { return r.Case == recoverPrefix+c.name }) {
			fmt.Fprintf(out, "%s[%d/%d] %s, this time with a Worker\n", gap, i+1, len(selected), c.name)
			gap = ""
		} else {
			fmt.Fprintf(out, "\n[%d/%d] %s: %s\n", i+1, len(selected), c.name, c.summary)
			s.out = out
			gap = "\n"
		}

		caseCtx, cancel := context.WithTimeout(ctx, caseTimeout)
		result := s.run(caseCtx)
		cancel()
		if !result.OK {
			fmt.Fprint(out, &untold)
		}
		results = append(results, result)

		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// selectCases returns the case with the given name, or all cases if name is empty.
func selectCases(name string) ([]testCase, error) {
	if name == "" {
		return allCases(), nil
	}
	for _, c := range allCases() {
		if c.name == name {
			return []testCase{c}, nil
		}
	}
	return nil, fmt.Errorf("unknown case %q; use one of %s", name, caseNames())
}

func caseNames() string {
	var names []string
	for _, c := range allCases() {
		names = append(names, c.name)
	}
	return strings.Join(names, ", ")
}
