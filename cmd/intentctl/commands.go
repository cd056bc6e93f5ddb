package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/intentlog/intentlog"
)

// command is a subcommand of intentctl.
type command struct {
	alias       string // a second name; may be empty
	name, args  string
	what        string // one-line summary
	more        string // further help text
	examples    []string
	least, most int // number of arguments
	noLog       bool
	flags       func(*call, *flag.FlagSet)
	run         func(context.Context, *call) error
}

const many = 1 << 20

// commands returns all commands, in the order in which help lists them.
func commands() []*command {
	choose := func(c *call, fs *flag.FlagSet) {
		fs.StringVar(&c.target, "target", "", "only requests to this service")
		fs.StringVar(&c.reason, "reason", "", "only what is held for this reason")
		fs.StringVar(&c.job, "job", "", "only jobs with this in their ID")
		fs.Var(&c.older, "older", "only requests older than this, such as 2h or 3d")
	}
	yes := func(c *call, fs *flag.FlagSet) {
		fs.BoolVar(&c.yes, "yes", false, "do it; without it you see what would be done")
	}
	decide := func(name, what, more string, r intentlog.Resolution) *command {
		return &command{
			name: name, args: "[JOB...]", what: what, most: many,
			more: more + "\nYou cannot undo this. With a filter, the command first shows how many requests match.\n" +
				"With the ID of a hold, as trace shows it, the command does nothing if that hold has changed.",
			examples: []string{"intentctl " + name + ` invoice-20817 -by ada -why "on the statement of 17 December"`, "intentctl " + name + " -target mail -reason no_lookup"},
			flags: func(c *call, fs *flag.FlagSet) {
				choose(c, fs)
				fs.IntVar(&c.count, "count", 0, "the number of requests that the filter must match")
				fs.StringVar(&c.by, "by", "", "your name; it is recorded in the log")
				fs.StringVar(&c.why, "why", "", "what you saw, and where; it is recorded in the log")
				if r == intentlog.Confirm {
					fs.StringVar(&c.reference, "reference", "", "the service's ID for the effect, such as ch_1; the program gets it in the receipt")
				}
			},
			run: resolve(r),
		}
	}
	return []*command{
		{
			name: "list", what: "show what is on hold, and why",
			more:     "The exit status is 3 while a request is on hold, or no worker is processing it.",
			examples: []string{"intentctl list", "intentctl list -target bank -csv > bank.csv", "intentctl list -state waiting"},
			flags: func(c *call, fs *flag.FlagSet) {
				choose(c, fs)
				fs.StringVar(&c.state, "state", "", "held, active or waiting; defaults to held")
				fs.BoolVar(&c.largest, "largest", false, "show the largest amounts first; this reads every matching request")
				fs.BoolVar(&c.csv, "csv", false, "print all as CSV, with amounts and names")
			},
			run: list,
		},
		{
			name: "trace", args: "JOB", what: "show what happened in a job, and what can be done", least: 1, most: 1,
			more:     "The ID of a request, as logs and alerts show it, stands for its job: invoice-20817/payout.",
			examples: []string{"intentctl trace invoice-20817"}, run: trace,
		},
		{
			name: "find", args: "[TEXT]", what: "find jobs by any text: a customer, an amount, who decided", most: many,
			examples: []string{"intentctl find nordwind", "intentctl find -decided 12h"},
			flags: func(c *call, fs *flag.FlagSet) {
				fs.Var(&c.since, "decided", "only decisions of operators within this time, such as 12h")
				fs.BoolVar(&c.open, "open", false, "only open jobs, which is quicker")
				fs.BoolVar(&c.csv, "csv", false, "print CSV")
			},
			run: search,
		},
		decide("confirm", "record that held requests took effect",
			"Nothing is sent, and the jobs continue.\nIf it did not happen after all, do it by hand: it is never sent again.", intentlog.Confirm),
		decide("reject", "record that held requests did not take effect, and cancel them",
			"Nothing is sent, and the jobs continue without it.\nIf it happened after all, undo it at the service.", intentlog.Reject),
		decide("retry", "record that held requests did not take effect, and send them again",
			"A worker sends the same request once more. If the service does not detect duplicates, it can happen twice.\nThen undo one of the two at the service.", intentlog.Retry),
		{
			name: "recover", args: "[JOB...]", what: "check held requests with their services", most: many,
			more: "Where a service has a record, the request is marked as done. Where a retry is safe, it is sent again.\n" +
				"With a filter, the command first shows what it would do.",
			examples: []string{"intentctl recover order-1700", "intentctl recover -target payments"},
			flags: func(c *call, fs *flag.FlagSet) {
				choose(c, fs)
				fs.StringVar(&c.plan, "plan", "", "do what an earlier check has shown, if that still holds; the check prints the value")
				fs.BoolVar(&c.yes, "yes", false, "do whatever the check finds")
			},
			run: recoverHeld,
		},
		{
			name: "serve", what: "show the page for this log in a browser",
			more:     "Open the address that it prints. It contains the key that grants access.",
			examples: []string{"intentctl serve", "intentctl serve -addr 127.0.0.1:8080 -by ada"},
			flags: func(c *call, fs *flag.FlagSet) {
				fs.StringVar(&c.addr, "addr", "127.0.0.1:0", "where to listen")
				fs.StringVar(&c.by, "by", "", "your name, for decisions; without it the page is read-only")
			},
			run: serve,
		},
		proxyCommand(),
		{
			name: "verify", what: "read every event, and check every job",
			examples: []string{"intentctl verify"}, run: verify,
		},
		{
			name: "reindex", what: "rebuild the index of open jobs from the events",
			more:     "If the log is a file, stop the service first.",
			examples: []string{"intentctl reindex"}, run: reindex,
		},
		{
			name: "expire", alias: "compact", what: "delete jobs that ended long ago",
			more:     "The ID of a deleted job stands for a new one. So keep jobs longer than a message can be delivered again,\nand longer than any service keeps its keys. A running worker does this by itself, with Options.Retention.",
			examples: []string{"intentctl expire -older 30d", "intentctl expire -older 30d -yes"},
			flags: func(c *call, fs *flag.FlagSet) {
				fs.Var(&c.older, "older", "how long ago they must have ended, such as 30d")
				yes(c, fs)
			},
			run: expire,
		},
		{
			name: "delete", alias: "forget", args: "JOB...", what: "delete jobs that have ended, with their requests and receipts", least: 1, most: many,
			more:     "You cannot undo this, and must not ask for these jobs again: they would be new ones.",
			examples: []string{"intentctl delete order-1700", "intentctl delete order-1700 -yes"},
			flags:    yes, run: deleteJobs,
		},
		{
			name: "backup", args: "FILE", what: "copy a log in a file while its service runs", least: 1, most: 1,
			more:     "A plain copy of the file misses what was written last. A service that continues from an older copy can repeat effects.",
			examples: []string{"intentctl backup /backup/intents-2026-12-17.db"}, run: backup,
		},
		migrateCommand(),
		{
			name: "completion", args: "bash|zsh|fish", what: "print a script that completes commands in your shell", least: 1, most: 1, noLog: true,
			examples: []string{"source <(intentctl completion bash)", "intentctl completion fish > ~/.config/fish/completions/intentctl.fish"},
			run:      completion,
		},
		{
			name: "version", what: "print the version", noLog: true, examples: []string{"intentctl version"}, run: version,
		},
	}
}

