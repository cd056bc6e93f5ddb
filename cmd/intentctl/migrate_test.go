package main

import (
	"database/sql"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestMigrateWithoutServer(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	dir := filepath.Join(t.TempDir(), "new")
	require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--print", "--role", "shop"}, &out, &out))
	require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--dir", dir}, &out, &out))
	for i, m := range pgstore.Migrations(pgstore.DefaultSchema) {
		require.Contains(t, out.String(), m.SQL)
		require.FileExists(t, filepath.Join(dir, fmt.Sprintf("%06d_intentlog_%s", i+1, m.Name)))
	}
	require.Contains(t, out.String(), pgstore.Grants(pgstore.DefaultSchema, "shop", false))
}

// Atlas applies the files that sort after the last one that it has applied.
func TestMigrateAfterFileWithoutName(t *testing.T) {
	t.Parallel()
	for _, theirs := range []string{"20260101120000.sql", "20991231235959.sql", "0007.sql"} {
		dir := t.TempDir()
		for _, name := range []string{theirs, "atlas.sum"} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
		}

		var out strings.Builder
		for range 2 {
			require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--dir", dir}, &out, &out), out.String())
		}
		sorted, err := filepath.Glob(filepath.Join(dir, "*.sql"))
		require.NoError(t, err)
		require.Len(t, sorted, 1+len(pgstore.Migrations("")))
		require.Equal(t, theirs, filepath.Base(sorted[0]))
		for i, m := range pgstore.Migrations("") {
			require.True(t, strings.HasSuffix(sorted[i+1], m.Name), sorted[i+1])
		}
	}
}

// migrateUp follows the rules of golang-migrate: versions are unique, and only those above the
// database's current version are applied. It returns the new current version.
func migrateUp(t *testing.T, conn *pgx.Conn, dir string, current uint64) uint64 {
	paths, err := filepath.Glob(filepath.Join(dir, "*.up.sql"))
	require.NoError(t, err)

	byVersion := map[uint64]string{}
	for _, path := range paths {
		digits, _, _ := strings.Cut(filepath.Base(path), "_")
		version, err := strconv.ParseUint(digits, 10, 64)
		require.NoError(t, err)
		require.NotContains(t, byVersion, version, "duplicate migration file")
		byVersion[version] = path
	}

	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		if version <= current {
			continue
		}
		sql, err := os.ReadFile(byVersion[version])
		require.NoError(t, err)
		_, err = conn.Exec(t.Context(), string(sql))
		require.NoError(t, err)
		current = version
	}
	return current
}

func TestMigrateIntoExistingFolder(t *testing.T) {
	t.Parallel()
	url := pgtest.Run(t, nil).URL("postgres")
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	for style, versions := range map[string][]string{
		"padded":     {"000001", "000002"},
		"plain":      {"9", "10"},
		"timestamps": {"20240101120000", "20240301120059"},
		"future":     {"20991231235959"},
	} {
		dir := t.TempDir()
		for _, version := range versions {
			require.NoError(t, os.WriteFile(filepath.Join(dir, version+"_orders.up.sql"), []byte("SELECT 1"), 0o644))
			require.NoError(t, os.WriteFile(filepath.Join(dir, version+"_orders.down.sql"), nil, 0o644))
		}
		current := migrateUp(t, conn, dir, 0)

		// A second log shares the folder, and a repeated command adds nothing.
		for _, schema := range []string{style, style + "_mail", style} {
			var out strings.Builder
			require.Equal(t, exitOK, run(t.Context(), []string{"migrate", "--schema", schema, "--dir", dir}, &out, &out), out.String())
			current = migrateUp(t, conn, dir, current)

			log, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema})
			require.NoError(t, err, style)
			require.NoError(t, log.Close())
		}
	}
}

// The folder has the files of one commit, and may since have got migration 4 from another.
func TestMigrateOldFolder(t *testing.T) {
	t.Parallel()
	fourth := frozen.Release("commits/2ba59580").Migrations(t)[3]
	for _, r := range frozen.Commits(t, "migrations.sql") {
		t.Run(string(r), func(t *testing.T) {
			url := pgtest.Shared(t).Database(t, "UTF8")
			conn, err := pgx.Connect(t.Context(), url)
			require.NoError(t, err)
			defer conn.Close(t.Context())

			dir := t.TempDir()
			write := func(name, text string) string {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
				return filepath.Join(dir, name)
			}
			old := r.Migrations(t)
			for i, m := range old {
				write(fmt.Sprintf("%06d_intentlog_%s", i+1, m.Name), m.SQL)
			}
			write("000007_orders.up.sql", "SELECT 1")
			current := migrateUp(t, conn, dir, 0)

			if len(old) == 3 {
				failing := write("000009_intentlog_"+fourth.Name, fourth.SQL)
				advice := runAt(t, url, exitFailure, "migrate", "--dir", dir)
				require.Contains(t, advice, "delete the file "+failing)
				require.Contains(t, advice, `dirty at version 9, run "migrate force 7"`)
				require.NoError(t, os.Remove(failing))
			}

			runAt(t, url, exitOK, "migrate", "--dir", dir)
			migrateUp(t, conn, dir, current)
			runAt(t, url, exitOK, "verify")
		})
	}
}

func TestMigrateSQLite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	require.Contains(t, runAt(t, path, exitFailure, "migrate"), "log not found")
	require.NoFileExists(t, path)

	path = oldSQLite(t, "commits/eba05eed")
	require.Contains(t, runAt(t, path, exitFailure, "verify"), "run intentctl migrate")
	runAt(t, path, exitOK, "migrate")
	require.Contains(t, runAt(t, path, exitOK, "verify"), "0 damaged")
}

// oldSQLite returns the path of a log that an earlier commit has written.
func oldSQLite(t *testing.T, r frozen.Release) string {
	path := filepath.Join(t.TempDir(), "log.db")
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.Exec("BEGIN;" + r.File(t, "sqlite.sql") + "COMMIT")
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.NoError(t, os.WriteFile(path+"-acked", nil, 0o600))
	return path
}

func formatOf(t *testing.T, path string) (version int) {
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, db.QueryRow("SELECT version FROM intentlog_log").Scan(&version))
	return version
}

// The release that is running reads only format 2.
func TestCommandsThatUpgradeSQLite(t *testing.T) {
	t.Parallel()
	const release, by = "commits/2ba59580", " --by ada --why unwanted"
	path := oldSQLite(t, release)
	for _, command := range []string{
		"cancel sql-enqueued" + by, "confirm j" + by, "reject j" + by, "retry j" + by, "give-up j" + by, "report failed j --by ada",
		"recover j --yes", "reindex", "erase j --yes", "expire --older 1d --yes", "delete j --yes", "serve --by ada --listen nowhere",
		"list", "restored",
	} {
		advice := runAt(t, path, exitFailure, strings.Fields(command)...)
		require.Equal(t, 2, formatOf(t, path), command)
		require.Contains(t, advice, "use the version that your program runs", command)
	}
	runAt(t, path, exitOK, "migrate")
	require.Contains(t, runAt(t, path, exitOK, strings.Fields("cancel sql-enqueued"+by)...), "Canceled")

	for command, status := range map[string]exitStatus{"restored --yes": exitOK, "proxy missing.json": exitFailure} {
		path := oldSQLite(t, release)
		runAt(t, path, status, strings.Fields(command)...)
		require.Equal(t, 3, formatOf(t, path), command)
	}
}
