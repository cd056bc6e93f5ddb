package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// Transactions of every isolation level enqueue actions while workers perform them,
// callers use the same jobs, and ended jobs are deleted. Each committed action must
// take effect once, although the service doesn't deduplicate.
func TestEnqueueBesideWorkers(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	var mu sync.Mutex
	effects := map[string]int{}
	wanted := map[string]bool{}
	targets := intentlog.Targets{"mail": {Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		mu.Lock()
		defer mu.Unlock()
		effects[r.Key]++
		return nil, nil
	}}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var workers []*worker.Worker
	var running, adding sync.WaitGroup
	for n := range 2 {
		w, err := worker.Open(t.Context(), open(t, url, schema), &worker.Options{WorkerID: fmt.Sprint("w-", n), Targets: targets})
		require.NoError(t, err)
		running.Go(func() { _ = w.Run(ctx) })
		workers = append(workers, w)
	}
	st := open(t, url, schema)
	until := time.Now().Add(time.Second)
	if testenv.Unhurried(t) {
		until = time.Now().Add(5 * time.Second)
	}
	for g := range 6 {
		c := connect(t, url)
		adding.Go(func() {
			for n := 0; time.Now().Before(until); n++ {
				job := fmt.Sprint("job-", rand.IntN(5))
				name := fmt.Sprintf("mail-%d-%d", g, n)
				in := intent.POST("mail", "/", n)
				if rand.IntN(6) == 0 {
					_, err := workers[n%2].Do(t.Context(), job, name, in)
					if err != nil && !errors.Is(err, intentlog.ErrJobDeleted) { // it was deleted under the call
						t.Error("Do:", err)
					}
					mu.Lock()
					wanted[job+"/"+name] = err == nil
					mu.Unlock()
					continue
				}
				if rand.IntN(10) == 0 {
					if err := st.Delete(t.Context(), job); err != nil && !errors.Is(err, store.ErrJobOpen) && !isLock(err) {
						t.Error("delete:", err)
					}
				}
				level := []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}[rand.IntN(4)]
				undo := errors.New("rolled back")
				err := pgx.BeginTxFunc(t.Context(), c, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) error {
					query, args, err := pgstore.Enqueue(schema, job, name, in)
					if err != nil {
						return err
					}
					if _, err := tx.Exec(t.Context(), "SELECT 1"); err != nil { // the snapshot is older than what follows
						return err
					}
					<-time.After(time.Duration(rand.IntN(20)) * time.Millisecond)
					if _, err := tx.Exec(t.Context(), query, args...); err != nil {
						return err
					}
					<-time.After(time.Duration(rand.IntN(20)) * time.Millisecond)
					if rand.IntN(5) == 0 {
						return undo
					}
					return nil
				})
				e := (*pgconn.PgError)(nil)
				switch {
				case err == nil:
					mu.Lock()
					wanted[job+"/"+name] = true
					mu.Unlock()
				case errors.Is(err, undo), errors.As(err, &e) && (e.Code == "40001" || e.Code == "40P01"):
				default:
					t.Error("enqueue:", level, err)
				}
			}
		})
	}
	adding.Wait()
	require.Eventually(t, func() bool {
		groups, err := st.Count(t.Context(), store.Filter{})
		return err == nil && len(groups) == 0
	}, 60*time.Second, 100*time.Millisecond, "nothing is held or left")
	stop()
	running.Wait()
	for _, w := range workers {
		require.NoError(t, w.Close())
	}
	t.Log(len(wanted), "actions")
	for key, must := range wanted {
		require.True(t, effects[key] == 1 || (!must && effects[key] == 0), "%s: %d", key, effects[key])
	}
	for key := range effects {
		require.Contains(t, wanted, key, "it was rolled back")
	}
}

// isLock reports that a transaction kept a job locked for too long.
func isLock(err error) bool {
	e := (*pgconn.PgError)(nil)
	return errors.As(err, &e) && e.Code == "55P03"
}
