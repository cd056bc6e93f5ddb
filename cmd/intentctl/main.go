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
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/store"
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

// hideArguments cuts the passwords out of a message that quotes an argument, such as a URL that was
// meant for --log. That includes the messages of package cobra, and those that quote only a
// part of an argument. The log's address is left to [logFlags.redact], which keeps its host.
func hideArguments(message string, args []string, address string) string {
	for _, arg := range args {
		texts := []string{arg}
		if strings.HasPrefix(arg, "-") {
			_, value, _ := strings.Cut(arg, "=")
			texts = []string{value, strings.TrimLeft(arg, "-")}
		}
		if texts[0] == address {
			continue
		}

		for _, text := range texts {
			quoted := strconv.Quote(display.Trim(text))
			message = hideText(message, display.Trim(text))
			message = hideText(message, quoted[1:len(quoted)-1])
		}
	}
	return message
}

// hideText shortens each copy of text in message, even an incomplete one, as [ids.HideID] does.
func hideText(message, text string) string {
	hidden := ids.HideID(text)
	if hidden == text {
		return message
	}

	kept := strings.TrimSuffix(hidden, "...")
	secret := text[len(kept):]
	anchor := kept[max(0, len(kept)-len("://")):] // The message may omit the text's beginning too.
	before, after, found := strings.Cut(message, anchor)
	if !found {
		return message
	}

	n := 0
	for n < min(len(after), len(secret)) && after[n] == secret[n] {
		n++
	}
	if n > 0 {
		anchor += "..."
	}
	return before + anchor + hideText(after[n:], text)
}

// printf is like fmt.Fprintf, except that every verb must be %s. It escapes the arguments, because
// text from the log could otherwise move the cursor or forge a line of output.
func printf(w io.Writer, format string, args ...any) {
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = display.Plain(fmt.Sprint(arg))
	}
	fmt.Fprintf(w, format, escaped...)
}

// tool holds the output streams and the global flags, which all commands share.
type tool struct {
	stdout, stderr io.Writer
	log            logFlags
	hide           bool
	started        bool // the command line was parsed, so later errors aren't usage errors
}

func (t *tool) root() *cobra.Command {
	root := &cobra.Command{
		Use: "intentctl",
		Long: `intentctl inspects and maintains an intentlog log.

The log records each request that a program makes to an outside service, such as a payment. One
such request, with its retries, is an action, and actions that belong together form a job. When
intentlog can't safely continue with an action, it puts the action on hold. Start with
"intentctl list" to see the holds, and "intentctl trace JOB" to see what you can do about one.

Avoid putting passwords on the command line. For PostgreSQL, PGPASSWORD, ~/.pgpass and service
files work as they do with psql.

` + flussHelp,
		Example:       "  export INTENTLOG_LOG=/var/lib/shop/intents.db\n  intentctl list",
		SilenceErrors: true, // run prints them, without passwords
		SilenceUsage:  true,
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		root.Version = info.Main.Version + " " + info.GoVersion
	}

	root.SetOut(t.stdout)
	root.SetErr(t.stderr)
	t.log.register(root.PersistentFlags())
	root.PersistentFlags().BoolVar(&t.hide, "hide", false, "hide bodies, job results and services' error messages; paths, headers, failures, the hint from a contract's Where, and references are still shown")

	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Inspect:", []*cobra.Command{listCommand(t), traceCommand(t), findCommand(t)}},
		{"Decide:", append(resolveCommands(t), cancelCommand(t), giveUpCommand(t), reportCommand(t), recoverCommand(t))},
		{"Stop sending:", []*cobra.Command{pauseCommand(t), resumeCommand(t)}},
		{"Serve:", []*cobra.Command{serveCommand(t), proxyCommand(t)}},
		{"Maintain:", []*cobra.Command{verifyCommand(t), reindexCommand(t), eraseCommand(t), expireCommand(t), deleteCommand(t), backupCommand(t), restoredCommand(t), migrateCommand(t), createCommand(t)}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range group.commands {
			cmd.GroupID = group.title
			root.AddCommand(cmd)
		}
	}

	refuseBlankFlags(root)
	return root
}

// run adapts fn for use as the RunE of a command. fn gets the arguments from [cleanNames].
func (t *tool) run(fn func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		names, err := cleanNames(cmd, args)
		if err != nil {
			return err
		}

		t.started = true
		return fn(cmd.Context(), names)
	}
}

// withLog opens the log, calls fn, and closes it.
func (t *tool) withLog(ctx context.Context, mode access, fn func(store.WorkerStore) error) error {
	log, err := t.log.open(ctx, mode)
	if err != nil {
		return err
	}

	if loss := backlog.RecordedLoss(ctx, log); loss != nil && mode != runWorker {
		printf(t.stderr, "intentctl: warning: %s\n", t.log.redact(loss.Error()))
	}
	return errors.Join(fn(log), log.Close())
}

func (t *tool) printf(format string, args ...any) { printf(t.stdout, format, args...) }

func (t *tool) printLines(lines []string) {
	for _, line := range lines {
		t.printf("%s\n", line)
	}
}

// progress returns a function that shows a running count on the terminal's current line, and one
// that clears the line. Both do nothing if stderr is a file or a pipe.
func (t *tool) progress(what string) (show func(int), done func()) {
	if !isTerminal(t.stderr) {
		return func(int) {}, func() {}
	}

	const clearLine = "\r\x1b[K"
	show = func(n int) { fmt.Fprint(t.stderr, clearLine, display.Number(n), " ", what) }
	done = func() { fmt.Fprint(t.stderr, clearLine) }
	return show, done
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
