package mysql

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/storetest"
)

// The server's defaults and the DSN are unhelpful on purpose. The other tests use the usual ones.
func TestConformance(t *testing.T) {
	s := newServer(t, "--transaction-isolation=READ-UNCOMMITTED", "--default-storage-engine=MyISAM",
		"--default-time-zone=+09:00", "--autocommit=0", "--sql-mode=")
	execute(t, s.dsn, "SET GLOBAL sql_select_limit = 2")

	storetest.Run(t, func(t *testing.T) storetest.Harness {
		dsn := s.newDatabase(t)
		const options = "?autocommit=0&clientFoundRows=true&interpolateParams=true&parseTime=true&charset=latin1&sql_mode=EMPTY_STRING_IS_NULL"
		again := func() (store.Store, error) { return Open(t.Context(), dsn+options) }
		return storetest.Harness{Store: open(t, dsn), Reopen: again, Another: again}
	})
}

func TestOpenRefusesUnsyncedCommits(t *testing.T) {
	for flag, advice := range map[string]string{
		"--innodb-flush-log-at-trx-commit=0": "set innodb_flush_log_at_trx_commit = 1",
		"--innodb-flush-log-at-trx-commit=2": "set innodb_flush_log_at_trx_commit = 1",
		"--log-bin --sync-binlog=0":          "set sync_binlog = 1",
		"--log-bin --sync-binlog=100":        "set sync_binlog = 1",
	} {
		t.Run(flag, func(t *testing.T) {
			_, err := Open(t.Context(), newServer(t, strings.Fields(flag)...).newDatabase(t))
			require.ErrorIs(t, err, store.ErrNotDurableEnough)
			require.ErrorContains(t, err, advice)
		})
	}
}

func TestOpenWithoutCreatePrivilege(t *testing.T) {
	s := newServer(t)
	dsn := s.newShop(t)
	_, err := appendOne(t.Context(), open(t, dsn), "job", store.Head{})
	require.NoError(t, err)

	execute(t, s.dsn, "DROP TABLE shop.intentlog_events")
	_, err = Open(t.Context(), dsn)
	require.ErrorContains(t, err, "CREATE command denied")
}

// The address moves to another server, while the pool is still connected to the old primary.
func TestFailover(t *testing.T) {
	old := newServer(t)
	dsn := old.newShop(t)
	promoted := newServer(t)
	promoted.newShop(t)

	primary := old
	mysql.RegisterDialContext("primary", func(context.Context, string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(primary.dir, "socket"))
	})
	log := open(t, strings.Replace(dsn, "@unix", "@primary", 1))

	execute(t, old.dsn, "SET GLOBAL read_only = ON")
	primary = promoted
	in := intent.POST("payments", "/charges", 1).WithAction("order", "charge")
	_, err := recovery.Record(t.Context(), log, in, intentlog.Target{}, nil)
	require.NoError(t, err)

	_, err = Open(t.Context(), dsn)
	require.ErrorIs(t, err, store.ErrReadOnly)
}

// A commit that is visible, but not on disk yet, must survive a crash once Load has returned it.
func TestLoadReturnsDurableEvents(t *testing.T) {
	s := newServer(t, "--innodb-flush-log-at-timeout=2700")
	log := open(t, s.newDatabase(t))

	execute(t, s.dsn, "SET GLOBAL innodb_flush_log_at_trx_commit = 0") // This stands in for a slow sync.
	_, err := appendOne(t.Context(), log, "job", store.Head{})
	require.NoError(t, err)
	execute(t, s.dsn, "SET GLOBAL innodb_flush_log_at_trx_commit = 1")
	_, err = log.Load(t.Context(), "job")
	require.NoError(t, err)

	s.kill()
	s.start(t)
	h, err := log.Load(t.Context(), "job")
	require.NoError(t, err)
	require.Len(t, h.Records, 1)
}

