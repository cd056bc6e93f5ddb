package pgstore_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// network delays and counts what a store sends to its server.
type network struct {
	roundTrip time.Duration
	server    atomic.Pointer[pgtest.Server] // where the database's name leads

	sessions, cancels, trips atomic.Int32
}

// openOver opens a log over a network with the given round trip.
func openOver(t *testing.T, s *pgtest.Server, schema string, roundTrip time.Duration) (*pgstore.Store, *network) {
	t.Helper()
	n := &network{roundTrip: roundTrip}
	n.server.Store(s)

	config, err := pgxpool.ParseConfig(asRole(s.URL("postgres")) + "&pool_max_conns=4")
	require.NoError(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", n.server.Load().Address())
		if err != nil {
			return nil, err
		}
		return &slowConn{Conn: c, network: n}, nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	st, err := pgstore.New(t.Context(), pool, &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	return st, n
}

// slowConn charges a round trip for each write, because pgx then waits for the response.
type slowConn struct {
	net.Conn
	network *network
	first   sync.Once
}

func (c *slowConn) Write(p []byte) (int, error) {
	c.first.Do(func() {
		const cancelRequest = 80877102
		if binary.BigEndian.Uint32(p[4:]) == cancelRequest {
			c.network.cancels.Add(1)
		} else {
			c.network.sessions.Add(1)
		}
	})

	c.network.trips.Add(1)
	time.Sleep(c.network.roundTrip)
	return c.Conn.Write(p)
}

// staleReading is a break after which a call reads the pauses again, and pgx pings its connection.
const staleReading = 1600 * time.Millisecond

func TestQuietCallerKeepsItsSessions(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := share(t)
	st, n := openOver(t, s, migrate(t, s), 70*time.Millisecond)

	var b payee
	for i := range 4 {
		if i > 0 {
			time.Sleep(staleReading)
		}
		require.NoError(t, b.pay(t.Context(), st, fmt.Sprint("order-", i)))
	}
	assert.EqualValues(t, 2, n.sessions.Load(), "one for appends, and one for checks")
	assert.Zero(t, n.cancels.Load(), "cancel requests")
}

// Each call's claim goes stale during Ready, so each needs a confirmation.
func TestCrowdOnSlowNetwork(t *testing.T) {
	t.Parallel()
	const callers = 256
	crowd := func(t *testing.T, roundTrip time.Duration) (trips int32) {
		s := share(t)
		st, n := openOver(t, s, migrate(t, s), roundTrip)
		var paid atomic.Int32
		w, err := worker.Open(t.Context(), st, &worker.Options{Targets: intentlog.Targets{"bank": {
			Ready: func(context.Context) error { time.Sleep(150 * time.Millisecond); return nil },
			Send:  func(context.Context, receipt.Request) (*receipt.Receipt, error) { paid.Add(1); return nil, nil },
		}}})
		require.NoError(t, err)
		defer w.Close()

		before := n.trips.Load()
		var calls sync.WaitGroup
		for i := range callers {
			calls.Go(func() {
				_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "pay", intent.POST("bank", "/", 1))
				assert.NoError(t, err)
			})
		}
		calls.Wait()
		require.EqualValues(t, callers, paid.Load())
		return n.trips.Load() - before
	}

	t.Run("shares statements", func(t *testing.T) {
		t.Parallel()
		trips := crowd(t, 120*time.Millisecond)
		t.Logf("%d round trips", trips)
		require.Less(t, trips, int32(callers))
	})
	t.Run("no call fails", func(t *testing.T) {
		testenv.Long(t)
		t.Parallel()
		crowd(t, 300*time.Millisecond)
	})
}

// The database's name moves to a lagging standby, while the old primary still answers the writer.
// Only a check on another connection can notice, however long that takes to connect.
func TestCheckFindsLossBehindWriter(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{0, 70 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			t.Parallel()
			old := run(t)
			schema := migrate(t, old)
			lagging := standbyOf(t, old)
			exec(t, lagging.URL("postgres"), "SELECT pg_promote()")

			st, n := openOver(t, old, schema, roundTrip)
			put(t, st, "lost", store.Head{}, 1, store.Active)
			n.server.Store(lagging)

			var b payee
			assert.ErrorIs(t, b.pay(t.Context(), st, "order"), store.ErrLogRegressed)
			assert.Zero(t, b.paid.Load(), "payments that only the old primary knows")
		})
	}
}
