package adopting

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/proctest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// TestMain runs a child process if the first argument is "worker" or "shop". The other arguments
// are those of work or runShop.
func TestMain(m *testing.M) {
	if len(os.Args) == 5 && os.Args[1] == "worker" {
		if err := work(context.Background(), os.Args[2], os.Args[3], os.Args[4]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) == 4 && os.Args[1] == "shop" {
		fmt.Fprintln(os.Stderr, runShop(context.Background(), os.Args[2], os.Args[3]))
		return
	}
	testenv.IOBound(m, 12) // Many tests wait for a backoff.
}

// work charges the orders in a queue, as the release "plain", "claims" or "worker" does. The queue
// is a directory with a file for each order, and removing the file acknowledges the order.
func work(ctx context.Context, release, dir, url string) error {
	log, err := sqlitestore.Open(ctx, filepath.Join(dir, "log.db"), nil)
	if err != nil {
		return err
	}
	defer log.Close()

	b := &billing{url: url, client: http.DefaultClient, log: log}
	var charge func(context.Context, Order) error
	switch release {
	case "plain":
		charge = b.chargeDirectly
	case "claims":
		charge = b.charge
	case "worker":
		w, err := openWorker(ctx, log, http.DefaultClient, url)
		if err != nil {
			return err
		}
		defer w.Close()
		charge = func(ctx context.Context, order Order) error { return chargeAfter(ctx, w, order) }
	}

	queue, err := filepath.Glob(filepath.Join(dir, "order-*"))
	if err != nil {
		return err
	}
	for _, message := range queue {
		if err := charge(ctx, Order{ID: filepath.Base(message), Amount: 1799}); err != nil {
			return err
		}
		if err := os.Remove(message); err != nil {
			return err
		}
	}
	return nil
}

// One release is killed while the service has its third request, and another takes over its queue.
// The service has either performed that request already, or performs it after the other release is
// done.
func TestRollout(t *testing.T) {
	exe, err := os.Executable()
	require.NoError(t, err)

	for _, releases := range [][2]string{{"plain", "claims"}, {"claims", "plain"}, {"plain", "worker"}, {"worker", "plain"}} {
		for _, isLate := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s_to_%s/late=%t", releases[0], releases[1], isLate), func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()

				dir := t.TempDir()
				want := map[string]int{}
				for i := range 5 {
					order := fmt.Sprint("order-", i)
					want[order] = 1
					require.NoError(t, os.WriteFile(filepath.Join(dir, order), nil, 0o600))
				}

				inFlight := proctest.NewBarrier()
				payments := &service{hasKeys: true, faultAt: 3, fault: func(_ http.ResponseWriter, commit func()) {
					if !isLate {
						commit()
					}
					defer inFlight.Pass()()
					if isLate {
						commit()
					}
				}}
				server := httptest.NewServer(payments)
				defer server.Close()

				start := func(release string) *proctest.Child {
					c, err := proctest.Start(nil, exe, "worker", release, dir, server.URL)
					require.NoError(t, err)
					t.Cleanup(c.Close)
					return c
				}
				func() {
					defer inFlight.Open()
					old := start(releases[0])
					require.NoError(t, old.Reached(ctx, inFlight))
					require.NoError(t, old.Kill())

					status, stderr, err := start(releases[1]).Exited(ctx)
					require.NoError(t, err)
					require.Zero(t, status, stderr)
				}()

				require.NoError(t, inFlight.Left(ctx))
				require.Equal(t, want, payments.ledger())
			})
		}
	}
}

// The queue keeps redelivering an order until the guide's loop has finished its charge.
func TestWrappedCall(t *testing.T) {
	for name, fault := range firstChargeFaults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bank := &service{hasKeys: true, faultAt: 1, fault: fault}
				b := &billing{url: "https://pay.example", client: &http.Client{Transport: bank}, log: memstore.New(nil)}
				order := Order{ID: "order-1"}
				for range 3 {
					_ = b.charge(t.Context(), order)
				}
				require.Equal(t, 1, bank.charges, "a redelivery sends nothing")

				go b.keepRecovering(t.Context())
				time.Sleep(90 * time.Second)
				err := b.charge(t.Context(), order)
				if name == "declined" {
					require.ErrorIs(t, err, intentlog.ErrNoEffect)
					require.Empty(t, bank.ledger())
					return
				}
				require.NoError(t, err)
				require.Equal(t, map[string]int{order.ID: 1}, bank.ledger())
			})
		})
	}
}
