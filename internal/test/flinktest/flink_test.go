package flinktest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// prelude begins the scripts of a test: the catalog of the shared Fluss cluster and a
// database in it.
func prelude(t *testing.T, database string) string {
	t.Helper()
	return fmt.Sprintf(`
		CREATE CATALOG fluss WITH ('type' = 'fluss', 'bootstrap.servers' = '%s');
		USE CATALOG fluss;
		CREATE DATABASE IF NOT EXISTS %s;
		USE %s;
	`, flusstest.SharedCluster(t).Bootstrap(), database, database)
}

func run(t *testing.T, s *Session, script string) []*Result {
	t.Helper()
	began := time.Now()
	results, err := s.Run(t.Context(), script)
	require.NoError(t, err)
	t.Logf("%d statements in %v", len(results), time.Since(began).Round(time.Millisecond))
	return results
}

var _ = flag.Bool("long", false, "run the tests that start Flink")

// cluster returns the Flink that these tests share. examples/flink tries the other releases.
func cluster(t *testing.T) *Cluster {
	t.Helper()
	testenv.Long(t)
	t.Parallel() // most of the time goes into the waits with which a Fluss client closes
	return Shared(t, Flink120Fluss1)
}

func TestRunValues(t *testing.T) {
	s := OpenSession(t, cluster(t))
	begin := prelude(t, "smoke")
	run(t, s, begin+`
		CREATE TABLE by_id (id STRING, n INT, big BIGINT, ok BOOLEAN, note STRING, PRIMARY KEY (id) NOT ENFORCED)
		WITH ('bucket.num' = '1');
	`)

	results := run(t, s, `
		SET 'execution.runtime-mode' = 'batch';
		INSERT INTO by_id VALUES ('a;b', 7, 9007199254740993, true, CAST(NULL AS STRING));
		SELECT * FROM by_id WHERE id = 'a;b';
		SELECT * FROM by_id WHERE id = 'missing';
	`)
	written := []any{"a;b", int64(7), int64(9007199254740993), true, nil}
	require.Equal(t, [][]any{written}, results[2].Fields())
	require.Equal(t, Column{"big", "BIGINT"}, results[2].Columns[2])
	require.Empty(t, results[3].Rows)

	all, err := s.Exec(t.Context(), "SELECT * FROM by_id") // in batch mode
	require.NoError(t, err)
	require.Equal(t, [][]any{written}, all.Fields())
}

func TestRunFailingScript(t *testing.T) {
	c := cluster(t)
	begin := prelude(t, "rejected")
	run(t, OpenSession(t, c), begin+`
		CREATE TABLE by_id (id STRING NOT NULL, PRIMARY KEY (id) NOT ENFORCED) WITH ('bucket.num' = '1');
	`)
	for _, row := range []struct {
		name, script string
		shown        bool // whether the SQL client prints the error at least
		check        func(*testing.T, error)
	}{
		{"invalid last statement", "SHOW TABLES;\nSELECT * FROM no_such_table;\n", true, func(t *testing.T, err error) {
			var failed *StatementError
			require.ErrorAs(t, err, &failed)
			require.ErrorContains(t, err, "Object 'no_such_table' not found")
			require.Equal(t, "SELECT * FROM no_such_table", failed.Statement.Text)
		}},
		{"unterminated quote", "SHOW TABLES;\nSELECT 'oops;\n", false, func(t *testing.T, err error) {
			require.ErrorIs(t, err, ErrUnterminated)
		}},
		{"failing job", "SET 'table.dml-sync' = 'true';\nINSERT INTO by_id SELECT CAST(NULLIF('a', 'a') AS STRING);\n", true, func(t *testing.T, err error) {
			var failed *StatementError
			require.ErrorAs(t, err, &failed)
			require.ErrorContains(t, err, "NULL")
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			_, err := OpenSession(t, c).Run(t.Context(), begin+row.script)
			require.Error(t, err)
			row.check(t, err)

			began := time.Now()
			// The client reads one statement a line.
			output, code, err := c.SQLClient(t.Context(), unindent(begin)+row.script)
			t.Logf("SQL client: exit code %d in %v", code, time.Since(began).Round(time.Millisecond))
			require.NoError(t, err)
			require.Zero(t, code)
			require.Equal(t, row.shown, strings.Contains(output, "[ERROR]"), output)
		})
	}
}

func unindent(script string) string { return strings.ReplaceAll(script, "\t", "") }

func TestRunAsyncInsert(t *testing.T) {
	s := OpenSession(t, cluster(t))
	begin := prelude(t, "unwaited")
	_, err := s.Run(t.Context(), begin+`
		CREATE TABLE by_id (id STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('bucket.num' = '1');
		SET 'table.dml-sync' = 'false';
		INSERT INTO by_id VALUES ('a');
	`)
	require.ErrorIs(t, err, errAsync)
}

func TestRunOpenStatementSet(t *testing.T) {
	s := OpenSession(t, cluster(t))
	_, err := s.Run(t.Context(), "BEGIN STATEMENT SET;")
	require.ErrorIs(t, err, ErrNoSentinel)
}

func TestStreamCancelled(t *testing.T) {
	c := cluster(t)
	s := OpenSession(t, c)
	run(t, s, "CREATE TEMPORARY TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	enough := errors.New("enough")
	var seen int
	r, err := s.Stream(ctx, "SELECT 1 FROM ticks", func(Row) bool {
		seen++
		cancel(enough)
		return true
	})
	require.ErrorIs(t, err, enough)
	require.Nil(t, r)
	require.Positive(t, seen)
}
