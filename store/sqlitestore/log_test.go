package sqlitestore_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestQueryFromShell(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job-1", 1)
	add(t, st, "job-2", 2)
	require.Equal(t, "1 2 ACTION_REQUESTED job-2/charge", query(t, path,
		`SELECT attempt, step, event_type, action_id FROM job_events WHERE job_id = 'job-2' ORDER BY step DESC`))
	require.NoError(t, next(st, "job-2", 2, store.Index{State: store.Held, Worker: "worker-1", Target: "bank"}))
	require.Equal(t, "3 1 worker-1 bank", query(t, path, `SELECT events, state, worker, target FROM open_jobs WHERE job_id = 'job-2'`))
	e := history("job-2", 1)[0]
	require.Equal(t, fmt.Sprintf("%s %s 1 1 %s %s %s %d %s", e.JobID, e.EventID, e.Type, e.ActionID, e.PayloadDigest, e.EmittedAtMS, e.Detail),
		query(t, path, `SELECT `+strings.Join(store.Columns[:], ", ")+` FROM job_events WHERE job_id = 'job-2' AND step = 1`))
}

func TestOpenReadOnly(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	end(t, st, "ended", 2)
	ro := open(t, path, &sqlitestore.Options{ReadOnly: true})
	for n := range 3 {
		require.NoError(t, next(st, "job", n, active))
		require.Len(t, load(t, ro, "job"), n+1)
		require.Len(t, load(t, ro, "ended"), 2)
	}
	require.NoError(t, st.Close())
	for _, ro := range []*sqlitestore.Store{ro, open(t, path, &sqlitestore.Options{ReadOnly: true})} {
		require.Len(t, load(t, ro, "job"), 3)
		page, err := ro.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Len(t, page, 1)
		groups, err := ro.Count(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.Len(t, groups, 1)
		jobs := 0
		require.NoError(t, ro.Scan(t.Context(), true, func(store.History) error { jobs++; return nil }))
		require.Equal(t, 2, jobs)
		require.NoError(t, ro.Verify(t.Context()))

		require.ErrorIs(t, next(ro, "job", 3, active), store.ErrReadOnly)
		require.ErrorIs(t, ro.Delete(t.Context(), "ended"), store.ErrReadOnly)
		_, err = ro.Due(t.Context(), 1, time.Hour, nil)
		require.ErrorIs(t, err, store.ErrReadOnly)
		_, err = ro.Heartbeat(t.Context(), store.Incarnation{ID: "1"})
		require.ErrorIs(t, err, store.ErrReadOnly)
	}
}

// intentctl opens the log while a worker writes to it.
func TestOpenReadOnlyDuringAppends(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for n := 0; ; n++ {
			select {
			case <-stop:
				return
			default:
			}
			if err := next(st, fmt.Sprint("job-", n), 0, over); err != nil {
				t.Error(err)
				return
			}
			if err := st.Delete(t.Context(), fmt.Sprint("job-", n-n%3)); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	for range 200 {
		ro, err := sqlitestore.Open(t.Context(), path, &sqlitestore.Options{ReadOnly: true})
		if err == nil {
			ro.AwaitCount()
			_, err = ro.Load(t.Context(), "none")
			err = errors.Join(err, ro.Close())
		}
		if err != nil {
			t.Error(err)
			break
		}
	}
	close(stop)
	<-stopped
	require.NoError(t, st.Verify(t.Context()))
}

func TestLoadCorruptRows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		damage string
		want   error // of Load, or of Open
		unseen bool  // by Load
	}{
		{"DELETE FROM job_events WHERE seq = 1", store.ErrCorrupt, false},
		{"DELETE FROM job_events WHERE seq = 2", store.ErrCorrupt, false},
		{"DELETE FROM job_events WHERE seq > 3", store.ErrCorrupt, true},
		{"DELETE FROM job_events", store.ErrCorrupt, false},
		{"UPDATE job_events SET detail = detail || ' ' WHERE seq = 2", store.ErrCorrupt, false},
		{"UPDATE job_events SET event_id = action_id, action_id = event_id WHERE seq = 2", store.ErrCorrupt, false},
		{"UPDATE job_events SET commit_ms = commit_ms + 1 WHERE seq = 2", store.ErrCorrupt, false},
		{"UPDATE job_events SET before = 0 WHERE seq = 3", store.ErrCorrupt, false},
		{"DELETE FROM ended_jobs", store.ErrCorrupt, false},
		{"UPDATE ended_jobs SET job_id = 'x'", store.ErrCorrupt, false},
		{"UPDATE ended_jobs SET last = 2", store.ErrCorrupt, false},
		{"DELETE FROM open_jobs", store.ErrCorrupt, true},
		{"UPDATE open_jobs SET events = 2", store.ErrCorrupt, true},
		{"INSERT INTO job_events SELECT 99, 0, commit_ms, open, ended, checksum, 'x', 'x', 1, 1, 'x', '', '', 0, '', '' FROM job_events WHERE seq = 1", store.ErrCorrupt, false},
	} {
		t.Run(c.damage, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log.db")
			st := open(t, path, nil)
			end(t, st, "job", 3)
			add(t, st, "other", 1)
			require.NoError(t, st.Close())
			require.NoError(t, shell(path, c.damage))
			st, err := sqlitestore.Open(t.Context(), path, nil)
			if err == nil {
				defer st.Close()
				st.AwaitCount()
				require.ErrorIs(t, st.Verify(t.Context()), c.want)
				_, err = st.Load(t.Context(), "job")
				if c.unseen {
					require.NoError(t, err, "this job is intact")
					_, err = st.Load(t.Context(), "other")
				}
			}
			require.ErrorIs(t, err, c.want)
		})
	}
}

