package pgstore

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/internal/ids"
)

// MigrateOptions configures [Migrate]. The zero value selects the defaults.
type MigrateOptions struct {
	Schema string // created if it doesn't exist; defaults to DefaultSchema

	// Role, if set, is an existing role that is granted just the privileges needed to use the log
	// through [Open] and [Enqueue].
	Role string
	// Delete also allows Role to use [Store.Delete], [Store.Expire], [Store.Purge], recovery.Erase
	// and intentctl erase. Without it, Role can only append events.
	Delete bool
}

//go:embed migrations/*.sql
var migrations embed.FS

// Migration is one SQL file that creates or upgrades the log's schema.
type Migration struct {
	Name string // such as 000002_log.up.sql
	SQL  string
}

// Migrations returns, in order, the migrations that [Migrate] applies. An empty schema means
// [DefaultSchema].
//
// Use it instead of Migrate if you manage your schema with golang-migrate, goose or Atlas, and
// apply [Grants] afterward. Set lock_timeout in that tool, as Migrate does. The command intentctl
// migrate --dir adds the same files to a folder of migrations.
func Migrations(schema string) []Migration {
	schema = cmp.Or(schema, DefaultSchema)
	names, err := fs.Glob(migrations, "migrations/*.sql") // in order
	if err != nil {
		panic(err) // the pattern is malformed
	}

	steps := make([]Migration, len(names))
	for i, name := range names {
		text, err := migrations.ReadFile(name)
		if err != nil {
			panic(err) // the files are embedded
		}

		steps[i] = Migration{path.Base(name), string(text)}
		if schema != DefaultSchema {
			steps[i].SQL = strings.ReplaceAll(steps[i].SQL, DefaultSchema, pgx.Identifier{schema}.Sanitize())
		}
	}
	return steps
}

// Grants returns the GRANT statements that [Migrate] runs for [MigrateOptions.Role]. mayDelete
// corresponds to MigrateOptions.Delete. An empty schema means [DefaultSchema].
//
// Apart from USAGE on the schema, they name only the log's own objects, so the schema may also
// contain yours.
func Grants(schema, role string, mayDelete bool) string {
	grants := `GRANT USAGE ON SCHEMA {schema} TO {role};
GRANT SELECT ON {schema}.log, {schema}.job_events, {schema}.open_jobs, {schema}.workers, {schema}.undelivered_outcomes,
  {schema}.jobs, {schema}.actions TO {role};
GRANT INSERT ON {schema}.job_events TO {role};
GRANT INSERT, UPDATE, DELETE ON {schema}.open_jobs, {schema}.workers, {schema}.undelivered_outcomes TO {role};
GRANT UPDATE (on_outcome, lost_event) ON {schema}.log TO {role};
GRANT EXECUTE ON FUNCTION
  {schema}.barrier(),
  {schema}.enqueue(text, text, text, text, text, text, jsonb, timestamptz),
  {schema}.enqueue(text, text, text, text, text, jsonb, jsonb, timestamptz),
  {schema}.enqueue_request(text, text, text, text, bytea),
  {schema}.add_event(text, uuid, int, int, text, text, text, bytea, bigint),
  {schema}.request_head(bytea),
  {schema}.lock_last_event(text),
  {schema}.fill_in_last_event(text) TO {role};
`
	if mayDelete {
		grants += `GRANT DELETE ON {schema}.job_events TO {role};
GRANT UPDATE (deleted_ms) ON {schema}.log TO {role};
`
	}
	return qualify(strings.ReplaceAll(grants, "{role}", pgx.Identifier{role}.Sanitize()), schema)
}

// Migrate creates or upgrades the log's tables and grants privileges, all in one transaction. It
// accepts the same URLs as [Open]. opts may be nil.
//
// Call it when you deploy, as a user who may create tables; workers don't need that privilege. It
// is safe to call repeatedly, and concurrent calls run one at a time.
//
// Appends can be blocked while Migrate waits for a lock, for example for an open transaction that
// has enqueued an action or read a view. So it waits at most 3 seconds, unless you have set
// lock_timeout; a 0 in the server's configuration file doesn't count. It then changes nothing, and
// returns an error that names the lock's holder and wraps a pgconn.PgError with the code 55P03.
// Call it again later. The wait for a concurrent call has no limit.
//
// Each call revokes EXECUTE on the SQL function enqueue from PUBLIC, and fails if it can't. A
// restore with --no-acl gives PUBLIC that right, so call Migrate afterward, as the owner and with
// your usual options. Then repeat your own grants to other roles.
func Migrate(ctx context.Context, url string, opts *MigrateOptions) error {
	var o MigrateOptions
	if opts != nil {
		o = *opts
	}
	if o.Schema == "" {
		o.Schema = DefaultSchema
	}
	if err := migrate(ctx, url, &o); err != nil {
		return fmt.Errorf("migrate log %s: %w", ids.Hide(o.Schema), err)
	}
	return nil
}

// parseURL is like [pgxpool.ParseConfig], but keeps passwords out of the errors about a string that
// isn't a PostgreSQL URL. pgx misses some of those, as in "password = secret".
func parseURL(url string) (*pgxpool.Config, error) {
	config, err := pgxpool.ParseConfig(url)
	if strings.HasPrefix(url, "postgres://") || strings.HasPrefix(url, "postgresql://") {
		return config, err
	}

	const advice = "the address is neither a URL that begins with postgres:// nor a list of key=value pairs: correct it"
	if parseErr, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		if strings.Contains(err.Error(), "failed to parse as") { // The cause quotes a part of the string.
			return nil, pgconn.NewParseConfigError(ids.Hide(url), advice, nil)
		}
		parseErr.ConnString = ids.Hide(url)
	}
	if err != nil {
		return nil, err
	}

	// pgx reads user:password@host/db?sslmode=disable as one setting, whose name the server would
	// quote when it refuses it.
	for name := range config.ConnConfig.RuntimeParams {
		if ids.Hide(name) != name {
			return nil, pgconn.NewParseConfigError(ids.Hide(url), advice, nil)
		}
	}
	return config, nil
}

