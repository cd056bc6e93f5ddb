package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// ledger records the results that the writers received.
type ledger struct {
	mu      sync.Mutex
	batches []batch
}

type batch struct {
	events []store.Event
	err    error
}

// write appends batches to contended jobs until ctx ends.
func (l *ledger) write(ctx context.Context, st *pgstore.Store) {
	for ctx.Err() == nil {
		job := fmt.Sprint("job-", rand.IntN(40))
		var after store.Head
		if rand.IntN(4) > 0 { // else it takes the job for a new one
			h, err := st.Load(ctx, job)
			if err != nil {
				<-time.After(20 * time.Millisecond) // leave the processor to the restarting server
				continue
			}
			after = h.Head
		}
		all := events(job, after, 1+rand.IntN(4))
		callCtx := ctx
		cancel := context.CancelFunc(func() {})
		if rand.IntN(20) == 0 { // a caller that does not wait
			callCtx, cancel = context.WithTimeout(ctx, time.Millisecond)
		}
		_, err := st.Append(callCtx, job, after, all, store.Index{State: store.State(rand.IntN(4))})
		cancel()
		l.mu.Lock()
		l.batches = append(l.batches, batch{all, err})
		l.mu.Unlock()
	}
}

// audit returns the differences between the log and the ledger.
func (l *ledger) audit(t *testing.T, st *pgstore.Store) (wrong []error) {
	t.Helper()
	there := map[string]bool{}
	require.NoError(t, st.Scan(t.Context(), true, func(h store.History) error {
		clock := int64(0)
		for _, r := range h.Records {
			there[r.EventID] = true
			if r.CommitMS < clock {
				wrong = append(wrong, fmt.Errorf("time fell before %s", r.EventID))
			}
			clock = r.CommitMS
		}
		return nil
	}))
	count := map[string]int{}
	for _, b := range l.batches {
		first := there[b.events[0].EventID]
		outcome := "unknown"
		switch {
		case b.err == nil:
			outcome = "stored"
			if !first {
				wrong = append(wrong, fmt.Errorf("%s was acknowledged, and is not there", b.events[0].EventID))
			}
		case errors.Is(b.err, store.ErrConflict):
			outcome = "refused"
			if first {
				wrong = append(wrong, fmt.Errorf("%s was refused, and is there", b.events[0].EventID))
			}
		case first:
			outcome = "unknown, arrived"
		}
		count[outcome]++
		for _, e := range b.events {
			if there[e.EventID] != first {
				wrong = append(wrong, fmt.Errorf("the batch of %s is torn", e.EventID))
			}
		}
	}
	t.Logf("appends: %v", count)
	require.NotZero(t, count["stored"])
	return wrong
}

// serverFault injects a fault into a server under load.
func serverFault(t *testing.T, s *pgtest.Server, schema string, crashes int) {
	t.Helper()
	for range crashes {
		c := connect(t, s.URL("postgres"))
		for i := range 25 {
			sql := "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE usename = 'app' AND state = 'active' AND random() < 0.5"
			switch {
			case i%5 == 0:
				sql = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = 'app' AND random() < 0.5"
			case i%12 == 11: // longer than the writers wait
				sql = fmt.Sprintf("WITH o AS (SELECT FROM %q.open_jobs FOR UPDATE) SELECT pg_sleep(0.7), count(*) FROM o", schema)
			}
			_, err := c.Exec(t.Context(), sql)
			require.NoError(t, err)
			_, err = c.Exec(t.Context(), "SELECT pg_sleep(0.03)")
			require.NoError(t, err)
		}
		require.NoError(t, s.Stop(pgtest.Immediate))
		require.NoError(t, s.Start(t.Context()))
	}
}

// underFaults runs several writers while faults are injected into the server.
func underFaults(t *testing.T, s *pgtest.Server, url, schema string, opts pgstore.Options) []error {
	t.Helper()
	var l ledger
	opts.Schema = schema
	opts.Timeout = 500 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	var stores [4]*pgstore.Store
	for i := range stores { // open all stores first: Open could time out under load
		st, err := pgstore.Open(ctx, url, &opts)
		for tries := 0; err != nil && tries < 50; tries++ { // on a slow machine
			st, err = pgstore.Open(ctx, url, &opts)
		}
		require.NoError(t, err)
		defer st.Close()
		stores[i] = st
	}
	for _, st := range stores {
		for range 4 {
			writers.Go(func() { l.write(ctx, st) })
		}
		writers.Go(func() { // keep changing the index
			for ctx.Err() == nil {
				if _, err := st.Due(ctx, store.Enqueued, 5, 0, nil); err != nil {
					<-time.After(20 * time.Millisecond)
				}
			}
		})
	}
	crashes := 1
	if testenv.Unhurried(t) {
		crashes = 4
	}
	require.Eventually(t, func() bool { // the writers compete
		l.mu.Lock()
		defer l.mu.Unlock()
		return slices.ContainsFunc(l.batches, func(b batch) bool { return errors.Is(b.err, store.ErrConflict) })
	}, time.Minute, 10*time.Millisecond)
	serverFault(t, s, schema, crashes)
	cancel()
	writers.Wait()
	return l.audit(t, open(t, asRole(s.URL("postgres")), schema))
}

func TestAppendServerKilled(t *testing.T) {
	t.Parallel()
	s := run(t)
	for name, url := range map[string]string{"direct": s.URL("postgres"), "pgbouncer": s.Bouncer(t, "postgres", role)} {
		t.Run(name, func(t *testing.T) {
			if name != "direct" {
				testenv.Long(t)
			}
			wrong := underFaults(t, s, asRole(url), migrate(t, s), pgstore.Options{PgBouncer: name == "pgbouncer"})
			require.NoError(t, errors.Join(wrong...))
		})
	}
}

// A trigger makes commits asynchronous, to show that the test above can fail.
func TestAppendServerKilledWithoutSync(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := run(t, "wal_writer_delay = 10s")
	schema := migrate(t, s)
	exec(t, s.URL("postgres"), fmt.Sprintf(`
		CREATE FUNCTION unsynced() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN PERFORM set_config('synchronous_commit', 'off', true); RETURN new; END $$;
		CREATE TRIGGER unsynced BEFORE INSERT ON %q.job_events FOR EACH ROW EXECUTE FUNCTION unsynced()`, schema))
	var l ledger
	url := asRole(s.URL("postgres"))
	for range 50 { // the server may have written its WAL for another reason
		st := open(t, url, schema)
		for range 5 {
			job := fmt.Sprint("job-", len(l.batches))
			all := events(job, store.Head{}, 1)
			_, err := st.Append(t.Context(), job, store.Head{}, all, store.Index{})
			l.batches = append(l.batches, batch{all, err})
		}
		require.NoError(t, s.Stop(pgtest.Immediate))
		require.NoError(t, s.Start(t.Context()))
		if wrong := l.audit(t, open(t, url, schema)); len(wrong) > 0 {
			require.ErrorContains(t, wrong[0], "was acknowledged, and is not there")
			return
		}
	}
	t.Fatal("no append was lost")
}
