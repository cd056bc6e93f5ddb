package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/store/pgstore"
)

func migrateCommand(t *tool) *cobra.Command {
	var opts pgstore.MigrateOptions
	var printSQL bool
	var dir string
	cmd := &cobra.Command{
		Use: "migrate", Args: cobra.NoArgs, Short: "Create the tables of a log in PostgreSQL, or bring them up to date",
		Example: "  intentctl --log postgres://owner@db/shop migrate --role shop\n  intentctl migrate --print\n  intentctl migrate --dir migrations",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if opts.Schema = t.log.schema; printSQL || dir != "" {
				return writeMigrations(t, opts, dir)
			}
			if !t.log.isPostgres() {
				return usageErrorf("migrate needs a log in PostgreSQL: set INTENTLOG_LOG, or use --log")
			}
			if err := pgstore.Migrate(ctx, t.log.address(), &opts); err != nil {
				return err
			}
			t.printf("The tables are up to date.\n")
			return nil
		}),
	}
	cmd.Flags().StringVar(&opts.Role, "role", "", "the role of the services; it gets the rights that they need")
	cmd.Flags().BoolVar(&opts.Delete, "delete", false, "let that role delete jobs too, as Options.Retention needs")
	cmd.Flags().BoolVar(&printSQL, "print", false, "print the SQL for a new log, and change nothing")
	cmd.Flags().StringVar(&dir, "dir", "", "write the SQL to this folder, as files for golang-migrate, goose or Atlas")
	return cmd
}

// writeMigrations writes the migrations to a folder, or prints them. It prints the grants.
func writeMigrations(t *tool, opts pgstore.MigrateOptions, dir string) error {
	for _, m := range pgstore.Migrations(opts.Schema) {
		if dir == "" {
			fmt.Fprintf(t.stdout, "-- %s\n%s\n", m.Name, m.SQL)
			continue
		}
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, m.Name), []byte(m.SQL), 0o644); err != nil {
			return err
		}
	}
	if opts.Role != "" {
		fmt.Fprint(t.stdout, pgstore.Grants(opts.Schema, opts.Role, opts.Delete))
	}
	return nil
}
