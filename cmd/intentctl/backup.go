package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
)

func backupCommand(t *tool) *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Args:  cobra.ExactArgs(1),
		Short: "Back up a SQLite log, even while it is in use",
		Long: `Back up a SQLite log, even while it is in use. Copying the file yourself would miss the latest
writes. Workers that continued from a backup could repeat effects, so they refuse the copy until
you have followed "intentctl help restored". To move a log instead, stop everything that uses it,
and copy its directory.`,
		Example: "  intentctl backup /backup/intents-2026-12-17.db",
		RunE: t.run(func(ctx context.Context, args []string) error {
			if !t.log.isFile() {
				return usageErrorf("backup only works with SQLite: for PostgreSQL or Fluss, use the server's own backup tools")
			}
			log, err := t.log.openFile(ctx, readOnly)
			if err != nil {
				return err
			}
			if err := errors.Join(log.Backup(ctx, args[0]), log.Close()); err != nil {
				return err
			}
			t.printf("%s is a complete copy.\n", args[0])
			return nil
		}),
	}
}
