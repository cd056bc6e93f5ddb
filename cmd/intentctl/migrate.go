package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/store/pgstore"
)

func migrateCommand(t *tool) *cobra.Command {
	var opts pgstore.MigrateOptions
	var printSQL bool
	var dir string
	cmd := &cobra.Command{
		Use:     "migrate",
		Args:    cobra.NoArgs,
		Short:   "Create or upgrade the tables of a PostgreSQL log",
		Example: "  intentctl --log postgres://owner@db/shop migrate --role shop\n  intentctl migrate --print\n  intentctl migrate --dir migrations",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			opts.Schema = t.log.schema
			if printSQL || dir != "" {
				return writeMigrations(t, opts, dir)
			}

			if !t.log.isPostgres() {
				return usageErrorf("migrate only works with PostgreSQL: set INTENTLOG_LOG or --log to a postgres:// address")
			}
			if err := pgstore.Migrate(ctx, t.log.address(), &opts); err != nil {
				return err
			}
			t.printf("The tables are up to date.\n")
			return nil
		}),
	}
	cmd.Flags().StringVar(&opts.Role, "role", "", "grant this database role the privileges that workers need")
	cmd.Flags().BoolVar(&opts.Delete, "delete", false, "also allow the role to delete jobs, which it needs for a retention period and for the commands expire and delete")
	cmd.Flags().BoolVar(&printSQL, "print", false, "print the SQL for a new log instead of running it")
	cmd.Flags().StringVar(&dir, "dir", "", "add the missing migrations to this golang-migrate, goose or Atlas directory")
	return cmd
}

// writeMigrations writes the migrations to dir, or prints them if dir is empty. The grants for a
// role are always printed.
func writeMigrations(t *tool, opts pgstore.MigrateOptions, dir string) error {
	if dir != "" {
		if err := addMigrations(t, opts.Schema, dir); err != nil {
			return err
		}
	} else {
		for _, m := range pgstore.Migrations(opts.Schema) {
			fmt.Fprintf(t.stdout, "-- %s\n%s\n", m.Name, m.SQL)
		}
	}

	if opts.Role != "" {
		fmt.Fprint(t.stdout, pgstore.Grants(opts.Schema, opts.Role, opts.Delete))
	}
	return nil
}

// addMigrations adds the migrations that are missing from dir, without changing existing files.
//
// Migration tools refuse two files with the same version, and golang-migrate silently skips a
// version below the database's current one. So each new file gets a version after the directory's
// last, followed by a name that identifies it: 000018_intentlog_000002_log.up.sql.
func addMigrations(t *tool, schema, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	var last version
	present := map[string]bool{}
	for _, file := range files {
		digits, name, found := strings.Cut(file.Name(), "_")
		if !found { // Atlas makes the name optional, as in 20260101120000.sql.
			digits, found = strings.CutSuffix(file.Name(), ".sql")
		}
		number, err := strconv.ParseUint(digits, 10, 64)
		if !found || err != nil {
			continue
		}
		present[name] = true
		if number >= last.number {
			last = version{number: number, width: len(digits)}
		}
	}

	for _, m := range pgstore.Migrations(schema) {
		name := url.QueryEscape(cmp.Or(schema, pgstore.DefaultSchema)) + "_" + m.Name
		if present[name] {
			continue
		}

		last = last.next(time.Now())
		path := filepath.Join(dir, last.String()+"_"+name)
		if err := os.WriteFile(path, []byte(m.SQL), 0o644); err != nil {
			return err
		}
		fmt.Fprintf(t.stdout, "-- added %s\n", path) // a comment, because the grants may follow
	}
	return nil
}

// version is the number at the start of a migration's file name: a counter or a timestamp.
type version struct {
	number uint64
	width  int // with leading zeros; 0 if the directory has no migrations
}

func (v version) String() string {
	return fmt.Sprintf("%0*d", cmp.Or(v.width, 6), v.number)
}

// next returns a later version in the same style.
func (v version) next(now time.Time) version {
	const layout = "20060102150405"
	at, err := time.Parse(layout, v.String())
	if err != nil {
		v.number++
		return v
	}

	at = at.Add(time.Second)
	if at.Before(now) {
		at = now.UTC()
	}
	v.number, _ = strconv.ParseUint(at.Format(layout), 10, 64) // the layout has only digits
	return v
}
