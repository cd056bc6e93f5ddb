package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

func openLog(t *testing.T) *Store {
	t.Helper()
	s, err := Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// put appends one event to a job that has the given number of events.
func put(s *Store, job string, has int32, detail string) error {
	id := func(step int32) string { return fmt.Sprintf("%s/1.call/%d", job, step) }
	after := store.Head{}
	if has > 0 {
		after = store.Head{Events: has, Last: id(has)}
	}
	e := store.Event{JobID: job, EventID: id(has + 1), Attempt: 1, Step: has + 1, Type: store.Started, Detail: detail}
	_, err := s.Append(context.Background(), job, after, []store.Event{e}, store.Index{})
	return err
}

func count(t *testing.T, s *Store, job string) int32 {
	t.Helper()
	h, err := s.Load(t.Context(), job)
	require.NoError(t, err)
	return h.Events
}

// appendThen appends an event to a job and calls fn in the same transaction.
func appendThen(s *Store, job string, fn func(c *conn) error) error {
	return s.write(context.Background(), 0, func(c *conn) error {
		e := store.Event{JobID: job, EventID: job + "/1.call/1", Attempt: 1, Step: 1, Type: store.Started}
		if _, err := s.add(c, job, store.Head{}, []store.Event{e}, []int64{e.Checksum()}, store.Index{}); err != nil {
			return err
		}
		return fn(c)
	})
}

// failing makes a statement fail each time that it runs.
func failing(c *conn, sql string) {
	const broken = `SELECT abs(-9223372036854775807 - 1)`
	c.query(broken)
	if r := c.prepared[sql]; r != nil {
		sqlite3.Xsqlite3_finalize(c.tls, r.p)
	}
	c.prepared[sql] = c.prepared[broken]
	delete(c.prepared, broken)
}

func TestAppendInDoubt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		sabotage func(c *conn) error
		stored   int32
	}{
		{"commit_fails", func(c *conn) error { failing(c, "COMMIT"); return nil }, 0},
		{"commit_fails_but_is_stored", func(c *conn) error { c.run("COMMIT"); return nil }, 1},
		{"rollback_fails", func(c *conn) error { failing(c, "ROLLBACK"); return errors.New("roll back") }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := openLog(t)
			require.NoError(t, put(s, "before", 0, ""))
			require.Error(t, appendThen(s, "job", c.sabotage))
			require.NotNil(t, s.poisoned.Load())
			require.Equal(t, c.stored, count(t, s, "job"), "the next call finds out")
			require.Nil(t, s.poisoned.Load())
			require.NoError(t, put(s, "job", c.stored, ""))
			require.NoError(t, put(s, "before", 1, ""))
			require.NoError(t, s.Verify(t.Context()))
		})
	}
}

func TestReopenBlockedByReader(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	require.NoError(t, put(s, "job", 0, ""))
	reader, err := s.connectReader() // like that of another process
	require.NoError(t, err)
	require.Error(t, appendThen(s, "doubt", func(c *conn) error { failing(c, "COMMIT"); return nil }))
	for range 2 {
		_, err := s.Load(t.Context(), "doubt")
		require.ErrorIs(t, err, store.ErrPoisoned)
		require.ErrorIs(t, put(s, "job", 1, ""), store.ErrPoisoned)
		h, err := s.View(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, int32(1), h.Events)
	}
	require.NoError(t, reader.close())
	require.Eventually(t, func() bool { return put(s, "job", 1, "") == nil }, 20*time.Second, 10*time.Millisecond)
	require.Equal(t, int32(0), count(t, s, "doubt"))
}

func TestReopenLostEvents(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	require.NoError(t, Backup(t.Context(), s.Path(), s.Path()+"-copy"))
	require.NoError(t, put(s, "job", 0, ""))
	require.NoError(t, os.Rename(s.Path()+"-copy", s.Path()))
	require.ErrorIs(t, put(s, "job", 1, ""), store.ErrLogRegressed)
	_, err := s.Load(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrPoisoned)
	require.ErrorIs(t, err, store.ErrLogRegressed)
}

