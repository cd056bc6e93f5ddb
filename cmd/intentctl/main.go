// Command intentctl inspects and maintains an intentlog log. Operators use it to list holds
// (requests whose outcome intentlog couldn't determine safely), to see what happened in a job, and
// to record a decision once they have checked with the service.
//
//	export INTENTLOG_LOG=/var/lib/shop/intents.db
//	intentctl list
//	intentctl trace invoice-20817
//	intentctl confirm invoice-20817 --by ada --why "on the statement"
//
// You can use it while your workers are running. Decisions are written to the log, where the
// workers pick them up, and commands that only display information never change a job. Run
// "intentctl help" for the list of commands.
//
// The exit status is 0 on success, 1 on failure, 2 for an invalid command line, and 3 if
// "intentctl list" or "intentctl erase --older" found something that needs attention.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	context.AfterFunc(ctx, stop) // a second Ctrl-C kills the process immediately
	os.Exit(int(run(ctx, os.Args[1:], os.Stdout, os.Stderr)))
}

// exitStatus is the exit status of the process. A command that has already printed its result
// returns one as its error, so that nothing more is printed.
type exitStatus int

const (
	exitOK exitStatus = iota
	exitFailure
	exitUsage
	exitAttention
)

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// usageError reports an invalid command line.
type usageError struct{ error }

func usageErrorf(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// run executes a command line and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) exitStatus {
	t := &tool{stdout: stdout, stderr: stderr}
	root := t.root()
	root.SetArgs(joinTimes(args))

	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	if status, ok := errors.AsType[exitStatus](err); ok {
		return status
	}

	status := exitFailure
	if _, ok := errors.AsType[usageError](err); ok || !t.started {
		status = exitUsage
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}

	for line := range strings.Lines(hideArguments(t.log.redact(err.Error()), args, t.log.address())) {
		if text := strings.TrimSpace(line); text != "" {
			printf(stderr, "intentctl: %s\n", text)
		}
	}
	return status
}
