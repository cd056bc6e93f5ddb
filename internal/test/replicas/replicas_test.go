package replicas

import (
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
)

var signals = flag.Int("signals", 8, "how often to send SIGTERM, and then SIGKILL")

func TestReplicas(t *testing.T) {
	testenv.Long(t)
	testenv.SkipOnWindows(t, "it has no SIGTERM")

	t.Run("sqlite", func(t *testing.T) { testSignals(t, "sqlite:"+filepath.Join(t.TempDir(), "log.db")) })

	t.Run("postgres", func(t *testing.T) {
		url := pgtest.Run(t, nil).URL("postgres")
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		testSignals(t, "postgres:"+url)
	})

	t.Run("fluss", func(t *testing.T) {
		bootstrap := flusstest.SharedCluster(t).Bootstrap()
		var table string
		flusstest.RetryMissedTables(t, func() error {
			table = fmt.Sprint("log_", time.Now().UnixNano())
			opts := flussOptions(table)
			opts.Create = true
			log, err := flussstore.Open(t.Context(), bootstrap, opts)
			if err != nil {
				return err
			}
			return log.Close()
		})
		testSignals(t, "fluss:"+table+","+bootstrap)
	})
}

func testSignals(t *testing.T, logAddress string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	log, err := openLog(ctx, logAddress)
	require.NoError(t, err)
	defer log.Close()

	f := &fleet{T: t, service: newService(), log: log, logAddress: logAddress, replicas: map[string]*proctest.Child{}}
	server := httptest.NewServer(f.handler())
	t.Cleanup(server.Close)
	f.url = server.URL

	// No request outlasts this lease on a busy machine, so only a shutdown could cause a review.
	seen := f.deploy(ctx, "SIGTERM", time.Minute, func(c caught) {
		err := f.replicas[c.replica].Signal(syscall.SIGTERM)
		close(c.release)
		require.NoError(t, err)
		f.awaitExit(ctx, c.replica)
	})
	require.Zero(t, seen.interrupted)
	require.Zero(t, seen.reviews)

	seen = f.deploy(ctx, "SIGKILL", time.Second, func(c caught) {
		defer close(c.release)
		require.NoError(t, f.replicas[c.replica].Kill())
	})
	require.Positive(t, seen.reviews)
}

// fleet is the replicas of one log.
type fleet struct {
	*testing.T
	*service
	log             store.Store
	logAddress, url string
	replicas        map[string]*proctest.Child
}

// totals counts what the service has seen so far.
type totals struct{ orders, retries, paid, interrupted, reviews int }

// deploy starts three replicas, and replaces one again and again, during a first request and during
// a retry in turn. It then lets them finish the orders, and checks those.
func (f *fleet) deploy(ctx context.Context, signal string, lease time.Duration, stop func(caught)) totals {
	for _, name := range []string{"a", "b", "c"} {
		f.start(ctx, name, lease)
	}

	f.locked(func() { f.isOpen = true })
	for i := range *signals {
		c := receive(ctx, f, []chan caught{f.firsts, f.retries}[i%2])
		stop(c)
		f.start(ctx, c.replica, lease)
	}
	f.locked(func() { f.isOpen = false })

	f.awaitOrders(ctx)
	for name, replica := range f.replicas {
		require.NoError(f, replica.Signal(syscall.SIGTERM))
		f.awaitExit(ctx, name)
	}

	seen := f.checkPayments(ctx)
	f.Logf("after %d × %s: %+v", *signals, signal, seen)
	return seen
}

func (f *fleet) start(ctx context.Context, name string, lease time.Duration) {
	exe, err := os.Executable()
	require.NoError(f, err)
	replica, err := proctest.Start(nil, exe, "replica", name, f.url, f.logAddress, lease.String())
	require.NoError(f, err)
	f.Cleanup(replica.Close)

	f.replicas[name] = replica
	receive(ctx, f, f.started)
}

func (f *fleet) awaitExit(ctx context.Context, name string) {
	status, stderr, err := f.replicas[name].Exited(ctx)
	require.NoError(f, err)
	require.Zero(f, status, stderr)
}

// awaitOrders waits until each order is confirmed in the log, or announced for review.
func (f *fleet) awaitOrders(ctx context.Context) {
	for n := 0; n < len(f.snapshot()); {
		_, err := recovery.Receipt(ctx, f.log, jobOf(n), "charge")
		if err == nil || f.snapshot()[n].isAnnounced {
			n++
			continue
		}
		receive(ctx, f, time.After(50*time.Millisecond))
	}
}

// checkPayments checks that no order is paid twice, and that each confirmed one is paid.
func (f *fleet) checkPayments(ctx context.Context) (seen totals) {
	for n, o := range f.snapshot() {
		require.LessOrEqual(f, o.payments, 1, "%s is paid twice", jobOf(n))
		if _, err := recovery.Receipt(ctx, f.log, jobOf(n), "charge"); err == nil || !o.isAnnounced {
			require.Equal(f, 1, o.payments, "%s is unpaid: %v", jobOf(n), err)
		}

		seen.orders++
		seen.retries += max(0, o.requests-1)
		seen.paid += o.payments
		if o.isAnnounced {
			seen.reviews++
		}
	}
	f.locked(func() { seen.interrupted = f.interrupted })
	return seen
}

func (f *fleet) snapshot() (orders []order) {
	f.locked(func() { orders = slices.Clone(f.orders) })
	return orders
}

// receive waits for an event. If the test's time runs out, it shows what the replicas have logged.
func receive[T any](ctx context.Context, f *fleet, events <-chan T) (event T) {
	f.Helper()
	select {
	case event = <-events:
	case <-ctx.Done():
		for name, replica := range f.replicas {
			f.Logf("replica %s: %s", name, replica.Stderr())
		}
		f.Fatal(ctx.Err())
	}
	return event
}
