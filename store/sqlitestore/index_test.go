package sqlitestore_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// openShared opens a log on a single connection, which the test can use too.
func openShared(t *testing.T, path string, opts *sqlitestore.Options) (*sqlitestore.Store, *sql.DB) {
	db, err := sql.Open("sqlite", "file:"+filepath.ToSlash(path)+"?"+sqlitetest.Settings)
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { db.Close() })

	st, err := sqlitestore.New(t.Context(), db, opts)
	require.NoError(t, err)
	t.Cleanup(func() { st.Close() })
	return st, db
}

// pagesRead returns how many pages the only connection of db has visited since the last call.
func pagesRead(t *testing.T, db *sql.DB) (pages int) {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()

	require.NoError(t, conn.Raw(func(driverConn any) error {
		for _, counter := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
			n, _, err := driverConn.(sqlite.DBStatus).Status(counter, true)
			if err != nil {
				return err
			}
			pages += n
		}
		return nil
	}))
	return pages
}

// The pages that Due reads don't grow with the backlog, whether or not its target has room.
func TestDueCost(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	st, db := openShared(t, filepath.Join(t.TempDir(), "log.db"), nil)
	add := func(target string, from, to, dueMS int) {
		_, err := db.Exec(`WITH RECURSIVE s (n) AS (VALUES (?2) UNION ALL SELECT n + 1 FROM s WHERE n < ?3)
			INSERT INTO intentlog_open_jobs SELECT ?1 || n, 1, CASE n % 3 WHEN 0 THEN 'active' WHEN 1 THEN 'held' ELSE 'pending' END, '', ?1, '', n, ?4 + n FROM s`,
			target, from, to, dueMS)
		require.NoError(t, err)
	}
	var queue store.Queue
	poll := func(want int, room map[string]int) int {
		pagesRead(t, db)
		due, err := st.Due(t.Context(), queue, 10, time.Hour, room)
		require.NoError(t, err)
		require.Len(t, due, want)
		return pagesRead(t, db)
	}
	polls := func() (costs []int) {
		for _, queue = range []store.Queue{store.Enqueued, store.Retries, store.Polls} {
			costs = append(costs,
				poll(0, map[string]int{"throttled": 0, "healthy": 0}), poll(10, map[string]int{"throttled": 0}), poll(10, map[string]int{"throttled": 2}), poll(10, nil))
		}
		return costs
	}

	add("healthy", 1, 300, 1_000_000)
	add("throttled", 1, 1000, 0)
	short := polls()
	add("throttled", 1001, 30_000, 0)
	long := polls()

	t.Logf("pages with a short backlog: %v; with a long one: %v", short, long)
	for i := range short {
		require.Less(t, long[i], 2*short[i])
	}
}

// paidOrders is the file of a log with ended jobs, and the position of its index on (job_id, step).
type paidOrders struct {
	file  []byte
	jobs  []string
	pages []int // offsets in file
}

const pageSize = 4096

func newPaidOrders(t *testing.T) *paidOrders {
	path := filepath.Join(t.TempDir(), "log.db")
	st, db := openShared(t, path, nil)
	p := &paidOrders{}
	for i := range 100 {
		p.jobs = append(p.jobs, fmt.Sprint("order-", i))
		end(t, st, p.jobs[i], 3)
	}

	rows, err := db.Query(`SELECT (pageno - 1) * pgsize FROM dbstat WHERE name = 'sqlite_autoindex_intentlog_job_events_1'`)
	require.NoError(t, err)
	for rows.Next() {
		var offset int
		require.NoError(t, rows.Scan(&offset))
		p.pages = append(p.pages, offset)
	}
	require.NoError(t, rows.Err())
	require.Greater(t, len(p.pages), 1)

	require.NoError(t, st.Close())
	require.NoError(t, db.Close())
	p.file, err = os.ReadFile(path)
	require.NoError(t, err)
	return p
}

// hiddenJobs opens a damaged copy of the log. It returns the jobs that Load shows as new or
// shorter, or that Append or Enqueue would begin again, and how many jobs Load has refused.
func (p *paidOrders) hiddenJobs(t *testing.T, damage func(file []byte)) (hidden []string, refused int) {
	file := slices.Clone(p.file)
	damage(file)
	path := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, os.WriteFile(path, file, 0o600))

	st, db := openShared(t, path, nil)
	defer db.Close()
	defer st.Close()

	for _, job := range p.jobs {
		h, err := st.Load(t.Context(), job)
		if err == nil && h.Events != 3 {
			hidden = append(hidden, job)
		}
		if err == nil {
			continue
		}
		refused++
		require.ErrorIs(t, err, store.ErrCorrupt)
		if refused <= 5 && (next(st, job, 0, active) == nil || enqueueBegins(t.Context(), db, job)) {
			hidden = append(hidden, job)
		}
	}
	return hidden, refused
}

// enqueueBegins reports whether Enqueue takes a job for a new one. It changes nothing.
func enqueueBegins(ctx context.Context, db *sql.DB, job string) (begins bool) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return false
	}
	defer tx.Rollback()

	query, args, _ := sqlitestore.Enqueue(job, "mail", intent.POST("mail", "/", nil))
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return false
	}
	_ = tx.QueryRowContext(ctx, `SELECT count(*) > 0 FROM intentlog_job_events WHERE event_type = 'STARTED'`).Scan(&begins)
	return begins
}

func TestIndexZeroedSector(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	const sector = 512
	p := newPaidOrders(t)

	detected := 0
	for _, page := range p.pages {
		for at := page; at < page+pageSize; at += sector {
			hidden, refused := p.hiddenJobs(t, func(file []byte) { clear(file[at : at+sector]) })
			require.Empty(t, hidden, "sector at byte %d", at)
			detected += min(refused, 1)
		}
	}
	require.Positive(t, detected)
}

// A flipped bit can turn one valid entry into another, so a few cases remain undetected.
func TestIndexFlippedBit(t *testing.T) {
	testenv.Long(t)
	testenv.Sweep(t)
	t.Parallel()
	flips := 100
	if *long {
		flips = 600
	}
	p := newPaidOrders(t)
	random := rand.New(rand.NewPCG(1, 2))

	var silent, detected int
	for range flips {
		at := 0
		for at == 0 || p.file[at] == 0 { // zeros are mostly unused space
			at = p.pages[random.IntN(len(p.pages))] + random.IntN(pageSize)
		}
		hidden, refused := p.hiddenJobs(t, func(file []byte) { file[at] ^= 1 << random.IntN(8) })
		silent += min(len(hidden), 1)
		detected += min(refused, 1)
	}
	t.Logf("of %d flips, %d were detected, and %d hid a job", flips, detected, silent)
	require.LessOrEqual(t, silent, flips/100)
}
