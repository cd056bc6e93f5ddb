package frozen_test

import (
	"crypto/sha256"
	"database/sql"
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

var release = flag.String("release", "", "write the frozen logs of this `version`, such as v0.2.0")

// TestFreeze writes the frozen logs of a new release, using today's code.
func TestFreeze(t *testing.T) {
	if *release == "" {
		t.Skip("runs only with -release")
	}
	require.Regexp(t, `^v\d+\.\d+\.\d+$`, *release)
	dir := filepath.Join("testdata", *release)
	require.NoDirExists(t, dir, "a released log must not change; if this version isn't tagged yet, delete the directory first")

	files := map[string]string{"note.json": note + "\n", "postgres.sql": dumpPostgres(t)}
	synctest.Test(t, func(t *testing.T) { files["sqlite.sql"] = dumpSQLite(t) })
	synctest.Test(t, func(t *testing.T) { files["fluss.jsonl"] = dumpFluss(t) })

	log := restoreFluss(t, files["fluss.jsonl"], true)
	for _, e := range eventsOf(t, log) {
		files["events.jsonl"] += jsonLine(t, frozen.Event(e))
	}
	files["state.txt"] = stateOf(t, log)
	files["continued.txt"] = continueLog(t, log)

	for _, m := range pgstore.Migrations("") {
		files["schemas.sha256"] += fmt.Sprintf("%x  %s%s\n", sha256.Sum256([]byte(m.SQL)), migrationsDir, m.Name)
	}
	for _, path := range sqliteSchemas {
		files["schemas.sha256"] += checksumOf(t, path) + "  " + path + "\n"
	}

	require.NoError(t, os.MkdirAll(dir, 0o755))
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
}

func jsonLine(t *testing.T, v any) string {
	text, err := history.Encode(v)
	require.NoError(t, err)
	return text + "\n"
}

// texts returns the only column of a query.
func texts(t *testing.T, db *sql.DB, query string, args ...any) (all []string) {
	rows, err := db.QueryContext(t.Context(), query, args...)
	require.NoError(t, err)
	defer rows.Close()

	for rows.Next() {
		var text string
		require.NoError(t, rows.Scan(&text))
		all = append(all, text)
	}
	require.NoError(t, rows.Err())
	return all
}

// inserts returns an INSERT statement for each row of a table. quote is the database's function for
// turning a value into a literal.
func inserts(t *testing.T, db *sql.DB, table string, columns []string, quote string) string {
	var values []string
	for _, column := range columns {
		values = append(values, quote+"("+column+")")
	}

	var dump strings.Builder
	for _, row := range texts(t, db, "SELECT "+strings.Join(values, " || ', ' || ")+" FROM "+table) {
		fmt.Fprintf(&dump, "INSERT INTO %s (%s) VALUES (%s);\n", table, strings.Join(columns, ", "), row)
	}
	return dump.String()
}

// dumpSQLite returns statements that recreate the whole database.
func dumpSQLite(t *testing.T) (dump string) {
	path := filepath.Join(t.TempDir(), "log.db")
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer log.Close()
	fill(t, log)

	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()

	query, args, err := sqlitestore.Enqueue(sqlOnly+"enqueued", "charge", charge(history.Terms{}).Intent)
	require.NoError(t, err)
	query = strings.Replace(query, "'now'", "'2000-01-01'", 1) // SQLite's clock is outside the bubble
	_, err = db.ExecContext(t.Context(), query, args...)
	require.NoError(t, err)

	_, err = db.ExecContext(t.Context(), "UPDATE intentlog_log SET on_outcome = 1")
	require.NoError(t, err)
	writeUndelivered(t, log)

	dump = strings.Join(texts(t, db, "SELECT sql || ';\n' FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid"), "")
	for _, table := range texts(t, db, "SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY rowid") {
		dump += inserts(t, db, table, texts(t, db, "SELECT name FROM pragma_table_info(?)", table), "quote")
	}
	return dump
}

// dumpPostgres returns statements that fill the tables that the release's migrations create.
func dumpPostgres(t *testing.T) (dump string) {
	url := pgtest.Run(t, &pgtest.Options{Conf: []string{"bytea_output = escape"}}).URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	log, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	defer log.Close()
	fill(t, log)

	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()

	_, err = db.ExecContext(t.Context(), `SELECT intentlog.enqueue('`+sqlOnly+`enqueued', 'charge', 'bank', 'POST', '/charges', '{"amount":1799}');
		UPDATE intentlog.log SET on_outcome = true`)
	require.NoError(t, err)
	writeUndelivered(t, log)

	// The server's clock can't be faked, so its times are moved afterward. No checksum covers them.
	_, err = db.ExecContext(t.Context(), fmt.Sprintf(`UPDATE intentlog.job_events SET commit_ms = %[1]d;
		UPDATE intentlog.open_jobs SET commit_ms = %[1]d, since_ms = %[1]d, due_ms = due_ms - commit_ms + %[1]d;
		UPDATE intentlog.undelivered_outcomes SET since_ms = %[1]d;
		UPDATE intentlog.workers SET seen_ms = %[1]d;
		UPDATE intentlog.log SET deleted_ms = %[1]d`, epoch.UnixMilli()))
	require.NoError(t, err)

	dump = "DELETE FROM intentlog.log;\n"
	for _, table := range texts(t, db, "SELECT tablename FROM pg_tables WHERE schemaname = 'intentlog' ORDER BY 1") {
		columns := texts(t, db, "SELECT column_name FROM information_schema.columns WHERE table_schema = 'intentlog' AND table_name = $1 ORDER BY ordinal_position", table)
		dump += inserts(t, db, "intentlog."+table, columns, "quote_nullable")
	}
	return dump
}

// dumpFluss returns the definitions and rows of the log's table and its side tables.
func dumpFluss(t *testing.T) (dump string) {
	fake, client := newFake(t)

	// Close writes checkpoints only for a log with a retention. This one is too long to expire a
	// job.
	const retention = 90 * 365 * 24 * time.Hour
	log, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 2, Retention: retention, Dial: fake.Dial})
	require.NoError(t, err)
	fill(t, log)
	require.NoError(t, log.Close())

	side := fmt.Sprintf("%s_%d_", flussstore.DefaultTable, fake.TableID(flussPath(flussstore.DefaultTable)))
	require.Positive(t, fake.End(flussPath(side+"checkpoints"), 0))

	for _, name := range []string{flussstore.DefaultTable, side + "checkpoints", side + "ended", side + "heartbeats"} {
		table, err := client.OpenTable(t.Context(), flussPath(name))
		require.NoError(t, err)

		info := table.Info()
		definition := flussTable{
			Name: name, Buckets: info.Buckets, PrimaryKey: info.PrimaryKey, BucketKey: info.BucketKey,
			Properties: info.Properties, Custom: info.Custom,
		}
		for _, c := range info.Schema {
			definition.Columns = append(definition.Columns, c.Name+" "+c.Kind.String())
		}
		dump += jsonLine(t, flussLine{Table: &definition})

		for bucket := range info.Buckets {
			for _, r := range recordsOf(t, table, bucket) {
				dump += jsonLine(t, flussLine{Bucket: bucket, CommitMS: r.CommitMS, Row: valuesOf(r.Row)})
			}
		}
	}
	return dump
}

func recordsOf(t *testing.T, table *fluss.Table, bucket int) (all []fluss.Record) {
	if len(table.Info().PrimaryKey) > 0 {
		rows, err := table.Scan(t.Context(), bucket)
		require.NoError(t, err)
		for _, row := range rows {
			all = append(all, fluss.Record{Row: row})
		}
		return all
	}

	end, err := table.End(t.Context(), bucket)
	require.NoError(t, err)
	require.NoError(t, table.Read(t.Context(), bucket, 0, end, func(batch []fluss.Record) error {
		all = append(all, batch...)
		return nil
	}))
	return all
}

func valuesOf(row record.Row) (values []string) {
	for _, v := range row {
		switch v.Kind {
		case record.STRING:
			values = append(values, v.Text)
		case record.BYTES:
			values = append(values, base64.StdEncoding.EncodeToString([]byte(v.Text)))
		default:
			values = append(values, fmt.Sprint(v.Number))
		}
	}
	return values
}
