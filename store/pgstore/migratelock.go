package pgstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// migrateLockTimeout limits a migration's wait for a lock. Appends queue up behind it meanwhile,
// and behind the locks that it already holds.
const migrateLockTimeout = 3 * time.Second

// A zero in the server's configuration file doesn't count as the user's choice, because generated
// files list every default.
const lockTimeoutSQL = `SELECT CASE WHEN setting = '0' AND source IN ('default', 'configuration file') THEN $1 ELSE setting END, pg_catalog.pg_backend_pid()
FROM pg_catalog.pg_settings WHERE name = 'lock_timeout'`

// withMigrationLock waits until no other transaction is migrating the schema, and then calls fn,
// whose statements in tx wait only briefly for locks.
func withMigrationLock(ctx context.Context, tx pgx.Tx, schema string, fn func() error) error {
	const setSQL = `SELECT pg_catalog.set_config('lock_timeout', $1, true)`
	var timeout string
	var pid int32
	if err := tx.QueryRow(ctx, lockTimeoutSQL, fmt.Sprint(migrateLockTimeout.Milliseconds())).Scan(&timeout, &pid); err != nil {
		return err
	}

	// This wait has no limit. It blocks nobody, and the other replica may be building an index.
	if _, err := tx.Exec(ctx, setSQL, "0"); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock(hashtextextended('intentlog/' || $1, 0))", schema); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, setSQL, timeout); err != nil {
		return err
	}

	watching, stop := context.WithCancel(ctx)
	defer stop()
	config := tx.Conn().Config()
	blockers := make(chan string, 1)
	go func() { blockers <- watchBlockers(watching, config, pid) }()

	err := fn()
	stop()
	holder := cmp.Or(<-blockers, "another session")
	if !isLocked(err) {
		return err
	}
	return fmt.Errorf("%w: the lock is held by %s; nothing was changed, so run the migration again once that transaction has ended", err, holder)
}

// Everyone may read these columns. The text of the query is left out, because it may contain data.
const blockersSQL = `SELECT coalesce(string_agg(format('process %s (user %L, application %L)', pid, usename, application_name), ' and ' ORDER BY pid), '')
FROM pg_catalog.pg_stat_activity WHERE pid = ANY (pg_catalog.pg_blocking_pids($1))`

// watchBlockers describes the last sessions that the server process pid had to wait for before ctx
// ended. It returns "" if it has seen none, or can't connect.
//
// It needs a connection of its own, because the server only knows this during the wait. Afterward,
// the holder looks like any other session that uses the log.
func watchBlockers(ctx context.Context, config *pgx.ConnConfig, pid int32) (last string) {
	wait := func() bool {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(100 * time.Millisecond):
			return true
		}
	}
	if !wait() { // Most calls have nothing to do, and are over by then.
		return ""
	}

	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return ""
	}
	defer conn.Close(context.WithoutCancel(ctx))

	for {
		var current string
		err := conn.QueryRow(ctx, blockersSQL, pid).Scan(&current)
		last = cmp.Or(current, last)
		if err != nil || !wait() {
			return last
		}
	}
}
