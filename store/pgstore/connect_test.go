package pgstore_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// reload changes a setting of a running server, and waits until all its sessions have been told.
func reload(t *testing.T, s *pgtest.Server, name, value string) {
	t.Helper()
	admin := s.URL("postgres")
	exec(t, admin, fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value))
	exec(t, admin, "SELECT pg_reload_conf()")

	c := connect(t, admin)
	require.Eventually(t, func() bool {
		var now string
		return c.QueryRow(t.Context(), "SELECT current_setting($1)", name).Scan(&now) == nil && now == value
	}, time.Minute, 5*time.Millisecond)
	exec(t, admin, "SELECT") // The server accepts this connection only after it has signaled the others.
}

func TestReloadChangesDurability(t *testing.T) {
	t.Parallel()
	const standbys = "synchronous_standby_names"
	s := run(t)
	standbyOf(t, s)
	reload(t, s, standbys, "standby")

	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprint("PgBouncer=", pooled), func(t *testing.T) {
			ctx := t.Context()
			url := s.URL("postgres")
			if pooled {
				url = s.Bouncer(t, role)
			}
			opts := &pgstore.Options{Schema: migrate(t, s), PgBouncer: pooled, Require: pgstore.Durability{Standbys: 1}}

			// Each store has open connections, and must notice a change for itself.
			start := func() *pgstore.Store {
				st, err := pgstore.Open(ctx, asRole(url), opts)
				require.NoError(t, err)
				t.Cleanup(func() { _ = st.Close() })
				put(t, st, fmt.Sprint("job-", serial.Add(1)), store.Head{}, 1, store.Ended)
				return st
			}

			st := start()
			for _, harmless := range []string{"standby, other", "ANY 1 (other, standby)"} {
				reload(t, s, standbys, harmless)
				put(t, st, fmt.Sprint("job-", serial.Add(1)), store.Head{}, 1, store.Ended)
				_, err := recovery.Recover(ctx, st, nil, nil)
				require.NoError(t, err)
			}

			for _, setting := range []struct{ name, weak, strong string }{{standbys, "", "standby"}, {"fsync", "off", "on"}} {
				var sent atomic.Int32
				bank := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					sent.Add(1)
					return nil, nil
				}}
				charge := intent.POST("bank", "/charges", 1)
				sender := start()
				loop := start()
				w, err := worker.Open(ctx, start(), &worker.Options{Targets: intentlog.Targets{"bank": bank}})
				require.NoError(t, err)

				reload(t, s, setting.name, setting.weak)
				_, err = st.Append(ctx, setting.name, store.Head{}, events(setting.name, store.Head{}, 1), store.Index{State: store.Ended})
				require.ErrorIs(t, err, store.ErrNotDurableEnough)
				_, err = recovery.Recover(ctx, loop, nil, nil)
				require.ErrorIs(t, err, store.ErrNotDurableEnough)

				// Both APIs treat this as an outage of the log, and wait.
				results := make(chan error)
				go func() {
					_, err := recovery.Send(ctx, sender, charge.WithAction("send-"+setting.name, "charge"), bank, nil)
					results <- err
				}()
				go func() {
					_, err := w.Do(ctx, "do-"+setting.name, "charge", charge)
					results <- err
				}()
				time.Sleep(300 * time.Millisecond)
				require.Zero(t, sent.Load())

				reload(t, s, setting.name, setting.strong)
				require.NoError(t, <-results)
				require.NoError(t, <-results)
				require.EqualValues(t, 2, sent.Load())
				require.NoError(t, w.Close())
				put(t, st, "after-"+setting.name, store.Head{}, 1, store.Ended)
			}
		})
	}
}
