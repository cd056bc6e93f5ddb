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

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/testenv"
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
		`SELECT attempt, step, event_type, action_id FROM intentlog_job_events WHERE job_id = 'job-2' ORDER BY step DESC`))
	require.NoError(t, next(st, "job-2", 2, store.Index{State: store.Held, Worker: "worker-1", Target: "bank"}))
	require.Equal(t, "3 held worker-1 bank", query(t, path, `SELECT step, state, worker, target FROM intentlog_open_jobs WHERE job_id = 'job-2'`))
	e := history("job-2", 1)[0]
	require.Equal(t, fmt.Sprintf("%s %s 1 1 %s %s %s %d %s", e.JobID, e.EventID, e.Type, e.ActionID, e.PayloadDigest, e.EmittedAtMS, e.Detail),
		query(t, path, `SELECT job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, detail
			FROM intentlog_job_events WHERE job_id = 'job-2' AND step = 1`))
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
		_, err = ro.Due(t.Context(), store.Retries, 1, time.Hour, nil)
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
	stop := make(chan struct{})
	stopped := make(chan struct{})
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

// Each damage is noticed, stops no other job, and can be purged.
func TestLoadCorruptRows(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	const events = "intentlog_job_events"
	for _, damage := range []string{
		"DELETE FROM " + events + " WHERE job_id = 'job' AND step = 1",
		"DELETE FROM " + events + " WHERE job_id = 'job' AND step = 2",
		"DELETE FROM " + events + " WHERE job_id = 'job' AND step = 3",
		"UPDATE " + events + " SET detail = detail || ' ' WHERE step = 2",
		"UPDATE " + events + " SET event_id = action_id, action_id = event_id WHERE step = 2",
		"UPDATE " + events + " SET commit_ms = commit_ms * 2 WHERE step = 2",
		"UPDATE " + events + " SET attempt = 'x' WHERE step = 2",
		"UPDATE " + events + " SET attempt = 2, emitted_at_ms = emitted_at_ms - 1 WHERE step = 2",
		"UPDATE " + events + " SET ends = NOT ends WHERE step = 3",
		"REPLACE INTO intentlog_open_jobs VALUES ('job', 2, 'active', '', '', '', 0, 0)",
	} {
		for name, index := range map[string]store.Index{"open": active, "ended": over} {
			t.Run(name+"/"+damage, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "log.db")
				st := open(t, path, nil)
				add(t, st, "job", 2)
				require.NoError(t, next(st, "job", 2, index))
				add(t, st, "other", 1)
				require.NoError(t, shell(path, damage))
				_, err := st.Load(t.Context(), "job")
				require.ErrorIs(t, err, store.ErrCorrupt)
				require.Error(t, next(st, "job", 0, active), "it is no new job")
				require.ErrorContains(t, st.Verify(t.Context()), `job "job"`)
				require.Len(t, load(t, st, "other"), 1)

				require.NoError(t, st.Purge(t.Context(), "job"))
				h, err := st.Load(t.Context(), "job")
				require.NoError(t, err)
				require.Zero(t, h.Events)
				require.False(t, h.Deleted.After(h.Now))
				_ = storeadmin.Of(st).Reindex(t.Context(), func(store.History) (store.Index, error) { return active, nil }) // it may report a lost event
				require.NoError(t, st.Verify(t.Context()))
			})
		}
	}
}

func TestLoadOpenJobLost(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"intentlog_job_events", "intentlog_open_jobs"} {
		path := filepath.Join(t.TempDir(), "log.db")
		st := open(t, path, nil)
		add(t, st, "job", 2)
		require.NoError(t, shell(path, "DELETE FROM "+table))
		_, err := st.Load(t.Context(), "job")
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.ErrorIs(t, next(st, "job", 0, active), store.ErrCorrupt)
		require.ErrorIs(t, st.Delete(t.Context(), "job"), store.ErrJobOpen)
		require.ErrorContains(t, st.Verify(t.Context()), `job "job"`)
		require.NoError(t, st.Purge(t.Context(), "job"))
		require.NoError(t, st.Verify(t.Context()))
	}
}

func TestVerifyEndedJobLost(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	end(t, st, "job", 3)
	require.NoError(t, shell(path, "DELETE FROM intentlog_job_events"))
	require.ErrorContains(t, st.Verify(t.Context()), "the log has 0 events, want 3")
	require.ErrorIs(t, storeadmin.Of(st).Reindex(t.Context(), nil), store.ErrCorrupt, "it reports the loss once")
	require.NoError(t, st.Verify(t.Context()))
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
	require.NoError(t, shell(path, `DELETE FROM intentlog_open_jobs WHERE job_id < 'held-3'; UPDATE intentlog_open_jobs SET reason = 'x', state = 'x';
		INSERT INTO intentlog_open_jobs VALUES ('ended-1', 2, 'active', '', '', '', 0, 0); UPDATE intentlog_job_events SET ends = 0 WHERE job_id = 'ended-2'`))

	mine := errors.New("derive failed")
	require.ErrorIs(t, storeadmin.Of(st).Reindex(t.Context(), func(store.History) (store.Index, error) { return over, mine }), mine)
	require.NoError(t, storeadmin.Of(st).Reindex(t.Context(), derive))
	require.NoError(t, st.Verify(t.Context()))
	got, err := st.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Equal(t, want, got)

	require.NoError(t, next(st, "held-7", 1, held))
	require.NoError(t, shell(path, "DELETE FROM intentlog_job_events WHERE job_id = 'held-7' AND step = 2"))
	require.ErrorContains(t, storeadmin.Of(st).Reindex(t.Context(), derive), "held-7")
	_, err = st.Load(t.Context(), "held-7")
	require.ErrorIs(t, err, store.ErrCorrupt, "the loss is not hidden")
	require.Len(t, load(t, st, "held-8"), 1, "the others are there")
}

func TestDueDamagedRow(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "damaged", 1)
	add(t, st, "job", 1)
	require.NoError(t, shell(path, "UPDATE intentlog_open_jobs SET state = 'x' WHERE job_id = 'damaged'"))
	due, err := st.Due(t.Context(), store.Retries, 9, time.Hour, nil)
	require.NoError(t, err)
	require.Len(t, due, 1)
}

func TestAppendClockSetBack(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	add(t, st, "job", 1)
	require.NoError(t, shell(path, "UPDATE intentlog_job_events SET commit_ms = commit_ms + 3600000, checksum = checksum + 3600000"))
	require.NoError(t, next(st, "job", 1, active))
	add(t, st, "other", 1)
	records := load(t, st, "job")
	require.Equal(t, records[0].CommitMS, records[1].CommitMS)
	require.Less(t, load(t, st, "other")[0].CommitMS, records[0].CommitMS)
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