func TestDamagedJob(t *testing.T) {
	s := newServer(t)
	const held = "[damaged: HoldUnknown (corrupt_history) intact/charge: Retry]"
	for _, tt := range []struct{ name, damage, want string }{
		{"last_event", "DELETE FROM intentlog_events WHERE job_id = 'damaged' ORDER BY step DESC LIMIT 1", held},
		{"all_events", "DELETE FROM intentlog_events WHERE job_id = 'damaged'", held},
		// Without its row, the job isn't listed as open, so only Record notices the damage.
		{"job_row", "SET foreign_key_checks = 0; DELETE FROM intentlog_jobs WHERE job_id = 'damaged'", "[intact/charge: Retry]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dsn := s.newDatabase(t)
			log := open(t, dsn)
			record := func(job string) error {
				in := intent.POST("payments", "/charges", 1).WithAction(job, "charge")
				_, err := recovery.Record(t.Context(), log, in, intentlog.Target{Contract: receipt.Contract{KeyTTL: time.Hour}}, nil)
				return err
			}
			require.NoError(t, record("damaged"))
			require.NoError(t, record("intact"))
			execute(t, dsn, tt.damage)

			decisions, err := recovery.Recover(t.Context(), log, nil, &recovery.Options{Alone: true})
			require.NoError(t, err)
			require.Equal(t, tt.want, fmt.Sprint(decisions))

			// Follow the advice in the package comment.
			execute(t, dsn, "UPDATE intentlog_jobs SET is_open = FALSE WHERE job_id = 'damaged'")
			decisions, err = recovery.Recover(t.Context(), log, nil, &recovery.Options{Alone: true})
			require.NoError(t, err)
			require.Len(t, decisions, 1)
			require.ErrorIs(t, record("damaged"), store.ErrCorrupt)

			execute(t, dsn, "DELETE FROM intentlog_events WHERE job_id = 'damaged'; DELETE FROM intentlog_jobs WHERE job_id = 'damaged'")
			require.NoError(t, record("damaged"))
		})
	}
}

func appendOne(ctx context.Context, log *Store, job string, after store.Head) (time.Time, error) {
	step := after.Events + 1
	event := store.Event{JobID: job, EventID: fmt.Sprint(job, "/", step), Step: step, Type: store.Started}
	return log.Append(ctx, job, after, []store.Event{event}, store.Index{})
}

// The conformance suite tolerates failed appends, so it wouldn't notice deadlocks.
func TestNewJobsDoNotDeadlock(t *testing.T) {
	log := open(t, newServer(t).newDatabase(t))
	var wg sync.WaitGroup
	for i := range 300 { // more than the server's max_connections
		wg.Go(func() {
			_, err := appendOne(t.Context(), log, fmt.Sprint("job-", i), store.Head{})
			assert.NoError(t, err)
		})
	}
	wg.Wait()
}

func TestClockSetBack(t *testing.T) {
	log := open(t, newServer(t, "--default-time-zone=+09:00").newDatabase(t))
	log.db.SetMaxOpenConns(1) // SET timestamp changes the clock of one connection.
	log.db.SetConnMaxIdleTime(0)
	appendAt := func(seconds string, after store.Head) int64 {
		_, err := log.db.Exec("SET timestamp = " + seconds)
		require.NoError(t, err)
		now, err := appendOne(t.Context(), log, "job", after)
		require.NoError(t, err)
		return now.UnixMilli()
	}

	const want int64 = 1800000000125
	require.Equal(t, want, appendAt("1800000000.125", store.Head{}))
	require.Equal(t, want, appendAt("1700000000", store.Head{Events: 1, Last: "job/1"}))
}

// cutConn is a connection that breaks once it has read its budget of bytes.
type cutConn struct {
	net.Conn
	budget *atomic.Int64
}

func (c cutConn) Read(p []byte) (int, error) {
	n, err := io.LimitReader(c.Conn, c.budget.Load()).Read(p)
	c.budget.Add(int64(-n))
	return n, err
}

// Wherever the connection breaks, the result is an error, and never fewer jobs or events.
func TestBrokenRead(t *testing.T) {
	var budget atomic.Int64
	budget.Store(math.MaxInt64)
	mysql.RegisterDialContext("cut", func(_ context.Context, socket string) (net.Conn, error) {
		conn, err := net.Dial("unix", socket)
		return cutConn{conn, &budget}, err
	})
	mysql.SetLogger(&mysql.NopLogger{})
	log := open(t, strings.Replace(newServer(t).newDatabase(t), "@unix", "@cut", 1))
	_, err := appendOne(t.Context(), log, "job", store.Head{})
	require.NoError(t, err)

	for limit := int64(0); limit < 10000; limit += 5 {
		budget.Store(limit)
		events := 0
		err := log.Scan(t.Context(), false, func(h store.History) error {
			events += len(h.Records)
			return nil
		})
		if err == nil {
			require.Equal(t, 1, events, "the connection broke after %d bytes", limit)
			return
		}
	}
	t.Fatal("no scan succeeded")
}
