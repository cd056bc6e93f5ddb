package pgtest_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

// query runs statements by the server's own client and returns what it prints.
func query(t *testing.T, s *pgtest.Server, sql string) string {
	t.Helper()
	psql, err := exec.LookPath("psql")
	if err != nil {
		bin, err := pgtest.Find()
		require.NoError(t, err)
		psql = filepath.Join(bin, "psql")
	}
	out, err := exec.CommandContext(t.Context(), psql, "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", sql, s.URL("postgres")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return strings.TrimSpace(string(out))
}

func TestStartAfterStop(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := pgtest.Run(t, &pgtest.Options{Conf: []string{"wal_level = logical", "max_connections = 17"}})
	require.Equal(t, "logical", query(t, s, "SHOW wal_level"))
	require.Equal(t, "17", query(t, s, "SHOW max_connections"))
	require.Equal(t, "on", query(t, s, "SHOW fsync"), "the defaults stay")
	query(t, s, "CREATE TABLE t (n int)")
	for n, how := range []pgtest.Shutdown{pgtest.Fast, pgtest.Immediate} {
		query(t, s, fmt.Sprintf("INSERT INTO t VALUES (%d)", n))
		before := len(s.Log())
		require.NoError(t, s.Stop(how))
		_, err := net.Dial("tcp", s.Address())
		require.Error(t, err, "a stopped server takes no connections")
		require.NoError(t, s.Stop(how), "a second time does nothing")
		require.NoError(t, s.Start(t.Context()))
		require.Equal(t, fmt.Sprint(n+1), query(t, s, "SELECT count(*) FROM t"))
		crashed := strings.Contains(s.Log()[before:], "automatic recovery")
		require.Equal(t, how == pgtest.Immediate, crashed, "%s", s.Log()[before:])
	}
	require.Error(t, s.Start(t.Context()), "it runs already")
}

func TestServerSortsLikeEnglish(t *testing.T) {
	t.Parallel()
	s := pgtest.Run(t, nil)
	s.DatabaseIn(t, "en_US") // skips where there is no such locale
	require.Equal(t, "t", query(t, s, "SELECT 'a' < 'B'"))
}

func TestStandby(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := pgtest.Run(t, nil)
	query(t, s, "CREATE TABLE t AS SELECT 7 AS n")
	follower, err := s.Standby(t.Context(), nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, follower.Close()) }()
	require.Equal(t, "t", query(t, follower, "SELECT pg_is_in_recovery()"))
	require.NoError(t, s.Stop(pgtest.Immediate))
	require.Equal(t, "t", query(t, follower, "SELECT pg_promote()"))
	require.Equal(t, "7", query(t, follower, "INSERT INTO t SELECT n FROM t RETURNING n"))
}

func TestStartInvalidConf(t *testing.T) {
	t.Parallel()
	pgtest.Run(t, nil) // skips where there is no PostgreSQL
	_, err := pgtest.Start(t.Context(), &pgtest.Options{Conf: []string{"no_such_setting = 1"}})
	require.ErrorContains(t, err, `unrecognized configuration parameter "no_such_setting"`)
}

// TestStartProgramKilled runs itself as a child that starts a server and dies
// in a way that runs none of its cleanup.
func TestStartProgramKilled(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	if os.Getenv("PGTEST_CHILD") != "" {
		s := pgtest.Run(t, nil)
		fmt.Printf("child %s %s\n", s.Address(), query(t, s, "SHOW data_directory"))
		panic("a test that fails badly")
	}
	testenv.Feature(t, testenv.Postgres, func() error {
		_, err := pgtest.Find()
		return err
	})
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestStartProgramKilled$")
	cmd.Env = append(os.Environ(), "PGTEST_CHILD=1")
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	_, rest, found := strings.Cut(string(out), "child ")
	require.True(t, found, "child printed: %s", out)
	var address, data string
	_, err = fmt.Sscan(rest, &address, &data)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		_, gone := os.Stat(filepath.Dir(data))
		return err != nil && os.IsNotExist(gone)
	}, 20*time.Second, 20*time.Millisecond)
}
