package main

import (
	"context"
	"errors"
	"io"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/store"
)

// This file has the tree of commands, and what they share.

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
