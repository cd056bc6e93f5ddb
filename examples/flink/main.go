// Command flink queries an intent log with Flink SQL. It starts temporary Fluss and Flink clusters,
// so it needs Java 25, and Maven to download them the first time:
//
//	go run ./examples/flink
//
// Each case compares Flink's answer with what Go reads from the same log. The exit status is 0 if
// all cases pass.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"text/tabwriter"

	"github.com/intentlog/intentlog/internal/test/flinktest"
)

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the workers fail on purpose, so hide their logs
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	switch {
	case errors.Is(err, flag.ErrHelp):
		os.Exit(2)
	case err != nil:
		fmt.Fprintln(os.Stderr, "flink:", err)
		os.Exit(1)
	}
}

// Result is the outcome of one case. The -json flag prints it.
type Result struct {
	Case string `json:"case"`
	Rows int64  `json:"rows"` // the number of rows that the case checked
	OK   bool   `json:"ok"`
	Err  string `json:"error,omitempty"`
	note string // what the case observed
}

var versions = map[string]flinktest.Version{
	"1.20": flinktest.Flink120Fluss1, "1.20-fluss-0.9": flinktest.Flink120, "2.2-fluss-0.9": flinktest.Flink22,
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("flink", flag.ContinueOnError)
	asJSON := flags.Bool("json", false, "print one JSON object per case instead of text")
	lake := flags.Bool("lake", false, "query the log in a Paimon lakehouse instead")
	version := flags.String("flink", "", "`version` of Flink: 1.20 (the default, with the Fluss 1.0 connector), 1.20-fluss-0.9 or 2.2-fluss-0.9")
	if err := flags.Parse(args); err != nil {
		return err
	}

	fallback := "1.20"
	if *lake {
		fallback = "1.20-fluss-0.9" // The lakehouse's plugins are those of Fluss 0.9.1.
	}
	v, known := versions[cmp.Or(*version, fallback)]
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("unexpected argument %q; use -h for help", flags.Arg(0))
	case !known:
		return fmt.Errorf("unknown Flink version %q; use 1.20, 1.20-fluss-0.9 or 2.2-fluss-0.9", *version)
	case *lake && v != flinktest.Flink120:
		return errors.New("-lake runs only on 1.20-fluss-0.9; leave out -flink")
	}

	say := stdout
	if *asJSON {
		say = io.Discard
	}
	fmt.Fprintf(say, "starting Fluss and Flink %s\n", v)
	l, err := openLab(ctx, v, *lake)
	if err != nil {
		return err
	}
	defer l.Close()

	cases := l.cases()
	if *lake {
		cases = (&lakehouse{lab: l}).cases()
	}
	results := runAll(ctx, say, cases)
	if err := ctx.Err(); err != nil {
		return err
	}

	failed := 0
	for _, r := range results {
		if !r.OK {
			failed++
		}
		if *asJSON {
			line, err := json.Marshal(r)
			if err != nil {
				return err
			}
			fmt.Fprintf(stdout, "%s\n", line)
		}
	}
	if err := printTable(say, results); err != nil {
		return err
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d cases failed", failed, len(results))
	}
	return nil
}

func printTable(out io.Writer, results []Result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nCASE\tROWS\tVERDICT\tEVIDENCE")
	for _, r := range results {
		verdict := "ok"
		evidence := r.note
		if !r.OK {
			verdict = "FAILED"
			evidence = r.Err
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", r.Case, r.Rows, verdict, evidence)
	}
	return w.Flush()
}
