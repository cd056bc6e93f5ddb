package flussstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// jobsOf returns the jobs of entries.
func jobsOf(entries []store.Entry) []string {
	var jobs []string
	for _, e := range entries {
		jobs = append(jobs, e.Job)
	}
	return jobs
}

// The clock of this machine may be wrong.
func TestDueByLogClock(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		_, err := st.Append(t.Context(), "job", store.Head{}, call("job", store.Head{}), store.Index{Wait: time.Hour})
		require.NoError(t, err)
		for _, st := range []*flussstore.Store{st, another(t, fake)} {
			st.SetIndexer(func(*store.History) (store.Index, error) { return store.Index{Wait: time.Hour}, nil })
			due, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
			require.NoError(t, err)
			require.Empty(t, due)
		}
		time.Sleep(time.Hour)
		fresh := another(t, fake)
		fresh.SetIndexer(func(*store.History) (store.Index, error) { return store.Index{Wait: time.Hour}, nil })
		due, err := fresh.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"job"}, jobsOf(due), "a store that was just opened knows the time too")
	})
}

func TestListWithoutBarrier(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		_, err := st.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		other := another(t, fake)
		for n := range 5 {
			begin(t, other, jobIn(n%2, n))
			appends := fake.Count(wire.API_PRODUCE_LOG)
			open, err := st.List(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Len(t, open, n+1)
			h, err := st.View(t.Context(), jobIn(n%2, n))
			require.NoError(t, err)
			require.EqualValues(t, 2, h.Events)
			require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG))
		}
	})
}

func TestDueLeaderlessBucket(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		dead := jobIn(1, 0)
		sound := jobIn(0, 0)
		begin(t, st, dead)
		begin(t, st, sound)
		_, err := st.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		fake.Move(logPath, 1, -1)
		fresh := another(t, fake)
		began := time.Now()
		for i, st := range []*flussstore.Store{st, fresh} {
			_, err := st.Load(t.Context(), sound)
			require.NoError(t, err)
			begin(t, st, jobIn(0, i+1))
			due, err := st.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
			require.NoError(t, err)
			require.Contains(t, jobsOf(due), jobIn(0, i+1))
		}
		open, err := st.List(t.Context(), store.Filter{Contains: dead})
		require.NoError(t, err)
		require.Len(t, open, 1, "it was followed before")
		_, err = st.View(t.Context(), dead)
		require.NoError(t, err)
		require.Less(t, time.Since(began), 5*time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = fresh.List(ctx, store.Filter{})
		require.Error(t, err, "it may have jobs")
		fake.Move(logPath, 1, 0)
		open, err = fresh.List(t.Context(), store.Filter{Contains: dead})
		require.NoError(t, err)
		require.Len(t, open, 1)
	})
}

func TestDueIndexerError(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, "job")
		other := another(t, fake)
		other.SetIndexer(func(*store.History) (store.Index, error) { return store.Index{}, errors.New("no key") })
		due, err := other.Due(t.Context(), store.Enqueued, 9, time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"job"}, jobsOf(due))
	})
}

// Silence is measured on the reader's own clock, from when it first read the last heartbeat.
func TestHeartbeatSilence(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		other := another(t, fake)
		beat := func(st *flussstore.Store, id string) []store.Incarnation {
			others, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "worker", ID: id, Note: "of " + id})
			require.NoError(t, err)
			for i := range others {
				others[i].Silent = others[i].Silent.Round(time.Second)
			}
			return others
		}
		beat(other, "2")
		time.Sleep(time.Hour)
		require.Equal(t, []store.Incarnation{{Worker: "worker", ID: "2"}}, beat(st, "1"), "it may just have begun")
		time.Sleep(time.Minute)
		require.Equal(t, time.Minute, beat(st, "1")[0].Silent)
		beat(other, "2")
		require.Equal(t, []store.Incarnation{{Worker: "worker", ID: "2", Note: "of 2"}}, beat(st, "1"))
		time.Sleep(8 * 24 * time.Hour)
		require.Empty(t, beat(st, "1"), "it has expired")
	})
}

// The coordinator has missed the creation of the table of heartbeats.
func TestHeartbeatTableWithoutLeader(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		_, err := st.Heartbeat(t.Context(), store.Incarnation{ID: "one"})
		require.NoError(t, err)
		fake.Forget(sidePath(fake, "heartbeats"))
		_, err = another(t, fake).Heartbeat(t.Context(), store.Incarnation{ID: "two"})
		require.ErrorIs(t, err, flussstore.ErrNoLeader)
	})
}
