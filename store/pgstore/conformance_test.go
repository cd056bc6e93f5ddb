package pgstore_test

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/storetest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	s := share(t)
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		return harness(t, asRole(s.URL("postgres")), &pgstore.Options{Schema: migrate(t, s)})
	})
}

func harness(t *testing.T, url string, opts *pgstore.Options) storetest.Harness {
	t.Helper()
	open := func() (store.Store, error) { return pgstore.Open(t.Context(), url, opts) }
	st, err := open()
	require.NoError(t, err)
	return storetest.Harness{Store: st, Reopen: open, Another: open}
}

func TestConformanceThroughPgBouncer(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := run(t)
	url := asRole(s.Bouncer(t, "postgres", role))
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		return harness(t, url, &pgstore.Options{Schema: migrate(t, s), PgBouncer: true})
	})
}

// TestConformanceOnYourServer uses the database at INTENTLOG_POSTGRES_URL, in schemas that it drops
// afterward.
func TestConformanceOnYourServer(t *testing.T) {
	url := os.Getenv("INTENTLOG_POSTGRES_URL")
	if url == "" {
		t.Skip("runs only with INTENTLOG_POSTGRES_URL")
	}

	storetest.Run(t, func(t *testing.T) storetest.Harness {
		schema := "intentlog_test_" + strings.ToLower(rand.Text())
		require.NoError(t, pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Schema: schema}))
		c := connect(t, url)
		t.Cleanup(func() {
			_, err := c.Exec(context.Background(), "DROP SCHEMA "+schema+" CASCADE")
			require.NoError(t, err)
		})
		return harness(t, url, &pgstore.Options{Schema: schema, UnsafeNoFsync: true})
	})
}