func find(name string) *command {
	for _, c := range commands() {
		if c.name == name || c.alias == name && name != "" {
			return c
		}
	}
	return nil
}

// help prints the help for one command, or lists all commands.
func (c *call) help(one *command) {
	w := c.out
	if one == nil {
		fmt.Fprint(w, "intentctl shows what is on hold in a log, and records what you find out about it.\n\n")
		for _, cmd := range commands() {
			fmt.Fprintf(w, "  %-11s %s\n", cmd.name, cmd.what)
		}
		fmt.Fprint(w, `
Try this first:

  export INTENTLOG_LOG=intents.db
  intentctl list

Keep passwords out of the command: for PostgreSQL, PGPASSWORD, ~/.pgpass and service files
work as they do with psql.

Flags for all commands:

`)
		printFlags(w, c.flags("", nil), nil)
		fmt.Fprint(w, "\nintentctl help COMMAND shows its examples.\n")
		return
	}
	fmt.Fprintf(w, "intentctl %s\n\n%s%s.\n", strings.TrimSpace(one.name+" "+one.args), strings.ToUpper(one.what[:1]), one.what[1:])
	if one.more != "" {
		fmt.Fprintf(w, "%s\n", one.more)
	}
	fmt.Fprint(w, "\nExamples:\n\n")
	for _, e := range one.examples {
		fmt.Fprintf(w, "  %s\n", e)
	}
	if one.flags != nil {
		fmt.Fprint(w, "\nFlags:\n\n")
		printFlags(w, (&call{}).flags("", one.flags), c.flags("", nil))
	}
}

// printFlags prints the flags that are not among the others.
func printFlags(w io.Writer, fs, but *flag.FlagSet) {
	fs.VisitAll(func(f *flag.Flag) {
		if but == nil || but.Lookup(f.Name) == nil {
			fmt.Fprintf(w, "  -%-10s %s\n", f.Name, f.Usage)
		}
	})
}
