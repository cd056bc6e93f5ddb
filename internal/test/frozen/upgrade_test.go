package frozen_test

import (
	"bufio"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

const (
	oldest  = frozen.Release("commits/ffb07ad")
	format1 = frozen.Release("commits/eba05eed")
)

func TestUpgradeFluss(t *testing.T) {
	t.Parallel()
	for _, r := range frozen.Commits(t, "fluss.jsonl") {
		for _, checkpoints := range []bool{true, false} {
			// Fluss stores no index, so the entries are those that today's code derives.
			check(t, "v0.1.0", restoreFluss(t, r.File(t, "fluss.jsonl"), checkpoints))
		}
	}
}

func openSQL(t *testing.T, path string) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func sqliteSchemaOf(t *testing.T, path string) []string {
	db := openSQL(t, path)
	defer db.Close()
	return texts(t, db, "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL UNION ALL SELECT 'version ' || version FROM intentlog_log ORDER BY 1")
}

func newSQLiteSchema(t *testing.T) []string {
	path := filepath.Join(t.TempDir(), "new.db")
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	require.NoError(t, log.Close())
	return sqliteSchemaOf(t, path)
}

func TestUpgradeSQLite(t *testing.T) {
	t.Parallel()
	want := newSQLiteSchema(t)
	for _, r := range frozen.Commits(t, "sqlite.sql") {
		t.Run(string(r), func(t *testing.T) {
			var outcomes deliveries
			path := loadSQLite(t, r)
			log := openSQLite(t, path, outcomes.add)
			require.Equal(t, want, sqliteSchemaOf(t, path))
			checkSQL(t, r, log, &outcomes)
		})
	}
}

// Half of the programs have the log in their own database.
func TestUpgradeSQLiteConcurrently(t *testing.T) {
	t.Parallel()
	path := loadSQLite(t, format1)
	require.NoError(t, openSQL(t, path).Ping()) // as every log in use, it is in WAL mode

	var starts errgroup.Group
	for i := range 4 {
		db := openSQL(t, path)
		starts.Go(func() (err error) {
			var log *sqlitestore.Store
			if i%2 == 0 {
				log, err = sqlitestore.Open(t.Context(), path, nil)
			} else {
				log, err = sqlitestore.New(t.Context(), db, nil)
			}
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = log.Close() })
			_, err = log.Heartbeat(t.Context(), store.Incarnation{Worker: "new", ID: fmt.Sprint(i)})
			return err
		})
	}
	require.NoError(t, starts.Wait())
	require.Equal(t, newSQLiteSchema(t), sqliteSchemaOf(t, path))
}

func TestUpgradeSQLiteRefused(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	path := loadSQLite(t, format1)
	before := sqliteSchemaOf(t, path)

	_, err := sqlitestore.Open(ctx, path, &sqlitestore.Options{ReadOnly: true})
	require.ErrorIs(t, err, store.ErrVersion)
	require.ErrorContains(t, err, "run intentctl migrate")
	require.Equal(t, before, sqliteSchemaOf(t, path))

	// Workers of both formats lock the same files.
	log := openSQLite(t, path, func(store.Outcome) {})
	running, err := worker.Open(ctx, log, &worker.Options{WorkerID: "old"})
	require.NoError(t, err)
	_, err = openSQL(t, path).Exec("UPDATE intentlog_log SET version = 1")
	require.NoError(t, err)

	_, err = sqlitestore.Open(ctx, path, nil)
	require.ErrorIs(t, err, store.ErrVersion)
	require.ErrorContains(t, err, `worker "old" of the older version is still running`)
	require.NoError(t, running.Close())
	openSQLite(t, path, func(store.Outcome) {})
}

// A worker of format 2 doesn't hold up the upgrade.
func TestUpgradeSQLiteWhileRunning(t *testing.T) {
	t.Parallel()
	path := loadSQLite(t, "commits/2ba59580")
	running, err := worker.Open(t.Context(), openSQLite(t, path, func(store.Outcome) {}), &worker.Options{WorkerID: "old"})
	require.NoError(t, err)
	defer running.Close()

	db := openSQL(t, path)
	_, err = db.Exec("UPDATE intentlog_log SET version = 2; UPDATE intentlog_open_jobs SET since_ms = 1")
	require.NoError(t, err)

	openSQLite(t, path, func(store.Outcome) {})
	require.Equal(t, newSQLiteSchema(t), sqliteSchemaOf(t, path))
	require.Equal(t, []string{"job-interrupted"}, texts(t, db, "SELECT job_id FROM intentlog_open_jobs WHERE since_ms = ?", epoch.UnixMilli()),
		"a waiting job gets the time of its last event")
}

