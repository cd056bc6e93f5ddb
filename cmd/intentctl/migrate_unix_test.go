//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/internal/test/pgtest"
)

// The migration has locked the events, and waits for a report that has read the view. It has no
// time limit, so only Ctrl-C can end that.
func TestMigrateInterrupted(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	url := pgtest.Shared(t).Database(t, "UTF8")
	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(ctx, url)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(ctx) })
		return conn
	}
	program := connect()
	for _, m := range frozen.Release("commits/2ba59580").Migrations(t) {
		_, err := program.Exec(ctx, m.SQL)
		require.NoError(t, err)
	}
	_, err := connect().Exec(ctx, "BEGIN; SELECT FROM intentlog.actions")
	require.NoError(t, err)

	var out strings.Builder
	cmd := exec.CommandContext(ctx, "intentctl", "migrate", "--log", url+"&lock_timeout=0") // TestMain has put it in PATH.
	cmd.Stderr = &out
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() (waits bool) {
		err := program.QueryRow(ctx, "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'").Scan(&waits)
		return err == nil && waits
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.Error(t, cmd.Wait())
	require.Equal(t, "intentctl: interrupted\n", out.String())

	_, err = program.Exec(ctx, "SET lock_timeout = '30s'; SELECT intentlog.enqueue('order', 'charge', 'bank', 'POST', '/charges')")
	require.NoError(t, err)
}
