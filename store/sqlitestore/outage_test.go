package sqlitestore_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOutageOfService(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	outage.Run(t, log)
}

func TestRedeliveryAfterFailedWrite(t *testing.T) {
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	outage.Redeliver(t, log)
}

func TestStopReleasesJobs(t *testing.T) {
	t.Parallel()
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	outage.Stop(t, log)
}
