package flussstore_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// Due succeeds as long as one bucket can be read, so only the store knows that the jobs of another
// aren't being recovered.
func TestOutageGetsLouder(t *testing.T) {
	t.Parallel()
	withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
		var logged strings.Builder
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{
			Create: true, Buckets: 2, Dial: fake.Dial, Retention: time.Hour, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
		})
		begin(t, st, jobIn(0, 0))
		begin(t, st, jobIn(1, 0))
		_, err := st.Due(t.Context(), store.Enqueued, 10, time.Minute, nil)
		require.NoError(t, err)

		fake.Stop(1)
		for end := time.Now().Add(50 * time.Minute); time.Now().Before(end); time.Sleep(10 * time.Second) {
			_, err = st.Due(t.Context(), store.Enqueued, 10, time.Minute, nil)
			require.NoError(t, err)
		}
		fake.Start(1)
		require.NoError(t, st.Close())

		require.Contains(t, logged.String(), `level=ERROR msg="could not read a bucket; its jobs are not being recovered"`)
		require.Contains(t, logged.String(), `level=ERROR msg="could not renew checkpoints or delete expired jobs; will retry"`)
		require.LessOrEqual(t, strings.Count(logged.String(), "\n"), 10, logged.String())
	})
}

// A large log takes seconds to read. Here the first fetches are slow instead.
func TestSlowStartIsSilent(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, writer *flussstore.Store) {
		begin(t, writer, "job")
		require.NoError(t, writer.Checkpoint(t.Context()))

		var logged strings.Builder
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Dial: fake.Dial, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		st.SetIndexer(func(*store.History) (store.Index, error) { return store.Index{}, nil })

		begun := time.Now()
		fake.SetHook(func(r flusstest.Request) flusstest.Action {
			if r.API != wire.API_FETCH_LOG {
				return flusstest.Action{}
			}
			return flusstest.Action{Delay: max(3*time.Second-time.Since(begun), 0)}
		})

		var jobs []string
		for range 8 {
			due, err := st.Due(t.Context(), store.Enqueued, 10, time.Minute, nil)
			require.NoError(t, err)
			jobs = append(jobs, jobsOf(due)...)
			time.Sleep(time.Second)
		}
		require.Equal(t, []string{"job"}, jobs)
		require.Empty(t, logged.String())
	})
}

func TestOutageAtStartIsReported(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		begin(t, st, "job")
		fake.Stop(0)
		fake.Stop(1)
		for begun := time.Now(); time.Since(begun) < 5*time.Minute; time.Sleep(time.Second) {
			_, err := st.Due(t.Context(), store.Enqueued, 10, time.Minute, nil)
			if time.Since(begun) > time.Minute {
				require.Error(t, err, "the error must last, even while the store is trying again")
			}
		}

		fake.Start(0)
		fake.Start(1)
		require.Eventually(t, func() bool {
			due, _ := st.Due(t.Context(), store.Enqueued, 10, time.Minute, nil)
			return len(due) == 1
		}, 15*time.Second, time.Second)
	})
}
