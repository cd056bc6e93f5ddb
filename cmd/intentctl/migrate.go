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

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func migrateCommand(t *tool) *cobra.Command {
	var opts pgstore.MigrateOptions
	var printSQL bool
	var dir string
	cmd := &cobra.Command{
		Use:     "migrate",
		Args:    cobra.NoArgs,
		Short:   "Create or upgrade a PostgreSQL log, or upgrade a SQLite log",
		Example: "  intentctl --log postgres://owner@db/shop migrate --role shop\n  intentctl migrate --print\n  intentctl migrate --dir migrations",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			opts.Schema = t.log.schema
			if printSQL || dir != "" {
				return writeMigrations(t, opts, dir)
			}

			if err := migrateLog(ctx, t, opts); err != nil {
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

func migrateLog(ctx context.Context, t *tool, opts pgstore.MigrateOptions) error {
	switch {
	case t.log.isPostgres():
		return pgstore.Migrate(ctx, t.log.address(), &opts)
	case opts.Role != "" || opts.Delete:
		return usageErrorf("--role and --delete only work with PostgreSQL: set INTENTLOG_LOG or --log to a postgres:// address")
	}

	// Opening a SQLite log upgrades it, and a Fluss log needs no upgrade.
	return t.withLog(ctx, upgradeLog, func(store.WorkerStore) error { return nil })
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
	var numbers []uint64
	present := map[string]migrationFile{}
	for _, file := range files {
		digits, name, found := strings.Cut(file.Name(), "_")
		if !found { // Atlas makes the name optional, as in 20260101120000.sql.
			digits, found = strings.CutSuffix(file.Name(), ".sql")
		}
		number, err := strconv.ParseUint(digits, 10, 64)
		if !found || err != nil {
			continue
		}
		present[name] = migrationFile{filepath.Join(dir, file.Name()), number}
		numbers = append(numbers, number)
		if number >= last.number {
			last = version{number: number, width: len(digits)}
		}
	}

	prefix := url.QueryEscape(cmp.Or(schema, pgstore.DefaultSchema)) + "_"
	if err := checkViewsCreatedOnce(present[prefix+"000002_log.up.sql"], present[prefix+"000004_queues.up.sql"], numbers); err != nil {
		return err
	}

	for _, m := range pgstore.Migrations(schema) {
		name := prefix + m.Name
		if _, ok := present[name]; ok {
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

// migrationFile is a file in a directory of migrations. The zero value means that it is missing.
type migrationFile struct {
	path   string
	number uint64
}

// checkViewsCreatedOnce returns an error if a directory has a form of migration 4 that can't run
// after its form of migration 2, because both create the views. That file has never been applied,
// and it blocks all later ones. numbers are those of all the directory's files.
func checkViewsCreatedOnce(second, fourth migrationFile, numbers []uint64) error {
	for _, file := range []migrationFile{second, fourth} {
		if file.path == "" {
			return nil
		}
		text, err := os.ReadFile(file.path)
		if err != nil || !strings.Contains(string(text), "\nCREATE VIEW ") {
			return err
		}
	}

	var before uint64
	for _, number := range numbers {
		if number < fourth.number {
			before = max(before, number)
		}
	}
	return fmt.Errorf(`%s fails with 'relation "jobs" already exists', because %s creates that view too
delete the file %[1]s and run this command again, which adds one that works
if golang-migrate has marked a database as dirty at version %[3]d, run "migrate force %[4]d" there; with Atlas, run "atlas migrate hash" afterward`,
		fourth.path, second.path, fourth.number, before)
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
