package pgstore_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// limitedURL returns the URL of a new role that may have n connections, with a pool of one reader.
func limitedURL(t *testing.T, s *pgtest.Server, n int) string {
	t.Helper()
	name := fmt.Sprint("limited", serial.Add(1))
	exec(t, s.URL("postgres"), fmt.Sprintf("CREATE ROLE %s LOGIN CONNECTION LIMIT %d IN ROLE %s", name, n, role))
	return strings.Replace(s.URL("postgres"), "postgres@", name+"@", 1) + "&pool_max_conns=1"
}

// The role has room for the writer and the reader, but not for the checks as well.
func TestChecksGiveWayAtConnectionLimit(t *testing.T) {
	t.Parallel()
	const callers = 64
	s := share(t)
	st := open(t, limitedURL(t, s, 3), migrate(t, s))
	all := func(do func(job string) error) {
		var calls sync.WaitGroup
		for i := range callers {
			calls.Go(func() { assert.NoError(t, do(fmt.Sprint("order-", i))) })
		}
		calls.Wait()
	}

	// The checks are the first to ask for connections.
	all(func(job string) error { return confirm(t.Context(), st, job, store.Head{}) })

	// A repeated call has to read its job.
	var b payee
	for range 2 {
		all(func(job string) error { return b.pay(t.Context(), st, job) })
	}
	require.EqualValues(t, callers, b.paid.Load())
}

func TestConnectionLimitIsExplained(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	url := limitedURL(t, s, 1)
	st := open(t, url, schema)

	_, openErr := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema})
	for _, err := range []error{openErr, confirm(t.Context(), st, "job", store.Head{})} {
		assert.ErrorContains(t, err, "too many connections for role")
		assert.ErrorContains(t, err, "raise its CONNECTION LIMIT")
	}
}
