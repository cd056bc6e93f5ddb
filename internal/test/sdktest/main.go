// Command sdktest runs popular Go SDKs on [intentlog.Worker.Client], and counts the
// effects of their requests at the service.
//
//	go run .            prints a table
//	go run . -json      prints a line for each client and scenario
//	go run . -doc FILE  writes the table, and how each client is set up, as a page
//
// The SDKs take minutes to compile. This makes it quicker:
//
//	go test -vet=off -tags disable_grpc_modules -gcflags='all=-N -l -dwarf=false' .
//
// The SDKs are unmodified. The services are small servers that respond as their vendors
// document, over TLS and under the vendors' host names. The command fails if any
// scenario does.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
)

// row is what one scenario showed.
type row struct {
	Client   string `json:"client"`
	Scenario string `json:"scenario"`
	Keys     bool   `json:"keys"` // the service keeps idempotency keys
	Sends    int    `json:"sends"`
	Effects  int    `json:"effects"`
	OK       bool   `json:"ok"`
	Seen     string `json:"seen,omitempty"` // if it is not ok
}

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "sdktest:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("sdktest", flag.ContinueOnError)
	asJSON := flags.Bool("json", false, "print JSON lines")
	page := flags.String("doc", "", "write a Markdown page to this file")
	only := flags.String("only", "", "run clients and scenarios whose names have this")
	if err := flags.Parse(args); err != nil {
		return err
	}
	rows := runAll(ctx, *only)
	bad := 0
	for _, r := range rows {
		if !r.OK {
			bad++
		}
		if *asJSON {
			line, err := json.Marshal(r)
			if err != nil {
				return err
			}
			fmt.Fprintln(stdout, string(line))
		}
	}
	if !*asJSON {
		printTable(stdout, rows)
	}
	if *page != "" {
		if err := writePage(*page, rows); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d scenarios failed", bad, len(rows))
	}
	return nil
}

// runAll runs every scenario of every client, some at once: most of their time is spent
// in the clients' own waits between retries.
func runAll(ctx context.Context, only string) []row {
	type job struct {
		c client
		s scenario
		k bool
	}
	var jobs []job
	for _, c := range clients() {
		for _, s := range scenarios {
			if !strings.Contains(c.name+" "+s.name, only) || s.name == "stream" && c.stream == nil {
				continue
			}
			if c.keys {
				jobs = append(jobs, job{c, s, true})
			}
			if !c.alwaysKeys {
				jobs = append(jobs, job{c, s, false})
			}
		}
	}
	rows := make([]row, len(jobs))
	var wg sync.WaitGroup
	places := make(chan struct{}, 64)
	for i, j := range jobs {
		wg.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			rows[i] = runScenario(ctx, j.c, j.s, j.k)
		})
	}
	wg.Wait()
	return rows
}
