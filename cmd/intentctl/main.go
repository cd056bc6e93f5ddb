// Command intentctl is the operator's tool. It lists held requests, shows the
// history of a job, and records an operator's decisions.
//
//	export INTENTLOG_LOG=intents.db
//	intentctl list
//	intentctl trace invoice-20817
//	intentctl confirm invoice-20817 -by ada -why "on the statement"
//
// It works while the service runs. If the log is a file, it reaches the running
// worker through a socket beside the file. Commands that only display information
// don't write to the log. Run intentctl help for a list of commands.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Getenv, os.Stdout, os.Stderr))
}

// The exit statuses.
const (
	fine     = 0
	failed   = 1
	misused  = 2
	openHold = 3
)

// status is an error that only sets the exit status.
type status int

func (s status) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// misuse is a usage error.
type misuse string

func (m misuse) Error() string { return string(m) }

// call is one run of a command.
type call struct {
	cmd      *command
	out, err io.Writer
	args     []string

	log, keys, schema string
	json, csv, hide   bool

	target, reason, state, job      string
	older, since                    age
	count                           int
	by, why, reference              string
	yes, open, largest, allowDelete bool
	addr, role, plan                string
}

func run(ctx context.Context, args []string, env func(string) string, out, errs io.Writer) int {
	c := &call{out: out, err: errs, log: env("INTENTLOG_LOG")}
	err := c.run(ctx, args)
	var s status
	var m misuse
	switch {
	case err == nil:
		return fine
	case errors.As(err, &s):
		return int(s)
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		err = errors.New("interrupted")
	}
	for line := range strings.SplitSeq(c.redact(err.Error()), "\n") {
		fmt.Fprintf(errs, "intentctl: %s\n", explain.Plain(strings.TrimSpace(line)))
	}
	if errors.As(err, &m) {
		return misused
	}
	return failed
}

// run finds the command and its flags, which may come before or after it.
func (c *call) run(ctx context.Context, args []string) error {
	rest, err := parse(c.flags("intentctl", nil), args, true)
	switch {
	case errors.Is(err, flag.ErrHelp) || err == nil && len(rest) == 0:
		c.help(nil)
		if len(args) == 0 {
			return status(misused)
		}
		return nil
	case err != nil:
		return misuse(err.Error())
	}
	if rest[0] == "help" {
		if len(rest) == 1 {
			c.help(nil)
			return nil
		}
		rest = []string{rest[1], "-help"}
	}
	if rest[0] == "completion" {
		rest = rest[:min(2, len(rest))] // shells append words that are also in COMP_LINE
	}
	if c.cmd = find(rest[0]); c.cmd == nil {
		return misuse(fmt.Sprintf("there is no command %q%s: see intentctl help", rest[0], explain.Nearest(rest[0], names())))
	}
	c.args, err = parse(c.flags(c.cmd.name, c.cmd.flags), rest[1:], false)
	switch {
	case errors.Is(err, flag.ErrHelp):
		c.help(c.cmd)
		return nil
	case err != nil:
		return misuse(fmt.Sprintf("%s: %v: see intentctl help %s", c.cmd.name, err, c.cmd.name))
	case len(c.args) < c.cmd.least || len(c.args) > c.cmd.most:
		return misuse(fmt.Sprintf("usage: intentctl %s %s", c.cmd.name, c.cmd.args))
	case c.log == "" && !c.cmd.noLog:
		return misuse("no log: set INTENTLOG_LOG, or use -log")
	}
	return c.cmd.run(ctx, c)
}

// flags returns the flags that every command has, and those of one command.
func (c *call) flags(name string, more func(*call, *flag.FlagSet)) *flag.FlagSet {
	fs := flag.NewFlagSet(name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.StringVar(&c.log, "log", c.log, "the log: a file, postgres://… or fluss://HOST:PORT/DATABASE.TABLE; defaults to INTENTLOG_LOG")
	fs.StringVar(&c.keys, "keys", c.keys, "the file with the keys of a sealed log")
	fs.StringVar(&c.schema, "schema", c.schema, "the schema of a log in PostgreSQL; defaults to intentlog")
	fs.BoolVar(&c.json, "json", c.json, "print JSON")
	fs.BoolVar(&c.hide, "hide", c.hide, "show no bodies of requests and responses")
	if more != nil {
		more(c, fs)
	}
	return fs
}

// parse parses flags in any position, or only those before the first argument.
func parse(fs *flag.FlagSet, args []string, before bool) (words []string, err error) {
	for {
		if err := fs.Parse(args); err != nil {
			return nil, err
		}
		args = fs.Args()
		if before || len(args) == 0 {
			return append(words, args...), nil
		}
		words, args = append(words, args[0]), args[1:]
	}
}

// age is a duration that may be in days.
type age time.Duration

func (a *age) String() string { return time.Duration(*a).String() }

// Set implements [flag.Value].
func (a *age) Set(s string) error {
	unit := time.Duration(1)
	if days, ok := strings.CutSuffix(s, "d"); ok {
		s, unit = days+"h", 24
	}
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 || d > math.MaxInt64/unit { // a negative age would turn the filter off
		return errors.New("want an age such as 2h or 3d")
	}
	*a = age(d * unit)
	return nil
}