func TestAppendDiskFull(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	limit := func(pages int) {
		require.NoError(t, s.write(t.Context(), 0, func(c *conn) error {
			c.run(fmt.Sprintf("PRAGMA max_page_count=%d", pages))
			return nil
		}))
	}
	require.NoError(t, put(s, "job", 0, ""))
	limit(1) // SQLite raises it to the current size
	large := strings.Repeat("x", 100_000)
	for range 3 {
		err := put(s, "large", 0, large)
		require.True(t, hasCode(err, sqlite3.SQLITE_FULL), "%v", err)
		require.Nil(t, s.poisoned.Load())
		require.Equal(t, int32(0), count(t, s, "large"))
	}
	require.NoError(t, put(s, "job", 1, ""), "there is still room for it")
	limit(1 << 20)
	require.NoError(t, put(s, "large", 0, large))
	require.NoError(t, s.Verify(t.Context()))
}

func TestCommitOneWriteFails(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	held, release := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		s.write(context.Background(), 0, func(c *conn) error {
			close(held)
			<-release
			c.run("PRAGMA max_page_count=1")
			return nil
		})
	})
	<-held
	errs := make([]error, 8)
	for i := range errs {
		wg.Go(func() {
			detail := ""
			if i == 3 {
				detail = strings.Repeat("x", 100_000)
			}
			errs[i] = put(s, fmt.Sprint("job-", i), 0, detail)
		})
	}
	require.Eventually(t, func() bool { return len(s.queue) == len(errs) }, 20*time.Second, time.Millisecond)
	close(release)
	wg.Wait()
	for i, err := range errs {
		require.Equal(t, i == 3, err != nil, "%d: %v", i, err)
	}
	require.NoError(t, s.Verify(t.Context()))
}

func TestAppendFileLocked(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	require.NoError(t, s.write(t.Context(), 0, func(c *conn) error { c.run("PRAGMA busy_timeout=1"); return nil }))
	other, err := openConn(s.Path(), sqlite3.SQLITE_OPEN_READWRITE)
	require.NoError(t, err)
	defer other.close()
	other.run("BEGIN IMMEDIATE")
	require.NoError(t, other.err)
	require.True(t, hasCode(put(s, "job", 0, ""), sqlite3.SQLITE_BUSY))
	require.Nil(t, s.poisoned.Load())
	other.run("ROLLBACK")
	require.NoError(t, put(s, "job", 0, ""))
}

func TestLoadAfterCanceledAppend(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	stored, lost := 0, 0
	for n := range 400 {
		job := fmt.Sprint("job-", n)
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.Int64N(int64(time.Millisecond))))
		e := store.Event{JobID: job, EventID: "e", Attempt: 1, Step: 1, Type: store.Started}
		_, err := s.Append(ctx, job, store.Head{}, []store.Event{e}, store.Index{})
		cancel()
		has := count(t, s, job)
		require.NoError(t, s.write(t.Context(), 0, func(*conn) error { return nil }))
		require.Equal(t, has, count(t, s, job), "nothing arrives later")
		if err == nil {
			require.Equal(t, int32(1), has)
		} else if has == 1 {
			stored++
		} else {
			lost++
		}
	}
	t.Logf("canceled appends: %d stored, %d not stored", stored, lost)
}

func TestAppendClockSetBack(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	require.NoError(t, put(s, "job", 0, ""))
	future := time.Now().Add(time.Hour).UnixMilli()
	require.NoError(t, s.write(t.Context(), 0, func(*conn) error { // as if the clock had been set back
		p := s.jobs["job"]
		p.commitMS = future
		s.jobs["job"] = p
		return nil
	}))
	require.NoError(t, put(s, "job", 1, ""))
	require.NoError(t, s.Close())
	s, err := Open(t.Context(), s.Path(), nil)
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, put(s, "job", 2, ""))
	require.NoError(t, put(s, "other", 0, ""))
	h, err := s.Load(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, future, h.Records[2].CommitMS)
	h, err = s.Load(t.Context(), "other")
	require.NoError(t, err)
	require.Less(t, h.Records[0].CommitMS, future)
}

// The query planner has no statistics, so the queries must name their indexes.
func TestQueryPlans(t *testing.T) {
	t.Parallel()
	s := openLog(t)
	require.NoError(t, s.view(t.Context(), func(c *conn) error {
		for sql, index := range map[string]string{
			selectList: "COVERING INDEX open_jobs_since", selectGroups: "COVERING INDEX open_jobs_held",
			selectDue: "COVERING INDEX open_jobs_due", selectResolved: "INDEX job_events_resolved",
		} {
			plan := ""
			for r := c.query("EXPLAIN QUERY PLAN " + sql); r.next(); {
				plan += r.text(3) + "\n"
			}
			require.Contains(t, plan, "USING "+index)
			require.NotContains(t, plan, "B-TREE FOR GROUP BY")
		}
		return nil
	}))
}