func TestReindex(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	held := store.Index{State: store.Held, Target: "bank", Reason: "why", Wait: store.Never}
	derive := func(h store.History) (store.Index, error) {
		if strings.HasPrefix(h.Job, "held") {
			return held, nil
		}
		return over, nil
	}
	for i := range 20 {
		end(t, st, fmt.Sprint("ended-", i), 3)
		require.NoError(t, next(st, fmt.Sprint("held-", i), 0, held))
	}
	want, err := st.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.ErrorIs(t, sqlitestore.Reindex(t.Context(), path, derive), store.ErrLocked)
	require.NoError(t, st.Close())

	require.NoError(t, shell(path, "DELETE FROM ended_jobs WHERE job_id < 'ended-3'; UPDATE open_jobs SET reason = 'x', job_id = job_id || 'x'"))
	st = open(t, path, nil)
	st.AwaitCount()
	require.ErrorIs(t, next(st, "new", 0, active), store.ErrCorrupt, "it may be a lost job")
	require.NoError(t, st.Close())

	mine := errors.New("derive failed")
	require.ErrorIs(t, sqlitestore.Reindex(t.Context(), path, func(store.History) (store.Index, error) { return over, mine }), mine)
	require.NoError(t, sqlitestore.Reindex(t.Context(), path, derive))
	st = open(t, path, nil)
	require.NoError(t, st.Verify(t.Context()))
	got, err := st.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.ErrorIs(t, next(st, "ended-1", 0, active), store.ErrConflict)
	require.NoError(t, next(st, "new", 0, active))
	require.NoError(t, st.Close())

	require.NoError(t, shell(path, "UPDATE job_events SET detail = '' WHERE job_id = 'held-7'"))
	require.ErrorContains(t, sqlitestore.Reindex(t.Context(), path, derive), "held-7")
	st = open(t, path, nil)
	_, err = st.Load(t.Context(), "held-7")
	require.ErrorIs(t, err, store.ErrCorrupt)
	require.Len(t, load(t, st, "held-8"), 1, "the others are there")
}

func TestDeleteOverwrites(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	for i := range 50 {
		end(t, st, fmt.Sprintf("job-%02d", i), 3)
	}
	require.NoError(t, st.Delete(t.Context(), "job-07", "job-49"))
	require.NoError(t, st.Close())
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(text), "job-08")
	require.NotContains(t, string(text), "job-07")
	require.NotContains(t, string(text), "job-49")
}

func TestDeleteNewestJob(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	end(t, st, "job", 3)
	require.NoError(t, st.Delete(t.Context(), "job"))
	for range 2 {
		require.NoError(t, st.Close())
		st = open(t, path, nil)
		st.AwaitCount()
		require.Empty(t, load(t, st, "job"))
	}
	end(t, st, "job", 2)
	require.Equal(t, "4", query(t, path, "SELECT min(seq) FROM job_events"), "a seq is never reused")
	require.NoError(t, st.Verify(t.Context()))
}

func TestExpireInBatches(t *testing.T) {
	t.Parallel()
	st := open(t, filepath.Join(t.TempDir(), "log.db"), nil)
	const jobs = 1000
	var wg sync.WaitGroup
	for i := range jobs {
		wg.Go(func() {
			index := over
			if i%4 == 0 {
				index = active
			}
			if err := next(st, fmt.Sprint("job-", i), 0, index); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	appended := time.Now().UnixMilli() // any of the jobs may have been the last
	require.Eventually(t, func() bool { return time.Now().UnixMilli() > appended }, time.Minute, time.Millisecond)
	var steps []int
	for n := -1; n != 0; {
		var err error
		n, err = st.Expire(t.Context(), 0)
		require.NoError(t, err)
		steps = append(steps, n)
	}
	require.Equal(t, []int{200, 200, 200, 150, 0}, steps)
	n, err := st.Expire(t.Context(), 0)
	require.NoError(t, err)
	require.Zero(t, n)
	require.NoError(t, st.Verify(t.Context()))
}
