package flussstore_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// Due succeeds as long as one bucket can be read, so only the store knows that the jobs of another aren't
// being recovered.
func TestOutageGetsLouder(t *testing.T) {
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
