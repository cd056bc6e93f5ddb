package pgstore_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// gates replaces a log's barrier with one that counts its calls, and makes the first few wait until
// the test opens their gate. A statement that waits there has already taken its snapshot.
type gates struct {
	t        *testing.T
	admin    *pgx.Conn
	sequence string
}

func closeGates(t *testing.T, url, schema string, n int) *gates {
	t.Helper()
	g := &gates{t: t, admin: connect(t, url), sequence: fmt.Sprintf("%q.barriers", schema)}
	exec(t, url, fmt.Sprintf(`CREATE SEQUENCE %[1]s;
		CREATE OR REPLACE FUNCTION %[2]q.barrier() RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET lock_timeout = 0 AS $$
		DECLARE me regclass := $name$%[1]s$name$;
		BEGIN PERFORM pg_advisory_xact_lock_shared(me::int, nextval(me)::int); RETURN true; END $$`, g.sequence, schema))

	_, err := g.admin.Exec(t.Context(), "SELECT pg_advisory_lock($1::text::regclass::int, n) FROM generate_series(1, $2::int) n", g.sequence, n)
	require.NoError(t, err)
	return g
}

func (g *gates) barriers() (n int) {
	require.NoError(g.t, g.admin.QueryRow(g.t.Context(), "SELECT last_value * is_called::int FROM "+g.sequence).Scan(&n))
	return n
}

func (g *gates) await(n int) {
	for deadline := time.Now().Add(30 * time.Second); g.barriers() < n; time.Sleep(5 * time.Millisecond) {
		require.True(g.t, time.Now().Before(deadline), "barrier %d wasn't reached", n)
	}
}

func (g *gates) open(n int) {
	_, err := g.admin.Exec(g.t.Context(), "SELECT pg_advisory_unlock($1::text::regclass::int, $2)", g.sequence, n)
	require.NoError(g.t, err)
}

func confirm(ctx context.Context, st *pgstore.Store, job string, after store.Head) error {
	_, err := st.Append(ctx, job, after, nil, store.Index{})
	return err
}

// Two rounds hold both connections, so the confirmations that come next wait together.
func TestConfirmationsAreIndependent(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	before := put(t, st, "changed", store.Head{}, 1, store.Active)
	unchanged := put(t, st, "unchanged", store.Head{}, 2, store.Active)

	g := closeGates(t, s.URL("postgres"), schema, 3)
	var calls sync.WaitGroup
	for n := 1; n <= 2; n++ {
		calls.Go(func() { assert.NoError(t, confirm(ctx, st, "changed", before)) })
		g.await(n)
	}
	put(t, st, "changed", before, 1, store.Active)

	impatient, giveUp := context.WithCancel(ctx)
	defer giveUp()
	left := make(chan error)
	go func() { left <- confirm(impatient, st, "unchanged", unchanged) }()
	calls.Go(func() {
		assert.ErrorIs(t, confirm(ctx, st, "changed", before), store.ErrConflict, "a round that has begun is too old")
	})
	for _, bad := range []string{"nul\x00", "\xff"} {
		calls.Go(func() { assert.ErrorContains(t, confirm(ctx, st, bad, store.Head{}), "22021") })
	}
	calls.Go(func() { assert.NoError(t, confirm(ctx, st, "unchanged", unchanged)) })
	calls.Go(func() { assert.NoError(t, confirm(ctx, st, "missing", store.Head{})) })

	// Callers that are slower than this join a later round, and must get the same results.
	time.Sleep(200 * time.Millisecond)
	g.open(1)
	g.await(3)
	giveUp()
	if err := <-left; err != nil {
		assert.ErrorIs(t, err, context.Canceled)
	}

	g.open(2)
	g.open(3)
	calls.Wait()
	require.NoError(t, confirm(ctx, st, "Müller", store.Head{}))
}

func TestConfirmationsShareBarrier(t *testing.T) {
	t.Parallel()
	const callers = 100
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	g := closeGates(t, s.URL("postgres"), schema, 2)

	var begun, calls sync.WaitGroup
	for i := range callers {
		begun.Add(1)
		calls.Go(func() {
			begun.Done()
			assert.NoError(t, confirm(t.Context(), st, fmt.Sprint("order-", i), store.Head{}))
		})
	}
	begun.Wait()
	g.await(1)
	g.open(1)
	g.open(2)
	calls.Wait()
	require.Less(t, g.barriers(), callers/2)
}

// A round whose callers have all left must not keep its connection, or two could block all checks.
func TestAbandonedRoundsEnd(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st, n := openOver(t, s, schema, 0)
	g := closeGates(t, s.URL("postgres"), schema, 1)

	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	left := make(chan error)
	go func() { left <- confirm(ctx, st, "job", store.Head{}) }()
	g.await(1)
	giveUp()
	require.ErrorIs(t, <-left, context.Canceled)
	require.Eventually(t, func() bool { return n.cancels.Load() > 0 }, 15*time.Second, 5*time.Millisecond)
}

func TestConfirmationOutlivesItsConnection(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	g := closeGates(t, s.URL("postgres"), schema, 1)

	result := make(chan error, 1)
	go func() { result <- confirm(t.Context(), st, "job", store.Head{}) }()
	for ended := 0; ended == 0 && len(result) == 0; time.Sleep(5 * time.Millisecond) {
		require.NoError(t, g.admin.QueryRow(t.Context(),
			"SELECT count(pg_terminate_backend(pid)) FROM pg_locks WHERE classid = $1::text::regclass AND NOT granted", g.sequence).Scan(&ended))
	}
	require.NoError(t, <-result)
}
