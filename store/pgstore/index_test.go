package pgstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// The buffers that Due reads don't grow with the backlog, whether or not its target has
// room. The store makes its plans while the log is empty, as it does after a first deployment.
func TestDueCost(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t, "autovacuum = off", "shared_preload_libraries = 'pg_stat_statements'")
	url := s.URL("postgres")
	schema := migrate(t, s)
	exec(t, url, "CREATE EXTENSION pg_stat_statements")
	c := connect(t, url)

	st, err := pgstore.Open(t.Context(), url+"&pool_max_conns=1", &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()

	add := func(target string, from, to, dueMS int) {
		exec(t, url, fmt.Sprintf(`INSERT INTO %[1]q.open_jobs
			SELECT '%[2]s' || n, 1, 1, 0, n, %[5]d + n, (ARRAY['active', 'held', 'pending'])[1 + n %% 3], '', '%[2]s', '' FROM generate_series(%[3]d, %[4]d) n`,
			schema, target, from, to, dueMS))
	}
	var queue store.Queue
	poll := func(want int, room map[string]int) (buffers int) {
		exec(t, url, "SELECT pg_stat_statements_reset()")
		due, err := st.Due(t.Context(), queue, 10, time.Hour, room)
		require.NoError(t, err)
		require.Len(t, due, want)

		const sum = `SELECT sum(shared_blks_hit + shared_blks_read)::int FROM pg_stat_statements WHERE strpos(query, 'open' || '_jobs') > 0`
		require.NoError(t, c.QueryRow(t.Context(), sum).Scan(&buffers))
		return buffers
	}
	polls := func() (costs []int) {
		for _, queue = range []store.Queue{store.Enqueued, store.Retries, store.Polls} {
			costs = append(costs,
				poll(0, map[string]int{"throttled": 0, "healthy": 0}), poll(10, map[string]int{"throttled": 0}), poll(10, map[string]int{"throttled": 2}), poll(10, nil))
		}
		return costs
	}

	poll(0, nil)
	poll(0, map[string]int{"throttled": 0})
	add("healthy", 1, 300, 1_000_000)
	add("throttled", 1, 1000, 0)
	short := polls()
	add("throttled", 1001, 100_000, 0)
	long := polls()
	exec(t, url, "ANALYZE")
	polls() // makes new plans
	analyzed := polls()

	t.Logf("buffers with a short backlog: %v; with a long one: %v; after ANALYZE: %v", short, long, analyzed)
	for i := range short {
		require.Less(t, long[i], 3*short[i])
		require.Less(t, analyzed[i], 3*short[i])
	}
}