func migrate(ctx context.Context, url string, o *MigrateOptions) (err error) {
	config, err := parseURL(url) // It removes parameters such as pool_max_conns, which the server would refuse.
	if err != nil {
		return err
	}

	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec // for poolers
	conn, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeAndCancel(ctx, conn)) }()

	return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		return withMigrationLock(ctx, tx, o.Schema, func() error { return migrateLocked(ctx, tx, o) })
	})
}

// closeAndCancel closes conn. If a context has interrupted its statement, pgx asks the server to
// cancel that in the background. A process that exited before then, as after Ctrl-C, would leave
// the statement running with its locks.
func closeAndCancel(ctx context.Context, conn *pgx.Conn) error {
	err := conn.Close(context.WithoutCancel(ctx))
	select {
	case <-conn.PgConn().CleanupDone():
	case <-time.After(time.Second):
	}
	return err
}

// migrateLocked applies the missing migrations, and sets the privileges.
func migrateLocked(ctx context.Context, tx pgx.Tx, o *MigrateOptions) error {
	done, err := applied(ctx, tx, o.Schema)
	if err != nil {
		return err
	}

	steps := Migrations(o.Schema)
	for _, m := range steps[min(done, len(steps)):] { // a newer release may have applied more than we know
		switch _, err := tx.Exec(ctx, m.SQL, pgx.QueryExecModeSimpleProtocol); {
		case hasCode(err, tooOld):
			return errTooOld
		case err != nil:
			return fmt.Errorf("%s: %w", m.Name, err)
		}
	}
	if err := revokePublic(ctx, tx, o.Schema); err != nil {
		return err
	}

	if o.Role == "" {
		return nil
	}
	_, err = tx.Exec(ctx, Grants(o.Schema, o.Role, o.Delete), pgx.QueryExecModeSimpleProtocol)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && ids.Hide(o.Role) != o.Role {
		// The server quotes the name, and may have truncated it.
		refusal.Message = fmt.Sprintf("can't grant privileges to %s: pass the name of an existing role", ids.Quote(o.Role))
	}
	return err
}

// ownerFunctions are the functions that run with the rights of their owner.
var ownerFunctions = []string{
	"{schema}.enqueue(text, text, text, text, text, text, jsonb, timestamptz)",
	"{schema}.enqueue(text, text, text, text, text, jsonb, jsonb, timestamptz)",
	"{schema}.lock_last_event(text)",
	"{schema}.name_last_event()",
}

// revokePublic repeats what the migrations do for ownerFunctions. A restore without privileges
// gives PUBLIC its default right to call them. Until that is revoked, enqueue refuses every role
// that can't append, even one that it was granted to.
//
// It checks before it revokes, so that a user other than the owner can still migrate a log that is
// up to date. And it checks afterward, because that user's REVOKE would only draw a warning.
func revokePublic(ctx context.Context, tx pgx.Tx, schema string) error {
	for _, function := range ownerFunctions {
		function = qualify(function, schema)
		isPublic := func() (yes bool, err error) {
			err = tx.QueryRow(ctx, "SELECT coalesce(has_function_privilege('public', to_regprocedure($1), 'EXECUTE'), false)", function).Scan(&yes)
			return yes, err
		}

		wasPublic, err := isPublic()
		if err != nil {
			return err
		}
		if !wasPublic {
			continue
		}

		if _, err := tx.Exec(ctx, "REVOKE ALL ON FUNCTION "+function+" FROM PUBLIC"); err != nil {
			return err
		}
		stillPublic, err := isPublic()
		if err != nil {
			return err
		}
		if stillPublic {
			return fmt.Errorf("every role may call %s, as after a restore with --no-acl, and this user can't revoke that: "+
				"migrate as the function's owner, with MigrateOptions.Role or intentctl migrate --role", function)
		}
	}
	return nil
}

// applied returns the number of migrations that have been applied. An existing schema counts as the
// first one, so that a user who may not create schemas can use one that was prepared for them.
func applied(ctx context.Context, tx pgx.Tx, schema string) (n int, err error) {
	err = tx.QueryRow(ctx, "SELECT count(*) FROM pg_namespace WHERE nspname = $1", schema).Scan(&n)
	if err != nil || n == 0 {
		return n, err
	}

	var there bool
	if err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", qualify("{schema}.log", schema)).Scan(&there); err != nil || !there {
		return n, err
	}

	rows, _ := tx.Query(ctx, qualify("SELECT version FROM {schema}.log", schema)) // rows has the error
	n, err = pgx.CollectExactlyOneRow(rows, pgx.RowTo[int])
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return 0, emptiedError(schema)
	case errors.Is(err, pgx.ErrTooManyRows):
		return 0, mergedError(schema)
	case hasCode(err, undefinedColumn):
		return 0, errTooOld
	}
	return n, err
}

// qualify replaces {schema} in a statement with the quoted name of the schema.
func qualify(sql, schema string) string {
	return strings.ReplaceAll(sql, "{schema}", pgx.Identifier{cmp.Or(schema, DefaultSchema)}.Sanitize())
}
