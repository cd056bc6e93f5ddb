package pgstore_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// payee counts the payments that it gets.
type payee struct{ paid atomic.Int32 }

func (b *payee) pay(ctx context.Context, log store.Store, job string) error {
	target := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		b.paid.Add(1)
		return nil, nil
	}}
	_, err := recovery.Send(ctx, log, intent.POST("bank", "/", 1).WithAction(job, "pay"), target, nil)
	return err
}

func TestSendWhileScansHoldReaders(t *testing.T) {
	t.Parallel()
	s := share(t)
	sqltest.SendsDuringScans(t, open(t, asRole(s.URL("postgres"))+"&pool_max_conns=4", migrate(t, s)), 4)
}

// While commits wait for a standby, a claim could be stored, but neither used nor given back. The
// check for pauses must stop the call first, whether it loads the pauses or only confirms them.
func TestNoClaimsWhileStandbyIsAway(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	setStandbys := func(names string) {
		exec(t, s.URL("postgres"), "ALTER SYSTEM SET synchronous_standby_names = '"+names+"'")
		exec(t, s.URL("postgres"), "SELECT pg_reload_conf()")
		exec(t, s.URL("postgres"), "CHECKPOINT") // the checkpointer is the one that applies the setting
	}

	fresh := open(t, asRole(s.URL("postgres")), schema)
	used := open(t, asRole(s.URL("postgres")), schema)
	var b payee
	require.NoError(t, b.pay(t.Context(), used, "before"))
	setStandbys("missing")
	time.Sleep(staleReading)

	var calls sync.WaitGroup
	for i, st := range []*pgstore.Store{fresh, used} {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			in := intent.POST("bank", "/", 1).WithAction(fmt.Sprint("order-", i), "pay")
			_, err := recovery.Record(ctx, st, in, intentlog.Target{}, nil)
			assert.Error(t, err)
		})
	}
	calls.Wait()

	setStandbys("")
	reviews, err := recovery.Recover(t.Context(), open(t, asRole(s.URL("postgres")), schema), nil, &recovery.Options{Alone: true})
	require.NoError(t, err)
	require.Zero(t, len(reviews), "requests in doubt, although none was sent")
}

// The old primary goes on answering the connections that it has, while new ones reach its promoted
// standby, where an operator pauses. The process has a fresh reading from the old one.
func TestPauseAfterPromotion(t *testing.T) {
	t.Parallel()
	for _, isPooled := range []bool{false, true} {
		t.Run(fmt.Sprint("PgBouncer=", isPooled), func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			old := run(t)
			opts := &pgstore.Options{Schema: migrate(t, old), PgBouncer: isPooled}
			promoted := standbyOf(t, old)
			exec(t, promoted.URL("postgres"), "SELECT pg_promote()")

			var st *pgstore.Store
			var err error
			var move func()
			if isPooled {
				st, err = pgstore.Open(ctx, asRole(old.Bouncer(t, role, "postgres")), opts)
				move = func() { old.MoveBouncer(t, promoted) }
			} else {
				var named atomic.Pointer[pgtest.Server]
				named.Store(old)
				st, err = pgstore.New(ctx, dialing(t, named.Load), opts)
				move = func() { named.Store(promoted) }
			}
			require.NoError(t, err)
			defer st.Close()

			operator := open(t, asRole(promoted.URL("postgres")), opts.Schema)
			require.NoError(t, recovery.Pause(ctx, operator, "bank", intentlog.Cancellation{By: "ada"}, time.Time{}))

			// The writer's idle connection ends, so the claim gets a new one. The call reads the pauses
			// from the old primary, and the move comes just before its claim.
			if !isPooled {
				exec(t, old.URL("postgres"), "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '"+role+"'")
			}
			var b payee
			err = b.pay(ctx, movingLog{st, sync.OnceFunc(move)}, "order")

			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)
			require.Equal(t, receipt.ReasonPaused, held.Reason)
			require.Zero(t, b.paid.Load())

			require.NoError(t, recovery.Resume(ctx, st, "bank", intentlog.Cancellation{}))
			require.NoError(t, b.pay(ctx, st, "next"))
		})
	}
}

// movingLog calls move before each append that has events.
type movingLog struct {
	*pgstore.Store
	move func()
}

func (l movingLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if len(events) > 0 {
		l.move()
	}
	return l.Store.Append(ctx, job, after, events, x)
}