func TestSQLiteTooOld(t *testing.T) {
	t.Parallel()
	for _, change := range []string{"DROP INDEX intentlog_open_jobs_target", "DROP TABLE intentlog_log; PRAGMA application_id = 0x694C6F67"} {
		path := loadSQLite(t, oldest)
		db := openSQL(t, path)
		_, err := db.Exec(change)
		require.NoError(t, err)

		_, openErr := sqlitestore.Open(t.Context(), path, nil)
		_, newErr := sqlitestore.New(t.Context(), db, nil)
		for _, err := range []error{openErr, newErr} {
			require.ErrorIs(t, err, store.ErrVersion)
			require.ErrorContains(t, err, "too old to upgrade")
		}
	}
}

// The log has so many open jobs that rebuilding their indexes spills into the write-ahead log. The
// upgrade is killed as soon as it does.
func TestUpgradeSQLiteKilled(t *testing.T) {
	const variable = "FROZEN_TEST_UPGRADE"
	if path := os.Getenv(variable); path != "" {
		_, err := sqlitestore.Open(t.Context(), path, nil)
		fmt.Println("opened:", err)
		_, _ = bufio.NewReader(os.Stdin).ReadByte() // until it is killed
		return
	}

	t.Parallel()
	path := loadSQLite(t, format1)
	db := openSQL(t, path)
	_, err := db.Exec(`WITH RECURSIVE s (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM s WHERE n < 20000)
		INSERT INTO intentlog_open_jobs SELECT printf('filler-%0100d', n), 1, 'active', '', 'bank', '', n, n FROM s`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	before := sqliteSchemaOf(t, path)

	exe, err := os.Executable()
	require.NoError(t, err)
	child := exec.CommandContext(t.Context(), exe, "-test.run=^TestUpgradeSQLiteKilled$")
	child.Env = append(os.Environ(), variable+"="+path)
	_, err = child.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	require.Eventually(t, func() bool {
		info, err := os.Stat(path + "-wal")
		return err == nil && info.Size() > 0
	}, time.Minute, time.Millisecond)
	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())

	require.Contains(t, [][]string{before, newSQLiteSchema(t)}, sqliteSchemaOf(t, path), "nothing in between")
	_, err = openSQL(t, path).Exec(`DELETE FROM intentlog_open_jobs WHERE job_id LIKE 'filler-%'`)
	require.NoError(t, err)

	var outcomes deliveries
	checkSQL(t, format1, openSQLite(t, path, outcomes.add), &outcomes)
}

var createRoles sync.Once

// ownedDatabase returns the superuser's URL of a new database, in which the role owner may create
// schemas.
func ownedDatabase(t *testing.T) string {
	url := pgtest.Shared(t).Database(t, "UTF8")
	createRoles.Do(func() { execSQL(t, url, "CREATE ROLE owner LOGIN; CREATE ROLE app LOGIN; CREATE ROLE billing") })
	execSQL(t, url, "DO $$BEGIN EXECUTE format('GRANT CREATE ON DATABASE %I TO owner', current_database()); END$$")
	return url
}

func as(role, url string) string { return strings.Replace(url, "postgres@", role+"@", 1) }

// administered is what an administrator has added to each log.
const administered = `GRANT USAGE ON SCHEMA intentlog TO billing;
GRANT SELECT ON intentlog.jobs, intentlog.actions TO billing;
GRANT EXECUTE ON FUNCTION intentlog.enqueue(text, text, text, text, text, jsonb, jsonb, timestamptz) TO billing WITH GRANT OPTION;
CREATE VIEW public.paid AS SELECT job_id FROM intentlog.actions JOIN intentlog.jobs USING (job_id);
CREATE PUBLICATION everything FOR ALL TABLES`

// oldPostgres returns the superuser's URL of a database with a commit's log.
func oldPostgres(t *testing.T, r frozen.Release) string {
	url := ownedDatabase(t)
	execSQL(t, as("owner", url), r.File(t, "migrations.sql")+r.File(t, "postgres.sql"))
	return url
}

