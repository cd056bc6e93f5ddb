package frozen_test

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// The functions in this file load a dump without going through the store, and then open the store.

func loadSQLite(t *testing.T, r frozen.Release) (path string) {
	path = filepath.Join(t.TempDir(), "log.db")
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "BEGIN;"+r.File(t, "sqlite.sql")+"COMMIT")
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.NoError(t, os.WriteFile(path+"-acked", nil, 0o600)) // Every log has one, and the dump is complete.
	return path
}

func openSQLite(t *testing.T, path string, onOutcome func(store.Outcome)) *sqlitestore.Store {
	log, err := sqlitestore.Open(t.Context(), path, &sqlitestore.Options{
		OnOutcome: func(_ context.Context, _ *sql.Tx, o store.Outcome) error {
			onOutcome(o)
			return nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return log
}

func execSQL(t *testing.T, url, sql string, args ...any) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	_, err = conn.Exec(t.Context(), sql, args...)
	require.NoError(t, err)
}

// loadPostgres loads the dump into the schema of its release, and then upgrades that schema.
func loadPostgres(t *testing.T, r frozen.Release) (url string) {
	url = loadPostgresAsReleased(t, r)
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	return url
}

func loadPostgresAsReleased(t *testing.T, r frozen.Release) (url string) {
	url = pgtest.Shared(t).Database(t, "UTF8")

	// TestReleasedSchemas checks that these migrations are still the released ones.
	released := strings.Count(r.File(t, "schemas.sha256"), migrationsDir)
	for _, m := range pgstore.Migrations("")[:released] {
		execSQL(t, url, m.SQL)
	}
	execSQL(t, url, r.File(t, "postgres.sql"))
	return url
}

func openPostgres(t *testing.T, url string, onOutcome func(store.Outcome)) *pgstore.Store {
	log, err := pgstore.Open(t.Context(), url, &pgstore.Options{
		OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
			onOutcome(o)
			return nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return log
}

// flussLine is a line of fluss.jsonl: either a table, or a row of the table before it.
type flussLine struct {
	Table *flussTable `json:"table,omitempty"`

	Bucket   int      `json:"bucket,omitempty"`
	CommitMS int64    `json:"commit_ms,omitempty"`
	Row      []string `json:"row,omitempty"` // numbers in decimal, and BYTES in base64
}

type flussTable struct {
	Name       string            `json:"name"`
	Columns    []string          `json:"columns"` // such as "step INT"
	Buckets    int               `json:"buckets"`
	PrimaryKey []string          `json:"primary_key"`
	BucketKey  []string          `json:"bucket_key"`
	Properties map[string]string `json:"properties"`
	Custom     map[string]string `json:"custom_properties"`
}

func (f *flussTable) descriptor() fluss.Descriptor {
	kinds := map[string]record.Kind{"INT": record.INT, "BIGINT": record.BIGINT, "STRING": record.STRING, "BYTES": record.BYTES}
	d := fluss.Descriptor{Buckets: f.Buckets, PrimaryKey: f.PrimaryKey, BucketKey: f.BucketKey, Properties: f.Properties, Custom: f.Custom}
	for _, column := range f.Columns {
		name, kind, _ := strings.Cut(column, " ")
		d.Schema = append(d.Schema, record.Column{Name: name, Kind: kinds[kind], NotNull: slices.Contains(f.PrimaryKey, name)})
	}
	return d
}

func flussPath(table string) fluss.Path { return fluss.Path{Database: "intentlog", Table: table} }

// newFake starts an in-memory cluster that speaks Fluss's protocol. Unlike a real one, it accepts
// rows with their original commit times.
func newFake(t *testing.T) (*flusstest.Fake, *fluss.Client) {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{})
	require.NoError(t, err)
	t.Cleanup(fake.Close)

	client := fluss.New(fluss.Options{Bootstrap: []string{fake.Bootstrap()}, Dial: fake.Dial})
	t.Cleanup(func() { _ = client.Close() })
	return fake, client
}

// restoreFluss loads a dump. With checkpoints, the store starts from those; without them, it
// replays the whole table.
func restoreFluss(t *testing.T, dump string, checkpoints bool) *flussstore.Store {
	fake, client := newFake(t)
	var table *fluss.Table
	for text := range strings.Lines(dump) {
		var line flussLine
		require.NoError(t, json.Unmarshal([]byte(text), &line))

		if line.Table != nil {
			path := flussPath(line.Table.Name)
			require.NoError(t, client.CreateTable(t.Context(), path, line.Table.descriptor()))

			var err error
			table, err = client.OpenTable(t.Context(), path)
			require.NoError(t, err)
			continue
		}

		info := table.Info()
		rows := []record.Row{rowOf(t, info.Schema, line.Row)}
		switch {
		case len(info.PrimaryKey) > 0:
			require.NoError(t, table.Put(t.Context(), rows))
		case checkpoints || !strings.HasSuffix(info.Path.Table, "_checkpoints"):
			offset := fake.End(info.Path, line.Bucket)
			batch := record.Encode(record.Header{SchemaID: info.SchemaID, WriterID: -1}, info.Schema, rows)
			record.Stamp(batch, offset, line.CommitMS)
			fake.AppendRaw(info.Path, line.Bucket, offset, 1, batch)
		}
	}

	// The store would only warn about a checkpoint that it can't read, and then replay the table.
	warnings := slog.NewTextHandler(failOnWrite{t}, &slog.HandlerOptions{Level: slog.LevelWarn})
	log, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Dial: fake.Dial, Logger: slog.New(warnings)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return log
}

func rowOf(t *testing.T, schema record.Schema, values []string) record.Row {
	row := make(record.Row, len(values))
	for i, text := range values {
		var err error
		row[i].Kind = schema[i].Kind
		switch schema[i].Kind {
		case record.STRING:
			row[i].Text = text
		case record.BYTES:
			var data []byte
			data, err = base64.StdEncoding.DecodeString(text)
			row[i].Text = string(data)
		default:
			row[i].Number, err = strconv.ParseInt(text, 10, 64)
		}
		require.NoError(t, err)
	}
	return row
}

type failOnWrite struct{ t *testing.T }

func (w failOnWrite) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "checkpoint") {
		w.t.Errorf("the store logged: %s", p)
	}
	return len(p), nil
}