// postgresSchemaOf returns the lines of a dump of the schema, with owners and privileges. They are
// sorted, because the order of grants depends on when they were made.
func postgresSchemaOf(t *testing.T, url string) []string {
	bin, err := pgtest.Find()
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "pg_dump"), "--schema-only", url).CombinedOutput()
	require.NoError(t, err, "%s", out)

	lines := slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool { return strings.HasPrefix(line, `\`) })
	slices.Sort(lines)
	return lines
}

func TestUpgradePostgres(t *testing.T) {
	t.Parallel()
	forApp := &pgstore.MigrateOptions{Role: "app", Delete: true}
	fresh := ownedDatabase(t)
	require.NoError(t, pgstore.Migrate(t.Context(), as("owner", fresh), forApp))
	execSQL(t, fresh, administered)
	want := postgresSchemaOf(t, fresh)

	ways := map[string]func(t *testing.T, r frozen.Release, url string){
		"owner": func(t *testing.T, _ frozen.Release, url string) {
			require.NoError(t, pgstore.Migrate(t.Context(), as("owner", url), forApp))
		},
		"superuser without role": func(t *testing.T, _ frozen.Release, url string) {
			require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		},
		"files": func(t *testing.T, r frozen.Release, url string) {
			for _, m := range pgstore.Migrations("")[len(r.Migrations(t)):] {
				execSQL(t, as("owner", url), m.SQL)
			}
		},
	}
	for _, r := range frozen.Commits(t, "postgres.sql") {
		for name, upgrade := range ways {
			t.Run(string(r)+"/"+name, func(t *testing.T) {
				t.Parallel()
				url := oldPostgres(t, r)
				execSQL(t, url, administered)
				_, err := pgstore.Open(t.Context(), as("app", url), nil)
				require.ErrorIs(t, err, store.ErrVersion)
				require.ErrorContains(t, err, "run intentctl migrate")

				upgrade(t, r, url)
				require.Equal(t, want, postgresSchemaOf(t, url))

				query, args, err := pgstore.Enqueue("", sqlOnly+"new", "charge", intent.POST("bank", "/charges", []byte(`a "quoted" \ text`)))
				require.NoError(t, err)
				execSQL(t, as("app", url), query, args...)

				var outcomes deliveries
				checkSQL(t, r, openPostgres(t, as("app", url), outcomes.add), &outcomes)
				require.Len(t, outcomes.of(sqlOnly+"new"), 1)
			})
		}
	}

	// The migration 4 of f18ee621 didn't add the primary key that the oldest logs lack.
	t.Run("in two steps", func(t *testing.T) {
		url := oldPostgres(t, oldest)
		execSQL(t, as("owner", url), frozen.Release("commits/f18ee621").Migrations(t)[3].SQL)
		execSQL(t, url, administered)
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		require.Equal(t, want, postgresSchemaOf(t, url))
	})
}

// Any lock that would stop a running process conflicts with the locks of this transaction. Up to
// migration 8, only an index needs such a lock, and the administrator has built that beforehand, as
// its migration says. The view actions is locked while it is replaced, but the library never reads
// it. Migration 9 replaces a trigger, so it has to wait for writers of job_events, and no others.
func TestUpgradePostgresLocks(t *testing.T) {
	t.Parallel()
	url := oldPostgres(t, "commits/2ba59580")
	index := regexp.MustCompile(`CREATE INDEX (job_events_by [^;]*)`).FindStringSubmatch(pgstore.Migrations("")[5].SQL)
	execSQL(t, url, "CREATE INDEX CONCURRENTLY "+index[1])

	running, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer running.Close(t.Context())
	_, err = running.Exec(t.Context(), `BEGIN; SELECT intentlog.enqueue('running', 'a', 'bank', 'POST', '/'); SELECT FROM intentlog.jobs;
		LOCK intentlog.log, intentlog.job_events, intentlog.open_jobs, intentlog.workers, intentlog.undelivered_outcomes IN ROW EXCLUSIVE MODE`)
	require.NoError(t, err)

	impatient := url + "&lock_timeout=1000"
	for _, m := range pgstore.Migrations("")[4:8] {
		execSQL(t, impatient, m.SQL)
	}
	_, err = running.Exec(t.Context(), `SELECT intentlog.enqueue('running', 'b', 'bank', 'POST', '/'); COMMIT`)
	require.NoError(t, err)

	_, err = running.Exec(t.Context(), `BEGIN; SELECT FROM intentlog.jobs, intentlog.actions;
		LOCK intentlog.log, intentlog.open_jobs, intentlog.workers, intentlog.undelivered_outcomes IN ROW EXCLUSIVE MODE`)
	require.NoError(t, err)
	require.NoError(t, pgstore.Migrate(t.Context(), impatient, &pgstore.MigrateOptions{Role: "app"}))

	var minVersion int
	require.NoError(t, running.QueryRow(t.Context(), "SELECT min_version FROM intentlog.log").Scan(&minVersion))
	require.LessOrEqual(t, minVersion, 4, "its processes can still connect")
}

func TestUpgradePostgresKeepsViewOptions(t *testing.T) {
	t.Parallel()
	url := oldPostgres(t, "commits/2ba59580")
	execSQL(t, url, "ALTER VIEW intentlog.actions SET (security_barrier = true)")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))

	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	var options []string
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT reloptions FROM pg_class WHERE oid = 'intentlog.actions'::regclass").Scan(&options))
	require.Equal(t, []string{"security_barrier=true"}, options)
}

func TestPostgresTooOld(t *testing.T) {
	t.Parallel()
	for _, change := range []string{
		"DROP INDEX intentlog.open_jobs_target",
		"DROP VIEW intentlog.actions; CREATE VIEW intentlog.actions AS SELECT job_id FROM intentlog.job_events",
		"ALTER TABLE intentlog.log RENAME version TO format",
	} {
		url := oldPostgres(t, oldest)
		execSQL(t, url, change)

		_, err := pgstore.Open(t.Context(), url, nil)
		require.ErrorIs(t, err, store.ErrVersion)
		err = pgstore.Migrate(t.Context(), url, nil)
		require.ErrorIs(t, err, store.ErrVersion)
		require.ErrorContains(t, err, "too old to upgrade")
	}
}
